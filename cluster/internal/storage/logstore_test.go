package storage

import (
	"errors"
	"fmt"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage/logfile"
	"example.com/gstate/tree"
)

// recordingStore records deleted ranges, and fails on demand.
type recordingStore struct {
	*raft.InmemStore
	deleted []string
	fail    error
}

func (s *recordingStore) StoreLogs(logs []*raft.Log) error {
	if s.fail != nil {
		return s.fail
	}
	return s.InmemStore.StoreLogs(logs)
}

func (s *recordingStore) DeleteRange(first, last uint64) error {
	s.deleted = append(s.deleted, fmt.Sprintf("%d-%d", first, last))
	return s.InmemStore.DeleteRange(first, last)
}

func storeOf(t *testing.T, entries uint64) (*recordingStore, *logStore, *[]error) {
	t.Helper()
	below := &recordingStore{InmemStore: raft.NewInmemStore()}
	failures := new([]error)
	store, err := newLogStore(below, &stickyError{failed: func(err error) { *failures = append(*failures, err) }})
	if err != nil {
		t.Fatal(err)
	}
	for i := range entries {
		if err := store.StoreLog(&raft.Log{Index: i + 1}); err != nil {
			t.Fatal(err)
		}
	}
	return below, store, failures
}

func TestCompactionDeletesFromTheHeadInChunks(t *testing.T) {
	below, store, _ := storeOf(t, 1500)
	if err := store.DeleteRange(1, 1200); err != nil {
		t.Fatal(err)
	}
	if got, want := fmt.Sprint(below.deleted), "[1-512 513-1024 1025-1200]"; got != want {
		t.Errorf("deleted %s, want %s", got, want)
	}
	if last, _ := store.last(); last != 1500 {
		t.Errorf("the last entry is %d", last)
	}
}

// Raft compacts from index 0 if an installed snapshot has emptied the log.
func TestCompactionLeavesAnEmptyLogEmpty(t *testing.T) {
	below, store, _ := storeOf(t, 1500)
	for _, deleted := range [][2]uint64{{1, 1490}, {1491, 1500}, {0, 1400}} {
		if err := store.DeleteRange(deleted[0], deleted[1]); err != nil {
			t.Fatal(err)
		}
	}
	if last, err := below.LastIndex(); last != 0 || err != nil {
		t.Errorf("the log ends at %d, with the error %v, after the deletions %v", last, err, below.deleted)
	}
}

func TestConflictingTailIsDeletedAtOnce(t *testing.T) {
	below, store, _ := storeOf(t, 1500)
	_, changed := store.last()
	if err := store.DeleteRange(100, 1500); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(below.deleted); got != "[100-1500]" {
		t.Errorf("deleted %s", got)
	}
	if last, _ := store.last(); last != 99 {
		t.Errorf("the last entry is %d", last)
	}
	select {
	case <-changed:
	default:
		t.Error("OnFailure was not called")
	}
}

func TestNothingIsDeletedFromAnEmptyLog(t *testing.T) {
	below, store, _ := storeOf(t, 0)
	if err := store.DeleteRange(0, 100); err != nil {
		t.Fatal(err)
	}
	if last, _ := store.last(); last != 0 || len(below.deleted) != 0 {
		t.Errorf("the last entry is %d, deleted %v", last, below.deleted)
	}
}

func TestStorageErrorIsSticky(t *testing.T) {
	below, store, failures := storeOf(t, 1)
	below.fail = errors.New("input/output error")
	for range 2 {
		if err := store.StoreLog(&raft.Log{Index: 2}); !errors.Is(err, below.fail) {
			t.Errorf("a failing write: %v", err)
		}
	}
	cause := below.fail
	below.fail = nil // the disk recovers, but its contents are unknown
	if err := store.StoreLog(&raft.Log{Index: 2}); !errors.Is(err, cause) {
		t.Errorf("a write after a failed one: %v", err)
	}
	if err := store.DeleteRange(1, 1); !errors.Is(err, cause) {
		t.Errorf("a deletion after a failed write: %v", err)
	}
	if len(*failures) != 1 {
		t.Errorf("%d failures were reported, want 1", len(*failures))
	}
}

// TestEntryThatIsMissingFromTheMiddleIsDamage guards against Raft's panic on ErrLogNotFound.
func TestEntryThatIsMissingFromTheMiddleIsDamage(t *testing.T) {
	below, store, failures := storeOf(t, 9)
	if err := errors.Join(store.DeleteRange(1, 2), below.DeleteRange(5, 5)); err != nil {
		t.Fatal(err)
	}
	for _, index := range []uint64{2, 10} {
		if err := store.GetLog(index, new(raft.Log)); err != raft.ErrLogNotFound {
			t.Errorf("entry %d: %v", index, err)
		}
	}
	if err := store.GetLog(5, new(raft.Log)); !errors.Is(err, tree.ErrCorrupt) || errors.Is(err, raft.ErrLogNotFound) || len(*failures) != 1 {
		t.Errorf("entry 5: %v, and OnFailure got %v", err, *failures)
	}
}

func TestReadingIntoAUsedEntryLeavesTheLogIntact(t *testing.T) {
	sticky := &stickyError{failed: func(error) {}}
	file, err := (*logfile.Backend)(nil).OpenVerified(t.TempDir(), 0, false, sticky.guard, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	store, err := newLogStore(file, sticky)
	if err != nil {
		t.Fatal(err)
	}
	// The first entry goes to bbolt, and the second stays in the journal.
	data := map[uint64]string{1: "one", 2: "two"}
	for _, index := range []uint64{1, 2} {
		if err := store.StoreLog(&raft.Log{Index: index, Term: 1, Data: []byte(data[index])}); err != nil {
			t.Fatal(err)
		}
	}
	var entry raft.Log
	for _, index := range []uint64{2, 1, 2} {
		if err := store.GetLog(index, &entry); err != nil || string(entry.Data) != data[index] {
			t.Errorf("entry %d is %q, error %v", index, entry.Data, err)
		}
	}
}
