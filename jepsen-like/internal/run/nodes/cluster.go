package nodes

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/disk"
	"example.com/gstate/jepsen-like/internal/faults/host"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/faults/network"
	"example.com/gstate/jepsen-like/internal/run/thread"
	"example.com/gstate/jepsen-like/overlay/skew"
)

// Errors of a Cluster's methods.
var (
	// ErrUnknownNode means that no node has the given ID.
	ErrUnknownNode = errors.New("unknown node")
	// ErrClosed means that the cluster is closed.
	ErrClosed = errors.New("cluster is closed")
	// ErrUnsupported means that this system lacks a required signal.
	ErrUnsupported = errors.New("not supported on this system")
)

// Cluster is a set of nodes and their processes. Create one with New. It is safe for concurrent
// use, but calls that change one node's disk or files are serialized.
type Cluster struct {
	config Config
	// nodes does not change after New. The mutable fields of a node name their lock.
	nodes     []*node
	mirrors   []*node
	network   network.Network
	connected string
	// launcher starts all processes. The kernel kills a child when the thread that started it exits.
	launcher *thread.Thread
	// adjust, if not nil, changes each command before it starts. It must be set before the first start.
	adjust func(id string, command *exec.Cmd)
	// room is the mount namespace of the nodes' disks. If it is nil, noDisks says why.
	room    *disk.Room
	noDisks error
	// noClocks says why the nodes have no adjustable clocks.
	noClocks error
	// waiting counts the goroutines that wait for a process.
	waiting sync.WaitGroup
	mu      struct {
		sync.Mutex
		crashes  []Crash
		closed   bool
		hindered uint64
		// allUpgraded is set once all nodes have had the newer binary installed at the same time.
		allUpgraded bool
		// sparesListed is set by ListSpares.
		sparesListed bool
	}
}

// node is the state of a node that outlives its processes.
type node struct {
	id, log string
	// pipe leads to the log. It is nil without Config.PipeLogs, and does not change after New.
	pipe *host.LogPipe
	// couch is the address of the CouchDB API, or empty. It does not change after New.
	couch string
	// dir is the data directory. If it is on the node's own disk, Close copies it to saved.
	dir, saved string
	storage    storage
	// clock is nil if the node has no adjustable clock. Guarded by Cluster.mu.
	clock *skew.Clock
	// upgraded is set if the node's next start uses the newer binary. Guarded by Cluster.mu.
	upgraded bool
	// zone is the member whose clock a mirror shares. It is nil for all other nodes.
	zone *node
	// known has the addresses with which a mirror was last started. Guarded by Cluster.mu.
	known []string
	// spare is set if the node is not an initial member. It does not change.
	spare bool
	// dismissed is set if the node has been or may be removed from the cluster, and joins if it
	// starts with --join. Guarded by Cluster.mu.
	dismissed, joins bool
	// moved is the node's new address after Move. Guarded by Cluster.mu.
	moved string
	// process is nil while the node is stopped, and starts counts its processes. predecessor is a
	// previous process that is still shutting down. All are guarded by Cluster.mu.
	process, predecessor *process
	starts               int
}

// New creates the nodes' network and data directories, but starts no node. The caller must call
// Close.
func New(config Config) (*Cluster, error) {
	if err := config.validate(); err != nil {
		return nil, err
	}
	c := &Cluster{config: config}
	dir, err := filepath.Abs(config.Dir)
	if err != nil {
		return nil, err
	}
	for i, id := range ids(config.Count + config.Spares) {
		spare := i >= config.Count
		n := &node{id: id, dir: filepath.Join(dir, id), log: filepath.Join(dir, id+".log"), upgraded: spare || config.Former == "", spare: spare, joins: spare}
		if err := os.Mkdir(n.dir, 0o755); err != nil {
			return nil, err
		}
		c.nodes = append(c.nodes, n)
	}
	for i := range config.Mirrors {
		id := fmt.Sprint("m", i+1)
		zone := c.nodes[slices.Index(c.IDs(), nemesis.ZoneOf(i, c.IDs()))]
		c.mirrors = append(c.mirrors, &node{id: id, log: filepath.Join(dir, id+".log"), upgraded: true, zone: zone})
	}
	if err := c.setUp(); err != nil {
		return nil, errors.Join(err, c.tearDown())
	}
	return c, nil
}

