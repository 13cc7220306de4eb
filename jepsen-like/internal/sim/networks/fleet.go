package networks

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/jepsen-like/internal/faults/names"
	"example.com/gstate/jepsen-like/internal/load/client"
	"example.com/gstate/jepsen-like/internal/run/progress"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/transport"
	"example.com/gstate/transport/certs"
	"example.com/gstate/tree"
)

const peerPort = "7000"

var errNotOpen = errors.New("the node is not open")

// fleet is a world.Fleet whose nodes reach each other through machines. A machine's host name is its IP address.
type fleet struct {
	*world.Fleet
	site *progress.Site
	// received has a counter for each node.
	received map[string]*atomic.Int64
	// credentials is empty without TLS.
	credentials map[string]certs.Credentials
}

var _ progress.DiskCluster = (*fleet)(nil)

// newFleet returns nodes that are down. The caller must close the fleet, also after an error.
func newFleet(w *world.World, secure bool) (*fleet, error) {
	f := &fleet{received: map[string]*atomic.Int64{}, credentials: map[string]certs.Credentials{}}
	w.Tune = f.configure
	f.Fleet = world.NewFleet(w)
	for _, id := range w.NodeIDs() {
		f.received[id] = new(atomic.Int64)
	}
	var machines []string
	for i := range len(w.NodeIDs()) + 1 {
		machines = append(machines, fmt.Sprint("10.0.0.", i+1))
	}
	links, err := w.LinkHosts(machines)
	if err != nil {
		return f, err
	}
	f.site = progress.NewSite(w.NodeIDs(), links, netip.MustParseAddr)
	if secure {
		err = f.issueCertificates()
	}
	return f, err
}

func (f *fleet) issueCertificates() error {
	authority, err := certs.NewAuthority()
	if err != nil {
		return err
	}
	root, err := authority.Pair()
	if err != nil {
		return err
	}
	for _, id := range f.NodeIDs() {
		name := certs.Member(id)
		if f.IsMirror(id) {
			name = certs.Mirror(id)
		}
		own, err := authority.Issue(certs.Request{Name: name})
		if err != nil {
			return err
		}
		if f.credentials[id], err = certs.ParseCredentials(own, root.Certificate); err != nil {
			return err
		}
	}
	return nil
}

func (f *fleet) configure(cfg *cluster.Config) {
	cfg.Peers, cfg.Advertise, cfg.Discover, cfg.LeaderWait = nil, "", nil, cluster.DefaultLeaderWait
	for _, id := range f.IDs() {
		cfg.Peers = append(cfg.Peers, cluster.Peer{ID: id, Address: net.JoinHostPort(names.Of(id), peerPort)})
	}
	host := f.site.Machine(cfg.ID)
	if !f.IsMirror(cfg.ID) {
		cfg.Listen = net.JoinHostPort(host, peerPort)
	}
	cfg.Network = machine{f.Net.Host(host), &f.site.Names, f.received[cfg.ID]}
	if own, ok := f.credentials[cfg.ID]; ok {
		cfg.Network = transport.TLS{Network: cfg.Network, Credentials: func() certs.Credentials { return own }}
	}
}

func (f *fleet) Kill(id string) error {
	f.Net.Crash(f.site.Machine(id))
	return f.Fleet.Kill(id)
}

func (f *fleet) Received(id string) int { return int(f.received[id].Load()) }

func (f *fleet) Lead(ctx context.Context, id string) error {
	node := f.Node(id)
	if node == nil {
		return errNotOpen
	}
	return node.TransferLeadership(ctx, id)
}

func (f *fleet) Put(ctx context.Context, id, key, value string) (uint64, error) {
	node := f.Node(id)
	if node == nil {
		return 0, errNotOpen
	}
	result, err := node.Apply(ctx, cluster.Set(tree.Path{key}, value))
	return result.Revision, err
}

func (f *fleet) Hold(ctx context.Context, id, key string, ttl time.Duration) (check func() error, err error) {
	node, item := f.Node(id), tree.Path{"ephemeral", key}
	if node == nil {
		return nil, errNotOpen
	}
	if _, err := node.Apply(ctx, cluster.Set(item, id), cluster.Ephemeral(item, ttl)); err != nil {
		return nil, err
	}
	mutex, err := recipe.NewMutex(node, tree.Path{"locks", key}, ttl)
	if err != nil {
		return nil, err
	}
	held, err := mutex.TryLock(ctx)
	if err != nil {
		return nil, err
	}
	return func() error {
		if ephemeral, _ := node.Owners(item); !ephemeral {
			return fmt.Errorf("%v has expired", item)
		}
		return context.Cause(held.Context())
	}, nil
}

func (f *fleet) Status(_ context.Context, id string) (client.Status, error) {
	node := f.Node(id)
	if node == nil {
		return client.Status{}, errNotOpen
	}
	status, state := node.Status(), node.Tree()
	return client.Status{
		Role: fmt.Sprint(status.Role), Ready: status.NotReady == nil, SnapshotIndex: status.SnapshotIndex,
		Revision: state.Revision(), Digest: fmt.Sprint(state.Digest()),
	}, nil
}
