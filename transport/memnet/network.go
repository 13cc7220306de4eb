package memnet

import (
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Network is an in-memory network of named hosts, with separate faults for each
// direction between two hosts. Create one with [New]. Its methods are safe for
// concurrent use and do not block.
type Network struct {
	// mu guards all state of the network, including its connections, so that a fault takes effect
	// everywhere at once. Blocking calls release it while they wait.
	mu struct {
		sync.Mutex
		// hosts holds the current Host of each name, in creation order.
		hosts []*Host
		// routes holds the faults of each route that ever had one.
		routes map[route]*faults
		// paused reports for each host name whether the host is paused.
		paused map[string]bool
		// listeners and conns hold the open listeners and connection ends in creation order. They
		// are slices, not maps, so that faults apply in a deterministic order.
		listeners []*listener
		conns     []*conn
		// lastPort is the most recently assigned ephemeral port.
		lastPort int
	}
	// changed is signalled, with mu held, on any event that can unblock a dial: a change of faults
	// or listeners, or a context cancellation.
	changed *sync.Cond
}

// firstPort is the start of the ephemeral port range, as on Linux.
const firstPort = 32768

// route is one direction between two hosts.
type route struct{ from, to string }

// faults holds the faults injected on one route. The zero value has none.
type faults struct {
	cut, held bool
	// latency returns the delivery time for a write of the given size. Nil means no delay.
	latency func(size int) time.Duration
}

// New returns a network with no hosts and no faults.
func New() *Network {
	n := &Network{}
	n.mu.routes, n.mu.paused = make(map[route]*faults), make(map[string]bool)
	n.mu.lastPort = firstPort
	n.changed = sync.NewCond(&n.mu.Mutex)
	return n
}

// Host returns the host with the given name, creating it on first use. It returns
// the same Host until [Network.Crash], and then a new one that represents the
// restarted machine.
func (n *Network) Host(name string) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, h := range n.mu.hosts {
		if h.name == name {
			return h
		}
	}
	h := &Host{net: n, name: name}
	n.mu.hosts = append(n.mu.hosts, h)
	return h
}

// Conns returns the number of open connection endpoints: two for each connection,
// or one if one side has closed it. Tests can use it to detect leaks.
func (n *Network) Conns() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.mu.conns)
}

// faultsOf returns the mutable faults of a route, creating them if necessary. n.mu must be held.
func (n *Network) faultsOf(r route) *faults {
	f := n.mu.routes[r]
	if f == nil {
		f = &faults{}
		n.mu.routes[r] = f
	}
	return f
}

// blocked reports whether a Cut, Hold or Pause applies to the route.
func (n *Network) blocked(r route) bool {
	f := n.mu.routes[r]
	return n.mu.paused[r.from] || n.mu.paused[r.to] || f != nil && (f.cut || f.held)
}

// delay returns the latency of size bytes on a route.
func (n *Network) delay(r route, size int) time.Duration {
	if f := n.mu.routes[r]; f != nil && f.latency != nil {
		return f.latency(size)
	}
	return 0
}

// nextPort returns a new ephemeral port. Ports are never reused.
func (n *Network) nextPort() int {
	n.mu.lastPort++
	return n.mu.lastPort
}

// wakeDials makes every blocked dial recheck its conditions.
func (n *Network) wakeDials() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.changed.Broadcast()
}

// listening returns the listener at an address, or nil.
func (n *Network) listening(at string) *listener {
	for _, l := range n.mu.listeners {
		if l.addr.String() == at {
			return l
		}
	}
	return nil
}

// remove deletes element from list.
func remove[T comparable](list []T, element T) []T {
	return slices.DeleteFunc(list, func(e T) bool { return e == element })
}

// address is the net.Addr of this network.
type address string

// Network returns "mem".
func (address) Network() string { return "mem" }

// String returns the address as it was given to Listen or Dial.
func (a address) String() string { return string(a) }

// split returns the host and port of an address. Without a colon, the port is empty.
func split(address string) (host, port string) {
	host, port, _ = strings.CutLast(address, ":")
	return host, port
}

// Cut silently blocks traffic in one direction. Data in flight and data sent later
// are held back, and new dials between the two hosts, in either direction, block
// until the route heals or their context is done. [Network.Heal] delivers the held
// data. To break the connections too, call [Network.Reset].
func (n *Network) Cut(from, to string) {
	n.change(from, to, func(f *faults) { f.cut = true })
}

// Heal undoes a [Network.Cut] in one direction and delivers the held data in order,
// unless a Hold or Pause still applies.
func (n *Network) Heal(from, to string) {
	n.change(from, to, func(f *faults) { f.cut = false })
}

// Hold holds back traffic in one direction until [Network.Release], for example to
// delay replies. It behaves like [Network.Cut] but is independent of it, so a test
// can cut and heal a route while a reply stays held.
func (n *Network) Hold(from, to string) {
	n.change(from, to, func(f *faults) { f.held = true })
}

