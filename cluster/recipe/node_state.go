package recipe

import (
	"sync"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/nodeapi"
	"example.com/gstate/tree"
)

// nodeState reads the leases, owners, declarations and quotas of a node. They decide what a recipe stores and
// waits for, so they come from the node's host and not from a wrapper. It is safe for concurrent use.
type nodeState struct {
	node Node

	// mu guards the fields below, which are set on first use, because a constructor must not call its node.
	mu      sync.Mutex
	methods *nodeapi.Adapter
	// stopped is the Done channel of the node behind methods. A wrapper may replace a node that has stopped.
	stopped <-chan struct{}
}

// source returns the methods of the cluster.Node behind any wrapper, or those of a fake node. A wrapper may see a watch of path.
func (s *nodeState) source(path tree.Path) *nodeapi.Adapter {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.stopped:
		s.methods = nil
	default:
	}
	if s.methods == nil {
		inner, found := s.node.(*cluster.Node)
		if !found {
			inner, found = hostOf(s.node, path).Node.(*cluster.Node)
		}
		if found {
			s.methods, s.stopped = nodeapi.Adapt(inner), inner.Done()
		} else {
			s.methods, s.stopped = nodeapi.Adapt(s.node), nil
		}
	}
	return s.methods
}

// IsEntry reports whether child, a present or former child of lock, is a holder or a waiter.
func (s *nodeState) IsEntry(lock tree.Path, child tree.Item) bool {
	return s.source(lock).IsEntry(lock, child)
}

// hasQueueAt reports whether path is declared as a queue.
func (s *nodeState) hasQueueAt(path tree.Path) bool {
	d, _ := s.source(path).Declared(path)
	return d.Kind == KindQueue && len(d.Path) == len(path)
}