// Network returns the network of all nodes, including the spares. The cluster closes it.
func (c *Cluster) Network() network.Network { return c.network }

// Links returns the links between the nodes of IDs. Those to the spares never fail.
func (c *Cluster) Links() nemesis.Links { return c.ZonedLinks() }

// ZonedLinks is like Links, for faults that also need the links of the mirrors, which share those
// of the members.
func (c *Cluster) ZonedLinks() *nemesis.ZonedLinks {
	return nemesis.NewZonedLinks(c.network, c.IDs(), c.Mirrors())
}

// Connected describes the network mode and why it was chosen.
func (c *Cluster) Connected() string { return c.connected }

// setUp creates the network, disks, clocks and launcher.
func (c *Cluster) setUp() (err error) {
	way := cmp.Or(c.config.Network, network.Plain)
	if c.network, c.connected, err = network.Open(way, append(ids(len(c.nodes)), c.Mirrors()...), c.config.Seed); err != nil {
		return err
	}
	if err := errors.Join(c.makeDisks(), c.makeClocks(), c.makePipes(), c.chooseCouchPorts()); err != nil {
		return err
	}
	c.launcher, err = thread.Start(func() error {
		if c.room == nil {
			return nil
		}
		return c.room.Enter() // the nodes inherit the mount namespace
	})
	return err
}

// IDs returns the IDs of all nodes except the spares and the mirrors, in order.
func (c *Cluster) IDs() []string { return ids(c.config.Count) }

// Addresses returns a new map with the base URL of each node of IDs and Mirrors.
func (c *Cluster) Addresses() map[string]string {
	addresses := map[string]string{}
	for _, id := range append(c.IDs(), c.Mirrors()...) {
		addresses[id] = "http://" + c.network.Place(id).HTTP
	}
	return addresses
}

// Running reports whether the node has a process that is not paused.
func (c *Cluster) Running(id string) (running bool) {
	c.read(id, func(n *node) { running = n.process != nil && !n.process.paused })
	return running
}

// Starts returns how often the node has been started, which identifies its process. It returns 0
// while a previous process is still shutting down, because either process may respond.
func (c *Cluster) Starts(id string) (starts int) {
	c.read(id, func(n *node) {
		if n.predecessor == nil {
			starts = n.starts
		}
	})
	return starts
}

// Start starts the node unless it has a process. It does not wait for the node to become ready.
func (c *Cluster) Start(id string) error {
	return c.with(id, func(n *node) error {
		if n.process != nil {
			return nil
		}
		return c.spawnLocked(n, n.storage.damaged.Load())
	})
}

// spawnLocked starts a new process. mayRefuse is set if its data directory may be damaged or
// locked.
func (c *Cluster) spawnLocked(n *node, mayRefuse bool) error {
	if c.mu.closed {
		return ErrClosed
	}
	process, err := c.spawn(n)
	if err != nil {
		return err
	}
	process.excuse = NewExcuse(mayRefuse || n.dismissed || c.mu.sparesListed, n.storage.failing.Load())
	n.process = process
	n.starts++
	c.waiting.Go(func() { c.watch(n, process) })
	return nil
}

// watch waits for the process to exit, and records a crash if the exit was unexpected.
func (c *Cluster) watch(n *node, p *process) {
	defer close(p.ended)
	// ProcessState has everything that the error says.
	_ = p.command.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	_ = p.thaw() // the process is gone, so an error has no consequence
	switch p {
	case n.process:
		n.process = nil
	case n.predecessor:
		n.predecessor = nil
	}
	if p.exitedOnFault() && !n.spare {
		c.mu.hindered++
	}
	switch {
	case p.isOutdated() && n.process == nil:
		c.installLocked(n, true)
		// Either the cluster is closed, or the next start reports the same error.
		_ = c.spawnLocked(n, false)
	case !p.expected():
		c.mu.crashes = append(c.mu.crashes, Crash{n.id, time.Now(), p.command.ProcessState.String(), n.log})
	}
}

