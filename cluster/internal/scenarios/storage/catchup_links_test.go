package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport"
	"example.com/gstate/transport/certs"
	"example.com/gstate/tree"
)

// limitLinksTo limits the bytes per second from each member to a host. Heartbeats do not queue.
func limitLinksTo(v *testcluster.Virtual, host string, rate int) {
	for _, peer := range v.Peers {
		var free time.Time
		v.Net.Latency(peer.ID, host, func(size int) time.Duration {
			if size < 1<<10 {
				return 0
			}
			free = time.Now().Add(max(time.Until(free), 0) + time.Duration(size)*time.Second/time.Duration(rate))
			return time.Until(free)
		})
	}
}

// putItems writes count items of the given size, each in its own entry.
func putItems(t *testing.T, node *cluster.Node, count, bytes int) {
	for i := range count {
		scenarios.MustApply(t, node, cluster.Put(tree.Path{"items", fmt.Sprint(i)}, strings.Repeat("x", bytes)))
	}
}

// writeEvery makes small writes with a pause between them, until stop is called.
func writeEvery(t *testing.T, node *cluster.Node, pause time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	writing.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(pause) {
			_, _ = node.Apply(ctx, cluster.Add(tree.Path{"load"}, 1)) // only the load matters
		}
	})
	return func() { cancel(); writing.Wait() }
}

// mustCatchUp fails the test unless node has the current revision of source within limit.
func mustCatchUp(t *testing.T, node, source *cluster.Node, limit time.Duration) {
	t.Helper()
	began := time.Now()
	for node.Tree().Revision() < source.Tree().Revision() {
		if time.Since(began) > limit {
			t.Fatalf("at revision %d of %d after %v", node.Tree().Revision(), source.Tree().Revision(), limit)
		}
		time.Sleep(37 * time.Millisecond) // out of step with the writers
	}
	t.Logf("caught up in %v", time.Since(began))
}

// missSnapshot stops a follower, and then has the others compact 2 MiB of writes. The nodes must keep few trailing entries.
func missSnapshot(t *testing.T, v *testcluster.Virtual) (follower, leader string) {
	follower, leader = v.Follower(), v.Leader()
	v.Settle()
	v.Stop(follower)
	time.Sleep(time.Second)
	putItems(t, v.Nodes[leader], 32, 64<<10)
	time.Sleep(2 * time.Second)
	return follower, leader
}

// receivedSnapshots counts the snapshots that begin to arrive, and takes the time load to open each.
type receivedSnapshots struct {
	raft.SnapshotStore
	logs  raft.LogStore
	count atomic.Int32
	load  time.Duration
}

func watchSnapshots(disk *testcluster.Disk, load time.Duration) *receivedSnapshots {
	s := &receivedSnapshots{logs: disk.Logs, load: load}
	disk.WrapSnapshots = func(below raft.SnapshotStore) raft.SnapshotStore {
		s.SnapshotStore = below
		return s
	}
	return s
}

func (s *receivedSnapshots) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, membersIndex uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	if last, _ := s.logs.LastIndex(); index > last {
		s.count.Add(1)
	}
	return s.SnapshotStore.Create(version, index, term, members, membersIndex, trans)
}

func (s *receivedSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if s.count.Load() > 0 {
		time.Sleep(s.load)
	}
	return s.SnapshotStore.Open(id)
}

func TestLeaderWithSlowFlushesKeepsItsLeasesWhenItYields(t *testing.T) {
	tier.Long(t)
	testcluster.Run(t, 3, scenarios.NoHistory, func(t *testing.T, v *testcluster.Virtual) {
		slow, lease := v.Leader(), tree.Path{"lease"}
		v.DelayAll(2 * time.Millisecond)
		v.MustApply(slow, cluster.Put(lease, 1), cluster.Ephemeral(lease, 10*time.Second))
		other := v.Nodes[v.Follower()]
		defer writeEvery(t, other, 5*time.Millisecond)()
		v.Disk(slow).SetFlush(time.Second)
		var longest time.Duration
		for end := time.Now().Add(35 * time.Second); time.Now().Before(end); {
			began := time.Now()
			v.Set(slow, 1)
			longest = max(longest, time.Since(began))
		}
		t.Logf("the longest write took %v", longest)
		if _, err := other.Insert(t.Context(), lease, 2); !errors.Is(err, cluster.ErrExists) || longest > 8*time.Second || v.Leader() == slow {
			t.Errorf("taking the leased item: %v; the leader was %s and is %s", err, slow, v.Leader())
		}
	})
}

