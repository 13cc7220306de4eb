package sim

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/tier"
	"example.com/gstate/tree"
)

const mirrorToken = "simulated mirror"

func TestWorkloadsThroughMirrors(t *testing.T) {
	for _, name := range tier.Pick([]string{"counter"}, slices.Sorted(maps.Keys(kinds))) {
		for i := range uint64(seedCount()) {
			run := shortRun(*first + i)
			run.Kind, run.Mirrors = name, 2
			t.Run(fmt.Sprint(name, " seed ", run.Seed), func(t *testing.T) {
				t.Parallel()
				findings, done := runLoad(t, run, kinds[name].load(), none)
				if len(findings) > 0 || done < kinds[name].enough {
					t.Errorf("%d operations, want at least %d; findings: %q", done, kinds[name].enough, findings[:min(len(findings), 10)])
				}
			})
		}
	}
}

func (w *world) isMirror(id string) bool { return slices.Contains(w.mirrors, id) }

// asMirror turns the configuration of a member into that of a mirror.
func asMirror(cfg cluster.Config) cluster.Config {
	if cfg.Discover == nil {
		for _, peer := range cfg.Peers {
			cfg.Join = append(cfg.Join, peer.Address)
		}
	}
	cfg.Mirror, cfg.Peers, cfg.Advertise, cfg.JoinToken, cfg.Tune = true, nil, "", "", nil
	return cfg
}

// mirrorFaults are drawn with equal chance. All but crash and close hit a link to a member.
var mirrorFaults = []string{"crash", "crash", "close", "isolate", "cut", "cut", "hold", "reset", "reset", "delay", "lose-replies"}

// disturbMirrors injects faults into each mirror until the returned function is called. That
// function heals the network and waits until all mirrors run again.
func (w *world) disturbMirrors() (end func()) {
	disturbing, stop := context.WithCancel(context.Background())
	opening, giveUp := context.WithCancel(context.Background())
	var lanes sync.WaitGroup
	for i, id := range w.mirrors {
		random := rand.New(rand.NewPCG(w.run.Seed, uint64(50+i)))
		lanes.Go(func() {
			for pause(disturbing, time.Duration(200+random.IntN(1500))*time.Millisecond) && w.node(id) != nil {
				w.hitMirror(disturbing, opening, id, random)
			}
		})
	}
	return func() {
		stop()
		defer giveUp()
		defer time.AfterFunc(time.Minute, giveUp).Stop()
		w.calm()
		lanes.Wait()
	}
}

// hitMirror injects one fault, and undoes it after a while or when ctx is done. A mirror cannot
// open without a quorum, so that may wait until opening is done.
func (w *world) hitMirror(ctx, opening context.Context, id string, random *rand.Rand) {
	name, lasts := mirrorFaults[random.IntN(len(mirrorFaults))], time.Duration(50+random.IntN(1200))*time.Millisecond
	if name == "crash" || name == "close" {
		if name == "crash" {
			w.net.Crash(id)
		}
		w.stop(id)
		pause(ctx, lasts/2)
		if _, err := w.open(opening, id); err != nil {
			w.find("mirror %s failed to open: %v", id, err)
		}
		return
	}
	// A fault of any other link would hardly matter.
	from, to := id, w.peers[random.IntN(len(w.peers))].ID
	if followed := w.node(id).Status().Upstream; slices.Contains(w.others(id), followed) {
		to = followed
	}
	if name != "isolate" && random.IntN(2) == 0 {
		from, to = to, from
	}
	faults[name](w, from, to, lasts)
	pause(ctx, lasts)
	w.net.Release(from, to)
	w.net.Delay(from, to, drawLatency(random))
	for _, member := range w.others(id) {
		w.net.Heal(id, member)
		w.net.Heal(member, id)
	}
}

// pause sleeps, and reports whether ctx is still active.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// treeLog records the local trees of running nodes.
type treeLog struct {
	// newest has the last revision of each node in its current process.
	newest map[string]nodeRevision
	// digests has the first digest that was seen at each revision.
	digests map[uint64]nodeDigest
}

type nodeRevision struct {
	node     *cluster.Node
	revision uint64
}

type nodeDigest struct {
	id     string
	digest tree.Digest
}

// checkTrees requires that no running node goes back in time, and that one revision has one
// digest. A mirror that fails either check may be repaired by its next restart, so comparing
// the trees only at the end is not enough.
func (w *world) checkTrees() {
	if len(w.mirrors) == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range w.nodeIDs() {
		if node := w.mu.nodes[id]; node != nil {
			if err := w.mu.trees.add(id, node); err != nil {
				w.mu.findings = append(w.mu.findings, fmt.Sprintf("at %v %v", w.clock(), err))
			}
		}
	}
}

func (l *treeLog) add(id string, node *cluster.Node) error {
	if l.newest == nil {
		l.newest, l.digests = map[string]nodeRevision{}, map[uint64]nodeDigest{}
	}
	state, last := node.Tree(), l.newest[id]
	now := nodeRevision{node, state.Revision()}
	if now == last {
		return nil
	}
	l.newest[id] = now
	if last.node == node && now.revision < last.revision {
		return fmt.Errorf("node %s went back from revision %d to %d", id, last.revision, now.revision)
	}
	first, seen := l.digests[now.revision]
	if !seen {
		l.digests[now.revision] = nodeDigest{id, state.Digest()}
	} else if first.digest != state.Digest() {
		return fmt.Errorf("replicas diverged: the tree of %s at revision %d differs from that of %s", id, now.revision, first.id)
	}
	return nil
}
