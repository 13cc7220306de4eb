package turns

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// maxTickets limits the requests that wait for a turn or hold one. A waiting request occupies one of the
// RPC slots of a connection, which forwarded writes need too.
const maxTickets = 1024

// Arbiter grants turns to nodes. Every member has one, and nodes ask that of the leader.
type Arbiter struct {
	env component.Env
	// catchUp waits until this leader has applied the writes that have returned on followers.
	catchUp func(context.Context) error

	mu sync.Mutex
	// queues has the tickets of each key, oldest first. A ticket has its turn when it is first in all
	// its queues. All queues are in the order of the tickets' IDs, so the oldest ticket always has its turn.
	queues  map[string][]*ticket
	tickets map[uint64]*ticket
	lastID  uint64
}

// ticket is one node's request for a turn.
type ticket struct {
	id    uint64
	names []string
	// follower is the sender if it has asked ahead of time, and otherwise empty. Other requests can be those of its mirrors.
	follower string
	// ahead counts the queues in which the ticket is not first. granted is closed when it reaches 0.
	ahead   int
	granted chan struct{}
	// waited reports that the ticket has competed with an earlier one. A follower's own do not count: it asks again before
	// the leader has applied its previous turn, so its keys would stay contended for good.
	waited bool
	// removed is done once the ticket has left its queues.
	removed     context.Context
	markRemoved context.CancelFunc
}

// NewArbiter returns an arbiter without requests. catchUp is commitnotice.Notifier.AwaitAnnounced.
func NewArbiter(env component.Env, catchUp func(context.Context) error) *Arbiter {
	return &Arbiter{env: env, catchUp: catchUp, queues: map[string][]*ticket{}, tickets: map[uint64]*ticket{}}
}

// ServeTurn blocks until the sender has its turn, or ctx is done.
func (a *Arbiter) ServeTurn(ctx context.Context, _ string, body []byte) ([]byte, error) {
	names, keys, err := decodeKeys(body)
	if err != nil {
		return nil, err
	}
	t, err := a.add(names, "")
	if err != nil {
		return nil, err
	}
	select {
	case <-t.granted:
	case <-ctx.Done():
		a.remove(t.id)
		return nil, context.Cause(ctx)
	}
	return peer.EncodeNumbers(t.id, a.begin(t, keys), peer.Flag(t.waited)), nil
}

// begin starts the turn of a granted ticket, which a change of its keys ends. It returns the applied index.
func (a *Arbiter) begin(t *ticket, keys []tree.Path) (index uint64) {
	state := a.env.Applied.State()
	before := versionsOf(state.Tree, keys)
	a.env.Tasks.Go(func(ctx context.Context) {
		defer a.remove(t.id)
		ctx, cancel := context.WithTimeout(ctx, maxHold)
		defer cancel()
		defer context.AfterFunc(t.removed, cancel)()
		_, _ = a.env.Applied.Await(ctx, func(now fsm.State) bool { return before.changedIn(now.Tree) }) // any result ends the turn
	})
	return state.Index
}

// ServeEnd ends a turn that has changed none of its keys.
func (a *Arbiter) ServeEnd(ctx context.Context, from string, body []byte) ([]byte, error) {
	var id uint64
	err := peer.DecodeNumbers(body, &id)
	if err != nil {
		return nil, err
	}
	// The turn may have changed a list of children, and a follower applies that write before the leader does.
	// Without this wait, the leader's own calls would fail in each turn that follows a follower's.
	if from != a.env.Self {
		_ = a.catchUp(ctx) // a stale tree only causes a conflict
	}
	a.remove(id)
	return nil, nil
}

func (a *Arbiter) add(names []string, follower string) (*ticket, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.tickets) >= maxTickets {
		return nil, fmt.Errorf("%w: %d requests are waiting for a turn", errs.ErrBusy, maxTickets)
	}
	a.lastID++
	t := &ticket{id: a.lastID, names: names, follower: follower, granted: make(chan struct{})}
	competes := func(other *ticket) bool { return follower == "" || other.follower != follower }
	t.removed, t.markRemoved = context.WithCancel(context.Background())
	for _, name := range names {
		if len(a.queues[name]) > 0 {
			t.ahead++
		}
		t.waited = t.waited || slices.ContainsFunc(a.queues[name], competes)
		a.queues[name] = append(a.queues[name], t)
	}
	if t.ahead == 0 {
		close(t.granted)
	}
	a.tickets[t.id] = t
	return t, nil
}

// remove withdraws a ticket or ends its turn, and grants the turns that have waited only for it.
func (a *Arbiter) remove(id uint64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	t := a.tickets[id]
	if t == nil {
		return
	}
	delete(a.tickets, id)
	t.markRemoved()
	for _, name := range t.names {
		at := slices.Index(a.queues[name], t)
		queue := slices.Delete(a.queues[name], at, at+1)
		if a.queues[name] = queue; len(queue) == 0 {
			delete(a.queues, name)
		} else if at == 0 {
			if queue[0].ahead--; queue[0].ahead == 0 {
				close(queue[0].granted)
			}
		}
	}
}

func encodeKeys(keys []tree.Path) []byte {
	list := make([][]byte, len(keys))
	for i, key := range keys {
		list[i] = []byte(key.String())
	}
	return protocol.AppendList(nil, list)
}

// decodeKeys returns the distinct keys of a request, as text and as paths.
func decodeKeys(body []byte) (names []string, keys []tree.Path, err error) {
	list, err := protocol.DecodeList(body)
	if err != nil {
		return nil, nil, err
	}
	if len(list) > maxKeys {
		return nil, nil, fmt.Errorf("%w: a turn has at most %d keys", tree.ErrTooLarge, maxKeys)
	}
	for _, text := range list {
		path, err := tree.ParsePath(string(text))
		if err != nil {
			return nil, nil, err
		}
		key := boundedCopy(path)
		if name := key.String(); !slices.Contains(names, name) {
			names, keys = append(names, name), append(keys, key)
		}
	}
	return names, keys, nil
}

// version identifies the content of a key by its newest revision, which is 0 if the item is missing.
type version struct {
	key    tree.Path
	newest uint64
}

type versions []version

func versionsOf(t *tree.Tree, keys []tree.Path) versions {
	all := make(versions, len(keys))
	for i, key := range keys {
		item, _ := t.Get(key)
		all[i] = version{key, item.Newest()}
	}
	return all
}

func (all versions) changedIn(t *tree.Tree) bool {
	return slices.ContainsFunc(all, func(v version) bool {
		item, _ := t.Get(v.key)
		return item.Newest() != v.newest
	})
}
