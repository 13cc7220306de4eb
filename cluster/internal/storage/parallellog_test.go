package storage

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// blockingStore blocks each write until the test releases it, and records the batch sizes.
type blockingStore struct {
	*raft.InmemStore
	let    chan error
	writes []int
}

func (s *blockingStore) StoreLogs(logs []*raft.Log) error {
	if err := <-s.let; err != nil {
		return err
	}
	s.writes = append(s.writes, len(logs))
	return s.InmemStore.StoreLogs(logs)
}

func commands(first, last uint64) (logs []*raft.Log) {
	for index := first; index <= last; index++ {
		logs = append(logs, &raft.Log{Index: index, Data: fmt.Append(nil, index)})
	}
	return logs
}

// withParallelLog runs test with the log of a leader that has stored entry 1.
func withParallelLog(t *testing.T, test func(t *testing.T, log *parallelLog, disk *blockingStore)) {
	synctest.Test(t, func(t *testing.T) {
		disk := &blockingStore{InmemStore: raft.NewInmemStore(), let: make(chan error, 1)}
		sticky := &stickyError{failed: func(error) {}}
		below, err := newLogStore(disk, sticky)
		if err != nil {
			t.Fatal(err)
		}
		log := &parallelLog{LogStore: below, sticky: sticky, isLeader: func() bool { return true }}
		disk.let <- nil
		if err := log.StoreLog(&raft.Log{Index: 1, Type: raft.LogNoop}); err != nil {
			t.Fatal(err)
		}
		test(t, log, disk)
		close(disk.let)
		log.writing.Wait()
	})
}

// ended starts f, and returns a function that reports whether f has returned once all goroutines
// are blocked.
func ended(f func()) func() bool {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	return func() bool {
		synctest.Wait()
		select {
		case <-done:
			return true
		default:
			return false
		}
	}
}

func TestLeaderTakesCommandsBeforeTheyAreOnItsDisk(t *testing.T) {
	withParallelLog(t, func(t *testing.T, log *parallelLog, disk *blockingStore) {
		for _, logs := range [][]*raft.Log{commands(2, 3), commands(4, 4), commands(5, 6)} {
			if err := log.StoreLogs(logs); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		if last, err := log.LastIndex(); last != 6 || err != nil {
			t.Errorf("the last entry is %d, error %v", last, err)
		}
		var entry raft.Log
		if err := log.GetLog(5, &entry); err != nil || string(entry.Data) != "5" {
			t.Errorf("entry 5 is %q, error %v", entry.Data, err)
		}
		third := ended(func() { _ = log.await(t.Context(), 3) })
		fourth := ended(func() { _ = log.await(t.Context(), 4) })
		if third() || log.durableCommitIndex(3) != 1 || log.durableCommitIndex(1) != 1 {
			t.Errorf("entry 3 counts as stored, and the durable commit index is %d", log.durableCommitIndex(3))
		}
		disk.let <- nil
		if !third() || fourth() || log.durableCommitIndex(9) != 3 {
			t.Errorf("with 2 and 3 on disk their wait has ended: %v, and that for 4: %v; the durable commit index is %d", third(), fourth(), log.durableCommitIndex(9))
		}
		disk.let <- nil
		if !fourth() || log.durableCommitIndex(9) != 9 {
			t.Errorf("all is on disk, and the durable commit index is %d", log.durableCommitIndex(9))
		}
		if !slices.Equal(disk.writes, []int{1, 2, 3}) {
			t.Errorf("writes of %v entries", disk.writes)
		}
	})
}

// TestOnlyLeaderCommandsAreWrittenAsynchronously checks that other writes are synchronous:
// a follower's response asserts that entries are stored, and Raft acts on its internal entries by
// itself.
func TestOnlyLeaderCommandsAreWrittenAsynchronously(t *testing.T) {
	for name, store := range map[string]func(log *parallelLog) error{
		"follower": func(log *parallelLog) error {
			log.isLeader = func() bool { return false }
			return log.StoreLogs(commands(3, 3))
		},
		"configuration": func(log *parallelLog) error {
			return log.StoreLogs(append(commands(3, 3), &raft.Log{Index: 4, Type: raft.LogConfiguration}))
		},
		"deletion": func(log *parallelLog) error { return log.DeleteRange(2, 2) },
		"first":    func(log *parallelLog) error { _, err := log.FirstIndex(); return err },
	} {
		t.Run(name, func(t *testing.T) {
			withParallelLog(t, func(t *testing.T, log *parallelLog, disk *blockingStore) {
				if err := log.StoreLogs(commands(2, 2)); err != nil {
					t.Fatal(err)
				}
				stored := ended(func() {
					if err := store(log); err != nil {
						t.Error(err)
					}
				})
				if stored() {
					t.Error("it did not wait for the entry before")
				}
				disk.let <- nil
				if name == "follower" || name == "configuration" {
					if stored() {
						t.Error("it did not wait for its own entry")
					}
					disk.let <- nil
				}
				if !stored() {
					t.Error("it still waits")
				}
			})
		})
	}
}

func TestFailedLeaderWriteNeverCountsAsStored(t *testing.T) {
	broken := errors.New("broken disk")
	t.Run("failed", func(t *testing.T) {
		neverStored(t, broken, func(disk *blockingStore) { disk.let <- broken })
	})
	t.Run("hangs", func(t *testing.T) {
		neverStored(t, errDiskHangs, func(*blockingStore) { time.Sleep(diskTimeout) })
	})
}

// neverStored checks the fate of two entries after the disk has failed with cause.
func neverStored(t *testing.T, cause error, fail func(disk *blockingStore)) {
	withParallelLog(t, func(t *testing.T, log *parallelLog, disk *blockingStore) {
		if err := log.StoreLogs(commands(2, 3)); err != nil {
			t.Fatal(err)
		}
		waits := ended(func() {
			if err := log.await(t.Context(), 2); !errors.Is(err, cause) {
				t.Errorf("entry 2 counts as stored, or with error %v", err)
			}
		})
		if waits() {
			t.Error("it did not wait")
		}
		fail(disk)
		if !waits() {
			t.Error("it still waits")
		}
		if err := log.StoreLogs(commands(4, 4)); !errors.Is(err, cause) {
			t.Errorf("a further entry is taken with error %v", err)
		}
		if log.durableCommitIndex(3) != 1 {
			t.Errorf("the durable commit index is %d", log.durableCommitIndex(3))
		}
	})
}

// The leader announces what is reported as written, and a follower then applies it.
func TestFailedWriteIsNotReportedAsWritten(t *testing.T) {
	for failure, want := range map[error]bool{nil: true, errors.New("input/output error"): false} {
		withParallelLog(t, func(t *testing.T, log *parallelLog, disk *blockingStore) {
			written := false
			log.onWritten = func(*raft.Log) { written = true }
			err := log.StoreLogs(commands(2, 2))
			if err != nil {
				t.Fatal(err)
			}
			disk.let <- failure
			synctest.Wait()
			if written != want {
				t.Errorf("after the result %v, the entry is reported as written: %t", failure, written)
			}
		})
	}
}
