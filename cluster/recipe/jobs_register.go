package recipe

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/ctxutil"
)

// register lists n workers in the node's directory until the pool stops taking jobs. It returns cluster.ErrWrongKind if
// the path has another use from the start, and otherwise nil.
//
// The workers do not depend on the list: while they are unlisted, they compete for the tasks as callers of Take do.
func (p *pool) register(n int) error {
	q, ctx := p.queue, p.taking
	for ; ctx.Err() == nil; ctxutil.Sleep(ctx, q.entryTTL()/RetriesPerTTL) {
		if _, err := q.read(ctx); errors.Is(err, cluster.ErrWrongKind) {
			return err
		} else if !transient(err) {
			break
		}
	}
	p.started.Store(true)
	host := q.host()
	for pause := minRetryDelay; ctx.Err() == nil && !host.Upgraded(); pause = min(2*pause, maxRetryDelay) {
		ctxutil.Sleep(ctx, pause)
	}
	if ctx.Err() != nil {
		return nil
	}
	q.claimer().roster.source.Store(&rosterSource{host.Workers, q.path.String()})
	unlist := host.Workers.Add(q.path.String(), n, q.entryTTL())
	entry := q.workers.Child(rand.Text())
	sent := q.keepEntry(ctx, host, entry, n)

	leaving, cancel := context.WithTimeout(p.writing, leaveTimeout)
	defer cancel()
	if sent && transient(q.deleteEntry(leaving, entry)) {
		go q.dropEntry(context.WithoutCancel(ctx), entry)
	}
	unlist(leaving)
	return nil
}

// entryTTL is how long a dead node stays listed. The others wait for it at each of its tasks, so a TTL that
// was chosen for long tasks must not apply.
func (q *Queue) entryTTL() time.Duration { return min(q.ttl, DefaultTTL) }
