package scheduling

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"example.com/gstate/cluster/internal/shared/lifecycle"
)

const (
	// pollInterval is the time between two polls of up to socketsPerInterval sockets. More sockets lengthen it
	// in proportion, so that polling takes a constant share of a CPU.
	pollInterval       = 2 * time.Millisecond
	socketsPerInterval = 256
	// pollers is the number of goroutines that share the ticks. Any other timer can displace one of them
	// for a second, and the next tick must still find one that is free.
	pollers = 64
	// mostInTurn is the most readers that are woken one at each tick. More are woken together.
	mostInTurn = 32
)

// poller wakes the readers of sockets on a timer, in place of Go's network poller. The zero value is inactive.
type poller struct {
	// active is written under mu.
	active atomic.Bool
	// queued is set while the run queue is long. active outlasts it by seconds.
	queued  atomic.Bool
	workers sync.WaitGroup

	mu      sync.Mutex
	sockets map[*socket]struct{}
	// ticker and stopped belong to the running workers. ticker is nil if there are none.
	ticker   *time.Ticker
	interval time.Duration
	stopped  chan struct{}
}

// add registers a connection or a listener. It returns nil if that cannot be polled.
func (p *poller) add(c syscall.Conn, applyDeadline func(time.Time) error) *socket {
	raw, err := c.SyscallConn()
	if err != nil || !canPoll {
		return nil
	}
	s := &socket{poller: p, raw: raw, added: time.Now(), alone: newPollSet(1), applyDeadline: applyDeadline, wake: make(chan struct{}, 1)}
	if err := raw.Control(func(fd uintptr) { s.fd = fd }); err != nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.sockets == nil {
		p.sockets = make(map[*socket]struct{})
	}
	p.sockets[s] = struct{}{}
	p.adjust()
	return s
}

func (p *poller) remove(s *socket) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.sockets, s)
}

// setActive moves the readers from Go's network poller to this one, or back.
func (p *poller) setActive(active bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	changed := p.active.Swap(active) != active
	p.adjust()
	if !changed {
		return
	}
	for s := range p.sockets {
		if active {
			s.interrupt()
		} else {
			lifecycle.Wake(s.wake)
		}
	}
}

// adjust runs the workers while the poller is active and has sockets. p.mu must be held.
func (p *poller) adjust() {
	needed := p.active.Load() && len(p.sockets) > 0
	interval := pollInterval * time.Duration(1+len(p.sockets)/socketsPerInterval)
	switch {
	case needed && p.ticker == nil:
		ticker, stopped := time.NewTicker(interval), make(chan struct{})
		p.ticker, p.stopped = ticker, stopped
		for range pollers {
			p.workers.Go(func() { p.work(ticker.C, stopped) })
		}
	case needed && interval != p.interval:
		p.ticker.Reset(interval)
	case !needed && p.ticker != nil:
		p.ticker.Stop()
		close(p.stopped)
		p.ticker = nil
	}
	p.interval = interval
}

// wait waits for the workers of a poller that will not be active again.
func (p *poller) wait() { p.workers.Wait() }

// work polls at each tick that it receives. It reuses its buffers, because a goroutine that allocates may
// have to wait for the garbage collector.
func (p *poller) work(ticks <-chan time.Time, stopped <-chan struct{}) {
	waiting, set := make([]*socket, 0, mostInTurn), newPollSet(mostInTurn)
	for {
		select {
		case <-ticks:
		case <-stopped:
			return
		}
		waiting = p.appendWaiting(waiting[:0])
		set.poll(waiting)
		ready := waiting[:0]
		for i, s := range waiting {
			if set.ready(i) || s.expired() {
				ready = append(ready, s)
			}
		}
		// Each woken reader displaces the previous one. In a long queue, that one waits much longer than for a few more ticks.
		if len(ready) > 1 && len(ready) <= mostInTurn && p.queued.Load() {
			ready = ready[rand.IntN(len(ready)):][:1]
		}
		for _, s := range ready {
			lifecycle.Wake(s.wake)
		}
	}
}

// appendWaiting appends the sockets that have a waiting reader.
func (p *poller) appendWaiting(waiting []*socket) []*socket {
	p.mu.Lock()
	defer p.mu.Unlock()
	for s := range p.sockets {
		if s.waiting.Load() && len(s.wake) == 0 {
			waiting = append(waiting, s)
		}
	}
	return waiting
}
