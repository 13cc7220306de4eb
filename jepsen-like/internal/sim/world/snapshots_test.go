package world

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestMemoryDiskListsOnlyCompleteSnapshots(t *testing.T) {
	store := newMemorySnapshots()
	_, transport := raft.NewInmemTransport("a")
	for i, end := range []func(raft.SnapshotSink) error{raft.SnapshotSink.Close, raft.SnapshotSink.Cancel} {
		sink, err := store.Create(raft.SnapshotVersionMax, uint64(i+1), 1, raft.Configuration{}, 0, transport)
		if err != nil {
			t.Fatal(err)
		}
		if err := end(sink); err != nil {
			t.Fatal(err)
		}
		if list, err := store.List(); err != nil || len(list) != 1 || list[0].Index != 1 {
			t.Fatalf("after snapshot %d the store lists %v, %v; want the first", i+1, list, err)
		}
	}
}
