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

const (
	// UsualAbsence exceeds the 8,192 changes that a node keeps in memory.
	UsualAbsence = 9000
	// burstWrites is how many writes a client sends at once to make the absence pass.
	burstWrites = 64
	// listedChanges bounds one listing of an item's history.
	listedChanges = 200
)

// History is the workload "history". It runs the streams of the watches workload on nodes that
// store their history. It adds consumers that stay away for many revisions, reads of the past, and reverts.
type History struct {
	*Workload
	// absence is the number of revisions for which each absentee stays away.
	absence   uint64
	absentees []*absentee
	// moves is the stream of resumeAfterMoves.
	moves *stream

	// Workload.mu guards these fields, and absentee.busy.
	trees    []pastTree
	listings []listing
	reverts  []revert
	gaps     []gap
}

// absentee is a stream that reads one event, and resumes on another node after the absence.
type absentee struct {
	stream
	busy bool
	// returned is set if the stream caught up on another node before the faults were over.
	returned bool
}

// pastTree is a result of Node.TreeAt.
type pastTree struct {
	on       string
	revision uint64
	// query is an index into watchedQueries, or -1 for the whole tree.
	query int
	tree  *tree.Tree
}

// listing is a result of Node.History.
type listing struct {
	on      string
	path    tree.Path
	before  uint64
	changes []cluster.ItemChange
	// end is set if the iterator ended by itself, without an error.
	end *gap
}

// NewHistory returns the workload whose consumers stay away for absence revisions.
func NewHistory(absence uint64) *History {
	p := &History{Workload: New(), absence: absence}
	for query := range watchedQueries {
		a := &absentee{query: query, delivery: []delivery{every, strict}[query%2]}
		p.absentees, p.streams = append(p.absentees, a), append(p.streams, &a.stream)
	}
	p.moves = &stream{query: len(watchedQueries), delivery: every}
	p.streams = append(p.streams, p.moves)
	return p
}

// Tune lets the workload see what the nodes store, and makes them keep their whole history.
func (p *History) Tune(cfg *cluster.Config) {
	p.Workload.Tune(cfg)
	cfg.SnapshotAge, cfg.HistoryAge = 0, 0
	// A history in memory gets a small share of the budget, and must drop nothing here.
	cfg.NoHistory, cfg.MemoryBudget = false, 64*cluster.DefaultHistoryBytes
}

// Step implements world.Workload.
func (p *History) Step(c *world.Client, n world.Node) {
	p.crowds.ensure(n)
	// The absence should end while the faults last. It begins some revisions into the run.
	goal := p.absence + p.absence/8
	due := min(goal, uint64(float64(goal)*1.5*c.Clock().Seconds()/c.World.Run.Virtual.Seconds()))
	switch call := c.Choose("call", 1, 2, 7, 4, 2); {
	case call == 0:
		ctx, cancel := c.Timeout()
		defer cancel()
		p.readPast(ctx, c, n)
	case call == 4:
		ctx, cancel := c.Timeout()
		defer cancel()
		p.changeOrRevert(ctx, c, n)
	case call == 1:
		p.visit(c, n, p.absentees[c.Random.IntN(len(p.absentees))])
	case call == 2 && n.Tree().Revision() < due:
		p.burst(c, n)
	default:
		p.Workload.Step(c, n)
	}
}

// burst sends many writes at once.
func (p *History) burst(c *world.Client, n world.Node) {
	var writing sync.WaitGroup
	for range burstWrites {
		writer := c.NewClient(1000 + c.Random.IntN(1<<30))
		writing.Go(func() { p.write(writer, n) })
	}
	writing.Wait()
}

// visit lets an absentee read its first event, or catch up if its absence is over.
func (p *History) visit(c *world.Client, n world.Node, a *absentee) {
	if !p.setBusy(a, true) {
		return
	}
	defer p.setBusy(a, false)
	if len(a.received) > 0 && (n.Tree().Revision() < a.received[0].Revision+p.absence || n.Status().ID == a.received[0].on) {
		return
	}
	ctx, cancel := c.Timeout()
	defer cancel()
	a.follow(ctx, c, n, func(e received) bool {
		a.returned = a.returned || e.Synced && !e.fresh
		return !e.Synced
	})
}

// setBusy reports whether it changed a.busy.
func (p *History) setBusy(a *absentee, busy bool) (changed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	changed, a.busy = a.busy != busy, busy
	return changed
}

// readPast reads an earlier tree, or lists the changes of an item.
func (p *History) readPast(ctx context.Context, c *world.Client, n world.Node) {
	newest := n.Tree().Revision()
	revision := newest - c.Random.Uint64N(newest>>c.Random.IntN(6)+1)
	if c.Choose("read", 1, 2) == 0 {
		p.list(ctx, c, n, watchedPath(c.Random.IntN(itemsWatched)), revision+1)
	} else {
		p.readTree(ctx, c, n, revision, max(-1, c.Random.IntN(2*len(watchedQueries))-len(watchedQueries)))
	}
}

func (p *History) readTree(ctx context.Context, c *world.Client, n world.Node, revision uint64, query int) {
	var queries []tree.Query
	if query >= 0 {
		queries = watchedQueries[query : query+1]
	}
	on, asked := n.Status().ID, c.Clock()
	found, err := n.TreeAt(ctx, revision, queries...)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case err == nil:
		p.trees = append(p.trees, pastTree{on, revision, query, found})
	case errors.Is(err, cluster.ErrCompacted):
		p.gaps = append(p.gaps, gapSince(c.World, asked, fmt.Sprintf("a read of revision %d on %s", revision, on)))
	case c.Recovered || !world.Expected(err):
		c.Find("a read of revision %d on %s failed unexpectedly: %v", revision, on, err)
	}
}

func (p *History) list(ctx context.Context, c *world.Client, n world.Node, path tree.Path, before uint64) {
	l, asked, complete := listing{on: n.Status().ID, path: path, before: before}, c.Clock(), true
	for change, err := range n.History(ctx, path, before) {
		if err != nil && (c.Recovered || !world.Expected(err)) {
			c.Find("the history of %v on %s failed unexpectedly: %v", path, l.on, err)
		}
		if complete = err == nil && len(l.changes) < listedChanges; !complete {
			break
		}
		l.changes = append(l.changes, change)
	}
	if complete {
		l.end = new(gapSince(c.World, asked, fmt.Sprintf("the history of %v before revision %d on %s", path, before, l.on)))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listings = append(p.listings, l)
}

// ReadBack completes the absence if the faults prevented that. It then reads the past, and lets
// every stream reach the end.
func (p *History) ReadBack(c *world.Client, n world.Node) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	for _, a := range p.absentees {
		for len(a.received) > 0 && n.Tree().Revision() < a.received[0].Revision+p.absence && ctx.Err() == nil {
			p.burst(c, n)
		}
	}
	p.readTree(ctx, c, n, 1, -1)
	for range 10 {
		p.readPast(ctx, c, n)
		p.changeOrRevert(ctx, c, n)
	}
	p.resumeAfterMoves(ctx, c, n)
	p.Workload.ReadBack(c, n)
}

// Counts returns the number of acknowledged reverts, and of consumers that resumed during the faults.
func (p *History) Counts() (reverts, resumed int) {
	returned := slices.DeleteFunc(slices.Clone(p.absentees), func(a *absentee) bool { return !a.returned })
	return len(p.reverts), len(returned)
}
