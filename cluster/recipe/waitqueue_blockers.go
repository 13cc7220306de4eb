package recipe

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"sync"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// admission is the rule by which a waiter becomes a holder: fewer than permits of the earlier entries conflict with it.
type admission struct {
	permits int
	// reader reports that the entries of readers do not conflict with the waiter.
	reader bool
}

// exclusive admits only the oldest entry.
var exclusive = admission{permits: 1}

// blockers are as many conflicting entries as there are permits, so a waiter cannot be admitted while all of them exist.
// They are the nearest ones, which usually leave last. A waiter therefore looks for them about twice, however long it waits.
type blockers struct {
	entries []queueEntry
	// ahead counts all the earlier children of the queue.
	ahead int
}

// blockersOf returns the blockers of the entry that revision token has created, and reports whether that entry must wait.
func (l waitQueue) blockersOf(children iter.Seq2[string, tree.Item], token uint64, rule admission) (b blockers, wait bool) {
	var floor uint64 // older entries are not among the nearest
	keepNearest := func() {
		slices.SortFunc(b.entries, func(x, y queueEntry) int { return cmp.Compare(y.created, x.created) })
		b.entries, floor = b.entries[:rule.permits], b.entries[rule.permits-1].created
	}
	for key, child := range children {
		created := child.Created()
		if created >= token {
			continue
		}
		if b.ahead++; created < floor || rule.reader && child.Value().Str() == reading || !isEntry(l.node, l.path, child) {
			continue
		}
		if b.entries = append(b.entries, queueEntry{key, created}); len(b.entries) == 2*rule.permits {
			keepNearest()
		}
	}
	if wait = len(b.entries) >= rule.permits; wait {
		keepNearest()
	}
	return b, wait
}

const (
	// maxBlockerWatches limits the watches of one waiter.
	maxBlockerWatches = 16
	// releasesPerWatch is the number of releases whose wake-ups cost about as much as one more watch.
	releasesPerWatch = 4
)

// awaitBlockers blocks until one of the blockers is deleted. It may also return when own is.
func (l waitQueue) awaitBlockers(ctx context.Context, own queueEntry, b blockers) error {
	switch n := len(b.entries); {
	case n == 1:
		return l.awaitDeletion(ctx, l.path.Child(b.entries[0].key), b.entries[0])
	case n > maxBlockerWatches || b.ahead <= releasesPerWatch*n:
		return l.awaitDeletion(ctx, l.path, append(b.entries, own)...)
	}
	var watches sync.WaitGroup
	defer watches.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan error, len(b.entries))
	for _, e := range b.entries {
		watches.Go(func() { ended <- l.awaitDeletion(ctx, l.path.Child(e.key), e) })
	}
	return <-ended
}

// awaitDeletion watches a path, which must cover the entries, until the local tree lacks one of them.
func (l waitQueue) awaitDeletion(ctx context.Context, watched tree.Path, entries ...queueEntry) error {
	for _, err := range l.node.Watch(ctx, tree.Subtree(watched), cluster.OnlyChanges()) {
		queue, _ := l.node.Tree().Get(l.path)
		if err != nil || slices.ContainsFunc(entries, func(e queueEntry) bool { return !e.isIn(queue) }) {
			return err
		}
	}
	return nil
}
