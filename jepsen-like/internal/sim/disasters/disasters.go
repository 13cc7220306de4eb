package disasters

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/faults/files"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/load/client"
	"example.com/gstate/jepsen-like/internal/sim/ownership"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

// Kind is the kind of run in which HTTP clients continue across recoveries and restores.
// Such a run loses acknowledged writes and skips revisions, which the checkers of a service run forbid.
const Kind = "disasters"

// Play performs a run of Kind.
func Play(t *testing.T, s *world.Simulation) {
	s.PlayWorkload(t, world.WorkloadKind{Load: func() world.Workload { return new(disasters) }, Enough: 60})
}

// disasterPeriod is the default interval between faults. It lets the clients work between two disasters.
const disasterPeriod = 1500 * time.Millisecond

// AddTo adds the kind to the menu. It has no clock faults, because a restore takes its
// revision from the wall clock.
func AddTo(m *swarm.Menu) {
	m.Kinds, m.Named = append(m.Kinds, Kind), append(m.Named, Kind)
	faults := append(slices.Clone(world.BasicFaults), nemesis.PauseName, nemesis.PowerCutName, nemesis.SlowDiskName, nemesis.TransfersName)
	m.Faults[Kind], m.Longest[Kind] = append(faults, FaultNames()...), world.LongestRun
	m.Always = map[string][]string{Kind: {recoverName, restoreFromName, restoreName}}
}

// FaultNames returns the names of the faults that only this kind has.
func FaultNames() (names []string) {
	for _, fault := range new(disasters).faults() {
		names = append(names, fault.Name())
	}
	return names
}

// disasters is the workload of Kind. Its clients send keyed writes, take locks and revert
// documents, all over HTTP, and take IDs through the Go API. Its faults replace the cluster or its state.
//
// Responses are checked twice: against each other when they arrive, and at the end against a replay
// of each cluster's Raft log.
type disasters struct {
	fleet    *world.Fleet
	http     *client.Client
	operator *client.Operator
	store    *backupStore
	// locks is the one-holder checker.
	locks ownership.Checker

	mu struct {
		sync.Mutex
		// eras has one element for each cluster so far.
		eras []*era
		// founder is the member from which the current cluster was recovered, or "".
		founder string
		// newest is the highest revision in any response, and floor is its value at the last loss of a cluster.
		newest, floor uint64
		// requests holds the keyed writes whose first attempt has ended, and keys counts all keys.
		requests []*keyedWrite
		keys     int
		// targets holds revisions at which a document changed, and jumps those of recoveries and restores.
		targets, jumps []uint64
		restores       []liveRestore
		fenced         []fencedWrite
		pastReads      []pastRead
		ids            []issuedID
		// bulkTargets holds the revisions at which bulkPath changed, and bulkSteps counts the attempts.
		bulkTargets []uint64
		bulkSteps   int
		// plainLocks and documentLocks end when a disaster may have removed the locks of that type.
		plainLocks, documentLocks protection
	}
}

// protection is the period in which holders may rely on their locks.
type protection struct {
	ctx context.Context
	end context.CancelFunc
}

func newProtection() protection {
	ctx, end := context.WithCancel(context.Background())
	return protection{ctx, end}
}

// Equip implements equipped.
func (d *disasters) Equip(f *world.Fleet, transport http.RoundTripper) ([]nemesis.Nemesis, error) {
	d.fleet, d.http, d.operator = f, client.New(f.Addresses(), transport), f.Operator(transport)
	f.Run.Period, f.Safety.KeepData = cmp.Or(f.Run.Period, disasterPeriod), true
	d.mu.eras = []*era{{origin: "the first cluster", safety: f.Safety}}
	d.mu.plainLocks, d.mu.documentLocks = newProtection(), newProtection()
	root, err := d.makeDirs()
	if err == nil {
		d.store, err = newBackupStore(f, filepath.Join(root, "backups"))
	}
	return d.faults(), err
}

// makeDirs gives each member a data directory, which a recovery needs, and returns their root. The
// directory is below that of the simulated disk, because a recovery moves the old contents next to it.
func (d *disasters) makeDirs() (root string, err error) {
	f := d.fleet
	if root = f.StoreDir; root != "" {
		err = f.StoreIn(root)
	} else {
		root, f.Dirs = f.T.TempDir(), map[string]string{}
	}
	for _, id := range f.IDs() {
		f.Dirs[id] = filepath.Join(root, id, "data")
		err = errors.Join(err, os.MkdirAll(f.Dirs[id], 0o700), files.Flush(filepath.Dir(f.Dirs[id])))
	}
	return root, err
}

func (d *disasters) Tune(cfg *cluster.Config) {
	if d.fleet.IsMirror(cfg.ID) {
		return
	}
	cfg.Backups = d.store.configOf(cfg.ID)
	d.mu.Lock()
	defer d.mu.Unlock()
	if cfg.ID == d.mu.founder {
		cfg.Peers, cfg.Join = []cluster.Peer{{ID: cfg.ID, Address: cfg.Advertise}}, nil
	}
}

// update calls change with d.mu held.
func (d *disasters) update(change func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	change()
}

// era returns the current cluster.
func (d *disasters) era() *era {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.eras[len(d.mu.eras)-1]
}

func (d *disasters) Step(c *world.Client, n world.Node) {
	switch id, call := n.Status().ID, c.Choose("call", 3, 5, 2, 3, 3, 1, 2, 1, 3, 1); {
	case call == 0:
		d.increment(c, id)
	case call == 1:
		d.repeat(c, id)
	case call == 2:
		d.readCounter(c, id)
	case call == 3:
		d.useLock(c, id)
	case call == 4:
		d.writeDocument(c, id)
	case call == 5 && d.hasBulk() && c.Random.IntN(8) == 0:
		d.changeBulk(c, id)
	case call == 5, call == 6:
		d.revert(c, id)
	case call == 7:
		d.readPast(c, id)
	case call == 8:
		d.takeID(c, n)
	default:
		d.revertIDs(c, id)
	}
}

// ReadBack repeats keyed writes through a node without faults. With the last node, it also checks the
// lock routes and the automatic backups.
func (d *disasters) ReadBack(c *world.Client, n world.Node) {
	for range 10 {
		d.takeID(c, n)
		d.repeat(c, c.Home)
		d.revert(c, c.Home)
	}
	if c.IsLast() {
		d.raceTryLocks(c)
		d.abandonWait(c)
		d.awaitBackup(c)
	}
}

// backupMax is how long a cluster without faults may take to back up a write.
const backupMax = 10 * time.Second

// awaitBackup requires that the cluster still takes backups.
func (d *disasters) awaitBackup(c *world.Client) {
	revision := c.Node(c.Home).Tree().Revision()
	if !world.Eventually(backupMax, func() bool { return d.store.newestVerified() >= revision }) {
		c.Violate("automatic backups continue after a recovery or restore", "%s has not backed up revision %d within %v; its problem is %q",
			d.era().origin, revision, backupMax, c.Node(c.AwaitLeader()).Status().Backup.Problem)
	}
}

// record adds a line to the trace.
func (d *disasters) record(format string, args ...any) {
	if log := d.fleet.Log; log != nil {
		fmt.Fprintln(log, "at", d.fleet.Clock(), fmt.Sprintf(format, args...))
	}
}
