package errs

import (
	"errors"
	"io"
	"io/fs"
	"syscall"
	"testing"

	"example.com/gstate/tree"
)

func TestEnvironmentErrorIsNotCorruption(t *testing.T) {
	for cause, want := range map[error]bool{
		syscall.EACCES: false, syscall.EPERM: false, fs.ErrPermission: false, syscall.EROFS: false,
		syscall.EMFILE: false, syscall.ENFILE: false, syscall.ENOSPC: false, syscall.EDQUOT: false,
		syscall.ENOMEM: false, syscall.ENODEV: false, syscall.ENOLCK: false,
		syscall.ENOENT: true, syscall.EISDIR: true, syscall.EIO: true, io.ErrUnexpectedEOF: true,
	} {
		// bbolt returns the errors of mmap and flock without a path.
		for _, given := range []error{cause, &fs.PathError{Op: "open", Path: "raft.db", Err: cause}} {
			if err := Corrupt(given); errors.Is(err, tree.ErrCorrupt) != want || !errors.Is(err, cause) {
				t.Errorf("Corrupt(%v) = %v; want ErrCorrupt: %t", given, err, want)
			}
		}
	}
}
