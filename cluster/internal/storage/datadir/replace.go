package datadir

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"example.com/gstate/fsm"
	"example.com/gstate/internal/fsync"
	"example.com/gstate/tree"
)

// Recover replaces the contents of the data directory, never the directory itself,
// which may be a mount point or a symbolic link. The steps are:
//
//  1. Build the new cluster in the subdirectory "recovering".
//  2. Rename that to "recovered". From here on Open refuses the directory, and a
//     repeated Recover continues with step 3.
//  3. Move the old contents to "former.partial", and rename that to "former".
//  4. Move the new contents up, and remove "recovered".
//  5. Move "former" next to the data directory, if that is on the same volume.
const (
	recoveringDir = "recovering"
	recoveredDir  = "recovered"
	partialDir    = "former.partial"
	formerDir     = "former"
	formerSuffix  = ".former"
)

// unmoved are the entries of a data directory that are not the member's data. A
// volume's root has lost+found, which belongs to the superuser.
var unmoved = []string{recoveringDir, recoveredDir, partialDir, formerDir, "lost+found"}

// Swapping reports whether a recovery was interrupted between steps 2 and 4.
func Swapping(dir string) bool { return pathExists(filepath.Join(dir, recoveredDir)) }

func errInterrupted(dir string) error {
	return fmt.Errorf("%w: the recovery of %s was interrupted; run it again", tree.ErrInvalid, dir)
}

// formerBeside returns where step 5 puts the old contents: next to the real directory.
func formerBeside(dir string) string {
	dir = filepath.Clean(dir)
	info, err := os.Lstat(dir)
	if base := filepath.Base(dir); err == nil && (!info.IsDir() || base == "." || base == "..") {
		if real, err := filepath.EvalSymlinks(dir); err == nil {
			dir = real
		}
		if absolute, err := filepath.Abs(dir); err == nil {
			dir = absolute
		}
	}
	return dir + formerSuffix
}

// CheckRecoverable reports why the directory cannot be recovered. The first
// release renamed the directory itself; if it was interrupted, that is undone.
func CheckRecoverable(dir string, dry bool) error {
	former := formerBeside(dir)
	renamed := !pathExists(dir) && pathExists(former)
	if dry && (renamed || Swapping(dir)) {
		return fmt.Errorf("%w: %w", errInterrupted(dir), fs.ErrNotExist)
	}
	if renamed {
		if err := os.Rename(former, dir); err != nil {
			return err
		}
	}
	return checkOwner(dir)
}

// checkMovable rejects a data directory with symbolic links to parts of its data. Their
// replacements would be created in the directory, and so on another volume.
func checkMovable(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		name := entry.Name()
		isData := name == SnapshotsDir || name == BoltFile || name == JournalFile || filepath.Ext(name) == ".wal"
		if isData && entry.Type()&fs.ModeSymlink != 0 {
			return fmt.Errorf("%w: %s is a symbolic link; move its target into the data directory first", tree.ErrInvalid, filepath.Join(dir, name))
		}
	}
	return err
}

// CheckReplaceable reports why the contents of dir cannot be replaced.
func CheckReplaceable(dir string) error {
	for _, former := range []string{formerBeside(dir), filepath.Join(dir, formerDir)} {
		if pathExists(former) {
			return fmt.Errorf("%w: %s remains from an earlier recovery; move it elsewhere first", tree.ErrInvalid, former)
		}
	}
	return checkMovable(dir)
}

// Replace has build create the new contents in an empty directory, and swaps them in. It returns
// the directory to which the old contents were moved.
func Replace(dir string, build func(empty string) error) (former string, err error) {
	built := filepath.Join(dir, recoveringDir)
	if err := os.RemoveAll(built); err != nil {
		return "", err
	}
	if err := build(built); err != nil {
		return "", errors.Join(fmt.Errorf("creating the new cluster: %w", err), os.RemoveAll(built))
	}
	if err := ReplaceFile(built, filepath.Join(dir, recoveredDir)); err != nil {
		return "", err
	}
	return Swap(dir)
}

// Swap performs steps 3 to 5, or what remains of them, and returns as Replace does.
func Swap(dir string) (string, error) {
	built, former := filepath.Join(dir, recoveredDir), filepath.Join(dir, formerDir)
	var err error
	if partial := filepath.Join(dir, partialDir); !pathExists(former) {
		if err = os.MkdirAll(partial, 0o700); err == nil {
			err = moveContents(dir, partial)
		}
		if err == nil {
			err = ReplaceFile(partial, former)
		}
	}
	if err == nil {
		err = moveContents(built, dir)
	}
	if err == nil {
		err = os.Remove(built)
	}
	if err != nil {
		return "", fmt.Errorf("%w; remove the cause and run the recovery again", err)
	}
	if beside := formerBeside(dir); os.Rename(former, beside) == nil {
		return beside, errors.Join(fsync.Dir(filepath.Dir(beside)), fsync.Dir(dir))
	}
	return former, fsync.Dir(dir)
}

// moveContents durably moves the entries of one directory to another, except those
// named in keep or unmoved.
func moveContents(from, to string, keep ...string) error {
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		name := entry.Name()
		if slices.Contains(keep, name) || slices.Contains(unmoved, name) {
			continue
		}
		if err := os.Rename(filepath.Join(from, name), filepath.Join(to, name)); err != nil {
			return err
		}
	}
	return errors.Join(fsync.Dir(to), fsync.Dir(from))
}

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
