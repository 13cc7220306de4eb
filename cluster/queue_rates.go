package cluster

import (
	"iter"
	"time"

	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/tree"
)

// QueueRates is the recent throughput of a queue of package recipe on all nodes together, in tasks per second.
type QueueRates struct {
	// Put counts new tasks, Done those that were acknowledged, canceled or purged, and Dead those that
	// became dead letters. A retry is not a new task.
	Put, Done, Dead float64
	// Window is the time that the rates cover. It is 55 to 60 s, or less after the node has loaded a snapshot or a backup.
	Window time.Duration
}

// QueueRates returns the rates of the queue at path, which may be empty. It does not block: each member and mirror
// counts the changes that it applies. Changes have the time of the leader's clock, so the rates are too low on a
// node that lags, or whose clock is seconds ahead.
//
// ok is false while the window is shorter than 1 s, and for a queue beyond the 2,500 or so
// that a node measures within one minute.
func (n *Node) QueueRates(path tree.Path) (rates QueueRates, ok bool) {
	measured, ok := n.queues.Rates(path)
	return QueueRates(measured), ok
}

// recentDeclarations is like [Node.Declarations], but also yields the empty queues that this node has seen in use within
// the last hour. An empty queue stores nothing, so it is not declared.
// It omits the other empty queues without workers, which stay declared only because data or recipes remain below their paths.
func (n *Node) recentDeclarations(filter DeclarationFilter) iter.Seq[Declaration] {
	state := n.applied.State()
	if !selectsQueues(filter) {
		return state.Declarations(filter)
	}
	active := n.workers.Queues()
	empty := idleQueues(state, active)
	for _, path := range n.queues.Active() {
		if _, exists := state.Tree.Get(path); !exists && !active[path.String()] && admitsIdleQueue(state, path) {
			empty = append(empty, queueDeclaration(path))
		}
		active[path.String()] = true
	}
	all := declarationsWith(state, filter, empty)
	return func(yield func(Declaration) bool) {
		for d := range all {
			if d.Kind == queuelayout.Kind && d.Class == ClassProgress {
				if queue, _ := state.Tree.Get(d.Path); !queuelayout.InUse(queue) && !active[d.Path.String()] {
					continue
				}
			}
			if !yield(d) {
				return
			}
		}
	}
}
