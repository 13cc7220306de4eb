package logfile

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/cluster/internal/storage/journal"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func unguarded(write func() error) error { return write() }

func tickEntry(index uint64) *raft.Log {
	return ChecksummedEntry(&raft.Log{Index: index, Term: 1, Data: protocol.EncodeEntry([][]byte{protocol.EncodeTick(index)})})
}

// observedStore calls written after each transaction that changes the log.
type observedStore struct {
	Store
	written func()
}

func (s observedStore) StoreLogs(entries []*raft.Log) error {
	defer s.written()
	return s.Store.StoreLogs(entries)
}

func (s observedStore) DeleteRange(first, last uint64) error {
	defer s.written()
	return s.Store.DeleteRange(first, last)
}

func readFiles(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	for _, name := range []string{datadir.BoltFile, datadir.JournalFile} {
		if content, err := os.ReadFile(filepath.Join(dir, name)); err == nil {
			files[name] = string(content)
		} else if !errors.Is(err, os.ErrNotExist) {
			t.Error(err)
		}
	}
	return files
}

type indexRange struct{ first, last uint64 }

func rangeOf(store raft.LogStore) (r indexRange) {
	r.first, _ = store.FirstIndex()
	r.last, _ = store.LastIndex()
	return r
}

// checkCrashed checks a copy of the files in dir. Each reader must find one of the two ranges,
// except that a release without a journal may refuse the copy. It reports whether that happened.
func checkCrashed(t *testing.T, dir string, before, after indexRange) (refused bool) {
	files, copied := readFiles(t, dir), t.TempDir()
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(copied, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(reader string, store Store, err error) {
		if err != nil {
			t.Fatalf("%s between %v and %v: %v", reader, before, after, err)
		}
		defer store.Close()
		if got, err := rangeOf(store), checkEntries(store, 1000); err != nil || got != before && got != after {
			t.Errorf("%s finds %v, error %v; want %v or %v", reader, got, err, before, after)
		}
	}
	var backend *Backend
	store, err := backend.OpenReadOnly(copied)
	expect("a view", store, err)
	if !maps.Equal(files, readFiles(t, copied)) {
		t.Error("a view has modified the files")
	}
	// Release 98feba3 runs checkEntries on the bare bbolt file.
	bare := openBoltStore(t, backend.Path(copied))
	if refused = errors.Is(checkEntries(bare, 1000), tree.ErrVersion); refused {
		_ = bare.Close()
	} else {
		expect("an older release", bare, nil)
	}
	store, err = backend.OpenVerified(copied, 1000, true, unguarded, hclog.NewNullLogger())
	expect("a node", store, err)
	return refused
}

func TestCrashAfterAnyTransactionKeepsTheLog(t *testing.T) {
	tier.Long(t)
	dir := t.TempDir()
	path := filepath.Join(dir, datadir.BoltFile)
	var before, after indexRange
	var store *journal.Store
	open := func() error {
		bolt, err := openBolt(path, 1000, true, hclog.NewNullLogger())
		if err == nil {
			base := boltBase{observedStore{bolt, func() { checkCrashed(t, dir, before, after) }}}
			store, err = journal.Open(base, journal.Options{Path: journalPath(path), Bytes: 64 << 10, Guard: unguarded})
		}
		return err
	}
	add := func() error { return store.StoreLogs([]*raft.Log{tickEntry(after.last - 1), tickEntry(after.last)}) }
	remove := func(first, last uint64) func() error { return func() error { return store.DeleteRange(first, last) } }
	closeStore := func() error { return store.Close() }
	for i, step := range []struct {
		run     func() error
		want    indexRange
		refused bool
	}{
		{open, indexRange{}, false},
		{add, indexRange{1, 2}, true},
		{add, indexRange{1, 4}, true},
		{add, indexRange{1, 6}, true},
		{remove(1, 1), indexRange{2, 6}, true},
		{remove(2, 4), indexRange{5, 6}, true},
		{add, indexRange{5, 8}, true},
		{remove(8, 8), indexRange{5, 7}, true},
		{add, indexRange{5, 9}, true},
		{closeStore, indexRange{5, 9}, false},
		{open, indexRange{5, 9}, true},
		{add, indexRange{5, 11}, true},
		{remove(5, 11), indexRange{}, false},
		{add, indexRange{20, 21}, true},
		{closeStore, indexRange{20, 21}, false},
	} {
		before, after = after, step.want
		if err := step.run(); err != nil {
			t.Fatalf("step %d: %v", i, err)
		}
		if refused := checkCrashed(t, dir, after, after); refused != step.refused {
			t.Errorf("step %d: an older release refuses the directory: %v", i, refused)
		}
	}
	if _, left := readFiles(t, dir)[datadir.JournalFile]; left {
		t.Error("the journal remains after Close")
	}
}

func TestMarkerIsNeverReadAsAnEntry(t *testing.T) {
	base := boltBase{openBoltStore(t, filepath.Join(t.TempDir(), datadir.BoltFile))}
	err := errors.Join(base.Append([]*raft.Log{tickEntry(1), tickEntry(2)}, []byte{1}), base.DeleteRange(1, 1))
	if got := base.GetLog(1, new(raft.Log)); err != nil || !errors.Is(got, raft.ErrLogNotFound) {
		t.Errorf("the deleted entry reads as %v, error %v", got, err)
	}
}

func TestDamagedMarkerIsCorrupt(t *testing.T) {
	bolt := openBoltStore(t, filepath.Join(t.TempDir(), datadir.BoltFile))
	damaged := marker{index: 4, first: 5, checkpoint: []byte{1}}.entry()
	damaged.Term = 1
	if err := bolt.StoreLogs([]*raft.Log{damaged, tickEntry(5)}); err != nil {
		t.Fatal(err)
	}
	if _, err := (boltBase{bolt}).Checkpoint(); !errors.Is(err, tree.ErrCorrupt) {
		t.Errorf("error is %v", err)
	}
}

// BenchmarkCommit appends one entry at a time, and compacts the log as a node does.
func BenchmarkCommit(b *testing.B) {
	for _, size := range []int{200, 32 << 10} {
		for _, journaled := range []bool{false, true} {
			b.Run(fmt.Sprintf("bytes=%d/journal=%v", size, journaled), func(b *testing.B) {
				path := filepath.Join(b.TempDir(), datadir.BoltFile)
				store, err := openBolt(path, 0, false, hclog.NewNullLogger())
				if err == nil && journaled {
					store, err = journal.Open(boltBase{store}, journal.Options{Path: journalPath(path), Bytes: journal.DefaultBytes, Guard: unguarded})
				}
				if err != nil {
					b.Fatal(err)
				}
				defer store.Close()
				data := make([]byte, size)
				b.ReportAllocs()
				for index := uint64(1); b.Loop(); index++ {
					err := store.StoreLog(ChecksummedEntry(&raft.Log{Index: index, Term: 1, Data: data}))
					if err == nil && index%512 == 0 && index > 1024 {
						err = store.DeleteRange(1, index-1024)
					}
					if err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
