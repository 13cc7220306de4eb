package httpserver

import (
	"net"
	"sync"
	"time"

	"example.com/gstate/internal/descriptors"
)

// capacityLifetime is how long Ports keeps a capacity that no new connection confirms.
const capacityLifetime = time.Second

// Ports divides the file descriptors of a process among its API ports. They count their connections together, so a
// quiet port takes nothing from a busy one, and a connection to one can displace a connection to another.
// The zero value has no ports.
//
// The capacity is the number of descriptors that are free or belong to these ports, plus up to half a step of the others,
// which belong to peers, mirrors and files. Connections leave one step of the capacity. Busy connections leave one and a
// half, and those that wait for another client leave three.
type Ports struct {
	// mu guards the fields below, and the connections of the limiters.
	mu       sync.Mutex
	limiters []*connectionLimiter
	// capacity and step are as of the time measured, which is zero before the first connection.
	capacity, step int
	measured       time.Time
}

// accepted updates the capacity from descriptors.Free of a connection that a limiter has just recorded. It forgets
// and returns the connections that must be closed.
func (p *Ports) accepted(free int) (displaced []net.Conn) {
	limit, step, now := descriptors.Limit(), descriptors.Step(), time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	open, waiting := p.countLocked()
	// The node's usual few files come out of the reserve. The measurement is slightly inexact, and would otherwise move the bounds.
	capacity := min(free+open+step/2, limit)
	if free == descriptors.Plenty { // the connection may have no descriptor at all
		capacity = free
	}
	// A connection that reuses a low descriptor overstates the capacity, so the lowest recent value counts.
	if capacity <= p.capacity || now.Sub(p.measured) > capacityLifetime {
		p.capacity, p.step, p.measured = capacity, step, now
	}
	// A few new connections always stay, because one may be a probe's. They must fit in the reserve even if an
	// overstated capacity has let all other connections become busy.
	for range min(open-(p.capacity-step), waiting-step/8) {
		displaced = append(displaced, displaceLocked(p.limiters...))
	}
	return displaced
}

func (p *Ports) countLocked() (open, waiting int) {
	for _, l := range p.limiters {
		open, waiting = open+len(l.open), waiting+len(l.waiting)
	}
	return open, waiting
}

// tooManyWaitersLocked reports whether the requests that wait for another client have more than their part of the capacity.
func (p *Ports) tooManyWaitersLocked() bool {
	spare := p.capacity
	for _, l := range p.limiters {
		spare -= len(l.waitersOn)
	}
	return !p.measured.IsZero() && spare < descriptors.ScarceSteps*p.step
}

// saturatedLocked reports whether the descriptors are too few for another connection to become busy.
func (p *Ports) saturatedLocked() bool {
	open, waiting := p.countLocked()
	return !p.measured.IsZero() && p.capacity-(open-waiting) <= p.step*3/2
}