func TestBacklogCrossesALinkThatIsSlowerThanTheRPCTimeout(t *testing.T) {
	for _, count := range []int{1, 256} {
		testcluster.Run(t, 3, scenarios.NoHistory, func(t *testing.T, v *testcluster.Virtual) {
			id, leader := v.Follower(), v.Nodes[v.Leader()]
			v.Settle()
			v.Stop(id)
			putItems(t, leader, count, 640<<10/count)
			limitLinksTo(v, id, 16<<10) // 40 s
			defer writeEvery(t, leader, time.Second)()
			mustCatchUp(t, v.Start(id), leader, 60*time.Second)
		})
	}
}

func TestSlowSnapshotIsSentOnceDespiteWrites(t *testing.T) {
	for name, test := range map[string]struct {
		rate        int
		load, pause time.Duration
		trailing    uint64
		slowTier    bool
	}{
		"slow link":      {rate: 128 << 10, pause: 200 * time.Millisecond, trailing: 20},
		"slow load":      {rate: 8 << 20, load: 25 * time.Second, pause: 400 * time.Millisecond, trailing: 20},
		"very slow link": {rate: 16 << 10, pause: time.Second, trailing: 20, slowTier: true},
		"17,000 writes":  {rate: 400 << 10, load: 12 * time.Second, pause: time.Millisecond, trailing: cluster.DefaultTrailingLogs, slowTier: true},
	} {
		t.Run(name, func(t *testing.T) {
			if test.slowTier {
				tier.Slow(t)
			}
			tune := func(cfg *cluster.Config) {
				cfg.NoHistory, cfg.SnapshotEntries, cfg.TrailingLogs = true, min(test.trailing, 1000), test.trailing
			}
			testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
				id, leader := missSnapshot(t, v)
				defer writeEvery(t, v.Nodes[leader], test.pause)()
				time.Sleep(time.Duration(test.trailing)*test.pause + 2*time.Second)
				received := watchSnapshots(v.Disk(id), test.load)
				limitLinksTo(v, id, test.rate)
				mustCatchUp(t, v.Start(id), v.Nodes[leader], time.Duration(2<<20/test.rate+20)*time.Second+test.load)
				if n := received.count.Load(); n != 1 {
					t.Errorf("%d snapshots were sent", n)
				}
				time.Sleep(time.Duration(test.trailing)*test.pause + 2*time.Second)
				first, _ := v.Disk(leader).Logs.FirstIndex()
				if last, _ := v.Disk(leader).Logs.LastIndex(); last-first > 3*test.trailing {
					t.Errorf("the leader still has the entries %d to %d", first, last)
				}
			})
		})
	}
}

// movingNetwork resolves addresses through a table that the test changes.
type movingNetwork struct {
	transport.Network
	moved *sync.Map
}

func (n movingNetwork) resolve(address string) string {
	if to, ok := n.moved.Load(address); ok {
		return to.(string)
	}
	return address
}

func (n movingNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	return n.Network.Dial(ctx, n.resolve(address))
}

func (n movingNetwork) Listen(ctx context.Context, address string) (net.Listener, error) {
	return n.Network.Listen(ctx, n.resolve(address))
}

