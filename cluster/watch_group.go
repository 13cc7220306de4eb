package cluster

import (
	"context"
	"math"
	"slices"
	"time"

	"example.com/gstate/cluster/internal/reads/watch"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/tree"
)

// watchGroup watches several queries at one revision. Each query is an ordinary subscriber, so it is routed, shared
// and charged like a watch of its own. Only the results are taken together.
type watchGroup struct {
	// watchLoop has no subscriber. It waits for all members, and has the group's options and revision.
	watchLoop
	members     []*watchLoop
	subscribers []*watch.Subscriber
	// events has each member's event during a poll. It is zero otherwise, because an event keeps an old tree alive.
	events []Event
	// deliver is the consumer.
	deliver func(head Event, events []Event) bool
}

// watchAll implements internalMethods.WatchAll.
func (n *Node) watchAll(ctx context.Context, queries []tree.Query, values []bool, yield func(Event, []Event) bool, options []WatchOption) error {
	g := &watchGroup{node: n, wake: make(chan struct{}, 1), events: make([]Event, len(queries)), deliver: yield}
	for _, option := range options {
		option(&g.options)
	}
	for i, query := range queries {
		member := &watchLoop{
			node: n, query: query, wake: g.wake, metered: n.load.Open(ctx, query.Path()),
			options: watchOptions{onlyChanges: !values[i], guard: g.options.guard},
			yield:   func(e Event, _ error) bool { g.events[i] = e; return true },
		}
		defer n.load.Close(member.metered)
		g.members = append(g.members, member)
	}
	var err error
	if g.options.requireLeader {
		err = n.runWithLeader(ctx, g.run)
	} else {
		err = g.run(ctx)
	}
	if err == errStopped {
		return nil
	}
	return &Error{Operation: "watch", Err: err}
}

// run yields events until the watch ends. It returns errStopped if the consumer stops it.
func (g *watchGroup) run(ctx context.Context) error {
	err := g.node.awaitServing(ctx)
	if err != nil {
		return err
	}
	for _, member := range g.members {
		err = member.subscribe(ctx)
		if err != nil {
			return err
		}
		defer g.node.watches.Unsubscribe(member.subscriber)
		g.subscribers = append(g.subscribers, member.subscriber)
	}
	wakeUp := func() { lifecycle.Wake(g.wake) }
	defer context.AfterFunc(ctx, wakeUp)()
	defer context.AfterFunc(g.node.tasks.Context(), wakeUp)() // the registry does not know a group without members
	_, err = g.poll(true)
	for err == nil {
		err = g.step(ctx)
	}
	return err
}

// step waits for one update or progress event, and yields it.
func (g *watchGroup) step(ctx context.Context) error {
	due, err := g.await(ctx)
	sent := false
	if err == nil && (due != dueInterval || !g.skipUnchanged()) {
		sent, err = g.poll(false)
	}
	if err != nil || due == notDue || due == dueInterval && sent {
		return err
	}
	if due == dueMilestone {
		err = g.sendAll(Event{Progress: true})
	} else {
		err = g.send(Event{Progress: true}, nil)
	}
	if err == nil {
		g.options.milestones.Pass(g.revision)
	}
	return err
}

// skipUnchanged is a cheaper poll for an idle group. It returns false if poll is needed.
func (g *watchGroup) skipUnchanged() bool {
	if len(g.subscribers) == 0 {
		return false
	}
	lowest := uint64(math.MaxUint64)
	for _, s := range g.subscribers {
		revision, unchanged := g.node.watches.UnchangedUntil(s)
		if !unchanged {
			return false
		}
		lowest = min(lowest, revision)
	}
	g.revision = max(g.revision, lowest)
	return true
}

// poll yields the current results if they are the first ones, or if any has changed.
func (g *watchGroup) poll(first bool) (sent bool, _ error) {
	taken, current, err := g.node.watches.TakeAll(g.subscribers)
	if err != nil {
		return false, err
	}
	defer clear(g.events)
	g.revision = current.Revision()
	for i, member := range g.members {
		if first {
			err = member.emit(Event{Synced: true}, taken[i].Result, g.revision)
		} else {
			err = member.report(taken[i].Result, current, taken[i].Update)
		}
		if err != nil {
			return false, err
		}
	}
	if !first && !slices.ContainsFunc(g.events, func(e Event) bool { return e.result != nil }) {
		return false, nil
	}
	return true, g.sendAll(Event{Synced: first})
}

// sendAll is like send with g.events, in which each member that has no event yet gets a progress event.
func (g *watchGroup) sendAll(head Event) error {
	defer clear(g.events)
	for i, member := range g.members {
		if g.events[i].result != nil {
			continue
		}
		err := member.emit(Event{Progress: true}, member.result, g.revision)
		if err != nil {
			return err
		}
	}
	return g.send(head, g.events)
}

// send completes head, and yields it with the members' events.
func (g *watchGroup) send(head Event, events []Event) error {
	head.Revision, head.Exists, head.time = g.revision, true, g.node.applied.State().Time
	if !g.deliver(head, events) {
		return errStopped
	}
	if g.options.progress > 0 {
		g.lastSentAt = time.Now()
	}
	return nil
}