// Release undoes a [Network.Hold] in one direction and delivers the held data in
// order, unless a Cut or Pause still applies.
func (n *Network) Release(from, to string) {
	n.change(from, to, func(f *faults) { f.held = false })
}

// Delay sets a fixed latency for data sent in one direction from now on. Zero
// removes it. Data on each connection stays in order.
func (n *Network) Delay(from, to string, d time.Duration) {
	n.Latency(from, to, func(int) time.Duration { return d })
}

// Latency sets a function that computes the latency of each write in one direction
// from its size in bytes, to simulate jitter or limited bandwidth. The size is 0
// for a dial or a close. Nil removes the function, and Delay and Latency replace
// each other. The function runs with the network's lock held and must not use the
// network.
func (n *Network) Latency(from, to string, of func(size int) time.Duration) {
	n.change(from, to, func(f *faults) { f.latency = of })
}

// Pause holds back all traffic to and from a host, as if its process were
// suspended. Connections stay open and no errors occur. A pause is independent of
// Cut and Hold, and also applies to traffic with hosts created later.
func (n *Network) Pause(host string) { n.setPaused(host, true) }

// Resume undoes a [Network.Pause] and delivers the held data, unless another fault
// still applies.
func (n *Network) Resume(host string) { n.setPaused(host, false) }

func (n *Network) setPaused(host string, paused bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.paused[host] = paused
	n.deliverAll()
}

// HealAll undoes every Cut, Hold and Pause. It does not change latencies.
func (n *Network) HealAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.healCuts()
	clear(n.mu.paused)
	for _, f := range n.mu.routes {
		f.held = false
	}
	n.deliverAll()
}

// Partition heals all cuts and then cuts both directions between every two hosts in
// different groups. Existing hosts that are not listed form one additional group.
// Hosts created later are not cut off.
func (n *Network) Partition(groups ...[]string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.healCuts()
	for _, a := range n.mu.hosts {
		for _, b := range n.mu.hosts {
			if groupOf(a.name, groups) != groupOf(b.name, groups) {
				n.faultsOf(route{a.name, b.name}).cut = true
			}
		}
	}
	n.deliverAll()
}

// Isolate cuts both directions between host and every other existing host. Other
// cuts remain, and hosts created later are not cut off.
func (n *Network) Isolate(host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, h := range n.mu.hosts {
		if h.name != host {
			n.faultsOf(route{h.name, host}).cut = true
			n.faultsOf(route{host, h.name}).cut = true
		}
	}
}

// Reset immediately breaks all connections between a and b, even across a Cut. Data
// in flight is lost, and both ends get syscall.ECONNRESET.
func (n *Network) Reset(a, b string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	forward, back := route{a, b}, route{b, a}
	for _, c := range n.mu.conns {
		if c.in.route == forward || c.in.route == back {
			c.in.dropInFlight()
			c.in.arrive(segment{end: syscall.ECONNRESET})
		}
	}
}

// Crash simulates the death of a host's process. Its listeners and connections are
// closed, its data in flight is lost, and any Pause ends. Peers get
// syscall.ECONNRESET as soon as the route delivers it, so only after any Cut heals.
// The old [Host] is unusable afterwards; [Network.Host] returns a new one.
func (n *Network) Crash(host string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.mu.hosts = slices.DeleteFunc(n.mu.hosts, func(h *Host) bool {
		h.dead = h.name == host
		return h.dead
	})
	for _, l := range slices.Clone(n.mu.listeners) {
		if l.host == host {
			l.shut()
		}
	}
	for _, c := range slices.Clone(n.mu.conns) {
		if c.out.route.from == host {
			c.out.dropInFlight()
			c.shut(syscall.ECONNRESET)
		}
	}
	delete(n.mu.paused, host)
	n.deliverAll()
}

// change modifies the faults of one route and delivers any data that is no longer blocked.
func (n *Network) change(from, to string, alter func(*faults)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	alter(n.faultsOf(route{from, to}))
	n.deliverAll()
}

// healCuts undoes every Cut. The caller must hold n.mu, and then deliver the unblocked data.
func (n *Network) healCuts() {
	for _, f := range n.mu.routes {
		f.cut = false
	}
}

// deliverAll delivers the data that is no longer blocked, and wakes pending dials.
func (n *Network) deliverAll() {
	for _, c := range n.mu.conns {
		c.in.deliver()
		c.out.deliver()
	}
	n.changed.Broadcast()
}

// groupOf returns the index of the group that contains host, or len(groups) if none does.
func groupOf(host string, groups [][]string) int {
	for i, group := range groups {
		if slices.Contains(group, host) {
			return i
		}
	}
	return len(groups)
}
