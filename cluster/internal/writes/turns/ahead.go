package turns

import (
	"context"
	"slices"

	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Among three voters, a follower applies a write half a round trip before the leader, and a grant takes another half.
// A node that is next in line therefore gets its grant ahead of time, and begins when it sees the change that ends the
// turn before its own.

// ServeTurnAhead is like ServeTurn, but also responds when the sender waits only for one turn in progress that has all
// its keys. The response then has the leader's revision plus 1, and otherwise 0.
func (a *Arbiter) ServeTurnAhead(ctx context.Context, from string, body []byte) ([]byte, error) {
	names, keys, err := decodeKeys(body)
	if err != nil {
		return nil, err
	}
	t, err := a.add(names, from)
	if err != nil {
		return nil, err
	}
	select {
	case <-t.granted:
	case <-a.nextInLine(t):
	case <-ctx.Done():
		a.remove(t.id)
		return nil, context.Cause(ctx)
	}
	state := a.env.Applied.State()
	select {
	case <-t.granted:
		return peer.EncodeNumbers(t.id, a.begin(t, keys), peer.Flag(t.waited), 0), nil
	default:
	}
	a.env.Tasks.Go(func(ctx context.Context) {
		select {
		case <-t.granted:
			a.begin(t, keys)
		case <-t.removed.Done():
		case <-ctx.Done():
		}
	})
	return peer.EncodeNumbers(t.id, state.Index, peer.Flag(t.waited), state.Tree.Revision()+1), nil
}

// nextInLine returns the grant of the ticket that directly precedes t in all its queues, or nil if there is none.
// It is also nil after the follower's own turn, which is about to end.
func (a *Arbiter) nextInLine(t *ticket) <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	var previous *ticket
	for _, name := range t.names {
		queue := a.queues[name]
		at := slices.Index(queue, t)
		if at < 1 || previous != nil && queue[at-1] != previous {
			return nil
		}
		previous = queue[at-1]
	}
	if previous == nil || !t.waited {
		return nil
	}
	return previous.granted
}

// ServeAwaitTurn blocks until a turn that was granted ahead of time has begun or is withdrawn, or ctx is done.
func (a *Arbiter) ServeAwaitTurn(ctx context.Context, _ string, body []byte) ([]byte, error) {
	var id uint64
	err := peer.DecodeNumbers(body, &id)
	if err != nil {
		return nil, err
	}
	a.mu.Lock()
	t := a.tickets[id]
	a.mu.Unlock()
	if t != nil {
		select {
		case <-t.granted:
		case <-t.removed.Done():
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	return peer.EncodeNumbers(a.env.Applied.State().Index), nil
}

// asksAhead reports whether the node asks for grants ahead of time. The leader has no use for them, and a mirror
// applies nothing before the leader. Earlier releases do not know the request.
func (q *Queues) asksAhead(leader string) bool {
	return q.env.Self != "" && q.env.Self != leader && q.env.Applied.State().Level >= protocol.AnnounceEntriesLevel
}

// awaitPrevious waits for the end of the turn before g: until one of the keys has changed in the given revision or a
// later one, or else for the leader's response, because a turn need not change anything.
func (q *Queues) awaitPrevious(ctx context.Context, g grant, keys []tree.Path, from uint64) {
	ctx, ended := context.WithCancel(ctx)
	defer ended()
	q.env.Tasks.Go(func(context.Context) {
		defer ended()
		var index uint64
		err := q.env.Peers.CallNumbers(ctx, g.leader, peer.KindAwaitTurn, peer.EncodeNumbers(g.id), &index)
		if err == nil {
			q.awaitIndex(ctx, index)
		}
	})
	_, _ = q.env.Applied.Await(ctx, func(s fsm.State) bool { // beginning too soon only causes a conflict
		return slices.ContainsFunc(versionsOf(s.Tree, keys), func(v version) bool { return v.newest >= from })
	})
}
