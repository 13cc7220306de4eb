package world

import (
	"context"
	"errors"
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
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/jepsen-like/internal/faults/files"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/run/nodes"
	disks "example.com/gstate/jepsen-like/overlay/disk"
	"example.com/gstate/jepsen-like/overlay/skew"
)

// clientsHost is the host of all clients.
const clientsHost = "clients"

// Fleet adapts a world to harness.Cluster: its nodes serve HTTP and can be started, killed and
// paused.
//
// Clients use the same network as the nodes, with the real HTTP server and client. A killed node
// therefore resets its connections, and a paused one leaves them open.
type Fleet struct {
	*World
	// Plant wraps a node with an injected bug.
	Plant func(*cluster.Node) web.Backend
	// Authorize has the web.Config.Authorize of the nodes that do not permit everything.
	Authorize map[string]func(*http.Request) (web.Rights, error)
	// Stores are the simulated disks. It is nil if the nodes store in memory.
	Stores map[string]*disks.Disk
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
		// disks holds each disk's behavior. Nodes with an excuse may stop for BadStorage, and those
		// in allowed for the given cause. gaveUp counts the justified stops.
		disks   map[string]nemesis.Disk
		excuses map[string]nodes.Excuse
		allowed map[string]Cause
		gaveUp  uint64
		// hung has the nodes whose disks have hung since they last started.
		hung    map[string]bool
		members membership
		// originals are the nodes' files from before they were damaged.
		originals map[string]files.Contents
	}
}

// NewFleet returns the nodes of a world, which are down.
func NewFleet(w *World) *Fleet {
	f := &Fleet{World: w, Plant: func(n *cluster.Node) web.Backend { return n }}
	f.state.servers, f.state.paused = map[string]*http.Server{}, map[string]bool{}
	f.state.starts, f.state.members = map[string]int{}, newMembership()
	f.state.originals, f.state.allowed = map[string]files.Contents{}, map[string]Cause{}
	tune := w.Tune
	w.Tune = func(cfg *cluster.Config) {
		if f.ConfigurePeers(cfg); tune != nil {
			tune(cfg)
		}
	}
	f.makeClocks()
	f.killing = map[string]chan struct{}{}
	for _, id := range f.everyone() {
		f.killing[id] = make(chan struct{}, 1)
	}
	f.state.disks, f.state.excuses = map[string]nemesis.Disk{}, map[string]nodes.Excuse{}
	f.state.hung = map[string]bool{}
	latency := rand.New(rand.NewPCG(w.Run.Seed, 5))
	for _, id := range f.NodeIDs() {
		w.Net.Delay(clientsHost, id, drawLatency(latency))
		w.Net.Delay(id, clientsHost, drawLatency(latency))
	}
	for _, spare := range f.Spares() {
		for _, id := range f.everyone() {
			if id != spare {
				w.Net.Delay(spare, id, drawLatency(latency))
				w.Net.Delay(id, spare, drawLatency(latency))
			}
		}
	}
	return f
}

// IDs returns the IDs of all nodes except the spares and the mirrors.
func (f *Fleet) IDs() []string {
	var ids []string
	for _, peer := range f.Peers {
		ids = append(ids, peer.ID)
	}
	return ids
}

// Mirrors returns the IDs of the mirrors.
func (f *Fleet) Mirrors() []string { return f.MirrorIDs }

// Addresses returns the base URL of each node, by ID.
func (f *Fleet) Addresses() map[string]string {
	addresses := map[string]string{}
	for _, id := range f.NodeIDs() {
		addresses[id] = "http://" + id
	}
	return addresses
}

// Transport returns the clients' HTTP transport.
func (f *Fleet) Transport() *http.Transport {
	return &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return f.Net.Host(clientsHost).Dial(ctx, address)
		},
		MaxIdleConnsPerHost: f.Run.Clients,
		DisableCompression:  true,
	}
}

// Running reports whether a node runs and is not paused.
func (f *Fleet) Running(id string) bool {
	f.state.Lock()
	defer f.state.Unlock()
	return f.state.servers[id] != nil && !f.state.paused[id]
}

// Starts returns how often a node was started so far.
func (f *Fleet) Starts(id string) int {
	f.state.Lock()
	defer f.state.Unlock()
	return f.state.starts[id]
}

// Start starts a stopped node from its stored data. A failure to open counts as a crash.
func (f *Fleet) Start(id string) error {
	if f.Node(id) != nil || f.isJoining(id) {
		return nil
	}
	f.state.Lock()
	joins := f.state.members.joins[id]
	f.state.excuses[id] = nodes.NewExcuse(f.state.originals[id] != nil, fails(f.state.disks[id]))
	f.state.Unlock()
	if joins || f.IsMirror(id) {
		return f.admit(id)
	}
	return f.begin(f.T.Context(), id)
}

