package general

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/check/oracle"
	"example.com/gstate/jepsen-like/internal/load/client"
	"example.com/gstate/jepsen-like/internal/run/wait"
)

const (
	readTimeout  = 300 * time.Millisecond
	writeTimeout = time.Second
	// shortTimeout often ends a write before its outcome is known.
	shortTimeout = 3 * time.Millisecond
	// attempts bounds the lookups of an outcome, and the attempts to delete a subtree.
	attempts = 5
	// expiryPolls bounds the reads that wait for a short lease to expire.
	expiryPolls = 40
	// watchers is how many watches an episode keeps.
	watchers = 5
)

// episode is the life of one subtree.
type episode struct {
	*Workload
	name  string
	calm  bool
	draw  *generator
	model timeline
	node  string
	// healthy says that the node served the last request. Writes go only to such a
	// node, since an unknown outcome may end the episode.
	healthy bool
	// broken says that a response contradicted the model, which Check will report.
	broken bool
}

// play runs the episode. Its watchers outlive it for a moment, as part of running.
func (e *episode) play(ctx, working context.Context, running *sync.WaitGroup) {
	e.node = pick(e.draw, e.Nodes...)
	if !e.read(ctx, Read{Path: e.model.root, Linearizable: true}) {
		return
	}
	e.draw.level = e.featureLevel(ctx)
	e.write(ctx, unconditional(clause("insert", e.model.root, map[string]any{markKey: int64(0), dataKey: e.draw.initial()})))
	if len(e.model.changes) > 0 {
		over := make(chan struct{})
		defer close(over)
		for i := range watchers {
			w := &watcher{Workload: e.Workload, episode: e.name, number: i, calm: e.calm, draw: e.draw.fork(), over: over}
			w.options, w.start = w.draw.watch(e.model.state), e.model.known
			running.Go(func() { w.run(ctx) })
		}
		e.playSteps(ctx, working)
	}
	e.finish(ctx)
}

// featureLevel returns the feature level that the episode's node reports, or 0 if it reports none.
func (e *episode) featureLevel(ctx context.Context) uint64 {
	status := e.send(ctx, e.node, client.Message{Method: http.MethodGet, Path: "/v1/status", Query: url.Values{}}, readTimeout)
	level, _ := status.field("level").(int64)
	return uint64(level)
}

func (e *episode) playSteps(ctx, working context.Context) {
	steps, inspected := pick(e.draw, 20, 40, 40, 60, 120), pick(e.draw, e.Nodes...)
	var inspector Inspector
	if e.draw.width == deepWidth {
		steps = 15
	} else if e.NewInspector != nil {
		inspector = e.NewInspector()
		defer inspector.Close()
	}
	for ; steps > 0 && e.certain() && !e.Idle() && wait.For(working, e.interval()); steps-- {
		if inspector != nil && e.draw.oneIn(5) {
			e.inspect(inspector, inspected)
		}
		if !e.broken {
			e.step(ctx)
		}
	}
}

// certain reports whether the model knows the present state.
func (e *episode) certain() bool {
	return !e.broken && e.model.indeterminate == 0 && e.model.expiring() == nil
}

func (e *episode) step(ctx context.Context) {
	if !e.healthy || e.draw.oneIn(6) {
		e.node, e.healthy = pick(e.draw, e.Nodes...), false
	}
	switch {
	case e.draw.oneIn(8):
		e.read(ctx, e.draw.pastRead(&e.model))
	case !e.healthy || e.draw.oneIn(2):
		e.read(ctx, e.draw.read(e.model.state, e.model.known))
	case e.draw.oneIn(5):
		e.probe(ctx)
	default:
		e.write(ctx, e.draw.writes(e.model.state, e.model.known)...)
		e.awaitExpiry(ctx)
	}
}

func (e *episode) probe(ctx context.Context) {
	if !e.configured.Load() && e.send(ctx, e.node, settingsRequest(), readTimeout).succeeded() {
		e.configured.Store(true)
	}
	probe, m := e.draw.probe()
	if e.configured.Load() && e.draw.oneIn(6) {
		probe, m = e.draw.settingsProbe()
	}
	if probe.Reply = e.send(ctx, e.node, m, readTimeout); !probe.Reply.unknown() && !probe.Reply.unserved() {
		e.record(e.node, Step{Episode: e.name, Probe: &probe})
	}
}

// read sends a read, and reports whether the node served it.
func (e *episode) read(ctx context.Context, r Read) bool {
	r.Reply = e.send(ctx, e.node, e.draw.readRequest(r), readTimeout)
	// readTimeout is shorter than historyWait, so an unreachable member does not explain a gap.
	lost := r.Reply.code() == "compacted" && !e.calm && !e.KeepsHistory
	if e.healthy = !r.Reply.unknown() && !r.Reply.unserved() && !lost; e.healthy {
		e.model.observe(r)
		e.record(e.node, Step{Episode: e.name, Read: &r})
	}
	return e.healthy
}

