package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"example.com/gstate/fsm"
)

// A member that diverges from the quorum dumps its state into the data directory,
// and does not open again until Rejoin is called, so that an operator can
// investigate first. The previous dump is kept too.
const (
	divergenceDir         = "diverged"
	previousDivergenceDir = "diverged.former"
	divergenceReportFile  = "report.json"
	divergenceStateFile   = "state.bin"
)

// divergenceReport is the JSON report in a divergence dump.
type divergenceReport struct {
	Member string `json:"member"`
	// Entry is the log index at which the states were compared. Own and Majority are this member's
	// digest and the quorum's.
	Entry    uint64 `json:"entry"`
	Own      string `json:"own"`
	Majority string `json:"majority"`
	// Applied and Revision identify the state that is dumped next to the report.
	Applied  uint64 `json:"applied"`
	Revision uint64 `json:"revision"`
}

// dumpDivergence writes the divergence dump if the node stopped because it diverged. It must be
// called only after the state machine has stopped applying entries.
func (n *Node) dumpDivergence() error {
	diverged, ok := errors.AsType[*fsm.DivergedError](n.Err())
	if !ok || n.cfg.Dir == "" {
		return nil
	}
	state := n.machine.State()
	report, err := json.MarshalIndent(divergenceReport{
		Member:   n.cfg.ID,
		Entry:    diverged.Own.Index,
		Own:      diverged.Own.Digest.String(),
		Majority: diverged.Agreed.String(),
		Applied:  state.Index,
		Revision: state.Tree.Revision(),
	}, "", "  ")
	subdir := filepath.Join(n.cfg.Dir, divergenceDir)
	if err == nil {
		err = os.MkdirAll(subdir, 0o700)
	}
	if err == nil {
		err = writeDurably(filepath.Join(subdir, divergenceReportFile), append(report, '\n'))
	}
	if err == nil {
		err = n.writeState(filepath.Join(subdir, divergenceStateFile))
	}
	if err != nil {
		return fmt.Errorf("saving the diverged state: %w", err)
	}
	return nil
}

func (n *Node) writeState(path string) error {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(n.machine.Dump(file), file.Sync(), file.Close())
}

// checkNotDiverged returns ErrDiverged if dir contains a divergence dump.
func checkNotDiverged(dir string) error {
	path := filepath.Join(dir, divergenceDir, divergenceReportFile)
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var found divergenceReport
	if err == nil {
		err = json.Unmarshal(content, &found)
	}
	if err != nil {
		return fmt.Errorf("%w; cannot read the divergence report: %w", ErrDiverged, err)
	}
	return fmt.Errorf("%w at log entry %d: the diverged state is saved in %s; inspect it, then run 'gstate rejoin %s'", ErrDiverged, found.Entry, filepath.Dir(path), dir)
}
