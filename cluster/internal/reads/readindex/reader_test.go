package readindex_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/reads/readindex"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/shared/peertest"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/cluster/internal/storage/storagetest"
	"example.com/gstate/fsm"
)

const commitIndex = 7

type fakeRaft struct{ *peertest.Node }

func (fakeRaft) CommitIndex() uint64 { return commitIndex }
func (fakeRaft) LastIndex() uint64   { return commitIndex }

// newReader returns the reader of a member in term 1, which a leads. Each letter of voters is an ID.
func newReader(t *testing.T, self, voters string, mayVote bool) (*readindex.Reader, *peertest.Node) {
	n := peertest.New(t, self, strings.Split(voters, "")...)
	voting, err := membership.NewEligibility(storagetest.Open(t, storage.Options{}), true, 3)
	if err != nil {
		t.Fatal(err)
	}
	if mayVote {
		voting.Admit()
	}
	n.Elect("a")
	return readindex.New(readindex.Options{Env: n.Env, Raft: fakeRaft{n}, Voting: voting}), n
}

func applyAfter(d time.Duration, n *peertest.Node) {
	state := n.Applied.State()
	state.Index = commitIndex
	n.Tasks.Go(func(context.Context) { time.Sleep(d); n.Applied.Publish(state) })
}

func TestReadNeedsAQuorumInTheLeadersTerm(t *testing.T) {
	for _, c := range []struct {
		name, reader, voters string
		mayVote              bool
		// The reader's term, and that of all members except the leader and the reader.
		term, othersTerm uint64
		asksOthers, ok   bool
	}{
		{"leader", "a", "abc", true, 1, 1, true, true},
		{"only voter", "a", "a", true, 1, 1, false, true},
		{"deposed leader", "a", "abc", true, 1, 2, true, false},
		{"one round trip among three voters", "b", "abc", true, 1, 2, false, true},
		{"follower of a deposed leader", "b", "abc", true, 2, 2, true, false},
		{"follower that may not vote", "b", "abc", false, 1, 1, true, true},
		{"non-voter", "x", "abc", true, 1, 2, true, false},
		{"two of four voters", "b", "abcd", true, 1, 2, true, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			leader, a := newReader(t, "a", c.voters, true)
			var asked atomic.Bool
			a.Script[peer.KindTerm] = func(_ context.Context, id string, _ []byte) ([]byte, error) {
				if asked.Store(true); id == c.reader {
					return peer.EncodeNumbers(c.term), nil
				}
				return peer.EncodeNumbers(c.othersTerm), nil
			}
			applyAfter(100*time.Millisecond, a)
			reader := leader
			if c.reader != "a" {
				var n *peertest.Node
				reader, n = newReader(t, c.reader, c.voters, c.mayVote)
				n.Term.Store(c.term)
				n.Script[peer.KindReadIndex] = leader.ServeReadIndex
				n.Script[peer.KindReadInTerm] = func(ctx context.Context, _ string, body []byte) ([]byte, error) {
					return leader.ServeReadInTerm(ctx, c.reader, body)
				}
				applyAfter(200*time.Millisecond, n)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			state, err := reader.Read(ctx)
			if c.ok && (err != nil || state.Index != commitIndex) || !c.ok && !errors.Is(err, context.DeadlineExceeded) || asked.Load() != c.asksOthers {
				t.Errorf("%s: Read = index %d, %v; asked other voters: %v", c.name, state.Index, err, asked.Load())
			}
			// Staleness counts from the start of the read, at least 100 ms ago.
			recent := func(_ fsm.State, ok bool) bool { return ok }
			if long, short := recent(reader.Recent(time.Minute)), recent(reader.Recent(50*time.Millisecond)); long != c.ok || short {
				t.Errorf("%s: Recent within a minute: %v, within 50 ms: %v", c.name, long, short)
			}
		})
	}
}

func TestReadIsOverdueWhileItsRequestHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader, n := newReader(t, "x", "abc", false)
		n.Script[peer.KindReadIndex] = func(context.Context, string, []byte) ([]byte, error) {
			time.Sleep(reader.Freshness.Limit + 2*time.Second)
			return peer.EncodeNumbers(0), nil
		}
		time.Sleep(time.Minute) // idle time does not count
		n.Tasks.Go(func(ctx context.Context) { _, _ = reader.Read(ctx) })
		for _, step := range []struct {
			after time.Duration
			want  bool
		}{{reader.Freshness.Limit - time.Second, false}, {2 * time.Second, true}, {2 * time.Second, false}} {
			if time.Sleep(step.after); reader.Overdue() != step.want {
				t.Errorf("after another %v, Overdue is %t", step.after, !step.want)
			}
		}
	})
}
