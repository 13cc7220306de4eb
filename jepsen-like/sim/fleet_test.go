package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/jepsen-like/files"
	"example.com/gstate/jepsen-like/nemesis"
	"example.com/gstate/jepsen-like/nodes"
	disks "example.com/gstate/jepsen-like/overlay/disk"
	"example.com/gstate/jepsen-like/overlay/skew"
)

// clientsHost is the host of all clients.
const clientsHost = "clients"

// fleet adapts a world to harness.Cluster: its nodes serve HTTP and can be started, killed and
// paused.
//
// Clients use the same network as the nodes, with the real HTTP server and client. A killed node
// therefore resets its connections, and a paused one leaves them open.
type fleet struct {
	*world
	// plant wraps a node with an injected bug.
	plant func(*cluster.Node) web.Node
	// stores are the simulated disks. It is nil if the nodes store in memory.
	stores map[string]*disks.Disk
	// clocks are the nodes' own clocks, unless noClocks says why they share one.
	clocks   map[string]*skew.Clock
	noClocks error
	// killing has a semaphore for each node. Unlike a mutex, it lets virtual time pass.
	killing map[string]chan struct{}
	// serving counts the goroutines of all nodes.
	serving sync.WaitGroup
	state   struct {
		sync.Mutex
		servers map[string]*http.Server
		paused  map[string]bool
		starts  map[string]int
		crashes []nodes.Crash
		// disks holds each disk's behavior. Nodes with an excuse may stop, and gaveUp counts those
		// that did.
		disks   map[string]nemesis.Disk
		excuses map[string]nodes.Excuse
		gaveUp  uint64
		members membership
		// originals are the nodes' files from before they were damaged.
		originals map[string]files.Contents
	}
}

// newFleet returns the nodes of a world, which are down.
func newFleet(w *world) *fleet {
	f := &fleet{world: w, plant: func(n *cluster.Node) web.Node { return n }}
	f.state.servers, f.state.paused = map[string]*http.Server{}, map[string]bool{}
	f.state.starts, f.state.members = map[string]int{}, newMembership()
	f.state.originals = map[string]files.Contents{}
	tune := w.tune
	w.tune = func(cfg *cluster.Config) {
		if f.configurePeers(cfg); tune != nil {
			tune(cfg)
		}
	}
	f.makeClocks()
	f.killing = map[string]chan struct{}{}
	for _, id := range f.everyone() {
		f.killing[id] = make(chan struct{}, 1)
	}
	f.state.disks, f.state.excuses = map[string]nemesis.Disk{}, map[string]nodes.Excuse{}
	latency := rand.New(rand.NewPCG(w.run.Seed, 5))
	for _, id := range f.nodeIDs() {
		w.net.Delay(clientsHost, id, drawLatency(latency))
		w.net.Delay(id, clientsHost, drawLatency(latency))
	}
	for _, spare := range f.Spares() {
		for _, id := range f.everyone() {
			if id != spare {
				w.net.Delay(spare, id, drawLatency(latency))
				w.net.Delay(id, spare, drawLatency(latency))
			}
		}
	}
	return f
}

// IDs returns the IDs of all nodes except the spares and the mirrors.
func (f *fleet) IDs() []string {
	var ids []string
	for _, peer := range f.peers {
		ids = append(ids, peer.ID)
	}
	return ids
}

// Mirrors returns the IDs of the mirrors.
func (f *fleet) Mirrors() []string { return f.mirrors }

// Addresses returns the base URL of each node, by ID.
func (f *fleet) Addresses() map[string]string {
	addresses := map[string]string{}
	for _, id := range f.nodeIDs() {
		addresses[id] = "http://" + id
	}
	return addresses
}

// transport returns the clients' HTTP transport.
func (f *fleet) transport() *http.Transport {
	return &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return f.net.Host(clientsHost).Dial(ctx, address)
		},
		MaxIdleConnsPerHost: f.run.Clients,
		DisableCompression:  true,
	}
}

// Running reports whether a node runs and is not paused.
func (f *fleet) Running(id string) bool {
	f.state.Lock()
	defer f.state.Unlock()
	return f.state.servers[id] != nil && !f.state.paused[id]
}

// Starts returns how often a node was started so far.
func (f *fleet) Starts(id string) int {
	f.state.Lock()
	defer f.state.Unlock()
	return f.state.starts[id]
}

// Start starts a stopped node from its stored data. A failure to open counts as a crash.
func (f *fleet) Start(id string) error {
	if f.node(id) != nil || f.isJoining(id) {
		return nil
	}
	f.state.Lock()
	joins := f.state.members.joins[id]
	f.state.excuses[id] = nodes.NewExcuse(f.state.originals[id] != nil || f.state.members.dismissed[id], fails(f.state.disks[id]))
	f.state.Unlock()
	if joins || f.isMirror(id) {
		return f.admit(id)
	}
	return f.begin(f.t.Context(), id)
}

// each calls do for every node, and returns all errors.
func (f *fleet) each(ids []string, do func(id string) error) error {
	var problems []error
	for _, id := range ids {
		problems = append(problems, do(id))
	}
	return errors.Join(problems...)
}