// Kill sends SIGKILL to the node's processes, including one that is paused or shutting down, and
// waits for them to exit. A process that is blocked on a hung disk cannot exit, so call SetDisk
// first.
func (c *Cluster) Kill(id string) error {
	var killed []*process
	err := c.with(id, func(n *node) error {
		var problems []error
		for _, p := range []*process{n.process, n.predecessor} {
			if p != nil {
				p.killed = true
				killed = append(killed, p)
				problems = append(problems, ignoreEnded(p.command.Process.Kill()))
			}
		}
		return errors.Join(problems...)
	})
	for _, p := range killed {
		<-p.ended
	}
	return err
}

// ignoreEnded drops the error for a process that has already exited.
func ignoreEnded(err error) error {
	if errors.Is(err, os.ErrProcessDone) {
		return nil
	}
	return err
}

// Pause suspends the node's process until Resume. It ignores a stopped node.
func (c *Cluster) Pause(id string) error { return c.signal(id, pause, true) }

// Resume continues a paused process. It ignores a node that is not paused.
func (c *Cluster) Resume(id string) error { return c.signal(id, resume, false) }

func (c *Cluster) signal(id string, send func(*os.Process) error, paused bool) error {
	return c.with(id, func(n *node) error {
		if n.process == nil || n.process.freezer != nil && paused {
			return nil
		}
		if n.process.freezer != nil {
			return n.process.thaw()
		}
		if err := ignoreEnded(send(n.process.command.Process)); err != nil {
			return err
		}
		n.process.paused = paused
		return nil
	})
}

// with calls action on the node with the lock held, and adds the node's ID to its error.
func (c *Cluster) with(id string, action func(*node) error) error {
	n, err := c.node(id)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := action(n); err != nil {
		return fmt.Errorf("node %s: %w", id, err)
	}
	return nil
}

// read calls look on the node with the lock held. It does nothing if the node is unknown.
func (c *Cluster) read(id string, look func(*node)) {
	if n, err := c.node(id); err == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		look(n)
	}
}

func (c *Cluster) node(id string) (*node, error) {
	all := slices.Concat(c.nodes, c.mirrors)
	at := slices.IndexFunc(all, func(n *node) bool { return n.id == id })
	if at < 0 {
		return nil, fmt.Errorf("%w: %q", ErrUnknownNode, id)
	}
	return all[at], nil
}

// Crashes returns the unexpected exits in time order.
func (c *Cluster) Crashes() []Crash {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.mu.crashes)
}

// Close kills all processes and waits for them to exit. It is idempotent, and Start then returns
// ErrClosed. The data directories and logs remain.
func (c *Cluster) Close() error {
	c.mu.Lock()
	closed := c.mu.closed
	c.mu.closed = true
	c.mu.Unlock()
	if closed {
		c.waiting.Wait()
		return nil
	}
	var problems []error
	for _, n := range c.mirrors {
		problems = append(problems, c.Kill(n.id))
	}
	for _, n := range c.nodes {
		// A process that is blocked on its disk cannot be killed.
		problems = append(problems, c.SetDisk(n.id, nemesis.Disk{}), c.Kill(n.id))
	}
	c.waiting.Wait()
	return errors.Join(append(problems, c.tearDown())...)
}

// tearDown undoes setUp. All processes must have exited.
func (c *Cluster) tearDown() error {
	if c.launcher != nil {
		c.launcher.Close()
	}
	problem := errors.Join(c.closeDisks(), c.closeClocks(), c.closePipes())
	if c.network != nil {
		problem = errors.Join(problem, c.network.Close())
	}
	return problem
}
