package watches

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

var watchedQueries = []tree.Query{
	tree.Subtree(tree.Path{"watched"}),
	tree.Subtree(watchedPath(0)),
	watchedQuery(`{"_": "$key"}`),
	watchedQuery(`{"_": 1, "where": {"on": true}, "keyed": true}`),
	watchedQuery(`{"_": {"n": 1, "more": {"_": "$key"}}, "order": [{"desc": "n"}], "limit": 3}`),
	watchedQuery(`{"_": "$count", "where": {"n": {">": 1}}}`),
	watchedQuery(`{"_": 1, "where": {"n": 0}, "keyed": true}`),
	watchedQuery(`{"_": 1, "where": {"members.anna": true}, "keyed": true}`),
	watchedQuery(`{"_": 1, "where": {"$or": [{"n": 3}, {"on": false}]}, "keyed": true}`),
	watchedQuery(`{"_": {"n": 1, "on": 1}, "where": {"n": {"in": [1, 2]}}, "order": [{"desc": "n"}], "limit": 2}`),
	watchedQuery(`{"0": 1, "1": {"more": {"_": "$count"}}, "none": 1}`),
	watchedQuery(`{"2": {"#": {"beside": 1}}}`),
}

// streamQueries has the query of each stream: watchedQueries, and then that of History.moves.
var streamQueries = append(slices.Clip(watchedQueries), movedQuery(0))

// The first readsAll queries read everything at their path.
const readsAll = 8

// itemsWatched is small, so that most writes affect most queries.
const itemsWatched = 6

func watchedPath(i int) tree.Path { return tree.Path{"watched", fmt.Sprint(i)} }

// watchedQuery returns a query about all items.
func watchedQuery(text string) tree.Query {
	query, err := tree.ParseQuery([]byte(text))
	if err != nil {
		panic(err)
	}
	return query.At(tree.Path{"watched"})
}

// Workload is the workload of watchers that move between nodes while all clients write the watched
// items. Its nodes store no history, so resets are frequent.
type Workload struct {
	entries entries
	streams []*stream
	crowds  crowds
	mu      sync.Mutex
	// free are the streams that no client is reading.
	free []*stream
	ends []finalTree
}

// finalTree is the tree of a node at the end of a run.
type finalTree struct {
	of    string
	state *tree.Tree
}

// delivery is a stream's delivery mode.
type delivery int

const (
	latest delivery = iota // may skip intermediate results
	every                  // each change, or an event with Reset set
	strict                 // each change, or the end of the watch
)

// stream is one watcher of a query, across all nodes that it connects to. One client uses it at a
// time.
type stream struct {
	query    int
	delivery delivery
	received []received
	// lost is set if the stream must start from scratch.
	lost bool
	// gaps has the resets, and the watches that ended with ErrSlow.
	gaps []gap
}

// received is an event with its context.
type received struct {
	cluster.Event
	on string
	// begins is set for the first event of a connection, and fresh if that connection has no Since.
	begins, fresh bool
	// floor is the node's revision before the watch began.
	floor uint64
}

// New returns the workload with four streams for each query.
func New() *Workload {
	w := &Workload{entries: newEntries()}
	for query := range watchedQueries {
		for _, delivery := range []delivery{latest, every, every, strict} {
			w.streams = append(w.streams, &stream{query: query, delivery: delivery})
		}
	}
	w.free = append(w.free, w.streams...)
	return w
}

// Tune lets the workload see what the nodes store, and disables their history. Nodes that take
// snapshots also erase their old entries and snapshots every few seconds.
func (w *Workload) Tune(cfg *cluster.Config) {
	cfg.NoHistory = true
	if cfg.SnapshotEntries > 0 {
		cfg.SnapshotAge, cfg.HistoryAge = 2*time.Second, time.Second
	}
	stores := cfg.Tune
	cfg.Tune = func(e *cluster.Engine) {
		stores(e)
		e.Logs = seen{e.Logs, w.entries}
	}
}

// Step implements world.Workload.
func (w *Workload) Step(c *world.Client, n world.Node) {
	w.crowds.ensure(n)
	if c.Choose("watch", 1, 7) > 0 {
		w.write(c, n)
		return
	}
	s := w.take(c)
	if s == nil {
		return
	}
	defer w.put(s)
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(c.Random.IntN(1000))*time.Millisecond)
	defer cancel()
	events := 1 + c.Random.IntN(60)
	s.follow(ctx, c, n, func(received) bool {
		if c.Random.IntN(4) == 0 {
			time.Sleep(time.Duration(c.Random.IntN(40)) * time.Millisecond)
		}
		events--
		return events > 0
	})
}

// take returns a stream that no client is reading, or nil if there is none.
func (w *Workload) take(c *world.Client) *stream {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.free) == 0 {
		return nil
	}
	i, last := c.Random.IntN(len(w.free)), len(w.free)-1
	s := w.free[i]
	w.free[i] = w.free[last]
	w.free = w.free[:last]
	return s
}

func (w *Workload) put(s *stream) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.free = append(w.free, s)
}

