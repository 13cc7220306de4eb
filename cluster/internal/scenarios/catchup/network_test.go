package catchup

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"example.com/gstate/transport"
)

// gridWorld holds the links of one run. A router drops nothing: a sender waits while its queue is full.
type gridWorld struct {
	// away has a channel for each member that was killed, which is closed when it returns.
	away sync.Map

	mu      sync.Mutex
	cell    gridCell
	lagging []string
	// The links have their distances while distant is set, and their rates while limited is.
	distant, limited bool
	// free is when each link's queue will be empty.
	free map[string]time.Time
}

func (w *gridWorld) change(f func()) { w.mu.Lock(); defer w.mu.Unlock(); f() }

// oneWay returns the delay of a packet, apart from queues and the 0.5 ms of clustertest.
func (w *gridWorld) oneWay(from, to string) time.Duration {
	trip, jitter := w.cell.near, w.cell.jitter
	if slices.Contains(w.lagging, from) || slices.Contains(w.lagging, to) {
		trip = w.cell.far
	} else if w.cell.has("downlink") {
		jitter = 0
	}
	if !w.distant {
		return 0
	}
	return gridMs(trip-1)/2 + rand.N(gridMs(jitter)+1)
}

// send queues a packet. It returns when the sender may go on, and when the packet and its acknowledgement arrive.
func (w *gridWorld) send(from, to string, size int) (next, arrives, acked time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	leaves, link := time.Now(), from
	if w.cell.has("downlink") {
		link = to
	}
	if w.limited && (!w.cell.has("downlink") || slices.Contains(w.lagging, to)) {
		takes := func(bytes int) time.Duration { return time.Duration(float64(bytes) * 8000 / w.cell.mbit) }
		w.free[link] = leaves.Add(max(time.Until(w.free[link]), -takes(w.cell.bucket)) + takes(size+52*(size/1449+1)))
		leaves = leaves.Add(max(time.Until(w.free[link]), 0))
	}
	arrives = leaves.Add(w.oneWay(from, to))
	back := w.oneWay(to, from)
	// A retransmission takes a round trip, queue included. The packets behind it wait in gridConn.deliver.
	for trip := time.Until(arrives) + back; w.loses(from, to, size); {
		arrives = arrives.Add(trip)
	}
	return leaves.Add(-gridMs(w.cell.queue)), arrives, arrives.Add(back)
}

// loses decides whether any TCP segment of a packet is lost.
func (w *gridWorld) loses(from, to string, size int) bool {
	far := slices.Contains(w.lagging, from) || slices.Contains(w.lagging, to)
	return far && rand.Float64() >= math.Pow(1-w.cell.loss(), float64(size/1449+1))
}

type gridNetwork struct {
	transport.Network
	world *gridWorld
	host  string
}

func (n gridNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	to, _, _ := strings.Cut(address, ":")
	returned, away := n.world.away.Load(n.host)
	if away {
		select {
		case <-returned.(chan struct{}):
		default: // Open would otherwise wait for the catch-up, which the run has yet to set up
			return nil, errors.New("the member has not returned yet")
		}
	}
	if returned, away := n.world.away.Load(to); away { // so that the phase of the leader's retries adds no noise
		select {
		case <-returned.(chan struct{}):
		case <-ctx.Done():
		}
	}
	_, _, answered := n.world.send(n.host, to, 0)
	select {
	case <-time.After(time.Until(answered)):
	case <-ctx.Done():
	}
	return n.wrap(n.Network.Dial(ctx, address))
}

func (n gridNetwork) Listen(ctx context.Context, address string) (net.Listener, error) {
	listener, err := n.Network.Listen(ctx, address)
	return gridListener{listener, n}, err
}

type gridListener struct {
	net.Listener
	network gridNetwork
}

func (l gridListener) Accept() (net.Conn, error) { return l.network.wrap(l.Listener.Accept()) }

