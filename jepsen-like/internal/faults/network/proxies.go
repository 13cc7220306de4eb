package network

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
)

// proxies relays the connections between nodes. Each ordered pair of nodes has its own listener,
// which identifies the caller. The two directions of a connection use two lines.
type proxies struct {
	// plain provides the places. The harness bypasses the proxies.
	*plain
	listeners []net.Listener
	// ctx is cancelled by Close.
	ctx context.Context
	end context.CancelFunc
	// running waits for the goroutines: one per listener and five per connection.
	running sync.WaitGroup
	// changed is closed and replaced when a line's behavior changes. Guarded by lines.mu.
	changed chan struct{}
}

// openProxies opens a listener for each ordered pair of nodes.
func openProxies(ids []string, seed uint64) (Network, error) {
	direct, err := openPlain(ids)
	if err != nil {
		return nil, err
	}
	direct.lines = newLines(ids, seed)
	p := &proxies{plain: direct, changed: make(chan struct{})}
	p.ctx, p.end = context.WithCancel(context.Background())
	for _, from := range ids {
		place := direct.Place(from)
		place.Peers = maps.Clone(place.Peers)
		for _, to := range ids {
			if from == to {
				continue
			}
			if place.Peers[to], err = p.open(route{from, to}, place.Peers[to]); err != nil {
				return nil, errors.Join(err, p.Close())
			}
		}
		p.places[from] = place
	}
	return p, nil
}

// open opens the listener for a route and returns its address.
func (p *proxies) open(r route, target string) (string, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	p.listeners = append(p.listeners, listener)
	p.running.Go(func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			p.running.Go(func() { p.connect(r, near, target) })
		}
	})
	return listener.Addr().String(), nil
}

// connect relays one connection until either end closes it. If the target is down, the connection
// is closed; if the link is cut, it stalls.
func (p *proxies) connect(r route, near net.Conn, target string) {
	defer near.Close()
	ctx, end := context.WithCancel(p.ctx)
	defer end()
	back := route{r.to, r.from}
	if !p.pass(ctx, r) || !p.pass(ctx, back) {
		return
	}
	far, err := new(net.Dialer).DialContext(ctx, "tcp", target)
	if err != nil {
		return
	}
	defer far.Close()
	// Unblock reads and writes when either direction ends.
	stop := context.AfterFunc(ctx, func() { _, _ = near.Close(), far.Close() })
	defer stop()
	var directions sync.WaitGroup
	for _, s := range []stream{
		{p, r, near, far, make(chan chunk, maxChunks), ctx, end},
		{p, back, far, near, make(chan chunk, maxChunks), ctx, end},
	} {
		directions.Go(s.read)
		directions.Go(s.write)
	}
	directions.Wait()
}

// pass waits while a direction is cut. It returns false if ctx is done.
func (p *proxies) pass(ctx context.Context, r route) bool {
	for waited := false; ; waited = true {
		p.mu.Lock()
		cut, changed := p.all[r].link.Cut, p.changed
		p.note(cut && !waited)
		p.mu.Unlock()
		if !cut {
			return ctx.Err() == nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
}

// send decides the fate of bytes sent now.
func (p *proxies) send(r route, bytes []byte) chunk {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.all[r]
	reset, jitter := l.happens(l.link.Reset), l.random.Float64()
	p.note(reset || l.slow())
	l.latest = l.arrive(time.Now(), len(bytes), jitter)
	return chunk{bytes: bytes, at: l.latest, reset: reset, changed: p.changed}
}

// Supports returns nil for the faults that apply to a reliable stream.
func (p *proxies) Supports(link nemesis.Link) error {
	if link.Loss > 0 || link.Duplicate > 0 || link.Reorder > 0 || link.Corrupt > 0 {
		return fmt.Errorf("%w: proxies carry streams, not packets: %v", ErrUnsupported, link)
	}
	return nil
}

func (p *proxies) SetLink(from, to string, link nemesis.Link) error {
	if err := p.Supports(link); err != nil {
		return err
	}
	if err := p.lines.SetLink(from, to, link); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	close(p.changed)
	p.changed = make(chan struct{})
	return nil
}

// Elsewhere implements Network. It fails, because the proxies' targets are fixed.
func (p *proxies) Elsewhere(string) (string, error) {
	return "", fmt.Errorf("%w: a node behind proxies cannot move", ErrUnsupported)
}

func (p *proxies) Close() error {
	p.end()
	var problems []error
	for _, listener := range p.listeners {
		problems = append(problems, listener.Close())
	}
	p.running.Wait()
	return errors.Join(problems...)
}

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
	select {
	case <-time.After(time.Until(c.at)):
	case <-c.changed:
	case <-s.ctx.Done():
	}
	return s.ctx.Err() == nil
}

// abort makes Close reset the connection. An error means that it is already closed.
func abort(c net.Conn) { _ = c.(*net.TCPConn).SetLinger(0) }
