package liveness

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/transport/memnet"
)

// AddressSwapName is the fault of a liveness run whose members restart at each other's addresses.
const AddressSwapName = "address-swap"

// addressTable assigns addresses to hosts, as a pod network does. A node always listens at the endpoint
// of its own host, so the faults of its links follow it to any address. A host's first address is its
// endpoint. The table is read-only until routeAddresses has enabled it.
type addressTable struct {
	mu sync.Mutex
	// addresses holds the assigned addresses by host, and endpoints the destination of each address.
	addresses, endpoints map[string]string
}

func endpointOf(host string) string { return host + ":7000" }

// assign gives a host an address. Its former address refuses connections until it is assigned again.
func (t *addressTable) assign(host, address string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if former := cmp.Or(t.addresses[host], endpointOf(host)); cmp.Or(t.endpoints[former], former) == endpointOf(host) {
		t.endpoints[former] = endpointOf("nobody")
	}
	t.addresses[host], t.endpoints[address] = address, endpointOf(host)
}

// redirect makes one more address lead to a host, as a stale DNS record does.
func (t *addressTable) redirect(address, host string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.endpoints[address] = endpointOf(host)
}

// of returns a host's address.
func (t *addressTable) of(host string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return cmp.Or(t.addresses[host], endpointOf(host))
}

func (t *addressTable) ofAll(hosts []string) (addresses []string) {
	for _, host := range hosts {
		addresses = append(addresses, t.of(host))
	}
	return addresses
}

// resolve returns the endpoint to which an address leads.
func (t *addressTable) resolve(address string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return cmp.Or(t.endpoints[address], address)
}

// routedNetwork is a host that dials through an addressTable.
type routedNetwork struct {
	*memnet.Host
	table *addressTable
}

func (n routedNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	return n.Host.Dial(ctx, n.table.resolve(address))
}

// place configures a member to run on a host, at that host's address.
func (l *Scenario) place(cfg *cluster.Config, host string) {
	cfg.Network, cfg.Listen, cfg.Advertise = routedNetwork{l.Net.Host(host), &l.addresses}, endpointOf(host), l.addresses.of(host)
}

// routeAddresses makes the fleet use the address table, if the run has a fault that changes addresses.
// A starting node is configured with the current addresses, as it would be through DNS.
func (l *Scenario) routeAddresses() {
	if !slices.ContainsFunc([]string{AddressSwapName, NeighborName, ThawName}, l.Has) {
		return
	}
	l.addresses.addresses, l.addresses.endpoints = map[string]string{}, map[string]string{}
	tune := l.Tune
	l.Tune = func(cfg *cluster.Config) {
		if tune(cfg); l.IsMirror(cfg.ID) {
			if cfg.Network = (routedNetwork{l.Net.Host(cfg.ID), &l.addresses}); !l.links.balanced {
				cfg.Discover = func(context.Context) ([]string, error) { return l.addresses.ofAll(l.IDs()), nil }
			}
			return
		}
		l.place(cfg, cfg.ID)
		for i, peer := range cfg.Peers {
			cfg.Peers[i].Address = l.addresses.of(peer.ID)
		}
		if len(cfg.Join) > 0 && cfg.Advertise != cfg.Listen {
			cfg.Join = l.addresses.ofAll(l.Others(cfg.ID))
		}
	}
}

// swapAddresses restarts two or more members, each at the address of the next. The probes require
// that all of them serve again.
func (l *Scenario) swapAddresses(ctx context.Context) error {
	if !l.Has(AddressSwapName) || len(l.Peers) < 2 || !l.AwaitAllReady() {
		return nil
	}
	ids := l.shuffledIDs()[:2+l.Random.IntN(len(l.Peers)-1)]
	l.Record("%s of %v", AddressSwapName, ids)
	err := l.Each(ids, l.Kill)
	for i, address := range l.addresses.ofAll(ids) {
		l.addresses.assign(ids[(i+1)%len(ids)], address)
	}
	world.Sleep(ctx, time.Duration(l.Random.IntN(1000))*time.Millisecond)
	err = errors.Join(err, l.Each(ids, l.Start), l.updatePeerLists(ids))
	l.awaitAddresses()
	return err
}

// updatePeerLists restarts the members that have not moved, one at a time, unless the log has the addresses. A leader
// whose own peer list is current records no address, so the manual requires the new list on every member.
func (l *Scenario) updatePeerLists(moved []string) (err error) {
	for _, id := range l.IDs() {
		if !l.regrows() && !slices.Contains(moved, id) {
			err = errors.Join(err, l.Kill(id), l.Start(id))
		}
	}
	return err
}

// awaitAddresses requires that all members become ready and learn each other's current addresses.
func (l *Scenario) awaitAddresses() {
	if !l.AwaitAllReady() {
		return
	}
	outdated := func(m cluster.Member) bool { return m.Address != l.addresses.of(m.ID) }
	for _, id := range l.IDs() {
		if node := l.Node(id); node != nil && !world.Eventually(ProgressMax, func() bool { return !slices.ContainsFunc(node.Members(), outdated) }) {
			l.Violate("the cluster learns a member's new address", "%s lists %+v after %v; want the addresses %v", id, node.Members(), ProgressMax, l.addresses.ofAll(l.IDs()))
			return
		}
	}
}

// shuffledIDs returns the members in a random order.
func (l *Scenario) shuffledIDs() []string {
	ids := l.IDs()
	l.Random.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	return ids
}
