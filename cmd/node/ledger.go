package main

import (
	"context"
	"slices"
	"sync"
	"time"
)

// ledger records the result of each demo write, as its writer saw it. It is safe for concurrent
// use.
type ledger struct {
	mu struct {
		sync.Mutex
		// The key of each write is in exactly one of these lists.
		acknowledged, refused, unknown []string
		// next is closed at the next acknowledgment. It is nil if there are no waiters.
		next chan struct{}
		// last is the time of the latest acknowledgment, or zero.
		last time.Time
		// pause is the longest gap between consecutive acknowledgments.
		pause time.Duration
	}
}

func newLedger() *ledger { return new(ledger) }

// record stores the result of the write of key. A rejection or a failed dial means that the write
// was not applied, which the audit later verifies.
func (l *ledger) record(key string, err error) {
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
	case outcomeOf(err).code == exitUnknown:
		l.mu.unknown = append(l.mu.unknown, key)
	default:
		l.mu.refused = append(l.mu.refused, key)
	}
}

// acknowledged returns the number of acknowledged writes.
func (l *ledger) acknowledged() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.mu.acknowledged)
}

// awaitNext waits up to atMost for another acknowledgment. A timeout is not an error; the caller
// must check for it. It returns ctx.Err() if ctx is done first.
func (l *ledger) awaitNext(ctx context.Context, atMost time.Duration) error {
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

// account is a snapshot of the recorded write results.
type account struct {
	acknowledged, refused, unknown []string
	// pause is the longest gap between consecutive acknowledgments.
	pause time.Duration
}

// account returns a copy of the results recorded so far.
func (l *ledger) account() account {
	l.mu.Lock()
	defer l.mu.Unlock()
	return account{
		acknowledged: slices.Clone(l.mu.acknowledged),
		refused:      slices.Clone(l.mu.refused),
		unknown:      slices.Clone(l.mu.unknown),
		pause:        l.mu.pause,
	}
}

// audit is the result of comparing a node's tree with the recorded writes.
type audit struct {
	// These count the recorded writes that were found in the tree.
	acknowledged, refused, unknown int
	// foreign counts the items that match no recorded write.
	foreign int
}

// audit compares the recorded writes with the items found. Each item's value must equal its key;
// otherwise the item counts as unexpected.
func (a account) audit(found map[string]string) audit {
	var result audit
	count := func(keys []string) (n int) {
		for _, key := range keys {
			if found[key] == key {
				n++
			}
		}
		return n
	}
	result.acknowledged, result.refused, result.unknown = count(a.acknowledged), count(a.refused), count(a.unknown)
	result.foreign = len(found) - result.acknowledged - result.refused - result.unknown
	return result
}

// holds reports whether the tree has every acknowledged write, no rejected write and nothing
// unexpected.
func (r audit) holds(a account) bool {
	return r.acknowledged == len(a.acknowledged) && r.refused == 0 && r.foreign == 0
}
