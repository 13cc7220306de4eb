package transport

import (
	"runtime"
	"time"
)

// scheduler adapts a transport to the run queue of its process. The network of a cluster.Node implements it.
type scheduler interface {
	// Stretch lengthens a timeout by the time that a message may now wait for a CPU.
	Stretch(timeout time.Duration) time.Duration
	// Yield lets other goroutines run, unless that would take long.
	Yield()
}

// schedulerOf returns the scheduler of a dialer's network, or else one that assumes a short run queue.
func schedulerOf(d dialer) scheduler {
	if own, ok := d.network.Sockets.(scheduler); ok && d.shared {
		return own
	}
	return shortQueue{}
}

// shortQueue is the scheduler of a transport that is used without a node.
type shortQueue struct{}

func (shortQueue) Stretch(timeout time.Duration) time.Duration { return timeout }
func (shortQueue) Yield()                                      { runtime.Gosched() }

// handshakeTimeout returns Config.HandshakeTimeout, stretched.
func (t *Transport) handshakeTimeout() time.Duration {
	return t.scheduler.Stretch(t.cfg.HandshakeTimeout)
}
