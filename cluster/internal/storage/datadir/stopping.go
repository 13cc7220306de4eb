package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"time"

	"example.com/gstate/cluster/internal/shared/errs"
)

const (
	// stoppingFile exists in SnapshotsDir while a stopping member keeps the log's lock for a snapshot. It has the
	// suffix of an unfinished snapshot, so that the next start of any release deletes it after a kill.
	stoppingFile = "stopping.tmp"
	// stoppingWait exceeds the time that such a snapshot may take.
	stoppingWait = 10 * time.Second
	stoppingPoll = 10 * time.Millisecond
)

// MarkStopping makes AfterStop wait in other processes, until unmark is called. dir may be empty.
// Errors are ignored, because the lock alone protects the data.
func MarkStopping(dir string) (unmark func()) {
	if dir == "" {
		return func() {}
	}
	path := filepath.Join(dir, SnapshotsDir, stoppingFile)
	_ = os.MkdirAll(filepath.Dir(path), 0o700)
	_ = os.WriteFile(path, nil, 0o600)
	return func() { _ = os.Remove(path) }
}

// AfterStop calls open, and repeats it for up to 10 s while it fails with ErrInUse because a member is stopping.
func AfterStop[T any](dir string, open func() (T, error)) (T, error) {
	stopping := func() bool {
		_, err := os.Stat(filepath.Join(dir, SnapshotsDir, stoppingFile))
		return err == nil
	}
	for began := time.Now(); ; time.Sleep(stoppingPoll) {
		wasStopping := stopping() // the stop can end just after open has failed
		opened, err := open()
		if !errors.Is(err, errs.ErrInUse) || !wasStopping && !stopping() || time.Since(began) >= stoppingWait {
			return opened, err
		}
	}
}
