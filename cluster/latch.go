package cluster

import (
	"fmt"
	"sync"
	"time"
)

// diskPatience is the timeout of one storage write. Without it a leader with a hung
// disk would stay the leader, because its heartbeats continue (hashicorp/raft#503).
const diskPatience = 20 * time.Second

var errDiskHangs = fmt.Errorf("disk is hung: a write has not completed in %v", diskPatience)

// latch is a sticky storage error: the first failed or timed-out write disables the
// store. What a failed fsync left on disk is unknown until the next start reads it
// back.
type latch struct {
	// failed is called once, with the first failure. It must not block.
	failed func(error)

	mu struct {
		sync.Mutex
		err    error
		closed signal
	}
}

// state returns a channel that is closed by the first failure, and that failure if it has occurred.
func (l *latch) state() (failed <-chan struct{}, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.closed.wait(), l.mu.err
}

// guard runs one storage write under diskPatience and records its failure. After a failure it
// returns the sticky error without running the write.
func (l *latch) guard(change func() error) error {
	_, err := l.state()
	if err != nil {
		return err
	}
	defer l.watchdog(diskPatience).Stop()
	if err = change(); err != nil {
		err = l.close(err)
	}
	return err
}

// watchdog returns a timer that fails the store with errDiskHangs unless it is stopped in time.
func (l *latch) watchdog(patience time.Duration) *time.Timer {
	return time.AfterFunc(patience, func() { l.close(errDiskHangs) })
}

func (l *latch) close(cause error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.err == nil {
		l.mu.err = fmt.Errorf("storage failed and is disabled until restart: %w", cause)
		l.mu.closed.fire()
		l.failed(l.mu.err)
	}
	return l.mu.err
}
