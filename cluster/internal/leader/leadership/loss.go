package leadership

import (
	"context"
	"sync"
	"time"
)

// LossMonitor waits for a lasting loss of the leader on behalf of any number of callers. An election
// therefore wakes one goroutine, and does not fill the run queue just when Raft needs the CPU.
// The zero value is ready for use.
type LossMonitor struct {
	// mu guards loss, and is held while it is canceled.
	mu sync.Mutex
	// loss is nil until the first call of Next.
	loss context.Context
}

// Next returns a context that is canceled once t has known no leader for limit, or the node stops. Its
// cause is that of [Tracker.AwaitLoss]. A loss that has ended before the call does not cancel it.
// All calls must have the same arguments.
func (m *LossMonitor) Next(t *Tracker, limit time.Duration) context.Context {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.loss == nil || m.loss.Err() != nil {
		// The parent cancels loss if the node is stopping, and so starts no goroutine.
		loss, cancel := context.WithCancelCause(t.opt.Tasks.Context())
		m.loss = loss
		t.opt.Tasks.Go(func(context.Context) {
			for loss.Err() == nil {
				m.report(t, limit, cancel, t.AwaitLoss(loss, limit))
			}
		})
	}
	return m.loss
}

// report calls cancel if the loss still lasts. The goroutine may have waited for a CPU since it saw the
// loss, while a leader was elected and further callers got the context.
func (m *LossMonitor) report(t *Tracker, limit time.Duration, cancel context.CancelCauseFunc, cause error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if t.Leaderless() >= limit {
		cancel(cause)
	}
}