func TestMemberThatVanishesDuringASnapshotCatchesUpOnAnotherMachine(t *testing.T) {
	for _, secure := range []bool{false, true} {
		var moved sync.Map
		var log scenarios.LogRecorder
		var replacement transport.Network
		authority := sync.OnceValues(certs.NewAuthority) // in virtual time
		tune := func(cfg *cluster.Config) {
			scenarios.QuickSnapshots(cfg)
			cfg.NoHistory, cfg.Logger = true, cluster.Slog(slog.New(slog.NewJSONHandler(&log, nil)))
			cfg.Network = movingNetwork{cmp.Or(replacement, cfg.Network), &moved}
			if secure {
				ca := scenarios.Must(authority())
				own := scenarios.Must(ca.Issue(certs.Request{Name: certs.Member(cfg.ID)}))
				credentials := scenarios.Must(certs.ParseCredentials(own, scenarios.Must(ca.Pair()).Certificate))
				cfg.Network = transport.TLS{Network: cfg.Network, Credentials: func() certs.Credentials { return credentials }}
			}
		}
		testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
			id, leader := missSnapshot(t, v)
			limitLinksTo(v, id, 128<<10)
			v.Start(id)
			time.Sleep(6 * time.Second)
			v.Net.Isolate(id)
			v.Kill(id)
			time.Sleep(time.Second)
			moved.Store(id+":7000", "new:7000")
			replacement = v.Net.Host("new")
			mustCatchUp(t, v.Start(id), v.Nodes[leader], 25*time.Second)
			if lines := log.Take(); !slices.Contains(lines, "WARN transfer to member has stalled") {
				t.Errorf("TLS %t: the stall is not in the log: %q", secure, lines)
			}
		})
	}
}

func TestMemberCatchesUpAfterTheSenderOfItsSnapshotVanishes(t *testing.T) {
	testcluster.Run(t, 3, scenarios.QuickSnapshots, func(t *testing.T, v *testcluster.Virtual) {
		id, leader := missSnapshot(t, v)
		limitLinksTo(v, id, 256<<10)
		node, sender := v.Start(id), v.Nodes[leader]
		time.Sleep(4 * time.Second)
		v.Net.Isolate(leader)
		v.Kill(leader)
		mustCatchUp(t, node, sender, 30*time.Second)
	})
}

func TestMemberThatFailedDuringASnapshotIsServedAtOnceAfterALongAbsence(t *testing.T) {
	testcluster.Run(t, 3, scenarios.QuickSnapshots, func(t *testing.T, v *testcluster.Virtual) {
		id, leader := missSnapshot(t, v)
		limitLinksTo(v, id, 256<<10)
		v.Start(id)
		time.Sleep(4 * time.Second)
		v.Kill(id)
		time.Sleep(28 * time.Second)
		v.Net.Latency(leader, id, nil)
		mustCatchUp(t, v.Start(id), v.Nodes[leader], 2*time.Second)
	})
}

// withMirror runs test on a cluster with 2 MiB of state. open opens a mirror on a link of the given rate.
func withMirror(t *testing.T, test func(t *testing.T, v *testcluster.Virtual, open func(rate int) *cluster.Node)) {
	tune := func(cfg *cluster.Config) {
		cfg.MirrorToken, cfg.NoHistory, cfg.SnapshotEntries, cfg.TrailingLogs = scenarios.MirrorToken, true, 20, 1
	}
	withTunedMirror(t, tune, test)
}

// withTunedMirror is like withMirror, for members that tune configures. It must set the MirrorToken.
func withTunedMirror(t *testing.T, tune func(*cluster.Config), test func(t *testing.T, v *testcluster.Virtual, open func(rate int) *cluster.Node)) {
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		putItems(t, v.Nodes[v.Leader()], 32, 64<<10)
		for _, node := range v.Nodes { // a member that lags would send a smaller snapshot
			mustCatchUp(t, node, v.Nodes[v.Leader()], time.Second)
		}
		test(t, v, func(rate int) *cluster.Node {
			limitLinksTo(v, "mirror", rate)
			node, err := cluster.Open(testcluster.Within(t, 3*time.Minute), cluster.Config{
				Mirror: true, ID: "mirror", Join: []string{"a:7000", "b:7000"}, MirrorToken: scenarios.MirrorToken,
				Network: v.Net.Host("mirror"), Logger: testcluster.Logger(t, "mirror"),
			})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { node.Close() })
			return node
		})
	})
}

