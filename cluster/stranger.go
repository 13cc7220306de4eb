package cluster

import (
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"example.com/gstate/transport"
)

// A certificate proves an id, and outlives its member: one that was removed still has it.
// So the id is held against the list of the members. Who is not in it may ask whether it
// is a member (removal.go) and for terms and levels, but neither writes nor speaks to the
// engine.

// heeds reports whether this node listens to a peer. Its list may be older than the
// leader's, and lack the leader itself. So while it knows no leader it listens to all: else
// it would never hear of those who have joined while it was away. A candidate knows none,
// though the engine may remember one for as long as it is that.
func (m *membership) heeds(id string) bool {
	engine := m.engine.Load()
	if engine == nil || engine.State() == raft.Candidate {
		return true
	}
	_, leader := engine.LeaderWithID()
	return leader == "" || string(leader) == id || m.has(id)
}

// only returns a handler that refuses those whom this node does not heed.
func (m *membership) only(serve transport.Handler) transport.Handler {
	return func(ctx context.Context, from string, body []byte) ([]byte, error) {
		if !m.heeds(from) {
			return nil, fmt.Errorf("%q is not a member", from)
		}
		return serve(ctx, from, body)
	}
}
