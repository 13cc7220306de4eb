package world

import (
	"fmt"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

const mirrorToken = "simulated mirror"

// IsMirror reports whether id names a mirror.
func (w *World) IsMirror(id string) bool { return slices.Contains(w.MirrorIDs, id) }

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

// CheckTrees requires that no running node goes back in time, and that one revision has one
// digest. A mirror that fails either check may be repaired by its next restart, so comparing
// the trees only at the end is not enough.
func (w *World) CheckTrees() {
	if len(w.MirrorIDs) == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range w.NodeIDs() {
		if node := w.mu.nodes[id]; node != nil {
			if err := w.mu.trees.add(id, node); err != nil {
				w.mu.findings = append(w.mu.findings, fmt.Sprintf("at %v %v", w.Clock(), err))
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
