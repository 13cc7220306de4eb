package logfile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime/debug"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/progress"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// checkLog verifies a log file's structure and entries before it is used. That includes the entries
// covered by a snapshot, because they may still be sent to followers. It counts them in steps.
func checkLog(path string, snapshot uint64, steps ...*progress.Step) error {
	file, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && file.Size() == 0 {
		return nil
	}
	if err != nil {
		return fmt.Errorf("log: %w", err)
	}
	store, err := viewBolt(path)
	if err != nil {
		return err
	}
	defer store.Close()
	return boltError(path, CatchFaults(func() error {
		var entries raft.LogStore = store
		for _, step := range steps {
			entries = counted(entries, step)
		}
		return checkEntries(entries, snapshot)
	}))
}

// counted returns a store that reports to step how many of its entries were read.
func counted(store raft.LogStore, step *progress.Step) raft.LogStore {
	first, _ := store.FirstIndex() // checkEntries reports the errors
	last, _ := store.LastIndex()
	step.Next("verifying the log", progress.Entries, int64(last+1-first))
	step.Finally("opening the log")
	return countedLog{store, step}
}

type countedLog struct {
	raft.LogStore
	step *progress.Step
}

func (l countedLog) GetLog(index uint64, entry *raft.Log) error {
	defer l.step.Add(1)
	return l.LogStore.GetLog(index, entry)
}

// checkPages verifies the file's structure, which bbolt does not, before it is opened for writing.
// A read-only bbolt handle holds the file lock meanwhile, to exclude writers.
func checkPages(path string) error {
	db, err := bbolt.Open(path, 0o600, boltOptions(true))
	if errors.Is(err, berrors.ErrTimeout) {
		return err
	}
	if err == nil {
		defer db.Close()
	}
	// If bbolt cannot open the file, checkBoltFile gives the more specific error.
	if damage := checkBoltFile(path); damage != nil || err != nil {
		return cmp.Or(damage, err)
	}
	return db.View(checkConf)
}

// checkConf verifies the checksums in the stable store, which holds Raft's term and vote.
func checkConf(tx *bbolt.Tx) error {
	conf := tx.Bucket([]byte("conf"))
	if conf == nil {
		return nil
	}
	return conf.ForEach(func(key, stored []byte) error {
		_, err := VerifyValue(key, stored)
		return err
	})
}

// checkEntries decodes all entries, and checks that there is no gap after the snapshot.
func checkEntries(store raft.LogStore, snapshot uint64) error {
	first, err := store.FirstIndex()
	if err != nil {
		return err
	}
	last, err := store.LastIndex()
	if err != nil {
		return err
	}
	if last > snapshot && first > snapshot+1 {
		return fmt.Errorf("%w: the log starts at entry %d, but the newest snapshot ends at %d", tree.ErrCorrupt, first, snapshot)
	}
	for index := first; last > 0 && index <= last; index++ {
		if err := checkEntry(store, index); err != nil {
			return fmt.Errorf("entry %d: %w", index, err)
		}
	}
	return nil
}

func checkEntry(store raft.LogStore, index uint64) error {
	var entry raft.Log
	if err := store.GetLog(index, &entry); err != nil {
		return errs.Corrupt(err)
	}
	if err := VerifyEntry(index, &entry); err != nil {
		return err
	}
	if entry.Type != raft.LogCommand {
		return nil
	}
	_, err := protocol.DecodeEntry(entry.Data)
	return err
}

// CatchFaults calls read, and converts panics caused by a corrupt file into ErrCorrupt. That
// includes faults from a memory map that extends past the end of the file.
func CatchFaults(read func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%w: %v", tree.ErrCorrupt, cause)
		}
	}()
	return read()
}
