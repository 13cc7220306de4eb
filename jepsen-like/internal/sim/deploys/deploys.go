package deploys

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// Kind is the kind of run in which members take snapshots as they stop.
const Kind = "deploys"

const (
	// rounds covers rolling and simultaneous stops, each with and without power cuts.
	rounds = 4
	// Each round has enough writes for a snapshot to pay on the slowest healthy disk.
	writers, writesEach, valueBytes = 100, 36, 512
	// cutWithin is about the time from the creation of a snapshot until the log is closed.
	cutWithin = 30 * time.Millisecond
)

const losesNothing = "a graceful stop loses nothing, even if it is interrupted"

// AddTo adds the kind as one that only a flag selects, so that other seeds keep their runs.
func AddTo(m *swarm.Menu) {
	m.Kinds, m.Named = append(m.Kinds, Kind), append(m.Named, Kind)
	m.Faults[Kind], m.Longest[Kind] = []string{swarm.None}, world.LongestRun
}

// scenario is a run of Kind.
type scenario struct {
	*world.Fleet
	// acknowledged has the revisions of each writer's writes.
	acknowledged [writers][]uint64
	// snapshots counts the stops that have completed a snapshot, and cuts those that lost power after they had begun one.
	snapshots, cuts int
}

// Play performs a run of Kind. Only a run with simulated disks has power cuts.
func Play(t *testing.T, s *world.Simulation) {
	run := s.Run
	run.Mirrors, run.SnapshotEntries = 0, 0 // only the stops take snapshots
	s.InBubble(t, func(t *testing.T) {
		w := s.NewWorld(t, run, s.Bug, func(cfg *cluster.Config) { cfg.ServeWithoutQuorum = run.Seed%2 == 0 })
		d := &scenario{Fleet: world.NewFleet(w)}
		if err := errors.Join(d.play(), d.Close()); err != nil {
			t.Errorf("the harness failed: %v", err)
		}
		d.ReportCrashes()
		fmt.Fprintln(s.Trace, w.Findings(), d.snapshots, d.cuts)
		s.AddRaftViolations(w)
		s.Add(Kind, world.DistinctFirst(w.Findings())...)
		if d.snapshots == 0 || d.cuts == 0 && d.StoreDir != "" {
			s.Void("the stops did not include both a complete and an interrupted snapshot")
		}
	})
}

func (d *scenario) play() error {
	if d.StoreDir != "" {
		if err := d.StoreIn(d.StoreDir); err != nil {
			return err
		}
	}
	if err := d.Each(d.IDs(), d.Start); err != nil || !d.AwaitAllReady() {
		return err
	}
	for _, round := range d.Random.Perm(rounds) {
		if err := d.write(); err != nil {
			return err
		}
		together, cut := 1, round%2 == 1 && d.StoreDir != ""
		if round >= rounds/2 {
			together = len(d.IDs())
		}
		for group := range slices.Chunk(d.IDs(), together) {
			for _, id := range group {
				if err := d.stop(id, cut); err != nil {
					return err
				}
			}
			if err := d.Each(group, d.Start); err != nil || !d.AwaitAllReady() {
				return err
			}
		}
		for _, id := range d.IDs() {
			d.check(id)
		}
		d.CheckTrees()
	}
	return nil
}

func pathOf(writer int) tree.Path { return tree.Path{"texts", fmt.Sprint("w", writer)} }

func valueOf(write int) string { return fmt.Sprint(strings.Repeat("x", valueBytes), write) }

// write has each writer overwrite its own item.
func (d *scenario) write() error {
	var all sync.WaitGroup
	var errs [writers]error
	for writer := range writers {
		node, own := d.Node(d.IDs()[writer%len(d.IDs())]), &d.acknowledged[writer]
		all.Go(func() {
			for i := 0; i < writesEach && errs[writer] == nil; i++ {
				var revision uint64
				revision, errs[writer] = node.Put(d.T.Context(), pathOf(writer), valueOf(len(*own)))
				*own = append(*own, revision)
			}
		})
	}
	all.Wait()
	return errors.Join(errs[:]...)
}

// stop shuts a member down. With cut, its disk loses power soon after a snapshot has begun.
func (d *scenario) stop(id string, cut bool) error {
	node := d.Node(id)
	before, ended := node.Status().SnapshotIndex, make(chan error, 1)
	go func() { ended <- d.End(id) }()
	for ; cut && len(ended) == 0; time.Sleep(100 * time.Microsecond) {
		if unfinished, _ := filepath.Glob(filepath.Join(d.Dirs[id], "snapshots", "*-*.tmp")); len(unfinished) == 0 {
			continue
		}
		time.Sleep(time.Duration(d.Random.Int64N(int64(cutWithin))))
		if d.Stores[id].Cut(); len(ended) == 0 {
			d.cuts++
		}
		err := <-ended
		_, lost := d.Stores[id].Restore()
		return errors.Join(err, lost)
	}
	err := <-ended
	if node.Status().SnapshotIndex > before {
		d.snapshots++
	}
	return err
}

// check requires that a member has each writer's last value, and can replay all writes of one writer.
func (d *scenario) check(id string) {
	ctx, cancel := context.WithTimeout(d.T.Context(), time.Minute)
	defer cancel()
	state, err := d.Node(id).Read(ctx)
	if err != nil {
		d.Find("%s serves no read after its restart: %v", id, err)
		return
	}
	for writer, revisions := range d.acknowledged {
		if item, _ := state.Get(pathOf(writer)); item.Value().Str() != valueOf(len(revisions)-1) {
			d.Violate(losesNothing, "%s lacks the last write to %v", id, pathOf(writer))
		}
	}
	writer := d.Random.IntN(writers)
	want := d.acknowledged[writer]
	got := []uint64{want[0]}
	for event, err := range d.Node(id).Watch(ctx, tree.Subtree(pathOf(writer)), cluster.EveryChange(), cluster.Since(want[0])) {
		if err != nil || event.Synced {
			break
		}
		got = append(got, event.Revision)
	}
	if !slices.Equal(got, want) {
		d.Violate(losesNothing, "%s replays the revisions %v of %v, want %v", id, got, pathOf(writer), want)
	}
}
