package memnet

import (
	"slices"
	"strings"
	"sync"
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
	i := strings.LastIndexByte(address, ':')
	if i < 0 {
		return address, ""
	}
	return address[:i], address[i+1:]
}
