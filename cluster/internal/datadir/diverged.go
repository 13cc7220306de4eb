package datadir

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// A member that diverges from the quorum dumps its state into the data directory,
// and does not open again until Rejoin is called, so that an operator can
// investigate first. The previous dump is kept too.
const (
	divergenceDir         = "diverged"
	PreviousDivergenceDir = "diverged.former"
	divergenceReportFile  = "report.json"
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

// SaveDiverged writes the divergence dump of a member. machine must have stopped applying entries.
func SaveDiverged(dir, member string, diverged *fsm.DivergedError, machine *fsm.Machine) error {
	state := machine.State()
	report, err := json.MarshalIndent(divergenceReport{
		Member:   member,
		Entry:    diverged.Own.Index,
		Own:      diverged.Own.Digest.String(),
		Majority: diverged.Agreed.String(),
		Applied:  state.Index,
		Revision: state.Tree.Revision(),
	}, "", "  ")
	dump := filepath.Join(dir, divergenceDir)
	if err == nil {
		err = os.MkdirAll(dump, 0o700)
	}
	if err == nil {
		err = WriteFile(filepath.Join(dump, divergenceReportFile), append(report, '\n'))
	}
	var file *os.File
	if err == nil {
		file, err = os.OpenFile(filepath.Join(dump, SnapshotStateFile), os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	}
	if err == nil {
		err = errors.Join(machine.Dump(file), file.Sync(), file.Close())
	}
	if err != nil {
		return fmt.Errorf("saving the diverged state: %w", err)
	}
	return nil
}

// CheckNotDiverged returns ErrDiverged if dir contains a divergence dump.
func CheckNotDiverged(dir string) error {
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
		return fmt.Errorf("%w; cannot read the divergence report: %w", fsm.ErrDiverged, err)
	}
	return fmt.Errorf("%w at log entry %d: the diverged state is saved in %s; inspect it, then run 'gstate rejoin %s'", fsm.ErrDiverged, found.Entry, filepath.Dir(path), dir)
}

// SetAsideDiverged moves everything but the identity from dir to PreviousDivergenceDir, and marks
// the identity for readmission. See cluster.Rejoin.
func SetAsideDiverged(dir string) error {
	dump, former := filepath.Join(dir, divergenceDir), filepath.Join(dir, PreviousDivergenceDir)
	if _, err := os.Stat(filepath.Join(dir, identityFile)); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %s is not a data directory: it has no %s", tree.ErrNotFound, dir, identityFile)
	}
	if _, err := os.Stat(dump); errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %s: this member has not diverged", tree.ErrNotFound, dump)
	}
	err := cmp.Or(checkOwner(dir), checkMovable(dir))
	if err == nil {
		err = markRejoining(dir, dump)
	}
	if err == nil {
		err = moveContents(dir, dump, identityFile, divergenceDir, PreviousDivergenceDir)
	}
	if err == nil {
		err = os.RemoveAll(former)
	}
	if err == nil {
		err = ReplaceFile(dump, former)
	}
	if err != nil {
		return fmt.Errorf("rejoin: %w", err)
	}
	return nil
}

// markRejoining saves the member's identity in dump, and marks the identity in dir as having no
// log. It must run before the log is moved.
func markRejoining(dir, dump string) error {
	found, err := ReadIdentity(dir)
	if err != nil || found.Rejoins {
		return err // an earlier call was interrupted
	}
	if err := found.write(dump); err != nil {
		return err
	}
	found.Bootstrapped, found.Rejoins = false, true
	return found.write(dir)
}
