// Package fsync makes changes to directories durable.
package fsync

import (
	"errors"
	"os"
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
