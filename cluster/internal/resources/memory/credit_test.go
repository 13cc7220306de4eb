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
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

func move(from, to string) []fsm.Operation {
	return []fsm.Operation{{Kind: fsm.OpDelete, Path: tree.Path{from}}, set(to, 60)}
}

// The limit leaves room for only one item of the size of "old".
func TestLimiterCreditsAnItemOnlyOnce(t *testing.T) {
	const ok, full = fsm.CodeOK, fsm.CodeQuota
	overwrite := []fsm.Operation{set("old", 60)}
	for name, c := range map[string]struct {
		writes [][]fsm.Operation
		want   []fsm.Code
	}{
		"overwrites":          {[][]fsm.Operation{overwrite, overwrite, overwrite}, []fsm.Code{ok, ok, ok}},
		"two moves":           {[][]fsm.Operation{move("old", "one"), move("old", "two")}, []fsm.Code{ok, full}},
		"a chain of moves":    {[][]fsm.Operation{move("old", "one"), move("one", "two")}, []fsm.Code{ok, ok}},
		"move then overwrite": {[][]fsm.Operation{move("old", "one"), overwrite}, []fsm.Code{ok, full}},
		"overwrite then move": {[][]fsm.Operation{overwrite, move("old", "one")}, []fsm.Code{ok, ok}},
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
				size, got := 1, make([]fsm.Code, len(commands))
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
		spare := fsm.Declare{Path: tree.Path{"ids"}, Kind: "ids", Class: fsm.ClassSequence, Need: fsm.NeedSpare}
		result, err := limiter.Propose(t.Context(), [][]byte{
			command(2, set("old", 60)),
			command(3, fsm.Operation{Kind: fsm.OpAdd, Path: spare.Path, Value: tree.IntValue(1)}, spare.Operation()),
		})
		if err != nil || result.Answers[1].Code != fsm.CodeOK {
			t.Errorf("got %+v, %v", result.Answers, err)
		}
	})
}
