package logfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"go.etcd.io/bbolt"

	"example.com/gstate/cluster/internal/storage/datadir"
)

const (
	// shrinkThreshold is the size from which a log file is compacted. A smaller file keeps its free
	// pages for reuse.
	shrinkThreshold = 128 << 20
	// tightShrinkThreshold replaces shrinkThreshold on a volume that has less than that free. There, the
	// free pages of a smaller file can keep the disk full forever.
	tightShrinkThreshold = 4 << 20
	// compactTxBytes is how many bytes the compaction copies per bbolt transaction.
	compactTxBytes = 16 << 20
)

// shrinkFrom returns the size from which a log file is compacted, given its volume's free space.
func shrinkFrom(free uint64, known bool) int64 {
	if known && free < shrinkThreshold {
		return tightShrinkThreshold
	}
	return shrinkThreshold
}

// shrinkLog replaces a log file of at least from bytes with a compacted copy, if half or more of
// the file is free pages. bbolt reuses free pages but never returns them to the file system.
//
// The old file is truncated and stays locked until unlock is called. The caller must hold that lock
// while it uses the log, or a process that opened the path just before the replacement would use
// the old file as the log. After an error the log's contents are unchanged.
func shrinkLog(path string, from int64) (unlock func() error, err error) {
	unlock = func() error { return nil }
	dense := path + ".dense"
	if err := datadir.RemoveFile(dense); err != nil { // left by a crash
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
	err = copyCompacted(db, dense)
	if err == nil && datadir.OpenFilesArePinned {
		// No lock is needed: the replacement fails if another process has opened the path.
		err = errors.Join(db.Close(), file.Close())
	}
	if err == nil {
		err = datadir.ReplaceFile(dense, path)
	}
	if err != nil {
		return unlock, errors.Join(fmt.Errorf("compacting %s: %w", path, err), db.Close(), datadir.RemoveFile(dense))
	}
	if datadir.OpenFilesArePinned {
		return unlock, nil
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

// copyCompacted writes a compacted copy of a bbolt database to path, and syncs it.
func copyCompacted(from *bbolt.DB, path string) error {
	options := boltOptions(false)
	options.NoSync = true // synced once at the end
	to, err := bbolt.Open(path, 0o600, options)
	if err != nil {
		return err
	}
	err = bbolt.Compact(to, from, compactTxBytes)
	if err == nil {
		err = to.Sync()
	}
	return errors.Join(err, to.Close())
}
