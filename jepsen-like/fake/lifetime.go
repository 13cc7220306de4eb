package fake

import (
	"time"

	"example.com/gstate/jepsen-like/history"
	"example.com/gstate/jepsen-like/model"
)

// life says when an item expires.
type life struct {
	// due is the expiry time, or zero if there is none yet.
	due time.Time
	// node is the node of an ephemeral item, and timeout is how long it may be unreachable.
	node    string
	timeout time.Duration
	// owner is the item with which this one is deleted, or empty.
	owner string
}

// The HTTP API's reasons for changes.
const (
	byWrite       = "write"
	byTransaction = "transaction"
	byLease       = "lease"
	bySession     = "session"
	byKeeper      = "keeper"
)

// with returns l with the fields that are set in more.
func (l life) with(more life) life {
	if !more.due.IsZero() {
		l.due = more.due
	}
	if more.timeout > 0 {
		l.node, l.timeout = more.node, more.timeout
	}
	if more.owner != "" {
		l.owner = more.owner
	}
	return l
}

// lifetimeOf returns the lifetime that a write through a node gives its item.
func (c *Cluster) lifetimeOf(request history.Request, node string) life {
	l := life{node: node, timeout: request.Ephemeral, owner: request.While}
	switch {
	case request.TTL > 0 && c.bug == EarlyLease:
		l.due = time.Now().Add(request.TTL / 2)
	case request.TTL > 0 && c.bug != EndlessLease:
		l.due = time.Now().Add(request.TTL)
	case request.Ephemeral > 0 && c.bug == LostSession:
		l.due = time.Now().Add(request.Ephemeral)
	}
	return l
}

// setLifetimeLocked records the lifetime of a written item, if it has one.
func (c *Cluster) setLifetimeLocked(request history.Request, node string) {
	_, expires := c.mu.lifetimes[request.Item]
	if expires || request.Ends() || request.While != "" {
		c.mu.lifetimes[request.Item] = c.mu.lifetimes[request.Item].with(c.lifetimeOf(request, node))
	}
}

// deleteDependentsLocked adds the dependents of removed items to an effect, and reports whether there
// are any.
func (c *Cluster) deleteDependentsLocked(effect model.Effect) (any bool) {
	var ended []string
	for item, now := range effect {
		if !now.Is {
			ended = append(ended, item)
		}
	}
	for len(ended) > 0 {
		owner := ended[0]
		ended = ended[1:]
		delete(c.mu.lifetimes, owner)
		for item, life := range c.mu.lifetimes {
			if life.owner == owner && c.bug != LeftBehind {
				effect[item] = model.Value{}
				ended, any = append(ended, item), true
			}
		}
	}
	return any
}

// expireLocked deletes the items that are due.
func (c *Cluster) expireLocked() {
	for item, life := range c.mu.lifetimes {
		if life.due.IsZero() || time.Now().Before(life.due) {
			continue
		}
		reason := byLease
		if life.timeout > 0 {
			reason = bySession
		}
		c.applyLocked(model.Effect{item: {}}, reason)
	}
}

// endSessionLocked starts the session timeout of a node's ephemeral items.
func (c *Cluster) endSessionLocked(node string) {
	if c.bug == Orphans {
		return
	}
	for item, life := range c.mu.lifetimes {
		if life.node == node && life.timeout > 0 && life.due.IsZero() {
			life.due = time.Now().Add(life.timeout)
			c.mu.lifetimes[item] = life
		}
	}
}
