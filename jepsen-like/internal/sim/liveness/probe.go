package liveness

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/jepsen-like/internal/sim/counter"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// The bounds allow for the 5 s after which a node notices that it lags, and assume a heartbeat
// timeout of at most 1 s.
const (
	// readyMax is how long a node may report that it is ready without serving. The intervals add
	// up, so that a node cannot evade the bound by being unready now and then.
	readyMax = 7 * time.Second
	// ProgressMax is how long the core, or a mirror that can reach it, may fail to serve.
	ProgressMax = 15 * time.Second
	// normalAge is the age up to which Status.Staleness may be 0.
	normalAge = 2 * time.Second
	// probeTTL is the TTL of a probe's lock, whose refresh can then take as long as readyMax.
	probeTTL = recipe.DefaultTTL
	// samplePeriod is the interval at which a probe reads its node's status, without a slowdown.
	samplePeriod = 50 * time.Millisecond
)

// The services that a probe requires of its node.
const (
	servesWrites = iota
	servesReads
	servesWatches
)

var serviceNames = [...]string{"write", "linearizable read", "current watch event"}

// acks records the counter's acknowledged totals. A total dates a tree: it shows which writes the
// tree includes, even if revisions repeat in another cluster.
type acks struct {
	mu sync.Mutex
	// all is sorted by both fields.
	all []ack
}

type ack struct {
	at    time.Duration
	total int64
}

func (a *acks) add(w *world.World, total int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.all) == 0 || total > a.all[len(a.all)-1].total {
		a.all = append(a.all, ack{w.Clock(), total})
	}
}

// before returns the highest total that was acknowledged before a time.
func (a *acks) before(at time.Duration) int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	if n := sort.Search(len(a.all), func(i int) bool { return a.all[i].at >= at }); n > 0 {
		return a.all[n-1].total
	}
	return 0
}

// LongestOutage returns the longest time without an acknowledged write. The probes must have stopped.
func (l *Scenario) LongestOutage() (began, longest time.Duration) {
	all := append(slices.Clone(l.acks.all), ack{at: l.Clock()})
	for i, next := range all[1:] {
		if gap := next.at - all[i].at; gap > longest {
			began, longest = all[i].at, gap
		}
	}
	return began, longest
}

func totalOf(t *tree.Tree) int64 {
	item, _ := t.Get(counter.TotalPath())
	return item.Value().Int()
}

// probe writes, reads, watches and holds a lock through one node, and compares the node's progress
// with its status.
type probe struct {
	*Scenario
	id string

	mu struct {
		sync.Mutex
		waits [len(serviceNames)]wait
		// watched is the total in the watch's last event. The watch has made progress when that
		// reaches due, which was the highest acknowledged total at its previous progress.
		watched, due int64
		// excused is the last time at which the node could not be expected to keep a lock.
		excused time.Duration
		// reported holds the guarantees that the node has violated, because each is reported once.
		reported map[string]bool
	}
}

// wait is the time since a service last succeeded, counted while the node was ready, and while it
// was required to serve. err is the last failure.
type wait struct {
	ready, required time.Duration
	err             error
}

// SamplePeriod returns the interval at which a probe reads its node's status.
func (l *Scenario) SamplePeriod() time.Duration { return time.Duration(l.Slowdown) * samplePeriod }

// StartProbe probes a node on goroutines of group until ctx is done. Each probe needs its own number.
func (l *Scenario) StartProbe(ctx context.Context, group *sync.WaitGroup, id string, number int) {
	p := &probe{Scenario: l, id: id}
	p.mu.reported = map[string]bool{}
	for i, step := range []func(context.Context, *world.Client, world.Node){p.write, p.read, p.readWithin, p.watch, p.lock} {
		c := p.NewClient(10*number + i)
		group.Go(func() {
			for world.Sleep(ctx, time.Duration(c.Random.IntN(500*p.Slowdown))*time.Millisecond) {
				if n := p.Node(p.id); n != nil {
					step(ctx, c, p.Wrap(n))
				}
			}
		})
	}
	group.Go(func() {
		for world.Sleep(ctx, p.SamplePeriod()) {
			p.sample()
		}
	})
}

// report records the node's first violation of a guarantee.
func (p *probe) report(guarantee, format string, args ...any) {
	p.mu.Lock()
	repeated := p.mu.reported[guarantee]
	p.mu.reported[guarantee] = true
	p.mu.Unlock()
	if !repeated {
		p.Violate(guarantee, "%s %s", p.id, fmt.Sprintf(format, args...))
	}
}

// done records the result of a request.
func (p *probe) done(service int, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.waits[service].err = err; err == nil {
		p.mu.waits[service] = wait{}
	}
}

// write waits for longer than any bound, so that a new request cannot hide one that is stuck.
func (p *probe) write(ctx context.Context, _ *world.Client, n world.Node) {
	ctx, cancel := context.WithTimeout(ctx, 2*ProgressMax)
	defer cancel()
	total, err := p.counter.Increment(ctx, n)
	if err == nil {
		p.acks.add(p.World, total)
	}
	p.done(servesWrites, err)
}

