package storage

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// runWithHistory runs test on n members whose history survives a restart. "a" is the leader.
func runWithHistory(t *testing.T, n int, tune func(*cluster.Config), test func(t *testing.T, v *testcluster.Virtual)) {
	testcluster.Run(t, 0, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.Peers = testcluster.New(t, n, nil).Peers
		for _, peer := range v.Peers {
			v.Disk(peer.ID).History = new(cluster.MemoryHistory)
		}
		v.StartAll()
		v.LeadBy("a")
		test(t, v)
	})
}

// writeLongLog overwrites a small state until a snapshot at shutdown pays.
func writeLongLog(t *testing.T, node *cluster.Node) {
	var writers sync.WaitGroup
	for writer := range 100 {
		writers.Go(func() {
			for i := range 25 {
				if _, err := node.Put(t.Context(), tree.Path{"texts", fmt.Sprint("k", writer)}, fmt.Sprint(strings.Repeat("x", 512), i)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	writers.Wait()
	time.Sleep(time.Second) // the followers apply the writes
}

// shutdownSnapshots shuts a member down, and reports whether it has taken a snapshot.
func shutdownSnapshots(ctx context.Context, v *testcluster.Virtual, id string) bool {
	node := v.Take(id)
	before := node.Status().SnapshotIndex
	if err := errors.Join(node.Shutdown(ctx), node.Err()); err != nil {
		v.T.Errorf("shutdown of %s: %v", id, err)
	}
	return node.Status().SnapshotIndex > before
}

func restartFromSnapshot(t *testing.T, v *testcluster.Virtual, id string) *cluster.Node {
	t.Helper()
	want := v.Node(id).Tree()
	if !shutdownSnapshots(t.Context(), v, id) {
		t.Fatalf("%s took no snapshot", id)
	}
	return startWithTree(t, v, id, want)
}

func startWithTree(t *testing.T, v *testcluster.Virtual, id string, want *tree.Tree) *cluster.Node {
	t.Helper()
	node := v.Start(id)
	if got := scenarios.Must(node.Read(testcluster.Within(t, time.Minute))); got.Digest() != want.Digest() {
		t.Fatalf("%s has another tree after its restart: revision %d, want %d", id, got.Revision(), want.Revision())
	}
	return node
}

func TestShutdownSnapshotsKeepTheHistory(t *testing.T) {
	tier.Long(t)
	onDisk, _ := scenarios.OnDisk(t)
	runWithHistory(t, 3, onDisk, func(t *testing.T, v *testcluster.Virtual) {
		since, orders := scenarios.WriteOrders(t, v.Node("a"))
		earlier := v.Node("a").Tree()
		writeLongLog(t, v.Node("a"))
		for _, id := range []string{"a", "b", "c"} {
			restartFromSnapshot(t, v, id)
		}
		for id, node := range v.Nodes {
			scenarios.ExpectOrders(t, node, since, orders)
			if got := scenarios.Must(node.TreeAt(t.Context(), earlier.Revision())); !got.Root().Value().Equal(earlier.Root().Value()) {
				t.Errorf("%s has another tree at revision %d", id, earlier.Revision())
			}
		}
		if shutdownSnapshots(t.Context(), v, "a") {
			t.Error("a second shutdown took a snapshot of a short log")
		}
	})
}

func TestShutdownSkipsTheSnapshot(t *testing.T) {
	tier.Long(t)
	withFree := func(free uint64) func(*cluster.Config) {
		return func(cfg *cluster.Config) { scenarios.MeasureDiskBy(cfg, func() uint64 { return free }) }
	}
	for name, c := range map[string]struct {
		tune  func(*cluster.Config)
		flush time.Duration
	}{
		"without a history":        {tune: scenarios.NoHistory},
		"with a short history":     {tune: func(cfg *cluster.Config) { cfg.HistoryBytes = cluster.MinHistoryBytes }},
		"after a regular snapshot": {tune: func(cfg *cluster.Config) { cfg.SnapshotBytes = 1 << 20 }},
		"on a low disk":            {tune: withFree(cluster.DefaultDiskLow - 1)},
		"on a nearly low disk":     {tune: withFree(cluster.DefaultDiskLow + 1000)},
		"on a slow disk":           {flush: 100 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			runWithHistory(t, 1, c.tune, func(t *testing.T, v *testcluster.Virtual) {
				v.Disk("a").SetFlush(c.flush)
				since, orders := scenarios.WriteOrders(t, v.Node("a"))
				writeLongLog(t, v.Node("a"))
				time.Sleep(time.Minute)
				want := v.Node("a").Tree()
				if shutdownSnapshots(t.Context(), v, "a") {
					t.Error("the member took a snapshot")
				}
				scenarios.ExpectOrders(t, startWithTree(t, v, "a", want), since, orders)
			})
		})
	}
}

func TestHastyStopsTakeNoSnapshot(t *testing.T) {
	runWithHistory(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		writeLongLog(t, v.Node("a"))
		want := v.Node("a").Tree()
		for _, timeout := range []time.Duration{0, time.Microsecond} {
			shutdownSnapshots(testcluster.Within(t, timeout), v, "a")
			startWithTree(t, v, "a", want)
		}
		if v.Stop("a"); len(v.Disk("a").Snapshots()) > 0 {
			t.Fatal("the member took a snapshot")
		}
		startWithTree(t, v, "a", want)
		restartFromSnapshot(t, v, "a") // the replayed log counts
	})
}

func TestShutdownTakesNoSnapshotOfUnconfirmedEntries(t *testing.T) {
	runWithHistory(t, 3, func(cfg *cluster.Config) { cfg.ServeWithoutQuorum = true }, func(t *testing.T, v *testcluster.Virtual) {
		writeLongLog(t, v.Node("a"))
		want := v.Node("a").Tree()
		if !shutdownSnapshots(t.Context(), v, "b") {
			t.Error("b took no snapshot of confirmed entries")
		}
		v.StopAll()
		for _, id := range []string{"a", "b"} {
			if got := scenarios.Must(v.Start(id).ReadLocal()); got.Digest() != want.Digest() {
				t.Errorf("%s serves revision %d, want %d", id, got.Revision(), want.Revision())
			}
			if shutdownSnapshots(t.Context(), v, id) {
				t.Errorf("%s took a snapshot without a quorum", id)
			}
		}
	})
}

// hookedSnapshots calls write before the first write of a snapshot.
type hookedSnapshots struct {
	raft.SnapshotStore
	write func() error
}

func (s hookedSnapshots) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, transport raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(version, index, term, members, membersIndex, transport)
	return hookedSink{sink, sync.OnceValue(s.write)}, err
}

type hookedSink struct {
	raft.SnapshotSink
	write func() error
}

func (s hookedSink) Write(data []byte) (int, error) {
	if err := s.write(); err != nil {
		return 0, err
	}
	return s.SnapshotSink.Write(data)
}

// duringSnapshots restarts "a" as the leader, with a hook in its snapshots.
func duringSnapshots(v *testcluster.Virtual, write func() error) *cluster.Node {
	v.Stop("a")
	v.Disk("a").WrapSnapshots = func(store raft.SnapshotStore) raft.SnapshotStore { return hookedSnapshots{store, write} }
	node := v.Start("a")
	v.LeadBy("a")
	return node
}

func TestInterruptedShutdownSnapshotLosesNothing(t *testing.T) {
	tier.Long(t)
	type stop struct {
		*testcluster.Virtual
		cancel func()
	}
	for name, c := range map[string]struct {
		timeout, stall, within time.Duration
		meanwhile              func(stop)
		err                    error
	}{
		"hung disk":               {timeout: 2 * time.Second, stall: time.Minute, within: 2 * time.Second},
		"hung disk, no deadline":  {stall: time.Minute, within: 8 * time.Second},
		"slow disk":               {timeout: 8 * time.Second, stall: 4500 * time.Millisecond, within: 5 * time.Second},
		"failed write":            {err: errors.New("no space left"), within: time.Second},
		"canceled":                {stall: time.Millisecond, within: time.Second, meanwhile: func(s stop) { s.cancel() }},
		"canceled on a hung disk": {stall: time.Minute, within: 200 * time.Millisecond, meanwhile: func(s stop) { s.cancel() }},
		"closed":                  {stall: time.Millisecond, within: time.Second, meanwhile: func(s stop) { go s.Node("a").Close() }},
		"killed":                  {within: time.Second, meanwhile: func(s stop) { s.Kill("a") }},
		"second shutdown": {stall: 2 * time.Millisecond, within: time.Second, meanwhile: func(s stop) {
			go s.Node("a").Shutdown(testcluster.Within(s.T, time.Millisecond))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			runWithHistory(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				begun := make(chan struct{}, 1)
				node := duringSnapshots(v, func() error {
					if begun <- struct{}{}; c.meanwhile != nil {
						c.meanwhile(stop{v, cancel})
					}
					time.Sleep(c.stall)
					return c.err
				})
				writeLongLog(t, node)
				if c.timeout > 0 {
					ctx = testcluster.Within(t, c.timeout)
				}
				began := time.Now()
				if err := errors.Join(node.Shutdown(ctx), node.Err()); err != nil || time.Since(began) >= c.within {
					t.Errorf("Shutdown returned %v after %v, want nil within %v", err, time.Since(began), c.within)
				}
				time.Sleep(c.stall + time.Second)
				if stored := len(v.Disk("a").Snapshots()); len(begun) != 1 || stored != 0 {
					t.Errorf("%d snapshots were begun and %d stored, want 1 and 0", len(begun), stored)
				}
				startWithTree(t, v, "a", node.Tree())
			})
		})
	}
}

func TestNobodyWaitsForAShutdownSnapshot(t *testing.T) {
	runWithHistory(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		var node *cluster.Node
		path := tree.Path{"owner"}
		node = duringSnapshots(v, func() error {
			ctx := testcluster.Within(t, 100*time.Millisecond)
			if _, err := v.Node("b").Put(ctx, tree.Path{"other"}, 1); err != nil {
				t.Errorf("a write on another member: %v", err)
			}
			if _, found := v.Node("b").Tree().Get(path); found {
				t.Error("the ephemeral item still exists")
			}
			if _, err := node.Read(ctx); !errors.Is(err, cluster.ErrClosed) || node.Status().Ready {
				t.Errorf("a read on the stopping member: %v; ready: %t", err, node.Status().Ready)
			}
			return nil
		})
		v.MustApply("a", cluster.Put(path, "a"), cluster.Ephemeral(path, time.Minute))
		writeLongLog(t, node)
		if !shutdownSnapshots(t.Context(), v, "a") {
			t.Error("the leader took no snapshot")
		}
	})
}

