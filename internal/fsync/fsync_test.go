package fsync_test

import (
	"errors"
	"io"
	"io/fs"
	"os"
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

func TestReplaceLeavesTheOldOrTheNewFileAndNoOther(t *testing.T) {
	for want, failure := range map[string]error{"new": nil, "old": io.ErrUnexpectedEOF} {
		dir := t.TempDir()
		name := filepath.Join(dir, "file")
		temporary, err := os.CreateTemp(dir, "")
		err = errors.Join(err, os.WriteFile(name, []byte("old"), 0o600))
		if err != nil {
			t.Fatal(err)
		}
		err = fsync.Replace(name, temporary, func(w io.Writer) error {
			_, err := io.WriteString(w, "new")
			return errors.Join(err, failure)
		})
		got, _ := os.ReadFile(name)
		files, _ := os.ReadDir(dir)
		if !errors.Is(err, failure) || string(got) != want || len(files) != 1 {
			t.Errorf("got %q in %d files, %v; want %q in 1 file, %v", got, len(files), err, want, failure)
		}
	}
}
