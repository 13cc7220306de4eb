package network

import (
	"container/heap"
	"encoding/binary"
	"errors"
	"io"
	"net/netip"
	"slices"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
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
		at := slices.IndexFunc(s.ports, func(p port) bool { return p.address == destination(packet) })
		if at >= 0 && s.ports[at].id != from.id {
			s.forward(route{from.id, s.ports[at].id}, &s.ports[at], packet)
		}
	}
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
		select {
		case s.wake <- struct{}{}:
		default: // one signal covers any number of packets
		}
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
		var due <-chan time.Time
		s.mu.Lock()
		if s.flush(time.Now()); len(s.inFlight) > 0 {
			due = time.After(time.Until(s.inFlight[0].at))
		}
		s.mu.Unlock()
		select {
		case <-due:
		case <-s.wake:
		case <-s.closed:
			return
		}
	}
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

func (p *transitHeap) Push(x any) { *p = append(*p, x.(transit)) }

func (p *transitHeap) Pop() any {
	last := len(*p) - 1
	x := (*p)[last]
	(*p)[last] = transit{}
	*p = (*p)[:last]
	return x
}

// The fields of an IPv4 header that the switch reads or changes.
const (
	headerBytes       = 20
	lengthOffset      = 2
	protocolOffset    = 9
	ipSumOffset       = 10
	sourceOffset      = 12
	destinationOffset = 16
	protocolTCP       = 6
)

// The fields of a TCP header that reset changes.
const (
	tcpBytes       = 20
	tcpSizeOffset  = 12
	tcpFlagsOffset = 13
	tcpSumOffset   = 16
	flagSYN        = 0x02
	flagRST        = 0x04
	flagACK        = 0x10
)

// destination returns an IPv4 packet's destination, or the zero address for anything else, such as
// the IPv6 packets that a kernel sends.
func destination(packet []byte) netip.Addr {
	if len(packet) < headerBytes || packet[0]>>4 != 4 {
		return netip.Addr{}
	}
	return netip.AddrFrom4([4]byte(packet[destinationOffset:]))
}

// headerOf returns the length of a packet's IPv4 header.
func headerOf(packet []byte) int { return int(packet[0]&0xf) * 4 }

// flip flips one bit after the IP header, where the transport checksum covers it. A packet without
// a payload is unchanged.
func flip(packet []byte, bit int) {
	if headerOf(packet) >= len(packet) {
		return
	}
	body := packet[headerOf(packet):]
	bit %= len(body) * 8
	body[bit/8] ^= 1 << (bit % 8)
}

// reset turns a TCP packet into a reset with the same sequence number, so that the receiver accepts
// it. SYN packets and other protocols are unchanged.
func reset(packet []byte) []byte {
	header := headerOf(packet)
	if packet[protocolOffset] != protocolTCP || len(packet) < header+tcpBytes {
		return packet
	}
	tcp := packet[header : header+tcpBytes]
	if tcp[tcpFlagsOffset]&flagSYN != 0 {
		return packet
	}
	tcp[tcpSizeOffset] = tcpBytes / 4 << 4
	tcp[tcpFlagsOffset] = flagRST | flagACK
	packet = packet[:header+tcpBytes]
	binary.BigEndian.PutUint16(packet[lengthOffset:], uint16(len(packet)))
	setSum(packet[:header], ipSumOffset, 0)
	addresses := packet[sourceOffset : destinationOffset+4]
	setSum(tcp, tcpSumOffset, sum(addresses)+protocolTCP+tcpBytes)
	return packet
}

// setSum writes the Internet checksum of bytes plus the partial sum other at offset.
func setSum(bytes []byte, offset int, other uint32) {
	field := bytes[offset:]
	binary.BigEndian.PutUint16(field, 0)
	total := other + sum(bytes)
	for total>>16 != 0 {
		total = total&0xffff + total>>16
	}
	binary.BigEndian.PutUint16(field, ^uint16(total))
}

// sum adds up an even number of bytes as 16-bit numbers.
func sum(bytes []byte) uint32 {
	var total uint32
	for i := 0; i < len(bytes); i += 2 {
		total += uint32(binary.BigEndian.Uint16(bytes[i:]))
	}
	return total
}
