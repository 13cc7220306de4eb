package outbox

import (
	"context"
	"time"

	"example.com/gstate/cluster/internal/propose"
	"example.com/gstate/fsm"
)

// ID is cluster.WriteID.
type ID struct{ Session, Sequence uint64 }

// Trace is cluster.WriteTrace.
type Trace struct {
	ID                               ID
	Queued, Sent, Committed, Applied time.Time
	Err                              error
}

// Outcome returns the result of a write of any node, and cancels the write if it has none yet. It
// blocks until then or until ctx is done.
func (o *Outbox) Outcome(ctx context.Context, id ID) (fsm.Answer, error) {
	if w := o.findIndeterminate(id); w != nil {
		select {
		case <-w.done:
			return w.answer, w.err
		case <-ctx.Done():
			return fsm.Answer{}, context.Cause(ctx)
		}
	}
	result, err := o.commit(ctx, propose.Resolve(id.Session, id.Sequence))
	if err != nil {
		return fsm.Answer{}, err
	}
	return result.Answers[0], o.opt.Router.AwaitApplied(ctx, result)
}

// retainIndeterminate retains an abandoned write for Outcome.
func (o *Outbox) retainIndeterminate(w *write) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.mu.indeterminate == nil {
		o.mu.indeterminate = make(map[ID]*write)
	}
	if len(o.mu.order) == maxIndeterminateWrites {
		delete(o.mu.indeterminate, o.mu.order[0])
		o.mu.order = o.mu.order[1:]
	}
	o.mu.indeterminate[w.id] = w
	o.mu.order = append(o.mu.order, w.id)
}

// findIndeterminate returns a write retained by retainIndeterminate, or nil.
func (o *Outbox) findIndeterminate(id ID) *write {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.mu.indeterminate[id]
}
