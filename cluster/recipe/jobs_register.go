package recipe

import (
	"context"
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
	if ctx.Err() != nil {
		return nil
	}
	host := q.host()
	q.claimer().roster.source.Store(&rosterSource{host.Workers, q.path.String()})
	unlist := host.Workers.Add(q.path.String(), n, q.entryTTL())
	<-ctx.Done()

	leaving, cancel := context.WithTimeout(p.writing, leaveTimeout)
	defer cancel()
	unlist(leaving)
	return nil
}

// entryTTL is how long a dead node stays listed. The others wait for it at each of its tasks, so a TTL that
// was chosen for long tasks must not apply.
func (q *Queue) entryTTL() time.Duration { return min(q.ttl, DefaultTTL) }
