package disasters

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/check/raftcheck"
	"example.com/gstate/jepsen-like/internal/faults/files"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

// The names of the faults that only Kind has.
const (
	recoverName         = "recover"
	restoreName         = "restore"
	restoreFromName     = "restore-from"
	storeOutageName     = "store-outage"
	storeUnmountedName  = "store-unmounted"
	storeParentName     = "store-parent"
	storeUnverifiedName = "store-unverified"
)

// rebuildMax is how long an operator's procedure may take while the network has faults.
const rebuildMax = time.Minute

// faults returns the workload's own faults. Each fault of the store is followed by an automatic restore.
func (d *disasters) faults() []nemesis.Nemesis {
	return []nemesis.Nemesis{
		disaster{recoverName, d.loseQuorum, d.recoverSurvivor},
		disaster{restoreName, nil, d.restoreLive},
		d.totalLoss(restoreFromName, nil),
		d.totalLoss(storeOutageName, func(nemesis.Target) error {
			d.store.update(func() { d.store.mu.down = true })
			return nil
		}),
		d.totalLoss(storeUnmountedName, func(target nemesis.Target) error { return d.store.unmount(target.Node) }),
		d.totalLoss(storeParentName, func(nemesis.Target) error {
			for _, id := range d.fleet.IDs() {
				d.store.nameParent(id)
			}
			return nil
		}),
		d.totalLoss(storeUnverifiedName, d.stallUpload),
	}
}

// disaster is a fault that an operator ends. It implements nemesis.Nemesis.
type disaster struct {
	name string
	// strike, if not nil, begins the fault.
	strike func(nemesis.Target) error
	// repair returns when the cluster works again.
	repair func(nemesis.Target) (effect string, err error)
}

func (f disaster) Name() string       { return f.name }
func (f disaster) Kind() nemesis.Kind { return nemesis.Node }
func (f disaster) Available() error   { return nil }

// Lasts is longer than any request is in transit, so that no first attempt reaches the next cluster.
func (f disaster) Lasts(time.Duration) (least, most time.Duration) {
	return 100 * time.Millisecond, 400 * time.Millisecond
}

func (f disaster) Start(target nemesis.Target) (string, error) {
	if f.strike == nil {
		return "", nil
	}
	return "", f.strike(target)
}

func (f disaster) Stop(target nemesis.Target) (string, error) { return f.repair(target) }

// Heal does nothing, because the schedule calls Stop even at the end of the run.
func (f disaster) Heal() error { return nil }

// loseCluster kills all nodes, and begins the era of the cluster that will replace them.
func (d *disasters) loseCluster(next *era) error {
	f := d.fleet
	d.update(func() {
		d.mu.plainLocks.end()
		d.mu.documentLocks.end()
	})
	err := f.Each(f.NodeIDs(), f.Kill)
	f.ForgetRaftHistory()
	f.Safety.KeepData, next.safety = true, f.Safety
	d.update(func() {
		d.mu.eras, d.mu.floor, d.mu.founder = append(d.mu.eras, next), d.mu.newest, ""
		d.mu.plainLocks, d.mu.documentLocks = newProtection(), newProtection()
	})
	return err
}

// wipe empties a stopped member's data directory, and decides whether it then joins or bootstraps.
func (d *disasters) wipe(id string, joins bool) error {
	f := d.fleet
	f.SetJoins(id, joins)
	return errors.Join(os.RemoveAll(f.Dirs[id]), os.Mkdir(f.Dirs[id], 0o700), files.Flush(f.Dirs[id]+"/.."))
}

// loseQuorum leaves one member's data. The survivor is not the previous one, which would have to
// rename the cluster.
func (d *disasters) loseQuorum(target nemesis.Target) error {
	f, next := d.fleet, &era{survivor: target.Node}
	if next.survivor == d.era().survivor {
		next.survivor = f.Others(next.survivor)[0]
	}
	next.origin = "the cluster that was recovered from " + next.survivor
	if n := f.Node(next.survivor); n != nil {
		next.applied = n.Tree().Revision()
	}
	f.SetJoins(next.survivor, false)
	return errors.Join(d.loseCluster(next), f.Each(f.Others(next.survivor), func(id string) error { return d.wipe(id, true) }))
}

