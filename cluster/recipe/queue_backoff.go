package recipe

import (
	"math/bits"
	"math/rand/v2"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/queuelayout"
)

// pauseAfter returns how long a task waits after the given delivery has failed.
func (q *Queue) pauseAfter(delivery int64) time.Duration {
	return q.doubled(q.backoff, max(delivery-1, 0))
}

// doubled returns a backoff that began at first, after the given number of doublings and with jitter.
func (q *Queue) doubled(first time.Duration, doublings int64) time.Duration {
	pause := q.maxBackoff
	if first <= pause>>doublings {
		pause = first << doublings
	}
	return pause - time.Duration(float64(pause)*q.jitter*rand.Float64())
}

// delays returns the ways to delay a claimed task: exactly and with the reason, and in less space by sharing
// its due time with other tasks.
func (t *Task) delays(pause time.Duration, deliveries int64, reason string) [][]cluster.Op {
	q, due := t.queue, time.Now().Add(pause)
	if t.sequence != "" { // the task stays, and so blocks its sequence
		path, fields := t.parent().Child(t.key), map[string]any{queuelayout.FieldDeliveries: deliveries, queuelayout.FieldDue: dueAt(due)}
		brief := cluster.Update(path, fields)
		if reason != "" {
			fields[queuelayout.FieldReason] = reason
		}
		// The due time supersedes FieldSince. Taking its place keeps failed sequences from filling the room for claims.
		return [][]cluster.Op{
			append(t.resetUnreported(), cluster.Update(path, fields), t.spare()),
			append(t.resetUnreported(), brief, cluster.Delete(path.Child(queuelayout.FieldSince)), t.lease.consume()),
		}
	}
	exact, coarse := t.stored(deliveries, reason), t.stored(deliveries, t.reason)
	if t.unique != "" {
		exact[queuelayout.FieldUnique], coarse[queuelayout.FieldUnique] = t.unique, t.unique
	}
	// The steps are powers of two, so that pauses of different lengths share times too.
	step := time.Millisecond << max(bits.Len64(uint64(pause/4/time.Millisecond))-1, 0)
	shared := q.delayedUntil(due.Add(step - 1).Truncate(step))
	return [][]cluster.Op{
		append(t.carry(q.tasks, q.delayedUntil(due), exact), t.spare()),
		append(t.carry(q.tasks, shared, coarse), t.lease.consume()),
	}
}
