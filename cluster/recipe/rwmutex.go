package recipe

import (
	"context"
	"time"

	"example.com/gstate/tree"
)

// RWMutex is a distributed lock held by either one writer or any number of readers.
// Readers and writers share one FIFO queue, so neither can starve. It is not
// reentrant or upgradable: a reader that calls Lock waits for its own read lock.
// Leases and fencing work as for [Mutex]. It is safe for concurrent use.
type RWMutex struct{ queue waitQueue }

// Values of the queue's entries.
const (
	reading = "read"
	writing = "write"
)

// NewRWMutex returns the reader/writer lock stored at path, which must not be used
// for anything else. If a holder crashes, its lock is released after about ttl;
// zero means [DefaultTTL].
//
// NewRWMutex does not contact the cluster. It returns an error if node is nil, path
// is empty or invalid, or ttl is below [MinTTL].
func NewRWMutex(node Node, path tree.Path, ttl time.Duration) (*RWMutex, error) {
	l, err := newWaitQueue(node, path, ttl, "lock")
	if err != nil {
		return nil, err
	}
	return &RWMutex{l}, nil
}

// Lock blocks until it acquires the write lock or ctx is done. Release the lock
// with [Held.Unlock]. Retries and errors are those of [Mutex.Lock].
func (m *RWMutex) Lock(ctx context.Context) (*Held, error) {
	return m.queue.enter(ctx, writing, m.queue.first)
}

// RLock blocks until it acquires a read lock or ctx is done. It waits for every
// writer that queued earlier, and its token is greater than theirs. Release the
// lock with [Held.Unlock]. Retries and errors are those of [Mutex.Lock].
func (m *RWMutex) RLock(ctx context.Context) (*Held, error) {
	return m.queue.enter(ctx, reading, m.withReaders)
}

// withReaders admits a reader that has no writer ahead of it. It watches only the nearest writer, because
// earlier writers acquire the lock before that one.
func (m *RWMutex) withReaders(before []queueEntry) (tree.Query, bool) {
	for i := len(before) - 1; i >= 0; i-- {
		if before[i].value.Str() != reading {
			return m.queue.watch(before[i]), true
		}
	}
	return tree.Query{}, false
}