// recoverSurvivor follows the runbook: it recovers the survivor, and joins and promotes the other members.
func (d *disasters) recoverSurvivor(target nemesis.Target) (string, error) {
	f, survivor := d.fleet, d.era().survivor
	if d.store.newestVerified() > 0 && d.hasNoData(survivor) {
		return "restored, because " + survivor + " has no data", d.restoreInstead(target)
	}
	ctx, cancel := context.WithTimeout(context.Background(), rebuildMax)
	defer cancel()
	leave := f.Enter(survivor)
	recovery, err := cluster.Recover(ctx, f.Config(survivor), false)
	leave()
	if err != nil {
		return "", fmt.Errorf("recovering %s: %w", survivor, err)
	}
	d.update(func() { d.mu.founder = survivor })
	if err := errors.Join(os.RemoveAll(recovery.Former), f.Start(survivor)); err != nil {
		return "", err
	}
	d.noteJump()
	if err := f.Each(append(f.Others(survivor), f.MirrorIDs...), f.Start); err != nil {
		return "", err
	}
	for _, id := range f.Others(survivor) {
		if !world.Eventually(rebuildMax, func() bool { return f.Running(id) && d.operator.Promote(id) == nil }) {
			f.Violate("a recovered cluster grows again", "%s is no voter after %v: %v", id, rebuildMax, d.operator.Promote(id))
		}
	}
	return "recovered " + survivor, nil
}

// hasNoData reports whether a stopped member has stored none of its cluster's writes, as happens if it
// was cut off since the bootstrap.
func (d *disasters) hasNoData(id string) bool {
	defer d.fleet.Enter(id)()
	cfg := d.fleet.Config(id)
	found, err := cluster.Inspect(cfg.Dir, cfg.Storage, nil)
	return err == nil && found.Tree != nil && found.Tree.Revision() == 0
}

// restoreInstead gives up a survivor without data, as the runbook says. A cluster that was recovered from
// it would be empty, and would rightly refuse to add its backups to those that hold the data.
func (d *disasters) restoreInstead(target nemesis.Target) error {
	next := &era{origin: "the cluster that was restored in place of " + d.era().survivor, safety: d.era().safety, restorable: d.store.restorable()}
	d.update(func() { d.mu.eras[len(d.mu.eras)-1] = next })
	if err := d.fleet.Each(d.fleet.IDs(), func(id string) error { return d.wipe(id, false) }); err != nil {
		return err
	}
	return d.restartEmpty(target, false)
}

// totalLoss returns the fault that loses all disks, after which the members restart with their
// unchanged configuration. prepare, if not nil, first injects a fault of the store.
func (d *disasters) totalLoss(name string, prepare func(nemesis.Target) error) disaster {
	var struck bool
	strike := func(target nemesis.Target) (err error) {
		// Without a backup, the new cluster would rightly start empty.
		if struck = d.store.newestVerified() > 0; !struck {
			return nil
		}
		if prepare != nil {
			err = prepare(target)
		}
		next := &era{origin: fmt.Sprintf("the cluster that started after %s at %v", name, d.fleet.Clock().Round(time.Millisecond))}
		err = errors.Join(err, d.loseCluster(next), d.fleet.Each(d.fleet.IDs(), func(id string) error { return d.wipe(id, false) }))
		next.restorable = d.store.restorable()
		d.store.update(func() { d.store.mu.stalls, d.store.mu.stalled = false, false })
		return err
	}
	return disaster{name, strike, func(target nemesis.Target) (string, error) {
		if !struck {
			return "", nil
		}
		return "restored", d.restartEmpty(target, prepare != nil)
	}}
}