func (p *probe) read(ctx context.Context, _ *world.Client, n world.Node) {
	want := p.acks.before(p.Clock())
	state, err := n.Read(ctx)
	if p.done(servesReads, err); err == nil && totalOf(state) < want {
		p.report("Read includes every acknowledged write", "returned the total %d; want at least %d", totalOf(state), want)
	}
}

func (p *probe) readWithin(ctx context.Context, c *world.Client, n world.Node) {
	bound := time.Duration(c.Random.IntN(1500)) * time.Millisecond
	want := p.acks.before(p.Clock() - bound)
	ctx, cancel := context.WithTimeout(ctx, samplePeriod)
	defer cancel()
	if state, err := n.ReadWithin(ctx, bound); err == nil && totalOf(state) < want {
		p.report("ReadWithin includes every write older than its bound", "returned the total %d for a bound of %v; want at least %d", totalOf(state), bound, want)
	}
}

func (p *probe) watch(ctx context.Context, _ *world.Client, n world.Node) {
	for event, err := range n.Watch(ctx, tree.Subtree(counter.TotalPath())) {
		if err != nil {
			p.done(servesWatches, err)
			return
		}
		p.mu.Lock()
		p.mu.watched = event.Value.Int()
		p.mu.Unlock()
	}
}

// lock holds a lock for as long as possible.
func (p *probe) lock(ctx context.Context, _ *world.Client, n world.Node) {
	mutex, err := recipe.NewMutex(n.Recipes(), tree.Path{"locks", p.id}, probeTTL)
	if err != nil {
		p.Find("creating a mutex: %v", err)
		return
	}
	held, err := mutex.Lock(ctx)
	if err != nil {
		return
	}
	select {
	case <-ctx.Done():
		_ = held.Unlock(ctx) // stops the refreshes
	case <-n.Recipes().Done():
	case <-held.Context().Done():
		p.mu.Lock()
		healthy := p.Clock() - p.mu.excused
		p.mu.Unlock()
		// A node that is stopping fails its writes before its role changes.
		stopped := n.Status().Role == cluster.RoleStopped || errors.Is(context.Cause(held.Context()), cluster.ErrClosed)
		if healthy > recipe.Reliable(probeTTL) && !stopped {
			p.report("a node that is ready or in the core keeps its locks", "lost one after %v in that state: %v; want it refreshed", healthy, context.Cause(held.Context()))
		}
	}
}

// sample reads the node's status, and checks the bounds that depend on it.
func (p *probe) sample() {
	status := cluster.Status{NotReady: cluster.ErrClosed}
	if n := p.Node(p.id); n != nil {
		status = p.Wrap(n).Status()
		want := p.acks.before(p.Clock() - cmp.Or(status.Staleness, normalAge))
		if state, err := n.ReadLocal(); err == nil && totalOf(state) < want {
			p.report("Status.Staleness bounds the age of a node's tree", "reports %v with the total %d; want at least %d", status.Staleness, totalOf(state), want)
		}
	}
	for service, w := range p.count(status.Ready, p.Required(p.id)) {
		switch name := serviceNames[service]; {
		case w.ready > readyMax:
			p.report("a ready node serves", "was ready for %v without a %s (last error: %v); want one, or Ready false", readyMax, name, w.err)
		case w.required > ProgressMax:
			p.report("the core and the mirrors that reach it make progress", "served no %s for %v (not ready: %v; last error: %v); want one", name, ProgressMax, status.NotReady, w.err)
		}
	}
}

// count adds a sample period to the waits, and returns them.
func (p *probe) count(ready, required bool) [len(serviceNames)]wait {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.watched >= p.mu.due {
		p.mu.waits[servesWatches], p.mu.due = wait{}, p.acks.before(p.Clock())
	}
	if !ready && (!required || p.IsMirror(p.id)) {
		p.mu.excused = p.Clock()
	}
	for i := range p.mu.waits {
		if ready {
			p.mu.waits[i].ready += p.SamplePeriod()
		}
		if required {
			p.mu.waits[i].required += p.SamplePeriod()
		}
	}
	return p.mu.waits
}

// reachesCore reports whether a node must serve. A mirror must if it has a sound link to a member
// that must.
func (l *Scenario) reachesCore(id string) bool {
	if !l.IsMirror(id) {
		return l.mustServe(id)
	}
	return !l.isExempt(id) && slices.ContainsFunc(l.IDs(), func(member string) bool { return l.mustServe(member) && l.links.sound(id, member) })
}

// mustServe reports whether a member must serve: it is in the core. The exception is a member
// with a faulty link to a leader that another quorum keeps in office, because Raft replicates
// only from the leader. That quorum intersects the core, so another member of the core is then ready.
func (l *Scenario) mustServe(id string) bool {
	if !l.links.inCore(id) || l.isExempt(id) {
		return false
	}
	for _, other := range l.links.core() {
		if n := l.Node(other); n != nil && other != id {
			if leader, ok := n.Leader(); ok && !l.links.sound(id, leader) && n.Status().Ready {
				return false
			}
		}
	}
	return true
}
