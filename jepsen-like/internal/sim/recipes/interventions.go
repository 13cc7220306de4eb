package recipes

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// operatorNode returns a random node for an operator, or nil if that node cannot serve one.
func operatorNode(c *world.Client) recipe.OperatorNode {
	n := c.AnyNode()
	if n == nil || n.Status().Level < uint64(protocol.MinLevel) {
		return nil
	}
	by, _ := n.Recipes().(recipe.OperatorNode)
	return by
}

// blinded holds back a holder's watch of its entry until sight is closed. The watch would end the holder's context just in
// time to hide a lease that expires too early.
type blinded struct {
	recipe.Node
	holds atomic.Bool
	sight chan struct{}
}

func (b *blinded) Watch(ctx context.Context, query tree.Query, options ...cluster.WatchOption) iter.Seq2[cluster.Event, error] {
	if b.holds.Load() {
		select {
		case <-b.sight:
		case <-ctx.Done():
		}
	}
	return b.Node.Watch(ctx, query, options...)
}

// breakHold breaks a hold twice, and lets its owner write afterwards. If the repetition hits the next
// holder, the checker finds an owner that has lost its lock without being notified.
func (l *Locks) breakHold(c *world.Client, n world.Node, lock int, h lockHold) {
	h.Broken.Store(true)
	close(h.node.sight)
	for range 2 {
		by := operatorNode(c)
		if by == nil {
			return
		}
		o, token := recipe.NewOperator(by, nil), h.Token
		if h.Shares == 0 && c.Random.IntN(2) == 0 {
			o, token = o.UpTo(token), 0
		}
		ctx, cancel := c.Timeout()
		_, err := o.BreakLock(ctx, lockPath(lock), token)
		switch cancel(); {
		case err == nil, errors.Is(err, cluster.ErrNotFound):
			h.Gone.Store(true)
		case !world.Expected(err) && !errors.Is(err, cluster.ErrWrongKind): // a lock from before feature level 5 is undeclared
			c.Find("a break failed unexpectedly: %v", err)
		}
		l.Try(c, n, h.Hold)
	}
	if _, exists := n.Tree().Get(h.held.Path()); !exists {
		if time.Sleep(150 * time.Millisecond); !h.Ended() {
			c.Violate("a break ends the holder's context promptly", "that of %s (%v) is still active; want it done", h.Resource, h)
		}
	}
}

var tasksPath = tree.Path{"queue"}

// intervene performs a random action on the queue. It first marks the tasks that the action may change, so that the
// checks stay strict for all others.
func (q *Tasks) intervene(ctx context.Context, c *world.Client) error {
	by := operatorNode(c)
	if by == nil {
		return nil
	}
	if _, declared := by.Declared(tasksPath); !declared {
		return nil // the queue is idle, or has not been used since the level rose
	}
	in := recipe.NewInspector(by, nil)
	listed, next, err := in.Tasks(tasksPath, "", "", 1000)
	if err != nil || next != "" || len(listed) == 0 {
		return err
	}
	mark := func(selected func(recipe.TaskInfo) bool, set func(*task)) {
		q.puts.Lock()
		defer q.puts.Unlock()
		for _, info := range listed {
			if selected(info) {
				set(q.puts.all[info.Value.Value().Int()])
			}
		}
	}
	o, chosen, deleted := recipe.NewOperator(by, nil).UpTo(in.Revision()), listed[c.Random.IntN(len(listed))], 0
	isChosen := func(info recipe.TaskInfo) bool { return info.Key == chosen.Key }
	isDead := func(info recipe.TaskInfo) bool { return info.State == recipe.TaskDead }
	switch action := c.Pick("intervention", 6); {
	case action == 0:
		err := o.PauseQueue(ctx, tasksPath)
		time.Sleep(c.UpTo(100 * time.Millisecond))
		return errors.Join(err, o.ResumeQueue(ctx, tasksPath))
	case action == 1:
		mark(isDead, func(t *task) { t.retried = true })
		_, err = o.RetryDeadLetters(ctx, tasksPath)
		return err
	case action == 2:
		mark(isChosen, func(t *task) { t.retried = true })
		err = o.RetryTask(ctx, tasksPath, chosen.Key)
	case action == 3 && chosen.State != recipe.TaskRunning:
		mark(func(info recipe.TaskInfo) bool { return isDead(info) == isDead(chosen) }, func(t *task) { t.deletable = true })
		deleted, err = o.PurgeQueue(ctx, tasksPath, chosen.State)
	default:
		mark(isChosen, func(t *task) {
			t.deletable = true
			q.Canceled.Store(fmt.Sprint("task ", t.number), true)
		})
		if err = o.CancelTask(ctx, tasksPath, chosen.Key); err == nil {
			deleted = 1
		}
	}
	q.puts.Lock()
	defer q.puts.Unlock()
	if q.puts.deleted += deleted; errors.Is(err, cluster.ErrOutcomeUnknown) {
		q.puts.inDoubt += len(listed)
	} else if errors.Is(err, cluster.ErrNotFound) {
		return nil
	}
	return err
}
