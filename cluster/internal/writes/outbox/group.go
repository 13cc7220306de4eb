package outbox

import (
	"context"

	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/fsm/protocol"
)

// Group collects the writes of several callers, and queues them together and in order. They then share
// a batch unless that is full. Each write keeps its own sequence number, author and result.
type Group struct {
	outbox *Outbox
	// The outbox's mutex guards the remaining fields.
	writes []*write
	bytes  int
	sent   bool
}

// NewGroup returns an empty group. The caller must call Send.
func (o *Outbox) NewGroup() *Group { return &Group{outbox: o} }

type groupKey struct{}

// holder is the context value of a write that may be queued later, together with others.
type holder interface {
	// hold reports whether it has taken w, a write of o. The caller must hold o's mutex.
	hold(o *Outbox, w *write) bool
}

// groupMember is the holder of a write that belongs to a group.
type groupMember struct {
	group *Group
	added func()
}

// Join returns a context with which Submit adds its write to the group and calls added, which must not
// block. After Send, the context has no effect.
func (g *Group) Join(ctx context.Context, added func()) context.Context {
	return context.WithValue(ctx, groupKey{}, &groupMember{g, added})
}

// hold implements holder.
func (m *groupMember) hold(_ *Outbox, w *write) bool {
	if m.group.sent {
		return false
	}
	m.group.writes = append(m.group.writes, w)
	m.group.bytes += protocol.MaxHeaderBytes + len(w.author) + len(w.body)
	m.added()
	return true
}

// Bytes returns the size of the group's commands.
func (g *Group) Bytes() int {
	g.outbox.mu.Lock()
	defer g.outbox.mu.Unlock()
	return g.bytes
}

// Send queues the writes. It does not block.
func (g *Group) Send() {
	o := g.outbox
	o.mu.Lock()
	defer o.mu.Unlock()
	common := express // the lanes overtake each other
	for _, w := range g.writes {
		common = max(common, w.lane)
	}
	for _, w := range g.writes {
		w.lane = common
	}
	o.pushHeld(g.writes)
	g.writes, g.sent = nil, true
}

// pushHeld queues the writes of a holder, or fails them. The caller must hold o.mu.
func (o *Outbox) pushHeld(writes []*write) {
	for _, w := range writes {
		err := o.mu.err
		if err == nil {
			err = o.mu.queue.push(w)
		}
		if err != nil {
			w.finish(protocol.Answer{}, err)
		}
	}
	lifecycle.Wake(o.queued)
}