// awaitAllReady requires that all members and mirrors become ready, and reports whether they did.
func (f *fleet) awaitAllReady() bool {
	deadline := f.clock() + time.Minute
	for _, id := range f.nodeIDs() {
		for notReady := cluster.ErrClosed; notReady != nil; time.Sleep(10 * time.Millisecond) {
			if node := f.node(id); node != nil {
				notReady = node.Status().NotReady
			}
			if f.clock() > deadline {
				f.violate("all nodes recover without faults", "%s is not ready after a minute: %v; want it ready", id, notReady)
				return false
			}
		}
	}
	return true
}

// begin opens a node and starts its HTTP server.
func (f *fleet) begin(ctx context.Context, id string) error {
	defer f.enter(id)()
	node, err := f.open(ctx, id)
	if err != nil {
		if ctx.Err() == nil { // the node was not killed
			f.crashed(id, err)
		}
		return nil
	}
	listener, err := f.net.Host(id).Listen(context.Background(), id+":80")
	if err != nil {
		return err
	}
	server := &http.Server{Handler: web.Handler(f.plant(node), web.Config{})}
	f.state.Lock()
	f.state.servers[id] = server
	f.state.starts[id]++
	f.state.Unlock()
	// Serve's error only says that the server was closed.
	f.serving.Go(func() { _ = server.Serve(listener) })
	f.serving.Go(func() { f.awaitStop(id, node, server) })
	return nil
}

// awaitStop waits for a node to stop, and records an unexpected stop.
func (f *fleet) awaitStop(id string, node *cluster.Node, server *http.Server) {
	<-node.Done()
	f.state.Lock()
	alone := f.state.servers[id] == server
	f.state.Unlock()
	if alone {
		f.crashed(id, node.Err())
		_ = f.Kill(id)
	}
}

// crashed records that a node stopped by itself.
func (f *fleet) crashed(id string, err error) {
	f.state.Lock()
	defer f.state.Unlock()
	if f.state.excuses[id].Holds() {
		f.state.gaveUp++
		return
	}
	f.state.crashes = append(f.state.crashes, nodes.Crash{Node: id, Status: fmt.Sprint("stopped with the error: ", err), Log: "none"})
}

// Kill stops a node as if its process died. It also waits for a kill that is already in progress,
// during which the node's disk has no power.
func (f *fleet) Kill(id string) error {
	f.endJoining(id)
	f.killing[id] <- struct{}{}
	defer func() { <-f.killing[id] }()
	server, node := f.release(id)
	if server == nil {
		return nil
	}
	defer f.enter(id)()
	f.net.Crash(id)
	if disk := f.stores[id]; disk != nil {
		disk.Cut()
	}
	err := f.Resume(id)
	_ = server.Close() // the error only says that the listener is gone
	node.Close()
	if disk := f.stores[id]; disk != nil {
		_, lost := disk.Restore()
		err = errors.Join(err, lost)
	}
	return err
}

// release marks a running node as down, and returns it with its server. It returns nil if the node
// is already down.
func (f *fleet) release(id string) (*http.Server, *cluster.Node) {
	f.state.Lock()
	defer f.state.Unlock()
	server := f.state.servers[id]
	if server == nil {
		return nil, nil
	}
	delete(f.state.servers, id)
	return server, f.take(id)
}

// storeIn makes the nodes store their files under dir, on simulated disks. Without the overlay, the
// error is disk.ErrNotBuilt.
func (f *fleet) storeIn(dataDir string) error {
	f.stores, f.dirs = map[string]*disks.Disk{}, map[string]string{}
	stored := slices.Concat(f.IDs(), f.Spares())
	for i, id := range stored {
		own := filepath.Join(dataDir, id)
		if err := os.MkdirAll(own, 0o700); err != nil {
			return err
		}
		store, err := disks.Open(own, f.run.Seed*uint64(len(stored))+uint64(i))
		if err != nil {
			return err
		}
		setFaults(store, nemesis.Disk{})
		f.stores[id], f.dirs[id] = store, own
	}
	return nil
}

// CanPause returns nil.
func (f *fleet) CanPause() error { return nil }

// Pause holds all traffic to and from a node until Resume. Its connections stay open.
func (f *fleet) Pause(id string) error {
	if !f.Running(id) {
		return nil
	}
	f.pause(id, true, f.net.Hold)
	return nil
}

// Resume delivers the held traffic.
func (f *fleet) Resume(id string) error {
	f.pause(id, false, f.net.Release)
	return nil
}

func (f *fleet) pause(id string, paused bool, change func(from, to string)) {
	f.state.Lock()
	defer f.state.Unlock()
	if f.state.paused[id] == paused {
		return
	}
	f.state.paused[id] = paused
	for _, other := range append(f.everyone(), clientsHost) {
		if other != id {
			change(id, other)
			change(other, id)
		}
	}
}

// Crashes returns the unexpected stops of nodes.
func (f *fleet) Crashes() []nodes.Crash {
	f.state.Lock()
	defer f.state.Unlock()
	return slices.Clone(f.state.crashes)
}

// close kills all nodes and waits for their goroutines.
func (f *fleet) close() error {
	var problems []error
	for _, id := range f.everyone() {
		problems = append(problems, f.Kill(id))
	}
	f.serving.Wait()
	for _, store := range f.stores {
		problems = append(problems, store.Close())
	}
	return errors.Join(problems...)
}
