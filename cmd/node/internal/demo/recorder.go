package demo

import (
	"context"
	"errors"
	"sync"
	"time"

	"example.com/gstate/cluster/web/client"
)

// writeRecorder records the result of each demo write, as its writer saw it. It is safe for concurrent
// use.
type writeRecorder struct {
	mu struct {
		sync.Mutex
		writeResults
		// next is closed at the next acknowledgment. It is nil if there are no waiters.
		next chan struct{}
		// last is the time of the latest acknowledgment, or zero.
		last time.Time
	}
}

func newWriteRecorder() *writeRecorder { return new(writeRecorder) }

// record stores the result of the write of key. A rejection or a failed dial means that the write
// was not applied, which the audit later verifies.
func (l *writeRecorder) record(key string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err == nil:
		now := time.Now()
		if !l.mu.last.IsZero() {
			l.mu.pause = max(l.mu.pause, now.Sub(l.mu.last))
		}
		l.mu.last = now
		l.mu.acknowledged = append(l.mu.acknowledged, key)
		if l.mu.next != nil {
			close(l.mu.next)
			l.mu.next = nil
		}
	case errors.Is(err, client.ErrOutcomeUnknown):
		l.mu.unknown = append(l.mu.unknown, key)
	default:
		l.mu.rejected = append(l.mu.rejected, key)
	}
}

// acknowledged returns the number of acknowledged writes.
func (l *writeRecorder) acknowledged() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.mu.acknowledged)
}

// awaitNext waits up to atMost for another acknowledgment. A timeout is not an error; the caller
// must check for it. It returns ctx.Err() if ctx is done first.
func (l *writeRecorder) awaitNext(ctx context.Context, atMost time.Duration) error {
	l.mu.Lock()
	if l.mu.next == nil {
		l.mu.next = make(chan struct{})
	}
	next := l.mu.next
	l.mu.Unlock()
	select {
	case <-next:
		return nil
	case <-time.After(atMost):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// writeResults holds the recorded write results.
type writeResults struct {
	// The key of each write is in exactly one of these lists.
	acknowledged, rejected, unknown []string
	// pause is the longest gap between consecutive acknowledgments.
	pause time.Duration
}

// results returns the results recorded so far. The lists only grow, so they can be shared.
func (l *writeRecorder) results() writeResults {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.writeResults
}

// audit is the result of comparing a node's tree with the recorded writes.
type audit struct {
	// These count the recorded writes that were found in the tree.
	acknowledged, rejected, unknown int
	// unexpected counts the items that match no recorded write.
	unexpected int
}

// audit compares the recorded writes with the items found. Each item's value must equal its key;
// otherwise the item counts as unexpected.
func (a writeResults) audit(found map[string]string) audit {
	var result audit
	count := func(keys []string) (n int) {
		for _, key := range keys {
			if found[key] == key {
				n++
			}
		}
		return n
	}
	result.acknowledged, result.rejected, result.unknown = count(a.acknowledged), count(a.rejected), count(a.unknown)
	result.unexpected = len(found) - result.acknowledged - result.rejected - result.unknown
	return result
}

// passed reports whether the tree has every acknowledged write, no rejected write and nothing
// unexpected.
func (r audit) passed(a writeResults) bool {
	return r.acknowledged == len(a.acknowledged) && r.rejected == 0 && r.unexpected == 0
}