// follow resumes the stream on a node, and reads while more returns true.
func (s *stream) follow(ctx context.Context, c *world.Client, n world.Node, more func(received) bool) {
	next := received{on: n.Status().ID, begins: true, fresh: s.lost || len(s.received) == 0, floor: n.Tree().Revision()}
	asked := c.Clock()
	for event, err := range n.Watch(ctx, streamQueries[s.query], s.options(c, n, next.fresh)...) {
		if s.lost = errors.Is(err, cluster.ErrSlow) && s.delivery == strict; s.lost || event.Reset {
			s.gaps = append(s.gaps, gapSince(c.World, asked, fmt.Sprintf("a watch on %s after revision %d", next.on, s.revision())))
		}
		if s.lost {
			return
		}
		if err != nil {
			if !world.Expected(err) {
				c.Find("a watch failed unexpectedly: %v", err)
			}
			return
		}
		next.Event = event
		s.received = append(s.received, next)
		if !more(next) {
			return
		}
		next.begins, next.fresh, asked = false, false, c.Clock()
	}
}

// revision returns that of the stream's last event, or 0.
func (s *stream) revision() uint64 {
	if len(s.received) == 0 {
		return 0
	}
	return s.received[len(s.received)-1].Revision
}

// options returns the options of the next connection.
func (s *stream) options(c *world.Client, n world.Node, fresh bool) (options []cluster.WatchOption) {
	switch s.delivery {
	case every:
		options = append(options, cluster.EveryChange())
	case strict:
		options = append(options, cluster.EndWhenSlow())
	}
	if !fresh {
		options = append(options, n.Since(s.revision()))
	}
	if c.Random.IntN(2) == 0 {
		options = append(options, cluster.Progress(20*time.Millisecond))
	}
	return options
}

// write sends a write of one operation, of several, or one that undoes its own change.
func (w *Workload) write(c *world.Client, n world.Node) {
	var ops []cluster.Op
	item := watchedPath(c.Pick("item", itemsWatched))
	switch c.Choose("write", 6, 2, 1, 1) {
	case 0:
		ops = w.ops(c)
	case 1:
		for range 2 + c.Random.IntN(3) {
			ops = append(ops, w.ops(c)...)
		}
	case 2:
		ops = []cluster.Op{cluster.Set(item, w.value(c)), cluster.Remove(item), cluster.Set(item, w.value(c))}
	default:
		ops = []cluster.Op{cluster.Set(tree.Path{"beside", fmt.Sprint(c.Random.IntN(3))}, c.Random.IntN(3))}
	}
	ctx, cancel := c.Timeout()
	defer cancel()
	_, err := n.Apply(ctx, ops...)
	if outcome := world.ResultOf(err); outcome == world.NotApplied && !world.Expected(err) {
		c.Find("a write failed unexpectedly: %v", err)
	}
}

// ops draws operations on one item. There are few values, so some change nothing.
func (w *Workload) ops(c *world.Client) []cluster.Op {
	i := c.Pick("item", itemsWatched)
	item, other := watchedPath(i), watchedPath((i+1)%itemsWatched)
	switch c.Pick("operation", 11) {
	case 0:
		return []cluster.Op{cluster.Insert(item, w.value(c))}
	case 1:
		return []cluster.Op{cluster.Update(item, map[string]any{"on": c.Random.IntN(2) == 0})}
	case 2:
		return []cluster.Op{cluster.Remove(item)}
	case 3:
		return []cluster.Op{cluster.Replace(item, w.value(c))}
	case 4:
		return []cluster.Op{cluster.Set(item.Child("more").Child(fmt.Sprint(c.Random.IntN(3))), 1)}
	case 5:
		return []cluster.Op{cluster.Set(item, c.Random.IntN(3))}
	case 6:
		ttl := time.Duration(1+c.Random.IntN(300)) * time.Millisecond
		return []cluster.Op{cluster.Set(item, w.value(c)), cluster.Expire(cluster.Written, ttl)}
	case 7:
		return []cluster.Op{cluster.KeepWhile(item, other)}
	case 8:
		return []cluster.Op{cluster.OnLeave(item, cluster.Set(other, w.value(c)))}
	case 9:
		// The item may be a leaf, below which Union fails.
		union := cluster.Union(item.Child("tags"), c.Random.IntN(9), c.Random.IntN(9), c.Random.IntN(9))
		return []cluster.Op{cluster.Set(item, map[string]any{}), union}
	}
	return []cluster.Op{cluster.Set(item, w.value(c))}
}

func (w *Workload) value(c *world.Client) map[string]any {
	members := map[string]any{"anna": c.Random.IntN(2) == 0, "bert": c.Random.IntN(2) == 0}
	return map[string]any{"n": c.Random.IntN(4), "on": c.Random.IntN(2) == 0, "members": members}
}

// ReadBack lets every stream reach the end on each node.
func (w *Workload) ReadBack(c *world.Client, n world.Node) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	state, err := n.Read(ctx)
	if err != nil {
		c.Find("node %s serves no read after the faults were healed: %v", c.Home, err)
		return
	}
	w.crowds.ensure(n)
	w.ends = append(w.ends, finalTree{of: c.Home, state: state})
	for _, s := range w.streams {
		s.follow(ctx, c, n, func(e received) bool { return !e.Synced })
		if s.lost { // restart it at the final revision
			s.follow(ctx, c, n, func(received) bool { return false })
		}
	}
}
