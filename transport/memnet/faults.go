package memnet

import (
	"slices"
	"syscall"
	"time"
)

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
