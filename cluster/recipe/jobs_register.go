package recipe

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/tree"
)

// register lists n workers in the queue until the pool stops taking jobs. It returns cluster.ErrWrongKind if
// the path has another use from the start, and otherwise nil.
//
// The entry is ephemeral, so one keepalive of the node serves all its queues. The workers do not depend on it: while
// a limit or the feature level prevents the entry, they compete for the tasks as callers of Take do.
func (p *pool) register(n int) error {
	q, ctx := p.queue, p.taking
	for ; ctx.Err() == nil; wait(ctx, q.entryTTL()/RetriesPerTTL) {
		if _, err := q.read(ctx); errors.Is(err, cluster.ErrWrongKind) {
			return err
		} else if !transient(err) {
			break
		}
	}
	p.started.Store(true)
	entry, sent := q.workers.Child(rand.Text()), false
	for pause := minRetryDelay; ctx.Err() == nil; pause = min(2*pause, maxRetryDelay) {
		if _, listed := q.node.Tree().Get(entry); q.host().Upgraded() && (listed || q.fitsQuotas(entry)) {
			sent = true
			if q.holdEntry(ctx, entry, n) == nil {
				pause = minRetryDelay
			}
		}
		wait(ctx, pause)
	}
	if sent {
		leaving, cancel := context.WithTimeout(p.writing, leaveTimeout)
		defer cancel()
		if transient(q.deleteEntry(leaving, entry)) {
			go q.dropEntry(context.WithoutCancel(ctx), entry)
		}
	}
	return nil
}

// entryTTL is how long a dead node stays listed. The others wait for it at each of its tasks, so a TTL that
// was chosen for long tasks must not apply.
func (q *Queue) entryTTL() time.Duration { return min(q.ttl, DefaultTTL) }

// holdEntry writes the entry of n workers, and blocks until it has been deleted or changed.
func (q *Queue) holdEntry(ctx context.Context, entry tree.Path, n int) error {
	_, err := q.node.Apply(ctx, cluster.Put(entry, queuelayout.Worker{Node: q.host().ID, Count: n}.Value()), cluster.Ephemeral(entry, q.entryTTL()),
		cluster.DeleteWhenEmpty(q.workers), cluster.DeleteWhenEmpty(q.path), cluster.ConsumeSpare(q.recipe))
	seen := q.node.Tree()
	if _, listed := seen.Get(entry); err != nil || !listed {
		return err
	}
	if !q.fitsQuotas(entry) { // others have listed themselves at the same time
		return q.deleteEntry(ctx, entry)
	}
	return awaitChange(ctx, q.node, entry, seen, time.Time{})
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
	return !slices.ContainsFunc(q.state.source(q.path).Quotas(), func(use cluster.QuotaUse) bool {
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