// Each calls do for every node, and returns all errors.
func (f *Fleet) Each(ids []string, do func(id string) error) error {
	var problems []error
	for _, id := range ids {
		problems = append(problems, do(id))
	}
	return errors.Join(problems...)
}

// AwaitAllReady requires that all members and mirrors become ready, and reports whether they did.
func (f *Fleet) AwaitAllReady() bool {
	deadline := f.Clock() + time.Minute
	for _, id := range f.NodeIDs() {
		for notReady := cluster.ErrClosed; notReady != nil; time.Sleep(10 * time.Millisecond) {
			if node := f.Node(id); node != nil {
				notReady = node.Status().NotReady
			}
			if f.Clock() > deadline {
				f.Violate("all nodes recover without faults", "%s is not ready after a minute: %v; want it ready", id, notReady)
				return false
			}
		}
	}
	return true
}

// begin opens a node and starts its HTTP server.
func (f *Fleet) begin(ctx context.Context, id string) error {
	defer f.Enter(id)()
	node, err := f.openWhenUnlocked(ctx, id)
	if err != nil {
		if ctx.Err() == nil { // the node was not killed
			f.crashed(id, err)
		}
		return nil
	}
	listener, err := f.Net.Host(id).Listen(context.Background(), id+":80")
	if err != nil {
		return err
	}
	config := web.Config{Authorize: f.Authorize[id], Batches: true}
	if config.Authorize == nil {
		config.Authorize = policy.Everyone
	}
	server := &http.Server{Handler: web.Handler(f.Plant(node), config)}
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
func (f *Fleet) awaitStop(id string, node *cluster.Node, server *http.Server) {
	<-node.Done()
	f.state.Lock()
	alone := f.state.servers[id] == server
	f.state.Unlock()
	if alone {
		f.crashed(id, node.Err())
		_ = f.Kill(id)
	}
}

// Kill stops a node as if its process died. It also waits for a kill that is already in progress,
// during which the node's disk has no power.
func (f *Fleet) Kill(id string) error {
	f.endJoining(id)
	f.killing[id] <- struct{}{}
	defer func() { <-f.killing[id] }()
	server, node := f.release(id)
	if server == nil {
		return nil
	}
	defer f.Enter(id)()
	f.Net.Crash(id)
	if disk := f.Stores[id]; disk != nil {
		disk.Cut()
	}
	err := f.Resume(id)
	_ = server.Close() // the error only says that the listener is gone
	node.Close()
	if disk := f.Stores[id]; disk != nil {
		_, lost := disk.Restore()
		err = errors.Join(err, lost)
	}
	return err
}

// release marks a running node as down, and returns it with its server. It returns nil if the node
// is already down.
func (f *Fleet) release(id string) (*http.Server, *cluster.Node) {
	f.state.Lock()
	defer f.state.Unlock()
	server := f.state.servers[id]
	if server == nil {
		return nil, nil
	}
	delete(f.state.servers, id)
	return server, f.take(id)
}

// StoreIn makes the nodes store their files under dir, on simulated disks. Without the overlay, the
// error is disk.ErrNotBuilt.
func (f *Fleet) StoreIn(dataDir string) error {
	f.Stores, f.Dirs = map[string]*disks.Disk{}, map[string]string{}
	stored := slices.Concat(f.IDs(), f.Spares())
	for i, id := range stored {
		own := filepath.Join(dataDir, id)
		if err := os.MkdirAll(own, 0o700); err != nil {
			return err
		}
		store, err := disks.Open(own, f.Run.Seed*uint64(len(stored))+uint64(i))
		if err != nil {
			return err
		}
		setFaults(store, nemesis.Disk{})
		f.Stores[id], f.Dirs[id] = store, own
	}
	return nil
}

// CanPause returns nil.
func (f *Fleet) CanPause() error { return nil }

// Pause holds all traffic to and from a node until Resume. Its connections stay open.
func (f *Fleet) Pause(id string) error {
	if !f.Running(id) {
		return nil
	}
	f.pause(id, true, f.Net.Hold)
	return nil
}

// Resume delivers the held traffic.
func (f *Fleet) Resume(id string) error {
	f.pause(id, false, f.Net.Release)
	return nil
}

func (f *Fleet) pause(id string, paused bool, change func(from, to string)) {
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
func (f *Fleet) Crashes() []nodes.Crash {
	f.state.Lock()
	defer f.state.Unlock()
	return slices.Clone(f.state.crashes)
}

// Close kills all nodes and waits for their goroutines.
func (f *Fleet) Close() error {
	var problems []error
	for _, id := range f.everyone() {
		problems = append(problems, f.Kill(id))
	}
	f.serving.Wait()
	for _, store := range f.Stores {
		problems = append(problems, store.Close())
	}
	return errors.Join(problems...)
}