func TestShutdownSnapshotsKeepTheLogSinceThePreviousOne(t *testing.T) {
	runWithHistory(t, 1, func(cfg *cluster.Config) { cfg.TrailingLogs = 1 }, func(t *testing.T, v *testcluster.Virtual) {
		want := uint64(1)
		for range 3 {
			writeLongLog(t, v.Node("a"))
			node := restartFromSnapshot(t, v, "a")
			if first := scenarios.Must(v.Disk("a").Logs.FirstIndex()); first != want {
				t.Errorf("the log begins at entry %d, want %d", first, want)
			}
			want = node.Status().SnapshotIndex
		}
	})
}

func TestLaggingNodesCatchUpFromTheLogAfterShutdownSnapshots(t *testing.T) {
	runWithHistory(t, 3, scenarios.AcceptMirrors, func(t *testing.T, v *testcluster.Virtual) {
		mirror := scenarios.Must(cluster.Open(t.Context(), cluster.Config{
			Mirror: true, ID: "m", Join: []string{"a:7000"}, MirrorToken: scenarios.MirrorToken, Network: v.Net.Host("m"),
		}))
		defer mirror.Close()
		v.Net.Isolate("m")
		v.Stop("c")
		writeLongLog(t, v.Node("a"))
		restartFromSnapshot(t, v, "a")
		want := restartFromSnapshot(t, v, "b").Tree()
		v.Net.HealAll()
		time.Sleep(time.Minute)
		const sent = "gstate_mirror_snapshots_total"
		if n := scenarios.MetricValue(v.Node("a"), sent) + scenarios.MetricValue(v.Node("b"), sent); n != 0 || mirror.Tree().Digest() != want.Digest() {
			t.Errorf("the mirror has revision %d after %v snapshots, want %d after none", mirror.Tree().Revision(), n, want.Revision())
		}
		if startWithTree(t, v, "c", want).Status().SnapshotIndex != 0 {
			t.Error("the follower was sent a snapshot")
		}
	})
}

func TestRollbackAfterAShutdownSnapshot(t *testing.T) {
	testcluster.Run(t, 0, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.Disk("a").History = new(cluster.MemoryHistory)
		v.StartAt(protocol.KnownLevel - 1)
		v.Upgrade("a")
		writeLongLog(t, v.Node("a"))
		v.Releases["a"] = protocol.KnownLevel - 1
		restartFromSnapshot(t, v, "a")
	})
}

func TestShutdownSnapshotHasTheCurrentMembers(t *testing.T) {
	runWithHistory(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		writeLongLog(t, v.Node("a"))
		v.Stop("c")
		if err := v.Node("a").RemoveMember(t.Context(), "c"); err != nil {
			t.Fatal(err)
		}
		if members := restartFromSnapshot(t, v, "a").Members(); len(members) != 2 {
			t.Errorf("members = %v, want a and b", members)
		}
	})
}
