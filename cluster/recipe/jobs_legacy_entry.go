package recipe

import (
	"context"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

// Release be5a3c65 has no directory of workers, and knows only those that store an ephemeral entry in the queue.
// Work stores such an entry while it could not otherwise divide the jobs with all other nodes.

// needsEntry reports whether this node, or a node with an entry in t, cannot use the directory.
func (q *Queue) needsEntry(host *queueHost, t *tree.Tree) bool {
	queue, _ := t.Get(q.path)
	listed := host.Listed(q.path)
	return host.Workers.Supported().Err() != nil || len(queuelayout.WorkersOf(queue, listed)) > len(listed)
}

// keepEntry stores the entry of n workers whenever it is needed, until ctx is done. It reports whether the entry may remain.
func (q *Queue) keepEntry(ctx context.Context, host *queueHost, entry tree.Path, n int) (sent bool) {
	for pause := minRetryDelay; ctx.Err() == nil; pause = min(2*pause, maxRetryDelay) {
		supported, seen := host.Workers.Supported(), q.node.Tree()
		_, stored := seen.Get(entry)
		var err error
		switch wanted := q.needsEntry(host, seen) && q.fitsQuotas(entry); {
		case wanted && !stored:
			sent = true
			_, err = q.node.Apply(ctx, cluster.Put(entry, queuelayout.Worker{Node: host.ID, Count: n}.Value()), cluster.Ephemeral(entry, q.entryTTL()),
				cluster.DeleteWhenEmpty(q.workers), cluster.DeleteWhenEmpty(q.path), cluster.ConsumeSpare(q.recipe))
		case !wanted && stored:
			err = q.deleteEntry(ctx, entry)
			sent = err != nil
		default:
			err = q.awaitEntries(ctx, supported, seen)
		}
		if err == nil {
			pause = minRetryDelay
		}
		ctxutil.Sleep(ctx, pause)
	}
	return sent
}

// awaitEntries blocks until the result of needsEntry may differ from that for seen. It polls only during an upgrade.
func (q *Queue) awaitEntries(ctx, supported context.Context, seen *tree.Tree) error {
	if entries, _ := seen.Get(q.workers); entries.Len() > 0 || supported.Err() != nil {
		return awaitChange(ctx, q.node, q.workers, seen, time.Now().Add(q.entryTTL()/3))
	}
	waiting, cancel := ctxutil.Merge(ctx, supported)
	defer cancel()
	if err := awaitChange(waiting, q.node, q.workers, seen, time.Time{}); waiting.Err() == nil {
		return err
	}
	return nil
}

// fitsQuotas reports whether the list of workers, up to and with entry, takes at most a tenth of each quota on the queue.
// A small quota bounds the number of jobs, and many idle workers must not fill it.
func (q *Queue) fitsQuotas(entry tree.Path) bool {
	const maxShare, bytesPerEntry = 0.1, 64 // without the node's ID
	t, items := q.node.Tree(), uint64(2)
	own, listed := t.Get(entry)
	list, _ := t.Get(q.workers)
	for _, other := range list.Children() {
		if !listed || other.Created() < own.Created() {
			items++
		}
	}
	usage := cluster.Usage{Items: items, Bytes: items * uint64(bytesPerEntry+len(q.host().ID))}
	return !slices.ContainsFunc(unwrapped(q.node).Quotas(), func(use cluster.QuotaUse) bool {
		return q.path.HasPrefix(use.Path) && use.Quota.Share(usage) > maxShare
	})
}

// deleteEntry deletes an entry, and the containers that a restore has left without their marks. It does not
// call Queue.tidy, which may outlast ctx and so the time for a stop.
func (q *Queue) deleteEntry(ctx context.Context, entry tree.Path) error {
	if _, err := q.node.Apply(ctx, cluster.Delete(entry), q.finished()); err != nil {
		return err
	}
	if ops := q.tidying(q.node.Tree(), nil); len(ops) > 0 {
		_, _ = q.node.Apply(ctx, ops...) // the next worker tries again
	}
	return nil
}

// dropEntry deletes the entry of workers that have stopped during an outage, which the node would otherwise
// keep alive. It returns when the outage ends or the node stops.
func (q *Queue) dropEntry(ctx context.Context, entry tree.Path) {
	for {
		select {
		case <-q.node.Done():
			return
		case <-time.After(q.entryTTL() / RetriesPerTTL):
		}
		if !transient(q.deleteEntry(ctx, entry)) {
			return
		}
	}
}
