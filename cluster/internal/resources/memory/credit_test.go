package memory_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/internal/shared/peertest"
	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

func move(from, to string) []protocol.Operation {
	return []protocol.Operation{{Kind: protocol.OpDelete, Path: tree.Path{from}}, set(to, 60)}
}

// The limit leaves room for only one item of the size of "old".
func TestLimiterCreditsAnItemOnlyOnce(t *testing.T) {
	const ok, full = protocol.CodeOK, protocol.CodeQuota
	overwrite := []protocol.Operation{set("old", 60)}
	for name, c := range map[string]struct {
		writes [][]protocol.Operation
		want   []protocol.Code
	}{
		"overwrites":          {[][]protocol.Operation{overwrite, overwrite, overwrite}, []protocol.Code{ok, ok, ok}},
		"two moves":           {[][]protocol.Operation{move("old", "one"), move("old", "two")}, []protocol.Code{ok, full}},
		"a chain of moves":    {[][]protocol.Operation{move("old", "one"), move("one", "two")}, []protocol.Code{ok, ok}},
		"move then overwrite": {[][]protocol.Operation{move("old", "one"), overwrite}, []protocol.Code{ok, full}},
		"overwrite then move": {[][]protocol.Operation{overwrite, move("old", "one")}, []protocol.Code{ok, ok}},
	} {
		for _, batched := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				n := peertest.New(t, "a")
				limiter, command := newLimiter(t, n, func(ctx context.Context, commands [][]byte) (propose.Result, error) {
					time.Sleep(time.Second)
					return n.Propose(ctx, commands)
				})
				var commands [][]byte
				for i, operations := range c.writes {
					commands = append(commands, command(uint64(2+i), operations...))
				}
				size, got := 1, make([]protocol.Code, len(commands))
				if batched {
					size = len(commands)
				}
				var wg sync.WaitGroup
				for first := 0; first < len(commands); first += size {
					wg.Go(func() {
						result, err := limiter.Propose(t.Context(), commands[first:first+size])
						if err != nil {
							t.Error(err)
						}
						for i, answer := range result.Answers {
							got[first+i] = answer.Code
						}
					})
					time.Sleep(time.Millisecond)
				}
				wg.Wait()
				if memory := n.Applied.State().Memory(); !slices.Equal(got, c.want) || memory > 61_000 {
					t.Errorf("%s, batched %t: codes %v, want %v; the state has %d bytes", name, batched, got, c.want, memory)
				}
			})
		}
	}
}

func TestPartlyProposedBatchHasAnUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, calls := peertest.New(t, "a"), 0
		limiter, command := newLimiter(t, n, func(ctx context.Context, commands [][]byte) (propose.Result, error) {
			if calls++; calls > 1 {
				return propose.Result{}, propose.NotProposed(errors.New("deposed"))
			}
			return n.Propose(ctx, commands)
		})
		_, err := limiter.Propose(t.Context(), [][]byte{command(2, move("old", "one")...), command(3, move("one", "two")...)})
		if err == nil || propose.WasNotProposed(err) {
			t.Errorf("got %v, although the first command was applied", err)
		}
	})
}

// The overwrite reserves more than is free, although it adds nothing.
func TestReservationOfAnotherWriteDoesNotRejectASpareOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := peertest.New(t, "a")
		limiter, command := newLimiter(t, n, n.Propose)
		spare := protocol.Declare{Path: tree.Path{"ids"}, Kind: "ids", Class: protocol.ClassSequence, Need: protocol.NeedSpare}
		result, err := limiter.Propose(t.Context(), [][]byte{
			command(2, set("old", 60)),
			command(3, protocol.Operation{Kind: protocol.OpAdd, Path: spare.Path, Value: tree.IntValue(1)}, spare.Operation()),
		})
		if err != nil || result.Answers[1].Code != protocol.CodeOK {
			t.Errorf("got %+v, %v", result.Answers, err)
		}
	})
}
