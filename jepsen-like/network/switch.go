package network

import (
	"container/heap"
	"errors"
	"io"
	"net/netip"
	"slices"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/nemesis"
)

// largestPacket exceeds the MTU of a TUN device.
const largestPacket = 64 << 10

// port is a node's connection to the switch. Each call reads or writes one packet, and Close
// unblocks them.
type port struct {
	id      string
	address netip.Addr
	io.ReadWriteCloser
}

// packetSwitch forwards IP packets between ports until it is closed.
type packetSwitch struct {
	*lines
	ports []port
	// inFlight holds the packets that have not arrived. Guarded by lines.mu.
	inFlight transitHeap
	// sent numbers the packets, to order those with equal arrival times. Guarded by lines.mu.
	sent uint64
	// wake wakes the delivery goroutine.
	wake   chan struct{}
	closed chan struct{}
	// running waits for the goroutines: one per port, and one for delivery.
	running sync.WaitGroup
}

// newSwitch starts a switch, which takes ownership of the ports.
func newSwitch(lines *lines, ports []port) *packetSwitch {
	s := &packetSwitch{lines: lines, ports: ports, wake: make(chan struct{}, 1), closed: make(chan struct{})}
	for _, p := range ports {
		s.running.Go(func() { s.read(p) })
	}
	s.running.Go(s.deliver)
	return s
}

// read forwards a node's packets until its port is closed.
func (s *packetSwitch) read(from port) {
	buffer := make([]byte, largestPacket)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		packet := buffer[:n]
		if to := s.portOf(destination(packet)); to != nil && to.id != from.id {
			s.forward(route{from.id, to.id}, to, packet)
		}
	}
}

// portOf returns the port with this address, or nil.
func (s *packetSwitch) portOf(address netip.Addr) *port {
	at := slices.IndexFunc(s.ports, func(p port) bool { return p.address == address })
	if at < 0 {
		return nil
	}
	return &s.ports[at]
}

// forward decides a packet's fate and delivers all packets that are due.
func (s *packetSwitch) forward(r route, to *port, packet []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	fate, touched := s.all[r].send(now, len(packet))
	s.note(touched)
	for _, at := range fate.arrivals {
		s.sent++
		p := transit{at: at, number: s.sent, route: r, to: to, packet: slices.Clone(packet)}
		if fate.reset {
			p.packet = reset(p.packet)
		}
		if fate.flip >= 0 {
			flip(p.packet, fate.flip)
		}
		heap.Push(&s.inFlight, p)
	}
	s.flush(now)
	if len(s.inFlight) > 0 {
		s.wakeDeliver()
	}
}

// SetLink implements nemesis.Links. The line's queued packets are delivered at once and in order,
// or dropped if it is now cut.
func (s *packetSwitch) SetLink(from, to string, link nemesis.Link) error {
	if err := s.lines.SetLink(from, to, link); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	for i := range s.inFlight {
		if s.inFlight[i].route == (route{from, to}) {
			s.inFlight[i].at = now
		}
	}
	heap.Init(&s.inFlight)
	s.flush(now)
	return nil
}

// wakeDeliver wakes deliver without blocking. One signal covers any number of packets.
func (s *packetSwitch) wakeDeliver() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// flush delivers the packets that are due, and drops any that cannot be written. The caller holds
// mu, which preserves the order.
func (s *packetSwitch) flush(now time.Time) {
	for len(s.inFlight) > 0 && !s.inFlight[0].at.After(now) {
		p := heap.Pop(&s.inFlight).(transit)
		cut := s.all[p.route].link.Cut
		s.note(cut)
		if !cut {
			_, _ = p.to.Write(p.packet)
		}
	}
}

// deliver delivers each packet when it is due, until the switch is closed.
func (s *packetSwitch) deliver() {
	for {
		next := time.NewTimer(s.untilNext())
		select {
		case <-next.C:
			s.mu.Lock()
			s.flush(time.Now())
			s.mu.Unlock()
		case <-s.wake:
		case <-s.closed:
			next.Stop()
			return
		}
		next.Stop()
	}
}

// idle is how long deliver sleeps on an empty queue. A new packet wakes it.
const idle = time.Hour

func (s *packetSwitch) untilNext() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.inFlight) == 0 {
		return idle
	}
	return time.Until(s.inFlight[0].at)
}

// close closes the ports and drops the packets in flight.
func (s *packetSwitch) close() error {
	close(s.closed)
	var problems []error
	for _, p := range s.ports {
		problems = append(problems, p.Close())
	}
	s.running.Wait()
	return errors.Join(problems...)
}

// transit is a packet in flight.
type transit struct {
	at     time.Time
	number uint64
	route  route
	to     *port
	packet []byte
}

// transitHeap is a heap of packets, ordered by arrival time and then by send order.
type transitHeap []transit

func (p transitHeap) Len() int      { return len(p) }
func (p transitHeap) Swap(i, j int) { p[i], p[j] = p[j], p[i] }
func (p transitHeap) Less(i, j int) bool {
	if p[i].at.Equal(p[j].at) {
		return p[i].number < p[j].number
	}
	return p[i].at.Before(p[j].at)
}

// Push implements heap.Interface.
func (p *transitHeap) Push(x any) { *p = append(*p, x.(transit)) }

// Pop implements heap.Interface.
func (p *transitHeap) Pop() any {
	last := len(*p) - 1
	x := (*p)[last]
	(*p)[last] = transit{}
	*p = (*p)[:last]
	return x
}
