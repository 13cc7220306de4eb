package fsync_test

import (
	"errors"
	"io/fs"
	"path/filepath"
	"runtime"
	"testing"

	"example.com/gstate/internal/fsync"
)

func TestDirReportsAMissingDirectory(t *testing.T) {
	dir := t.TempDir()
	if err := fsync.Dir(dir); err != nil {
		t.Errorf("syncing an existing directory: %v", err)
	}
	if runtime.GOOS == "windows" {
		return // Dir does not open the directory there
	}
	if err := fsync.Dir(filepath.Join(dir, "missing")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("syncing a missing directory returned %v, want fs.ErrNotExist", err)
	}
}
