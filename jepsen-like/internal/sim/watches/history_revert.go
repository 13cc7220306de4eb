package watches

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// revertedPath is an object of integers. The keys that begin with lockPrefix are leased, and never reused.
var revertedPath = tree.Path{"reverted"}

const lockPrefix = "lock-"

// revert is an acknowledged revert of revertedPath, which was planned at base and answered at revision.
type revert struct {
	on                     string
	target, base, revision uint64
}

// changeOrRevert writes below revertedPath, or reverts it to an earlier revision.
func (p *History) changeOrRevert(ctx context.Context, c *world.Client, n world.Node) {
	var err error
	switch lock := revertedPath.Child(fmt.Sprint(lockPrefix, c.Random.Uint64())); c.Pick("change", 8) {
	case 0:
		_, err = n.Apply(ctx, cluster.Delete(revertedPath))
	case 1, 2:
		_, err = n.Apply(ctx, cluster.Put(lock, 1), n.Expire(lock, time.Second))
	case 3, 4:
		_, err = n.Apply(ctx, cluster.Put(revertedPath.Child(fmt.Sprint("k", c.Random.IntN(4))), c.Random.IntN(100)))
	default:
		err = p.revert(ctx, c, n)
	}
	if world.ResultOf(err) == world.NotApplied && !world.Expected(err) {
		c.Find("a write or revert of %v failed unexpectedly: %v", revertedPath, err)
	}
}

func (p *History) revert(ctx context.Context, c *world.Client, n world.Node) error {
	newest := n.Tree().Revision()
	r, asked := revert{on: n.Status().ID, target: newest - c.Random.Uint64N(newest>>c.Random.IntN(4)+1)}, c.Clock()
	plan, err := n.PlanRevert(ctx, revertedPath, r.target)
	if err == nil {
		plan.SkipTemporary() // the locks of this workload are plain leased items
		r.base = plan.Revision
		r.revision, err = plan.Apply(ctx)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case err == nil:
		p.reverts = append(p.reverts, r)
	case errors.Is(err, cluster.ErrCompacted):
		p.gaps = append(p.gaps, gapSince(c.World, asked, fmt.Sprintf("a revert to revision %d on %s", r.target, r.on)))
	case !errors.Is(err, cluster.ErrConflict) && !errors.Is(err, cluster.ErrExists) && !errors.Is(err, cluster.ErrNotFound):
		return err
	}
	return nil
}

// check compares the result with the model: the data of the target, and the locks of the base.
func (r revert) check(moments []moment) string {
	members := func(revision uint64, data, locks bool) map[string]int64 {
		found := make(map[string]int64)
		item, _ := moments[revision].tree.Get(revertedPath)
		for key, child := range item.Children() {
			if isLock := strings.HasPrefix(key, lockPrefix); isLock && locks || !isLock && data {
				found[key] = child.Value().Int()
			}
		}
		return found
	}
	got, want := members(r.revision, true, true), members(r.target, true, false)
	if maps.Copy(want, members(r.base, false, true)); !maps.Equal(got, want) {
		return fmt.Sprintf("a revert to revision %d on %s gives %v at revision %d, want %v", r.target, r.on, got, r.revision, want)
	}
	return ""
}

// checkStamps checks that each listed change has one time and author on all nodes, and that the times never decrease.
func checkStamps(listings []listing) (findings []string) {
	seen := make(map[uint64]cluster.ItemChange)
	for _, l := range listings {
		for _, change := range l.changes {
			first, known := seen[change.Revision]
			if change.Time.IsZero() || change.Author == "" || known && (!first.Time.Equal(change.Time) || first.Author != change.Author) {
				findings = append(findings, fmt.Sprintf("revision %d is by %q at %v on %s, and by %q at %v elsewhere", change.Revision, change.Author, change.Time, l.on, first.Author, first.Time))
			}
			seen[change.Revision] = change
		}
	}
	var last cluster.ItemChange
	for _, revision := range slices.Sorted(maps.Keys(seen)) {
		if seen[revision].Time.Before(last.Time) {
			findings = append(findings, fmt.Sprintf("the time of revision %d is before that of revision %d", revision, last.Revision))
		}
		last = seen[revision]
	}
	return findings
}
