package storage

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

func TestCompactionRetainsEntriesWithinLimits(t *testing.T) {
	data := make([]byte, logSizeMarkInterval)
	// The log has the entries 3 to 16, of 1 MiB each.
	for name, test := range map[string]struct {
		positions       []uint64
		snapshotBytes   int
		noSpace         error
		last, wantFirst uint64
	}{
		"no reader":         {last: 14, wantFirst: 15},
		"slowest reader":    {positions: []uint64{9, 7, 16}, last: 14, wantFirst: 7},
		"one is too far":    {positions: []uint64{6, 9}, last: 14, wantFirst: 9},
		"large snapshot":    {positions: []uint64{3}, snapshotBytes: 2 << 20, last: 14, wantFirst: 3},
		"already compacted": {positions: []uint64{1}, last: 5, wantFirst: 6},
		"whole log":         {positions: []uint64{LogStart}, last: 9, wantFirst: 3},
		"log is too long":   {positions: []uint64{LogStart, 9}, last: 14, wantFirst: 9},
		"no disk space":     {positions: []uint64{9}, noSpace: errors.New("full"), last: 14, wantFirst: 15},
		"conflicting log":   {positions: []uint64{15}, last: 16, wantFirst: 0},
	} {
		memory := raft.NewInmemStore()
		stores, err := Open(Options{
			Logs: memory, Stable: memory, Snapshots: raft.NewInmemSnapshotStore(), CachedEntries: 1,
			IsLeader: func() bool { return false }, CheckSpace: func(uint64) error { return test.noSpace },
		})
		for index := uint64(3); index <= 16 && err == nil; index++ {
			err = stores.Logs().StoreLog(&raft.Log{Index: index, Term: 1, Data: data})
		}
		if err != nil {
			t.Fatal(err)
		}
		stores.log.lastSnapshot.Store(&SnapshotStats{Bytes: test.snapshotBytes})
		stores.RetainFor(func() []uint64 { return test.positions })
		err = stores.Logs().DeleteRange(3, test.last)
		if first, _ := memory.FirstIndex(); err != nil || first != test.wantFirst {
			t.Errorf("%s: the log begins at %d, want %d; error %v", name, first, test.wantFirst, err)
		}
	}
}

func TestEmptiedLogFitsAnySize(t *testing.T) {
	var sizes logSizeIndex
	for index := range uint64(4) {
		sizes.add(index+1, logSizeMarkInterval)
	}
	sizes.compact(2)
	sizes.cut(3) // a snapshot from the leader replaces the log
	if first := sizes.within(logSizeMarkInterval); first != 0 {
		t.Errorf("the entries from %d on fit, want all", first)
	}
}
