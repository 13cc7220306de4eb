package leadertask_test

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/internal/leader/leadertask"
	"example.com/gstate/cluster/internal/shared/peertest"
	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

func TestTicksCountOnlyTheTimeOfAWorkingLeader(t *testing.T) {
	for _, c := range []struct {
		name string
		// ttl is that of the only lease, and want the durations of all ticks, in milliseconds.
		// A lease starts with its second tick, and ends once more than its TTL has elapsed.
		ttl int64
		// stall delays the third tick's proposal.
		stall time.Duration
		want  []uint64
	}{
		{"last tick is on the deadline", 2300, 0, []uint64{50, 50, 1000, 1000, 301}},
		{"stalled leader", 3500, time.Minute, []uint64{50, 50, 1000, 2000, 501}},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := peertest.New(t, "a")
			n.Write(protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{"x"}, Value: tree.IntValue(1)}, protocol.Operation{Kind: protocol.OpExpire, Value: tree.IntValue(c.ttl)})
			var ticks []uint64
			n.Tasks.Go((&leadertask.Ticker{Env: n.Env, Propose: func(ctx context.Context, commands [][]byte) (propose.Result, error) {
				command, _ := protocol.DecodeCommand(commands[0])
				if ticks = append(ticks, command.Elapsed); len(ticks) == 3 {
					time.Sleep(c.stall)
				}
				return n.Propose(ctx, commands)
			}}).Run)
			time.Sleep(time.Hour) // without a leader
			n.Elect("a")
			time.Sleep(time.Hour)
			n.Tasks.Stop()
			if _, exists := n.Applied.Tree().Get(tree.Path{"x"}); exists || !slices.Equal(ticks, c.want) {
				t.Errorf("%s: ticks %v, want %v; the item exists: %v", c.name, ticks, c.want, exists)
			}
		})
	}
}

func TestManyNewLeasesGetAnEarlyTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := peertest.New(t, "a")
		n.Elect("a")
		if _, err := n.Propose(t.Context(), [][]byte{protocol.EncodeRaise(protocol.KnownLevel)}); err != nil {
			t.Fatal(err)
		}
		for i := range 300 {
			n.Write(protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{strconv.Itoa(i)}, Value: tree.IntValue(1)}, protocol.Operation{Kind: protocol.OpExpire, Value: tree.IntValue(500)})
		}
		var ticks []uint64
		n.Tasks.Go((&leadertask.Ticker{Env: n.Env, Propose: func(ctx context.Context, commands [][]byte) (propose.Result, error) {
			command, _ := protocol.DecodeCommand(commands[0])
			ticks = append(ticks, command.Elapsed)
			return n.Propose(ctx, commands)
		}}).Run)
		time.Sleep(time.Hour)
		n.Tasks.Stop()
		if want := []uint64{3, 50, 501}; !slices.Equal(ticks, want) {
			t.Errorf("ticks %v, want %v", ticks, want)
		}
	})
}
