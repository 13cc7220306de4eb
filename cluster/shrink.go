package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"go.etcd.io/bbolt"
)

const (
	// shrunkFrom is the size from which a log file is made smaller. Less is left
	// to it, to be used again.
	shrunkFrom = 128 << 20
	// copiedAtOnce is how much of a log file one transaction of its copy takes.
	copiedAtOnce = 16 << 20
)

// shrinkLog replaces a log file of some size by a copy without its free pages, if
// these are more than half of it: bbolt uses them again but never gives them back,
// so that a log that was long once would take its room for ever.
//
// The former file, emptied, stays locked until unlock is called, which is to be as
// long as the log is used: another process that has found it just before it was
// replaced would take it for the log. After an error the log is as it was.
func shrinkLog(path string, from int64) (unlock func() error, err error) {
	unlock = func() error { return nil }
	dense := path + ".dense"
	if err := removeFile(dense); err != nil { // what a crash has left
		return unlock, err
	}
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return unlock, nil
	}
	if err != nil {
		return unlock, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil || info.Size() < from {
		return unlock, err
	}
	db, err := bbolt.Open(path, 0o600, boltOptions(false))
	if err != nil {
		return unlock, err
	}
	if used(db) > info.Size()/2 {
		return unlock, db.Close()
	}
	err = copyDense(db, dense)
	if err == nil {
		err = replaceFile(dense, path)
	}
	if err != nil {
		return unlock, errors.Join(fmt.Errorf("compacting %s: %w", path, err), db.Close(), removeFile(dense))
	}
	return db.Close, file.Truncate(0)
}

// used returns how many bytes are in pages that are not free.
func used(db *bbolt.DB) (bytes int64) {
	free := int64(db.Stats().FreePageN) * int64(db.Info().PageSize)
	_ = db.View(func(tx *bbolt.Tx) error {
		bytes = tx.Size() - free
		return nil
	})
	return bytes
}

// copyDense copies a file of bbolt, and returns when the copy is on disk.
func copyDense(from *bbolt.DB, path string) error {
	options := boltOptions(false)
	options.NoSync = true // but for the last one
	to, err := bbolt.Open(path, 0o600, options)
	if err != nil {
		return err
	}
	err = bbolt.Compact(to, from, copiedAtOnce)
	if err == nil {
		err = to.Sync()
	}
	return errors.Join(err, to.Close())
}
