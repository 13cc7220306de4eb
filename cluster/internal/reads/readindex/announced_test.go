package readindex_test

import (
	"context"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/shared/peertest"
	"example.com/gstate/fsm/protocol"
)

type advancingRaft struct {
	fakeRaft
	commit *atomic.Uint64
}

func (r advancingRaft) CommitIndex() uint64 { return r.commit.Load() }

func publish(n *peertest.Node, index uint64, level protocol.Level) {
	state := n.Applied.State()
	state.Index, state.Level = index, level
	n.Applied.Publish(state)
}

// The leader a has announced two entries beyond its commit index. The member b has neither, and c responds as the case says.
// All nodes apply one of them each second.
func TestReadSkipsOnlyWhatNoFollowerHasStored(t *testing.T) {
	const announced = commitIndex + 2
	type respond func(ctx context.Context, commit *atomic.Uint64) ([]byte, error)
	says := func(term, last uint64) respond {
		return func(context.Context, *atomic.Uint64) ([]byte, error) { return peer.EncodeNumbers(term, last), nil }
	}
	for name, test := range map[string]struct {
		c    respond
		want uint64
	}{
		"has none":        {says(1, commitIndex), commitIndex},
		"lags":            {says(1, 1), commitIndex},
		"has one":         {says(1, commitIndex+1), commitIndex + 1},
		"has more":        {says(1, announced+5), announced},
		"in a later term": {says(2, 0), announced},
		"dead":            {func(context.Context, *atomic.Uint64) ([]byte, error) { return nil, syscall.ECONNREFUSED }, announced},
		"silent":          {func(ctx context.Context, _ *atomic.Uint64) ([]byte, error) { <-ctx.Done(); return nil, ctx.Err() }, announced},
		"readmitted without its log": {func(_ context.Context, commit *atomic.Uint64) ([]byte, error) {
			commit.Store(announced + 1)
			return peer.EncodeNumbers(1, 0), nil
		}, announced},
	} {
		for _, who := range []string{"leader", "voter", "voter below the level", "non-voter"} {
			t.Run(name+"/"+who, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					leader, a := newReader(t, "a", "abc", true)
					var commit atomic.Uint64
					commit.Store(commitIndex)
					leader.Raft = advancingRaft{fakeRaft{a}, &commit}
					leader.Announced = func(uint64) (uint64, []string) { return announced, []string{"b", "c"} }
					a.Script[peer.KindTerm] = func(context.Context, string, []byte) ([]byte, error) { return peer.EncodeNumbers(1), nil }
					a.Script[peer.KindStored] = func(ctx context.Context, id string, _ []byte) ([]byte, error) {
						if id == "b" {
							return peer.EncodeNumbers(1, commitIndex), nil
						}
						return test.c(ctx, &commit)
					}
					reader, b := newReader(t, "b", "abc", who != "non-voter")
					level := protocol.AnnounceEntriesLevel
					b.Script[peer.KindReadIndex] = leader.ServeReadIndex
					b.Script[peer.KindReadInTerm] = func(ctx context.Context, _ string, body []byte) ([]byte, error) {
						return leader.ServeReadInTerm(ctx, "b", body)
					}
					switch who {
					case "leader":
						reader = leader
					case "voter":
						b.Script[peer.KindReadAnnounced] = func(ctx context.Context, _ string, body []byte) ([]byte, error) {
							return leader.ServeReadAnnounced(ctx, "b", body)
						}
					case "voter below the level": // its leader may run the previous release
						level--
					}
					var applying sync.WaitGroup
					defer applying.Wait()
					applying.Go(func() {
						for index := uint64(commitIndex); index <= announced+1; index++ {
							publish(a, index, level)
							publish(b, index, level)
							time.Sleep(time.Second)
						}
					})
					synctest.Wait()
					ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
					defer cancel()
					state, err := reader.Read(ctx)
					if err != nil || state.Index != test.want {
						t.Errorf("Read = index %d, %v; want %d", state.Index, err, test.want)
					}
				})
			})
		}
	}
}

// A restarted member has applied nothing, but may have shown every entry in its log.
func TestMemberReportsWhatItHasStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader, _ := newReader(t, "b", "abc", true)
		response, err := reader.ServeStored(t.Context(), "a", nil)
		if err != nil {
			t.Fatal(err)
		}
		var term, last uint64
		err = peer.DecodeNumbers(response, &term, &last)
		if err != nil || term != 1 || last != commitIndex {
			t.Errorf("ServeStored = term %d, index %d, %v; want 1 and %d", term, last, err, commitIndex)
		}
	})
}
