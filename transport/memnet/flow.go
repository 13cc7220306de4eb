package memnet

import (
	"bytes"
	"time"
)

// BufferBytes is the capacity of one direction of a connection, similar to a socket
// buffer. A write blocks while the buffer is full.
const BufferBytes = 256 << 10

// flow is one direction of a connection. Its fields are guarded by Network.mu.
//
// Invariants: held = inbox.Len() + the bytes in flight; held <= BufferBytes; a segment that closes
// the flow is the last in flight.
type flow struct {
	net      *Network
	route    route
	from, to *conn

	// inFlight holds the segments in flight, in order. The first arrives once it is due and the route
	// is not blocked.
	inFlight []segment

	// inbox holds the data that has arrived but has not been read.
	inbox bytes.Buffer

	// end is the error that Read returns once inbox is empty, or nil while the flow is open.
	end error

	// held is the number of bytes in flight or unread.
	held int

	// timerPending is set while a timer is pending for the first segment.
	timerPending bool
}

// segment is a unit of delivery: the data of one write, or the writer's close or reset.
type segment struct {
	data []byte
	end  error
	due  time.Time
}

// send queues a segment for delivery. It uses the current latency, so a later Delay does not affect
// segments already in flight.
func (f *flow) send(s segment) {
	if d := f.net.delay(f.route, len(s.data)); d > 0 {
		s.due = time.Now().Add(d)
	}
	f.held += len(s.data)
	f.inFlight = append(f.inFlight, s)
	f.deliver()
}

// deliver delivers the segments that are due, and schedules itself for the rest.
func (f *flow) deliver() {
	if f.net.blocked(f.route) {
		return
	}
	for len(f.inFlight) > 0 {
		first := f.inFlight[0]
		if wait := f.wait(first); wait > 0 {
			f.scheduleDelivery(wait)
			return
		}
		f.inFlight = f.inFlight[1:]
		f.arrive(first)
	}
}

// wait returns the time until s is due, or 0 if s was sent without latency.
func (f *flow) wait(s segment) time.Duration {
	if s.due.IsZero() {
		return 0
	}
	return time.Until(s.due)
}

// scheduleDelivery schedules another delivery. One timer is enough, because segments arrive in order.
func (f *flow) scheduleDelivery(wait time.Duration) {
	if f.timerPending {
		return
	}
	f.timerPending = true
	time.AfterFunc(wait, func() {
		f.net.mu.Lock()
		defer f.net.mu.Unlock()
		f.timerPending = false
		f.deliver()
	})
}

// arrive passes a segment to the reader, or drops its data if the reader has closed.
func (f *flow) arrive(s segment) {
	if f.to.closed {
		f.held -= len(s.data)
	} else {
		f.inbox.Write(s.data)
	}
	if s.end != nil {
		f.end = s.end
	}
	f.to.wake.Broadcast()
	f.from.wake.Broadcast()
}

// read moves data from inbox to p and wakes a blocked writer.
func (f *flow) read(p []byte) int {
	n, _ := f.inbox.Read(p)
	f.held -= n
	f.from.wake.Broadcast()
	return n
}

// dropInFlight drops all segments in flight, including a close. Data that has arrived stays readable.
func (f *flow) dropInFlight() {
	for _, s := range f.inFlight {
		f.held -= len(s.data)
	}
	f.inFlight = nil
}
