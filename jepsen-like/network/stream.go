package network

import (
	"context"
	"net"
	"time"
)

const (
	// chunkBytes is the size of one read, and maxChunks is how many a direction buffers before the
	// sender blocks.
	chunkBytes = 16 << 10
	maxChunks  = 64
)

// chunk is a piece of a stream with its arrival time.
type chunk struct {
	bytes []byte
	at    time.Time
	// reset resets the connection instead of delivering the bytes.
	reset bool
	// changed is closed when a line's behavior changes, which delivers the chunk at once.
	changed <-chan struct{}
}

// stream is one direction of a connection.
type stream struct {
	*proxies
	route    route
	from, to net.Conn
	// inFlight holds the chunks that are read but not yet written. It is closed at the end of the
	// stream.
	inFlight chan chunk
	// ctx belongs to the connection. Either direction cancels it when it stops.
	ctx context.Context
	end context.CancelFunc
}

// read queues the incoming bytes until the connection ends.
func (s stream) read() {
	defer close(s.inFlight)
	for {
		buffer := make([]byte, chunkBytes)
		n, err := s.from.Read(buffer)
		if n > 0 {
			select {
			case s.inFlight <- s.send(s.route, buffer[:n]):
			case <-s.ctx.Done():
				return
			}
		}
		if err != nil {
			return
		}
	}
}

// write delivers each chunk when it is due. A cut also holds back the end of the stream.
func (s stream) write() {
	defer s.end()
	for c := range s.inFlight {
		if !s.hold(c) || !s.pass(s.ctx, s.route) {
			return
		}
		if c.reset {
			abort(s.from)
			abort(s.to)
			return
		}
		if _, err := s.to.Write(c.bytes); err != nil {
			return
		}
	}
	s.pass(s.ctx, s.route)
}

// hold waits until the chunk is due. It returns false if the connection has ended.
func (s stream) hold(c chunk) bool {
	due := time.NewTimer(time.Until(c.at))
	defer due.Stop()
	select {
	case <-due.C:
	case <-c.changed:
	case <-s.ctx.Done():
	}
	return s.ctx.Err() == nil
}

// abort makes Close reset the connection. An error means that it is already closed.
func abort(c net.Conn) { _ = c.(*net.TCPConn).SetLinger(0) }
