package httpserver

import (
	"net"

	"example.com/gstate/internal/descriptors"
)

// waitGate is the descriptors.Gate of one request. Only the handler knows whether a request waits, so it asks when
// the wait begins. Other requests end by themselves, and a burst of them must not get a watch refused.
type waitGate struct {
	limiter *connectionLimiter
	conn    net.Conn
	// counted is set while the limiter counts the request as a waiter. limiter.ports.mu guards it.
	counted bool
}

// MayWait implements descriptors.Gate.
func (g *waitGate) MayWait(others int) bool {
	l, few := g.limiter, descriptors.Few()
	l.ports.mu.Lock()
	defer l.ports.mu.Unlock()
	before := g.counted
	g.countLocked(true)
	// One kind of waiter does not keep out all of another. These exceptions must leave connections for reads.
	crowded := l.waiters > l.maxWaits && others >= min(few, (l.maxReads-l.maxWaits)/4)
	if crowded || others >= few && l.ports.tooManyWaitersLocked() {
		g.countLocked(before)
		return false
	}
	return true
}

// end is called when the handler has returned.
func (g *waitGate) end() {
	g.limiter.ports.mu.Lock()
	defer g.limiter.ports.mu.Unlock()
	g.countLocked(false)
}

func (g *waitGate) countLocked(counted bool) {
	if counted == g.counted {
		return
	}
	l, change := g.limiter, -1
	if counted {
		change = 1
	}
	g.counted = counted
	l.waiters += change
	l.waitersOn[g.conn] += change
	if l.waitersOn[g.conn] == 0 {
		delete(l.waitersOn, g.conn)
	}
}