func (n gridNetwork) wrap(conn net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	c := &gridConn{Conn: conn, network: n, window: gridFirstWindow, wire: make(chan gridPacket, 4096)}
	c.changed.L = &n.world.mu
	n.world.change(func() {
		if c.segment = min(max(int(n.world.cell.mbit*0.4), 1), 44) * 1448; n.world.cell.has("proxy") {
			c.window = 4 << 20
		}
	})
	go c.transmit()
	go c.deliver()
	return c, nil
}

type gridPacket struct {
	data    []byte
	arrives time.Time
}

// gridConn sends like TCP: its window doubles in each round trip that uses it, and its buffer takes three windows.
// As under BBR, a loss does not shrink the window.
type gridConn struct {
	net.Conn
	network gridNetwork
	wire    chan gridPacket
	segment int

	changed              sync.Cond
	unsent               []byte
	window, flight, peak int
	closed               bool
}

func (c *gridConn) Write(p []byte) (written int, err error) {
	c.changed.L.Lock()
	if !c.network.world.distant { // the set-up needs no model
		c.changed.L.Unlock()
		return c.Conn.Write(p)
	}
	defer c.changed.L.Unlock()
	for written < len(p) {
		if c.closed {
			return written, net.ErrClosed
		} else if n := min(len(p)-written, min(3*c.window, 4<<20)-c.flight-len(c.unsent)); n > 0 {
			c.unsent, written = append(c.unsent, p[written:written+n]...), written+n
			c.changed.Broadcast()
		} else {
			c.changed.Wait()
		}
	}
	// TCP sends a write at once if its window has room, and does not join it with the next one.
	for !c.closed && len(c.unsent) == len(p) && c.flight == 0 && len(p) > 0 {
		c.changed.Wait()
	}
	return written, nil
}

func (c *gridConn) transmit() {
	defer close(c.wire)
	to, _, _ := strings.Cut(c.RemoteAddr().String(), ":")
	for {
		c.changed.L.Lock()
		for !c.closed && (len(c.unsent) == 0 || c.flight >= c.window) {
			c.changed.Wait()
		}
		n, closed := min(len(c.unsent), c.segment, max(c.window-c.flight, 1448)), c.closed
		data := c.unsent[:n]
		c.unsent, c.flight, c.peak = c.unsent[n:], c.flight+n, max(c.peak, c.flight+n)
		c.changed.Broadcast()
		if c.changed.L.Unlock(); closed {
			return
		}
		next, arrives, acked := c.network.world.send(c.network.host, to, n)
		c.wire <- gridPacket{data, arrives}
		time.AfterFunc(time.Until(acked), func() {
			c.network.world.change(func() { c.flight, c.window = c.flight-n, max(c.window, min(c.window+n, 2*c.peak)) })
			c.changed.Broadcast()
		})
		time.Sleep(time.Until(next))
	}
}

func (c *gridConn) deliver() {
	for packet := range c.wire {
		time.Sleep(time.Until(packet.arrives))
		c.Conn.SetWriteDeadline(time.Time{})
		c.Conn.Write(packet.data) // Read reports a failed connection
	}
}

func (c *gridConn) Close() error {
	c.network.world.change(func() { c.closed = true })
	c.changed.Broadcast()
	return c.Conn.Close()
}

// oldNetwork removes the request for receipts from each handshake that it sends.
type oldNetwork struct{ transport.Network }

func (n oldNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return oldConn{conn}, nil
}

type oldConn struct{ net.Conn }

func (c oldConn) Write(p []byte) (int, error) {
	if bytes.HasPrefix(p, []byte("gstP\x01\x01")) { // the handshake of a Raft stream
		p = bytes.Clone(p[:len(p)-crc32.Size])
		binary.BigEndian.PutUint32(p[8:], transport.DefaultMaxBodyBytes)
		p = binary.BigEndian.AppendUint32(p, crc32.Checksum(p, crc32.MakeTable(crc32.Castagnoli)))
	}
	return c.Conn.Write(p)
}
