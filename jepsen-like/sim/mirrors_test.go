package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"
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
