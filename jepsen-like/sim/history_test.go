package sim

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/tier"
	"example.com/gstate/tree"
)

var absence = flag.Int("absence", 0, "revisions for which a consumer of the history workload is away; 0 uses the test's default")

const (
	// usualAbsence exceeds the 8,192 changes that a node keeps in memory.
	usualAbsence = 9000
	// shortAbsence only crosses snapshots and restarts.
	shortAbsence = 300
	longAbsence  = 100_000
	// burstWrites is how many writes a client sends at once to make the absence pass.
	burstWrites = 64
	// listedChanges bounds one listing of an item's history.
	listedChanges = 200
)

func TestHistoryIsExact(t *testing.T) {
	checkAbsence(t, shortRun(0).Virtual, tier.Pick(shortAbsence, usualAbsence), seedCount())
}

func TestConsumerResumesAfterLongAbsence(t *testing.T) {
	tier.Slow(t)
	checkAbsence(t, 30*time.Second, longAbsence, cmp.Or(*seeds, 1))
}

// checkAbsence runs the history workload under all faults.
func checkAbsence(t *testing.T, virtual time.Duration, revisions, count int) {
	for i := range uint64(count) {
		seed := *first + i
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			run, load := shortRun(seed), newPast(uint64(cmp.Or(*absence, revisions)))
			run.Virtual = virtual
			findings, done := runLoad(t, run, load, none)
			returned := slices.DeleteFunc(slices.Clone(load.absentees), func(a *absentee) bool { return !a.returned })
			t.Logf("%d events and reads of the past and %d reverts were checked; %d consumers resumed during the faults", done, len(load.reverts), len(returned))
			if done < kinds["history"].enough {
				findings = append(findings, fmt.Sprintf("only %d events and reads were checked", done))
			}
			if len(findings) > 0 {
				explain(t, seed, findings)
			}
		})
	}
}

// past is the workload "history". It runs the streams of the watches workload on nodes that
// store their history. It adds consumers that stay away for many revisions, reads of the past, and reverts.
type past struct {
	*watches
	// absence is the number of revisions for which each absentee stays away.
	absence   uint64
	absentees []*absentee

	// watches.mu guards these fields, and absentee.busy.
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

func newPast(absence uint64) *past {
	p := &past{watches: newWatches(), absence: absence}
	for query := range watchedQueries {
		a := &absentee{stream: stream{query: query, delivery: []delivery{every, strict}[query%2]}}
		p.absentees, p.streams = append(p.absentees, a), append(p.streams, &a.stream)
	}
	return p
}

func (p *past) tune(cfg *cluster.Config) {
	p.watches.tune(cfg)
	// A history in memory gets a small share of the budget, and must drop nothing here.
	cfg.NoHistory, cfg.MemoryBudget = false, 64*cluster.DefaultHistoryBytes
}

func (p *past) step(c *client, n node) {
	// The absence should end while the faults last. It begins some revisions into the run.
	goal := p.absence + p.absence/8
	due := min(goal, uint64(float64(goal)*1.5*c.clock().Seconds()/c.world.run.Virtual.Seconds()))
	switch draw := c.random.IntN(16); {
	case draw == 0:
		ctx, cancel := c.timeout()
		defer cancel()
		p.readPast(ctx, c, n)
	case draw > 13:
		ctx, cancel := c.timeout()
		defer cancel()
		p.changeOrRevert(ctx, c, n)
	case draw < 3:
		p.visit(c, n, p.absentees[c.random.IntN(len(p.absentees))])
	case draw < 10 && n.Tree().Revision() < due:
		p.burst(c, n)
	default:
		p.watches.step(c, n)
	}
}

// burst sends many writes at once.
func (p *past) burst(c *client, n node) {
	var writing sync.WaitGroup
	for range burstWrites {
		writer := c.client(1000 + c.random.IntN(1<<30))
		writing.Go(func() { p.write(writer, n) })
	}
	writing.Wait()
}

// visit lets an absentee read its first event, or catch up if its absence is over.
func (p *past) visit(c *client, n node, a *absentee) {
	if !p.setBusy(a, true) {
		return
	}
	defer p.setBusy(a, false)
	if len(a.received) > 0 && (n.Tree().Revision() < a.received[0].Revision+p.absence || n.Status().ID == a.received[0].on) {
		return
	}
	ctx, cancel := c.timeout()
	defer cancel()
	a.follow(ctx, c, n, func(e received) bool {
		a.returned = a.returned || e.Synced && !e.fresh
		return !e.Synced
	})
}

// setBusy reports whether it changed a.busy.
func (p *past) setBusy(a *absentee, busy bool) (changed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	changed, a.busy = a.busy != busy, busy
	return changed
}

// readPast reads an earlier tree, or lists the changes of an item.
func (p *past) readPast(ctx context.Context, c *client, n node) {
	newest := n.Tree().Revision()
	revision := newest - c.random.Uint64N(newest>>c.random.IntN(6)+1)
	if c.random.IntN(3) == 0 {
		p.list(ctx, c, n, watchedPath(c.random.IntN(itemsWatched)), revision+1)
	} else {
		p.readTree(ctx, c, n, revision, max(-1, c.random.IntN(2*len(watchedQueries))-len(watchedQueries)))
	}
}

func (p *past) readTree(ctx context.Context, c *client, n node, revision uint64, query int) {
	var queries []tree.Query
	if query >= 0 {
		queries = watchedQueries[query : query+1]
	}
	on, asked := n.Status().ID, c.clock()
	found, err := n.TreeAt(ctx, revision, queries...)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case err == nil:
		p.trees = append(p.trees, pastTree{on, revision, query, found})
	case errors.Is(err, cluster.ErrCompacted):
		p.gaps = append(p.gaps, c.gapSince(asked, fmt.Sprintf("a read of revision %d on %s", revision, on)))
	case c.recovered || !expected(err):
		c.find("a read of revision %d on %s failed unexpectedly: %v", revision, on, err)
	}
}

func (p *past) list(ctx context.Context, c *client, n node, path tree.Path, before uint64) {
	l, asked, complete := listing{on: n.Status().ID, path: path, before: before}, c.clock(), true
	for change, err := range n.History(ctx, path, before) {
		if err != nil && (c.recovered || !expected(err)) {
			c.find("the history of %v on %s failed unexpectedly: %v", path, l.on, err)
		}
		if complete = err == nil && len(l.changes) < listedChanges; !complete {
			break
		}
		l.changes = append(l.changes, change)
	}
	if complete {
		l.end = new(c.gapSince(asked, fmt.Sprintf("the history of %v before revision %d on %s", path, before, l.on)))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listings = append(p.listings, l)
}

// readBack completes the absence if the faults prevented that. It then reads the past, and lets
// every stream reach the end.
func (p *past) readBack(c *client, n node) {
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
	p.watches.readBack(c, n)
}