// stallUpload waits until a backup lacks only its checksum.
func (d *disasters) stallUpload(nemesis.Target) error {
	d.store.update(func() { d.store.mu.stalls = true })
	world.Eventually(5*backupEvery, func() (stalled bool) {
		d.store.update(func() { stalled = d.store.mu.stalled })
		return stalled
	})
	return nil
}

// restartEmpty starts all nodes and waits for the automatic restore. If the store has a fault, the
// operator corrects that only after the new cluster has had the time to elect a leader.
func (d *disasters) restartEmpty(target nemesis.Target, storeHasFault bool) error {
	f := d.fleet
	if err := f.Each(f.NodeIDs(), f.Start); err != nil {
		return err
	}
	if storeHasFault {
		time.Sleep(time.Second + time.Duration(target.Random.Int64N(int64(time.Second))))
	}
	d.store.update(func() { d.store.mu.down = false })
	for _, id := range f.IDs() {
		if d.store.correct(id) {
			if err := errors.Join(f.Kill(id), f.Start(id)); err != nil {
				return err
			}
		}
	}
	hasData := func(id string) bool {
		n := f.Node(id)
		return n != nil && n.Tree().Revision() > 0
	}
	if !world.Eventually(rebuildMax, func() bool { return slices.ContainsFunc(f.IDs(), hasData) }) {
		f.Violate("an automatic restore finishes once the store is right", "%s has no data after %v", d.era().origin, rebuildMax)
	}
	d.noteJump()
	return nil
}

// noteJump tells the clients the first revision of the current cluster.
func (d *disasters) noteJump() {
	if past, err := replayLog(d.era().safety.Log(committedLog)); err == nil && len(past) > 1 {
		d.update(func() { d.mu.jumps = append(d.mu.jumps, past[1].Revision()) })
	}
}

// liveRestore is an acknowledged restore into a running cluster.
type liveRestore struct {
	backup   savedBackup
	revision uint64
}

// restoreLive restores a recent backup into the running cluster. The backup's data may replace the
// locks inside documents, but the other locks must keep their holders.
func (d *disasters) restoreLive(target nemesis.Target) (string, error) {
	f, backups := d.fleet, d.store.backups()
	n := f.Node(target.Node)
	if n == nil || len(backups) == 0 {
		return "", nil
	}
	b := backups[len(backups)-1-target.Random.IntN(min(len(backups), 2*keptBackups))]
	d.update(func() { d.mu.documentLocks.end() })
	ctx, cancel := context.WithTimeout(context.Background(), rebuildMax)
	defer cancel()
	defer f.Enter(target.Node)()
	revision, err := n.Restore(ctx, b.Backup, nil)
	superseded := d.hasBulk() && errors.Is(err, cluster.ErrConflict) // by a large revert
	if errors.Is(err, cluster.ErrOutcomeUnknown) || err != nil && !world.Expected(err) && !superseded && !errors.Is(err, cluster.ErrNotReady) {
		f.Violate("a restore finishes", "restoring %v through %s failed: %v", b, target.Node, err)
	}
	d.update(func() {
		if d.mu.documentLocks = newProtection(); err == nil {
			d.mu.restores, d.mu.jumps = append(d.mu.restores, liveRestore{b, revision}), append(d.mu.jumps, revision)
		}
	})
	if err != nil {
		return "", nil
	}
	return fmt.Sprint("restored ", b), nil
}

// era is the life of one cluster, from its bootstrap to its loss.
type era struct {
	// origin names the cluster in findings.
	origin string
	// safety has the cluster's Raft logs.
	safety *raftcheck.Checker
	// survivor is the member from which the cluster was recovered, or "". applied is a revision that
	// the survivor had reached.
	survivor string
	applied  uint64
	// restorable lists the backups with which a cluster that was not recovered may begin.
	restorable []savedBackup
	// past is set by Check.
	past timeline
}
