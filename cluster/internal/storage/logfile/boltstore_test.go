package logfile

import (
	"path/filepath"
	"runtime"
	"testing"

	"github.com/hashicorp/raft"
)

func TestBoltStoreReusesItsBufferDuringABurst(t *testing.T) {
	const entries, entryBytes = 32, 16 << 10
	options := boltOptions(false)
	options.NoSync, options.NoGrowSync = true, true
	options.InitialMmapSize = 4 << 20 // a remapping copies the batch
	store, err := newBoltStore(filepath.Join(t.TempDir(), "log"), options)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	data, last := make([]byte, entryBytes), uint64(0)
	allocated := func(entries int) uint64 {
		batch := make([]*raft.Log, entries)
		for i := range batch {
			last++
			batch[i] = &raft.Log{Index: last, Data: data}
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := store.StoreLogs(batch)
		if err != nil {
			t.Fatal(err)
		}
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	allocated(entries)
	// bbolt itself allocates each page that it writes, and rewrites the last one.
	got := allocated(entries + 1)
	if got > 7*entries*entryBytes/4 {
		t.Errorf("a batch of %d bytes allocated %d", entries*entryBytes, got)
	}
	allocated(1)
	kept := (<-store.spare).Cap()
	if kept > 2*entryBytes {
		t.Errorf("after a small batch, the store keeps %d bytes", kept)
	}
}
