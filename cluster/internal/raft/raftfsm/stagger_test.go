package raftfsm_test

import (
	"context"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/raft/raftfsm"
	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/cluster/internal/storage/storagetest"
	"example.com/gstate/fsm"
)

func TestPlaceOf(t *testing.T) {
	configuration := raft.Configuration{Servers: []raft.Server{{ID: "d"}, {ID: "a"}, {ID: "c"}}}
	for id, want := range map[raft.ServerID]raftfsm.Place{
		"a": {Index: 0, Members: 3}, "c": {Index: 1, Members: 3}, "d": {Index: 2, Members: 3}, "b": {Index: 1, Members: 4},
	} {
		if got := raftfsm.PlaceOf(id, configuration); got != want {
			t.Errorf("%s: got %v, want %v", id, got, want)
		}
	}
}

// instantRaft is a fakeRaft whose snapshots succeed at once.
type instantRaft struct{ fakeRaft }

func (r *instantRaft) Snapshot() raft.SnapshotFuture { r.fakeRaft.Snapshot(); return r }
func (*instantRaft) Error() error                    { return nil }

// The thresholds are 300 entries, 3,000 bytes and 60 s. The origin is the state of the first second.
func TestMembersTakeSnapshotsInTurn(t *testing.T) {
	steady := func(entries, bytes uint64) func(uint64) (uint64, uint64) {
		return func(second uint64) (uint64, uint64) { return entries * second, bytes * second }
	}
	for _, c := range []struct {
		name string
		// log returns the entries and bytes that have been logged at a second.
		log     func(second uint64) (entries, bytes uint64)
		full    bool
		readyAt uint64
		// joinAt is the second until which the member is alone.
		joinAt float64
		want   [][]int // the seconds of each member's snapshots
	}{
		{name: "entries", log: steady(10, 1), want: [][]int{{11, 41, 71}, {21, 51, 81}, {30, 60, 90}}},
		{name: "bytes", log: steady(1, 100), want: [][]int{{11, 41, 71}, {21, 51, 81}, {30, 60, 90}}},
		{name: "age", log: steady(1, 1), want: [][]int{{21, 81}, {41}, {60}}},
		{name: "bytes, then entries", log: func(s uint64) (uint64, uint64) { return 10 * s, 250 * min(s, 14) },
			want: [][]int{{5, 35, 65, 95}, {9, 39, 69, 99}, {12, 42, 72}}},
		{name: "alone", log: steady(10, 1), want: [][]int{{30, 60, 90}}},
		{name: "a join does not cause a snapshot", log: steady(10, 1), joinAt: 33, want: [][]int{{30, 43, 73}, {30, 53, 83}, {30, 60, 90}}},
		{name: "full disk", log: steady(10, 1), full: true, want: [][]int{{30, 60, 90}, {30, 60, 90}, {30, 60, 90}}},
		{name: "an interval each second", log: func(s uint64) (uint64, uint64) { return 300 * min(s, 3), 0 }, want: [][]int{{1, 2, 3}, {1, 2, 3}}},
		{name: "a replay does not count", log: steady(10, 1), readyAt: 25, want: [][]int{{30, 35, 65, 95}, {30, 45, 75}, {30, 55, 85}}},
		{name: "bulk load", log: func(s uint64) (uint64, uint64) { return 10*s + 300*min(s/35, 1), 0 },
			want: [][]int{{11, 35, 45, 75}, {21, 35, 55, 85}, {30, 35, 65, 95}}},
	} {
		for index, want := range c.want {
			synctest.Test(t, func(t *testing.T) {
				state, r := fsm.New(nil).State(), &instantRaft{fakeRaft{began: time.Now()}}
				states := applied.NewPublisher(state, 0)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				var trailing []uint64
				go raftfsm.NewSnapshotter(raftfsm.SnapshotterOptions{
					Reload: func(change func(*raft.ReloadableConfig)) error {
						var config raft.ReloadableConfig
						change(&config)
						trailing = append(trailing, config.TrailingLogs)
						return nil
					},
					Thresholds:  raftfsm.Thresholds{Entries: raftfsm.Fixed(300), Bytes: raftfsm.Fixed(3000), Compaction: 12_000},
					SnapshotAge: time.Minute, Raft: r, Applied: states, Log: hclog.NewNullLogger(),
					Stores: storagetest.Open(t, storage.Options{}), CheckDisk: func() error { return nil }, DiskFull: func() bool { return c.full },
					Place: func() raftfsm.Place {
						if time.Since(r.began).Seconds() < c.joinAt {
							return raftfsm.Place{Members: 1}
						}
						return raftfsm.Place{Index: index, Members: len(c.want)}
					},
				}).Run(ctx)
				time.Sleep(time.Second / 2)
				for second := uint64(1); second < 100; second++ {
					state.Index, state.Bytes = c.log(second)
					states.Publish(state)
					if second >= c.readyAt {
						if err := states.AwaitIndex(ctx, state.Index); err != nil {
							t.Fatal(err)
						}
					}
					time.Sleep(time.Second)
				}
				synctest.Wait()
				if !slices.Equal(r.at, want) {
					t.Fatalf("%s: member %d takes snapshots at %v s, want %v", c.name, index, r.at, want)
				}
				if trailing[0] == math.MaxUint64 {
					t.Errorf("%s: the first snapshot of member %d keeps the log", c.name, index)
				}
			})
		}
	}
}