func mustHaveSentMirrorSnapshots(t *testing.T, v *testcluster.Virtual, want float64) {
	t.Helper()
	var sent float64
	for _, node := range v.Nodes {
		sent += scenarios.MetricValue(node, "gstate_mirror_snapshots_total")
	}
	if sent != want {
		t.Errorf("%v snapshots were sent, want %v", sent, want)
	}
}

func TestMirrorLoadsASnapshotOverAVerySlowLink(t *testing.T) {
	withMirror(t, func(t *testing.T, v *testcluster.Virtual, open func(int) *cluster.Node) {
		mustCatchUp(t, open(20<<10), v.Nodes["a"], time.Second)
		mustHaveSentMirrorSnapshots(t, v, 1)
	})
}

func TestMirrorNeedsOneSnapshotDespiteWrites(t *testing.T) {
	withMirror(t, func(t *testing.T, v *testcluster.Virtual, open func(int) *cluster.Node) {
		time.AfterFunc(3*time.Second, func() { putItems(t, v.Node("a"), 40, 112<<10) }) // more than the feed keeps
		mustCatchUp(t, open(256<<10), v.Nodes["a"], 25*time.Second)
		mustHaveSentMirrorSnapshots(t, v, 1)
	})
}

func TestMirrorMovesOnIfItsMemberVanishesDuringASnapshot(t *testing.T) {
	withMirror(t, func(t *testing.T, v *testcluster.Virtual, open func(int) *cluster.Node) {
		began := time.Now()
		time.AfterFunc(time.Second, func() {
			for _, report := range v.Node("a").Mirrors(t.Context()) {
				v.Net.Isolate(report.Member)
			}
		})
		open(1 << 20)
		if took := time.Since(began); took > 25*time.Second {
			t.Errorf("the mirror opened after %v", took)
		}
		mustHaveSentMirrorSnapshots(t, v, 2)
	})
}

func TestCatchUpThatTheQuorumNeedsCausesNoElections(t *testing.T) {
	for _, entryBytes := range []int{2 << 10, 16 << 10} {
		t.Run(fmt.Sprint(entryBytes), func(t *testing.T) { catchUpForTheQuorum(t, entryBytes) })
	}
}

func catchUpForTheQuorum(t *testing.T, entryBytes int) {
	testcluster.Run(t, 3, scenarios.NoHistory, func(t *testing.T, v *testcluster.Virtual) {
		id, leader := v.Follower(), v.Leader()
		v.Settle()
		v.Stop(id)
		putItems(t, v.Nodes[leader], 800<<10/entryBytes, entryBytes)
		v.Kill(v.Follower())
		time.Sleep(2 * time.Second)
		var free time.Time
		v.Net.Latency(leader, id, func(size int) time.Duration { // 256 KiB/s, and heartbeats queue too
			free = time.Now().Add(max(time.Until(free), 0) + time.Duration(size)*time.Second/(256<<10))
			return time.Until(free)
		})
		term := v.Nodes[leader].Status().Term
		mustCatchUp(t, v.Start(id), v.Nodes[leader], 10*time.Second)
		if elections := v.Nodes[leader].Status().Term - term; elections != 1 {
			t.Errorf("%d elections, want 1", elections)
		}
	})
}

func TestCatchUpThatTheQuorumNeedsIsNotPacedByTheDisk(t *testing.T) {
	testcluster.Run(t, 3, scenarios.NoHistory, func(t *testing.T, v *testcluster.Virtual) {
		id, leader := v.Follower(), v.Node(v.Leader())
		v.Settle()
		v.Stop(id)
		other := v.Follower()
		putItems(t, leader, 1500, 4<<10)
		v.Disk(id).SetFlush(400 * time.Millisecond)
		node := v.Start(id)
		time.Sleep(300 * time.Millisecond) // the leader needs a response to stay in office
		v.Kill(other)
		mustCatchUp(t, node, leader, 10*time.Second)
	})
}
