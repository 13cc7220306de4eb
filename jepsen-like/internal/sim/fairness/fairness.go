package fairness

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/jepsen-like/internal/load/mix"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// Kind is the kind of run in which clients on all nodes compete without faults, and each must make progress.
const Kind = "fairness"

const (
	// regionLatency is the time of a round trip and of a flush. Without it, the leader would have no advantage.
	regionLatency = 2 * time.Millisecond
	// turnMax is how long a call may take for each client that competes.
	turnMax = 50 * time.Millisecond
	// shareMax is how many times as many calls as another client a client may complete.
	shareMax = 3
	// leastContest is the shortest contest in which every client has several turns.
	leastContest = time.Second
)

// AddTo adds the kind as one that only a flag selects, so that other seeds keep their runs.
func AddTo(m *swarm.Menu) {
	m.Kinds, m.Named = append(m.Kinds, Kind), append(m.Named, Kind)
	m.Faults[Kind], m.Longest[Kind] = []string{swarm.None}, world.LongestRun
}

// contestCall is one call of a client, which competes with the calls of all other clients.
type contestCall func(ctx context.Context) error

// contests lists what clients compete for. open returns the alternative calls, which the clients of one node share.
var contests = []struct {
	name string
	open func(*cluster.Node, tree.Path) ([]contestCall, error)
}{
	{"one-key", func(n *cluster.Node, path tree.Path) ([]contestCall, error) {
		return []contestCall{incrementAll(n, path)}, nil
	}},
	{"two-keys", func(n *cluster.Node, path tree.Path) ([]contestCall, error) {
		a, b, c := path.Child("k0"), path.Child("k1"), path.Child("k2") // any two pairs overlap
		return []contestCall{incrementAll(n, a, b), incrementAll(n, b, c), incrementAll(n, c, a)}, nil
	}},
	{"mutex", func(n *cluster.Node, path tree.Path) ([]contestCall, error) {
		m, err := recipe.NewMutex(n, path, 0)
		return []contestCall{holdBriefly(m.Lock)}, err
	}},
	{"rwmutex", func(n *cluster.Node, path tree.Path) ([]contestCall, error) {
		m, err := recipe.NewRWMutex(n, path, 0)
		return []contestCall{holdBriefly(m.Lock), holdBriefly(m.RLock), holdBriefly(m.RLock)}, err
	}},
	{"semaphore", func(n *cluster.Node, path tree.Path) ([]contestCall, error) {
		s, err := recipe.NewSemaphore(n, path, 2, 0)
		return []contestCall{holdBriefly(s.Acquire)}, err
	}},
}

// incrementAll returns a call that reads and writes each path in one transaction.
func incrementAll(n *cluster.Node, paths ...tree.Path) contestCall {
	return func(ctx context.Context) error {
		_, err := n.Transact(ctx, func(tx *cluster.Tx) error {
			var ops []cluster.Op
			for _, path := range paths {
				value, _ := tx.Get(path)
				ops = append(ops, cluster.Set(path, value.Int()+1))
			}
			return tx.Do(ops...)
		})
		return err
	}
}

// holdBriefly returns a call that acquires and releases a lock.
func holdBriefly(acquire func(context.Context) (*recipe.Held, error)) contestCall {
	return func(ctx context.Context) error {
		held, err := acquire(ctx)
		if err != nil {
			return err
		}
		time.Sleep(regionLatency)
		return held.Unlock(ctx)
	}
}

// Play performs a run of Kind, which has at least one mirror, and a client on every node.
func Play(t *testing.T, s *world.Simulation) {
	run := s.Run
	run.Mirrors = max(run.Mirrors, 1)
	run.Clients = max(run.Clients, run.Nodes+run.Mirrors)
	s.InBubble(t, func(t *testing.T) {
		w := s.NewWorld(t, run, world.NoBug, delayFlushes)
		for _, from := range w.NodeIDs() {
			for _, to := range w.NodeIDs() {
				if from != to {
					w.Net.Delay(from, to, regionLatency/2)
				}
			}
		}
		defer w.StopAll()
		w.StartAll()
		w.AwaitLeader()
		if !world.Eventually(time.Minute, func() bool { return allReady(w) }) {
			t.Fatal("the harness failed: a node did not become ready")
		}
		for _, contest := range contests {
			var calls [][]contestCall
			for _, id := range w.NodeIDs() {
				own, err := contest.open(w.Node(id), tree.Path{contest.name})
				if err != nil {
					t.Fatalf("the harness failed: %v", err)
				}
				calls = append(calls, own)
			}
			count, lasts := len(calls[0]), max(run.Virtual/time.Duration(len(contests)), leastContest)
			compete(w, contest.name, calls, lasts, func(client int) int { return client % count })
			if count > 1 {
				subset := mix.Subset(w.Random.Uint64())
				compete(w, contest.name+" with a subset", calls, leastContest, func(int) int { return subset.Pick(w.Random, "call", count) })
			}
		}
		shareJobs(w)
		w.CheckRecovery()
		s.AddRaftViolations(w)
		s.Add(Kind, world.DistinctFirst(w.Findings())...)
	})
}

// allReady reports whether every node serves linearizable reads.
func allReady(w *world.World) bool {
	return !slices.ContainsFunc(w.NodeIDs(), func(id string) bool {
		_, err := w.Node(id).Read(w.T.Context())
		return err != nil
	})
}

// compete lets every client repeat one call of its node, which choose selects, without a pause, and checks the progress of each.
func compete(w *world.World, name string, calls [][]contestCall, lasts time.Duration, choose func(client int) int) {
	ids, completed := w.NodeIDs(), make([]int, w.Run.Clients)
	end, limit := time.Now().Add(lasts), time.Duration(w.Run.Clients)*turnMax
	var clients sync.WaitGroup
	for i := range completed {
		call := calls[i%len(ids)][choose(i)]
		clients.Go(func() {
			for ; time.Now().Before(end); completed[i]++ {
				ctx, cancel := context.WithTimeout(w.T.Context(), limit)
				err := call(ctx)
				if cancel(); err != nil {
					w.Violate("no client starves", "%s: client %d on %s got %v; want success within %v", name, i, ids[i%len(ids)], err, limit)
					return
				}
			}
		})
	}
	clients.Wait()
	summary := fmt.Sprintf("%s: the clients, spread over %v, completed %v calls", name, ids, completed)
	if fmt.Fprintln(w.Log, summary); slices.Max(completed) > shareMax*slices.Min(completed) {
		w.Violate("each client gets its share", "%s; want them within a factor of %d", summary, shareMax)
	}
}

// delayFlushes makes each append to a member's log take regionLatency.
func delayFlushes(cfg *cluster.Config) {
	tune := cfg.Tune
	cfg.Tune = func(e *cluster.Engine) {
		tune(e)
		e.Logs = delayedLog{e.Logs}
	}
}

type delayedLog struct{ raft.LogStore }

func (l delayedLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

func (l delayedLog) StoreLogs(entries []*raft.Log) error {
	time.Sleep(regionLatency)
	return l.LogStore.StoreLogs(entries)
}