// write sends writes concurrently, and resolves unknown outcomes.
func (e *episode) write(ctx context.Context, writes ...Write) {
	var sending sync.WaitGroup
	for i, w := range writes {
		writes[i].Level = e.draw.level
		m, timeout := e.draw.writeRequest(w), writeTimeout
		if e.draw.oneIn(25) {
			timeout = shortTimeout
		}
		sending.Go(func() { writes[i].Reply = e.send(ctx, e.node, m, timeout) })
	}
	sending.Wait()
	for i, w := range writes {
		if w.Reply.unknown() || w.Reply.unserved() {
			e.healthy = false
		}
		if id, ok := w.Reply.field("write").(string); ok {
			writes[i].Reply = e.resolve(ctx, id, w.Reply)
		}
	}
	e.record(e.node, Step{Episode: e.name, Writes: writes})
	e.broken = e.model.write(writes) != nil
}

// resolve returns the outcome of a write, or unknown if no node can report it.
func (e *episode) resolve(ctx context.Context, id string, unknown Reply) Reply {
	for range attempts {
		m := client.Message{Method: http.MethodPost, Path: "/v1/outcome", Query: url.Values{}, Body: []byte(oracle.Text(map[string]any{"write": id}))}
		reply := e.send(ctx, pick(e.draw, e.node, pick(e.draw, e.Nodes...)), m, readTimeout)
		if reply.code() == "given_up" || !reply.unknown() && !reply.unserved() {
			reply.Resolved = true
			return reply
		}
	}
	return unknown
}

// awaitExpiry reads until a short lease has expired, if one is running.
func (e *episode) awaitExpiry(ctx context.Context) {
	for polls := expiryPolls; polls > 0 && !e.broken && e.model.indeterminate == 0 && e.model.expiring() != nil && wait.For(ctx, shortLease); polls-- {
		if !e.read(ctx, Read{Path: e.model.root}) || polls%8 == 0 {
			e.node = pick(e.draw, e.Nodes...)
			polls -= 4
		}
	}
}

// finish compares the metadata of all items on every node, and deletes the subtree
// with its quotas.
func (e *episode) finish(ctx context.Context) {
	var healthy []string
	for _, e.node = range e.Nodes {
		audit := Read{Path: e.model.root, Page: &oracle.Page{Limit: 40, Depth: 8}, AtLeast: e.model.known}
		if e.certain() && e.read(ctx, audit) {
			healthy = append(healthy, e.node)
		}
	}
	if len(healthy) > 0 {
		e.node = pick(e.draw, healthy...)
		// The data goes first, since its on-leave operations write below the root.
		if len(e.model.state.Dependencies()) > 0 {
			e.write(ctx, unconditional(clause("delete", e.draw.data(), nil)))
		}
		if e.certain() && len(e.model.state.Dependencies()) == 0 {
			e.write(ctx, unconditional(clause("delete", e.model.root, nil)))
		}
	}
	if !e.certain() || e.model.state.Get(e.model.root) != nil {
		for _, path := range []oracle.Path{e.draw.data(), e.model.root} {
			e.cleanUp(ctx, unconditional(clause("delete", path, nil)))
		}
	}
	if e.draw.quotas {
		for _, target := range e.draw.quotaTargets() {
			e.cleanUp(ctx, quotaWrite(target, oracle.Usage{}))
		}
	}
}

// cleanUp tries a clean-up write on one node after another, without checking it.
func (e *episode) cleanUp(ctx context.Context, w Write) {
	at := slices.Index(e.Nodes, e.node)
	for i := range attempts {
		e.node = e.Nodes[(at+i)%len(e.Nodes)]
		if w.Route != ViaQuota {
			e.record(e.node, Step{Episode: e.name, Discard: true})
		}
		if e.send(ctx, e.node, e.draw.writeRequest(w), readTimeout).succeeded() {
			return
		}
	}
}

// Inspector compares the parts of the Go API that HTTP does not reach with the model.
// Only a run whose nodes are in the harness's process can have one. It belongs to one
// episode, and may keep views and indexes on the nodes until Close.
type Inspector interface {
	// Inspect returns the first difference from the model, or nil. It skips a node that
	// is down or behind.
	Inspect(Inspection) error
	Close()
}

// Inspection is what a node must show once it has reached Revision.
type Inspection struct {
	Node     string
	Revision uint64
	State    oracle.State
	// Root is the episode's subtree, and Data the child of it that the writes change.
	Root, Data oracle.Path
	// Queries are drawn for each inspection. Some suit an index of the children of Data by "a" or
	// by the children themselves.
	Queries []oracle.Query
}

// inspect lets the episode's inspector look at a node, and records what it finds.
func (e *episode) inspect(inspector Inspector, node string) {
	g, s := e.draw, e.model.state
	queries := several(g, 3, 3, func() oracle.Query {
		selection := g.selection(s, g.data(), oracle.Keys)
		return oracle.Query{Path: g.data(), Shape: &oracle.Shape{Form: oracle.Keys, Select: selection}}
	})
	err := inspector.Inspect(Inspection{
		Node: node, Revision: e.model.known, State: s, Root: g.root, Data: g.data(), Queries: append(queries, g.query(s)),
	})
	if err != nil {
		e.broken = true
		e.record(node, Step{Episode: e.name, Mismatch: err.Error()})
	}
}
