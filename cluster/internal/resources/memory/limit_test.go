package memory_test

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/resources/memory"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/shared/peertest"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// set returns a write that takes about the given memory, which is estimated at 9/8 of the value.
func set(key string, kilobytes int) protocol.Operation {
	return protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{key}, Value: tree.BytesValue(make([]byte, kilobytes*1000*8/9))}
}

// newLimiter returns the limiter of a leader whose state has 60 of at most 100 kB, and a function
// that encodes the commands of the session which wrote that state.
func newLimiter(t *testing.T, n *peertest.Node, next propose.Func) (*memory.Limiter, func(sequence uint64, operations ...protocol.Operation) []byte) {
	session := n.Write(set("old", 60))
	n.Elect("a")
	usage := func() memory.Usage { return memory.Usage{State: n.Applied.State().Memory(), Limit: 100_000} }
	return memory.NewLimiter(usage, n.Applied, n.Leaders, next), func(sequence uint64, operations ...protocol.Operation) []byte {
		body, err := protocol.EncodeBody(protocol.Transaction{Operations: operations})
		if err != nil {
			t.Fatal(err)
		}
		return protocol.AppendCommand(nil, protocol.KindApply, protocol.Header{Session: session, Sequence: sequence, Floor: 1}, body)
	}
}

func TestLimiterRejectsOnlyTheCommandsThatDoNotFit(t *testing.T) {
	const ok, full = protocol.CodeOK, protocol.CodeQuota
	lease := protocol.Operation{Kind: protocol.OpExpire, Value: tree.IntValue(1000)}
	for _, c := range []struct {
		name     string
		sequence uint64
		batch    [][]protocol.Operation
		want     []protocol.Code
	}{
		{"batch", 2, [][]protocol.Operation{{set("a", 30)}, {set("b", 30)}, {set("c", 1)}}, []protocol.Code{ok, full, ok}},
		{"overwrite", 2, [][]protocol.Operation{{set("old", 90)}}, []protocol.Code{ok}},
		{"just over the limit", 2, [][]protocol.Operation{{set("a", 41)}}, []protocol.Code{full}},
		{"a lease gives no room", 2, [][]protocol.Operation{{set("a", 41), lease}}, []protocol.Code{full}},
		{"retry of a committed write", 1, [][]protocol.Operation{{set("a", 60)}}, []protocol.Code{ok}},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := peertest.New(t, "a")
			limiter, command := newLimiter(t, n, n.Propose)
			var commands [][]byte
			for i, operations := range c.batch {
				commands = append(commands, command(c.sequence+uint64(i), operations...))
			}
			result, err := limiter.Propose(t.Context(), commands)
			if err != nil || !slices.EqualFunc(result.Answers, c.want, func(a protocol.Answer, code protocol.Code) bool { return a.Code == code }) {
				t.Errorf("%s: results %+v, want codes %v; error %v", c.name, result.Answers, c.want, err)
			}
		})
	}
}

func TestLimiterWaitsForTheOutcomeOfWritesInFlight(t *testing.T) {
	for outcome, want := range map[error]protocol.Code{nil: protocol.CodeQuota, errors.New("lost"): protocol.CodeOK} {
		synctest.Test(t, func(t *testing.T) {
			n := peertest.New(t, "a")
			limiter, command := newLimiter(t, n, func(ctx context.Context, commands [][]byte) (propose.Result, error) {
				if first, _ := protocol.DecodeCommand(commands[0]); first.Header.Sequence == 2 {
					if time.Sleep(time.Second); outcome != nil {
						return propose.Result{}, outcome
					}
				}
				return n.Propose(ctx, commands)
			})
			go limiter.Propose(t.Context(), [][]byte{command(2, set("a", 30))})
			synctest.Wait()
			if result, err := limiter.Propose(t.Context(), [][]byte{command(3, set("b", 30))}); err != nil || result.Answers[0].Code != want {
				t.Errorf("after the outcome %v: results %+v, error %v", outcome, result.Answers, err)
			}
		})
	}
}

func TestLimitFollowsTheSmallestVoterAcrossALeaderChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const MiB = 1 << 20
		configuration := storage.BootstrapConfiguration([]string{"a", "b", "c", "d"})
		configuration.Servers[3].Suffrage = raft.Nonvoter
		nodes, monitors := map[string]*peertest.Node{}, map[string]*memory.Monitor{}
		for id, budget := range map[string]uint64{"a": 416 * MiB, "b": 216 * MiB, "c": 116 * MiB, "d": 16 * MiB} {
			n := peertest.New(t, id)
			n.Members.SetCommitted(2, configuration)
			n.Script[peer.KindMemory] = func(ctx context.Context, to string, body []byte) ([]byte, error) {
				if id == "b" { // the second leader reaches nobody
					return nil, syscall.ECONNREFUSED
				}
				return monitors[to].Serve(ctx, id, body)
			}
			nodes[id], monitors[id] = n, &memory.Monitor{Env: n.Env, Budget: budget}
			n.Tasks.Go(monitors[id].Run)
		}
		check := func(id, by string, limit int64) {
			t.Helper()
			synctest.Wait()
			if got := monitors[id].Usage(); got.LimitedBy != by || got.Limit != limit {
				t.Errorf("%s has %+v, want a limit of %d by %s", id, got, limit, by)
			}
		}
		check("d", "d", 2*MiB)
		nodes["a"].Elect("a")
		check("a", "c", 25*MiB)
		nodes["a"].Elect("b")
		nodes["b"].Elect("b")
		check("b", "c", 25*MiB)
		nodes["b"].Members.SetCommitted(3, storage.BootstrapConfiguration([]string{"a", "b"}))
		check("b", "b", 50*MiB)
	})
}
