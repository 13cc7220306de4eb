package outbox

import (
	"slices"
	"time"

	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/fsm/protocol"
)

// lane is one of the two queues of an outbox. Bulk writes can queue up for as long as the node has
// memory, and a lease would expire if its renewal had to wait behind them. The lanes may overtake
// each other, because Submit blocks: the writes in the queue are concurrent and have no order.
type lane uint8

const (
	// express is for writes that are small or store no value, such as renewals, releases and
	// acknowledgements.
	express lane = iota
	// bulk is for all other writes.
	bulk
)

// classify returns the lane of a write, and whether it may be rejected for lack of memory. Only a bulk
// write that no recipe has marked as consuming may be. Each of the others has a caller that waits,
// which bounds their number.
func classify(kind protocol.Kind, body []byte) (_ lane, rejectable bool) {
	if len(body) <= account.SmallJob {
		return express, false
	} else if kind != protocol.KindApply {
		return bulk, true
	}
	growth := protocol.BodyGrowth(body)
	if growth.Values == 0 {
		return express, false
	}
	return bulk, !growth.Consumes
}

// lanes holds the writes that await a sequence number, and charges them to the account. It is not safe
// for concurrent use.
type lanes struct {
	account *account.Account
	// queues has the writes of each lane, oldest first.
	queues [2][]*write
	// first is the lane that goes first in the next batch. The lanes take turns, so neither starves.
	first lane
	// Invariant: bytes is the sum of len(w.body) over queues.
	bytes int
	// abandoned counts the callers that have left since abandoned writes were last removed.
	abandoned int
}

func (l *lanes) len() int { return len(l.queues[express]) + len(l.queues[bulk]) }

// charge adds bytes, which may be negative, to the size of the queue.
func (l *lanes) charge(bytes int) {
	l.bytes += bytes
	l.account.ChargeWrites(int64(bytes))
}

// push appends a write. It fails with ErrBusy if the account has no memory for a rejectable one.
func (l *lanes) push(w *write) error {
	if !w.rejectable {
		l.account.ChargeWrites(int64(len(w.body)))
	} else if err := l.account.AdmitWrite(int64(len(w.body))); err != nil {
		return err
	}
	l.bytes += len(w.body)
	l.queues[w.lane] = append(l.queues[w.lane], w)
	return nil
}

// putBack inserts writes at the heads of their lanes, whether or not they fit.
func (l *lanes) putBack(writes []*write) {
	var heads [2][]*write
	for _, w := range writes {
		heads[w.lane] = append(heads[w.lane], w)
		l.charge(len(w.body))
	}
	for i, head := range heads {
		l.queues[i] = slices.Insert(l.queues[i], 0, head...)
	}
}

// take removes up to one batch of the oldest writes, and drops the abandoned ones among them.
func (l *lanes) take() (taken []*write) {
	taken = slices.Grow(taken, min(l.len(), batchCommands))
	bytes, removed := 0, 0
	for _, from := range [...]lane{l.first, 1 - l.first} {
		seen := 0
		for _, w := range l.queues[from] {
			if len(taken) == batchCommands || bytes+len(w.body) > batchBytes && bytes > 0 {
				break
			}
			seen++
			removed += len(w.body)
			if w.state.Load() != writeAbandoned {
				taken = append(taken, w)
				bytes += len(w.body)
			}
		}
		l.queues[from] = slices.Delete(l.queues[from], 0, seen)
	}
	l.first = 1 - l.first
	l.charge(-removed)
	return taken
}

// remove removes the writes for which match is true, and returns them.
func (l *lanes) remove(match func(*write) bool) (removed []*write) {
	bytes := 0
	for i := range l.queues {
		l.queues[i] = slices.DeleteFunc(l.queues[i], func(w *write) bool {
			if !match(w) {
				return false
			}
			removed, bytes = append(removed, w), bytes+len(w.body)
			return true
		})
	}
	l.charge(-bytes)
	return removed
}

// noteAbandoned records that the caller of a write has left. It removes the abandoned writes once they
// may be half of the queue, or callers that keep timing out would grow a stalled queue without bound.
func (l *lanes) noteAbandoned() {
	if l.abandoned++; 2*l.abandoned >= l.len() {
		l.abandoned = 0
		l.remove(func(w *write) bool { return w.state.Load() == writeAbandoned })
	}
}

// oldest returns when the longest-waiting write was submitted.
func (l *lanes) oldest() (since time.Time, ok bool) {
	for _, queue := range l.queues {
		if len(queue) > 0 && (!ok || queue[0].since.Before(since)) {
			since, ok = queue[0].since, true
		}
	}
	return since, ok
}
