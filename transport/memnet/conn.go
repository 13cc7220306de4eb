package memnet

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// conn is one end of a connection. Its fields are guarded by Network.mu.
type conn struct {
	net *Network
	// local and remote are immutable, and may be read without the lock.
	local, remote address
	// in carries data from the peer, and out carries data to the peer.
	in, out *flow
	// wake is signalled on any change that can unblock a Read or Write on this end.
	wake *sync.Cond
	// closed is set by Close or when the host crashes.
	closed                      bool
	readDeadline, writeDeadline deadline
}

// connect creates the two ends of a connection.
func (n *Network) connect(from, to address) (dialled, accepted *conn) {
	dialled = &conn{net: n, local: from, remote: to, wake: sync.NewCond(&n.mu.Mutex)}
	accepted = &conn{net: n, local: to, remote: from, wake: sync.NewCond(&n.mu.Mutex)}
	n.flow(dialled, accepted)
	n.flow(accepted, dialled)
	n.mu.conns = append(n.mu.conns, dialled, accepted)
	return dialled, accepted
}

// flow creates one direction of a connection.
func (n *Network) flow(from, to *conn) {
	sender, _ := split(from.local.String())
	receiver, _ := split(to.local.String())
	f := &flow{net: n, route: route{sender, receiver}, from: from, to: to}
	from.out, to.in = f, f
}

// Read blocks until data arrives, either end closes or the read deadline passes.
func (c *conn) Read(p []byte) (int, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	for {
		switch err := c.state(&c.readDeadline); {
		case err != nil:
			return 0, c.opError("read", err)
		case len(p) == 0:
			return 0, nil
		case c.in.inbox.Len() > 0:
			return c.in.read(p), nil
		case c.in.end == io.EOF:
			return 0, io.EOF
		case c.in.end != nil:
			return 0, c.opError("read", c.in.end)
		}
		c.wake.Wait()
	}
}

// Write blocks while the buffer is full, until Close or the write deadline. It fails once the
// peer's close or reset has arrived.
func (c *conn) Write(p []byte) (int, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	written := 0
	for {
		space := BufferBytes - c.out.held
		switch err := c.state(&c.writeDeadline); {
		case err != nil:
			return written, c.opError("write", err)
		case c.in.end == io.EOF:
			return written, c.opError("write", syscall.EPIPE)
		case c.in.end != nil:
			return written, c.opError("write", c.in.end)
		case written == len(p):
			return written, nil
		case space == 0:
			c.wake.Wait()
		default:
			data := p[written:min(len(p), written+space)]
			c.out.send(segment{data: bytes.Clone(data)})
			written += len(data)
		}
	}
}

// state returns an error if this end is closed or the deadline has passed. Read and Write check it
// first: as with sockets, an expired deadline takes precedence over buffered data.
func (c *conn) state(d *deadline) error {
	switch {
	case c.closed:
		return net.ErrClosed
	case d.expired():
		return os.ErrDeadlineExceeded
	}
	return nil
}

func (c *conn) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "mem", Source: c.local, Addr: c.remote, Err: err}
}

// Close closes this end. The peer reads the data that was already written, and then io.EOF.
func (c *conn) Close() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return c.opError("close", net.ErrClosed)
	}
	c.shut(io.EOF)
	return nil
}

// shut closes this end and sends the given error to the peer. Unread data is dropped, and so is
// data that arrives later. The peer sees the close only when the route delivers the error.
func (c *conn) shut(end error) {
	if c.closed {
		return
	}
	c.closed = true
	c.net.mu.conns = remove(c.net.mu.conns, c)
	c.readDeadline.stop()
	c.writeDeadline.stop()
	c.in.held -= c.in.inbox.Len()
	c.in.inbox = bytes.Buffer{}
	if c.out.end == nil {
		c.out.send(segment{end: end})
	}
	c.wake.Broadcast()
	c.in.from.wake.Broadcast()
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }

// SetDeadline sets both deadlines; the zero time means none.
func (c *conn) SetDeadline(t time.Time) error {
	return c.setDeadlines(t, &c.readDeadline, &c.writeDeadline)
}

// SetReadDeadline sets the deadline for future and pending reads.
func (c *conn) SetReadDeadline(t time.Time) error { return c.setDeadlines(t, &c.readDeadline) }

// SetWriteDeadline sets the deadline for future and pending writes.
func (c *conn) SetWriteDeadline(t time.Time) error { return c.setDeadlines(t, &c.writeDeadline) }

func (c *conn) setDeadlines(t time.Time, deadlines ...*deadline) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return c.opError("set", net.ErrClosed)
	}
	for _, d := range deadlines {
		d.set(t, c.wakeUp)
	}
	c.wake.Broadcast()
	return nil
}

// wakeUp makes blocked reads and writes recheck their deadlines.
func (c *conn) wakeUp() {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	c.wake.Broadcast()
}

// deadline is a read or write deadline. Its fields are guarded by Network.mu. The zero value never
// expires.
type deadline struct {
	at time.Time
	// timer wakes blocked calls. It is reused, because callers often set a deadline before every
	// read.
	timer *time.Timer
}

// set changes the deadline, or removes it if at is zero. It calls wake when the deadline passes.
// Spurious calls are possible, so a woken waiter must recheck the time.
func (d *deadline) set(at time.Time, wake func()) {
	d.at = at
	switch wait := time.Until(at); {
	case at.IsZero() || wait <= 0:
	case d.timer == nil:
		d.timer = time.AfterFunc(wait, wake)
	default:
		d.timer.Reset(wait)
	}
}

func (d *deadline) expired() bool {
	return !d.at.IsZero() && !time.Now().Before(d.at)
}

func (d *deadline) stop() {
	if d.timer != nil {
		d.timer.Stop()
	}
}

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
