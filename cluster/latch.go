package cluster

import (
	"fmt"
	"sync"
	"time"
)

// diskPatience is how long one write of a store may take. A disk that hangs for
// longer would keep a leader in office that can write nothing, since its
// heartbeats go on (hashicorp/raft#503).
const diskPatience = 20 * time.Second

var errDiskHangs = fmt.Errorf("disk is hung: a write has not completed in %v", diskPatience)

// latch makes the first failed write of a store final: what a failed fsync has
// left on disk cannot be known before it is read back, at the next start. A
// write that does not end has failed, too.
type latch struct {
	// failed is told once, of the first failure. It must not wait.
	failed func(error)

	mu struct {
		sync.Mutex
		err    error
		closed signal
	}
}

// state returns the first failure, if there was one, and a channel that is closed by it.
func (l *latch) state() (failed <-chan struct{}, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.closed.wait(), l.mu.err
}

// guard makes one change, unless an earlier one has failed.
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

// watchdog closes the latch unless it is stopped in time.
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
