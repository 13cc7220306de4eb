package turns

import (
	"context"
	"maps"
	"slices"
	"time"

	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

// This file decides for which keys a queue requests turns.
//
// Quick calls share one turn for all their keys, so that they share a commit. Any other call gets a turn for only
// its own keys, so that calls for other keys do not wait for its function. A queue for each exact set of keys would
// achieve that too, but would give equal shares to the sets instead of the callers, and would share fewer commits.

// quickRun is the time from which waiting for a function costs other calls about as much as a commit.
const quickRun = time.Millisecond

func (a Attempt) isQuick() bool { return a.Took < quickRun }

// keySet has the names of keys.
type keySet map[string]bool

func (s keySet) add(names []string) {
	for _, name := range names {
		s[name] = true
	}
}

// count returns how many of names are in s.
func (s keySet) count(names []string) (n int) {
	for _, name := range names {
		if s[name] {
			n++
		}
	}
	return n
}

// request is a turn that a queue wants. The turn serves each call that needs no other keys.
type request struct {
	names  keySet
	keys   []tree.Path
	shared bool
}

func (r *request) fits(c *Call) bool {
	return len(r.keys)+len(c.keys)-r.names.count(c.names) <= maxKeys
}

func (r *request) add(c *Call) {
	for i, name := range c.names {
		if !r.names[name] {
			r.names[name], r.keys = true, append(r.keys, c.keys[i])
		}
	}
}

// canStart reports whether the turns in progress permit a new one for c.
func (own *queue) canStart(c *Call) bool {
	return !(own.sharing && c.attempt.isQuick()) && own.busy.count(c.names) == 0
}

// nextTurns returns the turns that can begin now. A call that cannot start lets later calls use its free keys,
// until it is the oldest waiting call for each of its keys. It then keeps them closed, so it cannot starve.
func (own *queue) nextTurns() (turns []request) {
	shared := request{names: keySet{}, shared: true}
	// wanted has the keys of all waiting calls that are older than c. If c has none of them, it is the oldest
	// waiting call for each of its keys.
	wanted := keySet{}
	// closed has the keys for which no later call may start: those of the separate turns that begin now, and
	// those of each call that cannot start although it is the oldest for all its keys.
	closed := keySet{}
	var previous []string
	for place := own.calls.Front(); place != nil; place = place.Next() {
		c := place.Value.(*Call)
		if !c.waiting || slices.Equal(c.names, previous) {
			continue
		}
		switch free := own.canStart(c) && closed.count(c.names) == 0; {
		case free && c.attempt.isQuick() && shared.fits(c):
			shared.add(c)
		case free && !c.attempt.isQuick() && shared.names.count(c.names) == 0:
			separate := request{names: keySet{}}
			separate.add(c)
			turns = append(turns, separate)
			closed.add(c.names)
		case wanted.count(c.names) == 0:
			closed.add(c.names)
		}
		wanted.add(c.names)
		previous = c.names
	}
	if len(shared.keys) > 0 {
		turns = append(turns, shared)
	}
	return turns
}

// startTurns starts a goroutine for each turn that can begin now. The caller must hold q.mu.
func (q *Queues) startTurns(own *queue) {
	limit, failures := own.limit, own.failures
	for _, r := range own.nextTurns() {
		if !q.env.Tasks.Go(func(ctx context.Context) { q.run(ctx, own, r, limit, failures) }) {
			own.dismiss()
			return
		}
		maps.Copy(own.busy, r.names)
		own.sharing = own.sharing || r.shared
	}
}

// run takes one turn, and then starts those that have waited for it.
func (q *Queues) run(ctx context.Context, own *queue, r request, limit, failures int) {
	leader, _, _ := q.env.Leaders.Current()
	possible := leader != "" && ctx.Err() == nil
	if possible {
		if sent, failed := q.takeTurn(ctx, own, r.keys, q.acquire(ctx, leader, r.keys), limit); 2*failed <= sent {
			limit, failures = min(2*limit, maxCalls), 0
		} else { // Some writer takes no turns. Shorter turns waste less work on it.
			ctxutil.Sleep(ctx, Backoff(failures))
			limit, failures = max(sent/2, 1), failures+1
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for name := range r.names {
		delete(own.busy, name)
	}
	own.sharing = own.sharing && !r.shared
	own.limit, own.failures = limit, failures
	if possible {
		q.startTurns(own)
	} else {
		own.dismiss()
	}
}

// dismiss lets all waiting calls proceed without a turn. The caller must hold Queues.mu.
func (own *queue) dismiss() {
	for place := own.calls.Front(); place != nil; place = place.Next() {
		if c := place.Value.(*Call); c.waiting {
			c.offer(nil)
		}
	}
}
