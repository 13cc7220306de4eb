// Package fsync makes changes to files and directories durable.
package fsync

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
)

// Dir fsyncs a directory, which makes the creation, renaming and removal of its entries durable.
// It does nothing on Windows, where flushing needs write access and Go opens directories only
// for reading.
func Dir(name string) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	dir, err := os.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// Replace atomically and durably replaces the file at name with what write produces. temporary is an
// empty file in the same directory, which the caller creates, and so chooses its name and mode.
// Replace closes it, and renames or removes it. A failure to rename it is an [*os.LinkError].
func Replace(name string, temporary *os.File, write func(io.Writer) error) error {
	defer os.Remove(temporary.Name()) // no-op after the rename
	err := write(temporary)
	if err == nil {
		err = temporary.Sync()
	}
	err = errors.Join(err, temporary.Close())
	if err != nil {
		return err
	}
	err = os.Rename(temporary.Name(), name)
	if err != nil {
		return err
	}
	return Dir(filepath.Dir(name))
}
