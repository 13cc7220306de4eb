package visibility

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// Kind is the kind of run that has the Workload.
const Kind = "visibility"

// Period is the default interval between faults.
const Period = 700 * time.Millisecond

// The guarantees that findings name.
const (
	includesShown = "a linearizable read includes what any node has shown"
	keepsWrites   = "an acknowledged write stays at its revision"
)

// AddFaultsTo adds the faults of Kind. The menu must have its map Always.
func AddFaultsTo(m *swarm.Menu) {
	m.Always[Kind] = []string{unevenLatencyName, nemesis.PowerCutName, nemesis.PartitionOneWayName, nemesis.DemotionName}
	m.Faults[Kind] = slices.Concat(m.Always[Kind], []string{
		nemesis.RestartName, nemesis.PowerCutAllName, nemesis.TransfersName, nemesis.ReplacementName, nemesis.GrowthName,
		nemesis.DiskLossName, nemesis.PartitionBridgeName, nemesis.LostRepliesName, nemesis.DeceptionName,
	})
}

// Workload inserts items, and compares each read with what the nodes had shown before it.
type Workload struct {
	mu struct {
		sync.Mutex
		// written has the acknowledged writes, in the order of their acknowledgements.
		written []write
		// reads counts the checked reads, and behind those whose node lacked a shown write when they began.
		reads, behind int
	}
}

type write struct {
	path     tree.Path
	revision uint64
}

// Equip implements world.Equipped.
func (*Workload) Equip(f *world.Fleet, _ http.RoundTripper) ([]nemesis.Nemesis, error) {
	own := []nemesis.Nemesis{unevenLatency{f}}
	return own, f.StoreFor(append(world.DiskFaults(f), own...))
}

// Step implements world.Workload.
func (w *Workload) Step(c *world.Client, n world.Node) {
	ctx, cancel := context.WithTimeout(context.Background(), c.UpTo(time.Second))
	defer cancel()
	switch c.Choose("call", 2, 2, 3, 2, 1) {
	case 0:
		w.write(ctx, c, n)
	case 1: // the writer's node may be the only one that knows of the commit
		w.write(ctx, c, n)
		other := c.AnyNode()
		if other != nil {
			w.read(ctx, c, other, 0)
		}
	case 2:
		w.read(ctx, c, n, 0)
	case 3: // reads just after any node has shown a new write
		for before := c.Shown(); c.Shown() == before; {
			if !world.Sleep(ctx, 2*time.Millisecond) {
				return
			}
		}
		w.read(ctx, c, n, 0)
	default:
		w.read(ctx, c, n, c.UpTo(50*time.Millisecond))
	}
}

func (w *Workload) write(ctx context.Context, c *world.Client, n world.Node) {
	path := tree.Path{Kind, strconv.FormatInt(c.Now(), 10)}
	result, err := n.Apply(ctx, cluster.Insert(path, true))
	if err != nil {
		expect(c, err)
		return
	}
	made := write{path, result.Revision}
	made.checkIn(c, n, n.Tree())
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.written = append(w.mu.written, made)
}

// checkedWrites is how many of the last acknowledged writes each read looks up. ReadBack looks up all.
const checkedWrites = 8

// read calls Read. If staleness is not 0, it instead waits that long and calls ReadWithin.
func (w *Workload) read(ctx context.Context, c *world.Client, n world.Node, staleness time.Duration) {
	written, shown := w.written(), c.Shown()
	behind := n.Tree().Revision() < shown
	call := n.Read
	if staleness > 0 {
		time.Sleep(staleness)
		call = func(ctx context.Context) (*tree.Tree, error) { return n.ReadWithin(ctx, staleness) }
	}
	state, err := call(ctx)
	if err != nil {
		expect(c, err)
		return
	}
	if state.Revision() < shown {
		c.Violate(includesShown, "a read on %s with a staleness of %v returned revision %d; want at least %d", n.Status().ID, staleness, state.Revision(), shown)
		return
	}
	for _, made := range written[max(0, len(written)-checkedWrites):] {
		made.checkIn(c, n, state)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.reads++
	if behind {
		w.mu.behind++
	}
}

func (w *Workload) written() []write {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.written
}

func (made write) checkIn(c *world.Client, n world.Node, state *tree.Tree) {
	item, found := state.Get(made.path)
	if !found || item.Created() != made.revision {
		c.Violate(keepsWrites, "%s has %v%s at revision %d; want it created at %d", n.Status().ID, made.path, world.DescribeItem(item), state.Revision(), made.revision)
	}
}

// expect reports an error that no fault explains.
func expect(c *world.Client, err error) {
	if !world.Expected(err) {
		c.Find("a call failed unexpectedly: %v", err)
	}
}

// ReadBack implements world.Workload.
func (w *Workload) ReadBack(c *world.Client, n world.Node) {
	for _, made := range w.written() {
		made.checkIn(c, n, n.Tree())
	}
}

// Coverage implements world.Covered.
func (w *Workload) Coverage() (summary string, enough bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return fmt.Sprintf("%d writes; %d of %d reads began on a node that lacked a shown write", len(w.mu.written), w.mu.behind, w.mu.reads), w.mu.behind > 0
}

// Check implements world.Workload. The clients have already reported their findings.
func (w *Workload) Check() (findings []string, done int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return nil, len(w.mu.written) + w.mu.reads
}
