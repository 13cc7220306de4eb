package watch

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/tree"
)

// maxPastIndexes is the number of versions that a node keeps, of all its indexes together.
const maxPastIndexes = 16

// A version is measured again every pastIndexReview, because it shares less with its index after each write.
// That delays the node's watches by about 3 µs for each entry that differs, so it must be rare.
// A version is dropped once no search has used it for pastIndexIdle.
const pastIndexReview, pastIndexIdle = 10 * time.Second, time.Minute

// pastIndexes keeps the versions of indexes that searches of other trees have derived. They only save time, so each
// is a cache in the account, and yields its memory to watches.
type pastIndexes struct {
	account *account.Account
	// due fires when the versions need a review.
	due *time.Timer
	mu  struct {
		sync.Mutex
		versions []*pastIndex // the last one used comes first
	}
}

// pastIndex is one version of the index that is the result of the query of.
type pastIndex struct {
	tree.Index
	of   *watchedQuery
	job  *account.Job
	shed atomic.Bool
	used time.Time // guarded by pastIndexes.mu
}

func newPastIndexes(a *account.Account) *pastIndexes {
	p := &pastIndexes{account: a, due: time.NewTimer(pastIndexReview)}
	p.due.Stop()
	return p
}

// indexCache is the tree.IndexCache of one index.
type indexCache struct {
	*pastIndexes
	of      *watchedQuery
	current tree.Index
}

// Find implements tree.IndexCache.
func (c indexCache) Find(near func(tree.Index) bool) tree.Index {
	for _, v := range c.list() {
		if v.of == c.of && near(v.Index) {
			c.touch(v)
			return v.Index
		}
	}
	return tree.Index{}
}

// Keep implements tree.IndexCache.
func (c indexCache) Keep(x tree.Index) {
	v := &pastIndex{Index: x, of: c.of, job: c.account.BeginCache(), used: time.Now()}
	if !v.charge(c.current) {
		v.job.End()
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.mu.versions) == 0 {
		c.due.Reset(pastIndexReview)
	}
	if len(c.mu.versions) == maxPastIndexes {
		c.dropLocked(c.mu.versions[maxPastIndexes-1])
	}
	c.mu.versions = slices.Insert(c.mu.versions, 0, v)
	v.job.OnShed(func(error) {
		v.shed.Store(true)
		c.due.Reset(0)
	})
}

// charge updates what v holds beside the current version of its index, and reports whether v can be kept.
func (v *pastIndex) charge(current tree.Index) bool {
	bytes, worthwhile := tree.Internals.MemoryBeside(v.Index, current)
	return worthwhile && v.job.TryPromise(bytes, 0) == nil
}

func (p *pastIndexes) list() []*pastIndex {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.mu.versions)
}

// touch records a use of v, unless it has been dropped.
func (p *pastIndexes) touch(v *pastIndex) {
	p.mu.Lock()
	defer p.mu.Unlock()
	at := slices.Index(p.mu.versions, v)
	if at >= 0 {
		copy(p.mu.versions[1:], p.mu.versions[:at])
		p.mu.versions[0], v.used = v, time.Now()
	}
}

func (p *pastIndexes) dropLocked(v *pastIndex) {
	v.job.End()
	p.mu.versions = slices.DeleteFunc(p.mu.versions, func(other *pastIndex) bool { return other == v })
}

// dropAll frees all versions, and reports whether there were any.
func (p *pastIndexes) dropAll() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	had := len(p.mu.versions) > 0
	for len(p.mu.versions) > 0 {
		p.dropLocked(p.mu.versions[0])
	}
	return had
}

// review measures the versions again, and drops those that are idle, shed or too large. current returns the
// current version of an index, or the zero Index if it has been removed.
func (p *pastIndexes) review(current func(*watchedQuery) tree.Index) {
	unfit := slices.DeleteFunc(p.list(), func(v *pastIndex) bool { return !v.shed.Load() && v.charge(current(v.of)) })
	p.mu.Lock()
	defer p.mu.Unlock()
	p.due.Reset(pastIndexReview) // before the test of shed, which would otherwise miss a call of OnShed's function
	for _, v := range slices.Clone(p.mu.versions) {
		if v.shed.Load() || slices.Contains(unfit, v) || time.Since(v.used) >= pastIndexIdle {
			p.dropLocked(v)
		}
	}
	if len(p.mu.versions) == 0 {
		p.due.Stop()
	}
}
