package writes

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
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/internal/testhook"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// linkRoundTrip is the round-trip time between the zones of a cloud region.
const linkRoundTrip = 2 * time.Millisecond

var shownPath = tree.Path{"shown"}

// earlyCluster is a cluster in which the follower early can apply an entry long before the leader commits it.
type earlyCluster struct {
	*testcluster.Virtual
	leader, early, other string
	writers              sync.WaitGroup
}

func runEarly(t *testing.T, voters int, tune func(*cluster.Config), test func(t *testing.T, c *earlyCluster)) {
	testcluster.Run(t, voters, tune, func(t *testing.T, v *testcluster.Virtual) { warmUp(t, v, test) })
}

// warmUp opens the sessions and the pipelines, and runs test.
func warmUp(t *testing.T, v *testcluster.Virtual, test func(t *testing.T, c *earlyCluster)) {
	v.DelayAll(linkRoundTrip / 2)
	v.Settle()
	time.Sleep(5 * time.Second)
	c := &earlyCluster{Virtual: v, leader: v.Leader(), early: v.Follower()}
	for i, peer := range v.Peers {
		if peer.ID != c.leader && peer.ID != c.early {
			c.other = peer.ID
		}
		v.Set(peer.ID, i)
	}
	time.Sleep(10 * linkRoundTrip)
	defer c.writers.Wait()
	test(t, c)
}

// begin starts a write on the leader, whose outcome does not matter, and waits until it has reached the followers.
func (c *earlyCluster) begin(path tree.Path) {
	node, ctx := c.Node(c.leader), testcluster.Within(c.T, 10*time.Second)
	c.writers.Go(func() { _, _ = node.Set(ctx, path, true) })
	time.Sleep(5 * linkRoundTrip)
}

// withholdCommit writes shownPath so that only the leader and early store it, and the leader gets no acknowledgement.
func (c *earlyCluster) withholdCommit() {
	for _, peer := range c.Peers {
		if peer.ID != c.leader && peer.ID != c.early {
			c.Disk(peer.ID).SetFlush(700 * time.Millisecond)
		}
	}
	c.Net.Hold(c.early, c.leader)
	c.begin(shownPath)
}

// show makes early, and no other node, apply shownPath. It returns the write's revision.
func (c *earlyCluster) show() uint64 {
	c.T.Helper()
	c.withholdCommit()
	if !c.shows(c.early) || c.shows(c.leader) {
		c.T.Fatalf("the follower shows the write: %t; the leader: %t", c.shows(c.early), c.shows(c.leader))
	}
	return c.Node(c.early).Tree().Revision()
}

func (c *earlyCluster) shows(id string) bool {
	_, found := c.Node(id).Tree().Get(shownPath)
	return found
}

// mustRead checks that each kind of read on each node returns shownPath. The reads begin at the same time.
func (c *earlyCluster) mustRead(revision uint64, nodes map[string]*cluster.Node) {
	ctx := testcluster.Within(c.T, time.Minute)
	var readers sync.WaitGroup
	for id, node := range nodes {
		for name, read := range map[string]func() (*tree.Tree, error){
			"Read":       func() (*tree.Tree, error) { return node.Read(ctx) },
			"ReadWithin": func() (*tree.Tree, error) { return node.ReadWithin(ctx, linkRoundTrip) },
			"ReadAt":     func() (*tree.Tree, error) { return node.ReadAt(ctx, revision) },
		} {
			readers.Go(func() {
				state, err := read()
				if err != nil {
					c.T.Errorf("%s on %s: %v", name, id, err)
					return
				}
				_, found := state.Get(shownPath)
				if !found {
					c.T.Errorf("%s on %s misses a write that %s has shown", name, id, c.early)
				}
			})
		}
	}
	readers.Wait()
}

// restartEarly restarts early, and keeps it from acknowledging the write: the leader's first request has another entry to store.
func (c *earlyCluster) restartEarly() {
	c.Kill(c.early)
	c.Net.Release(c.early, c.leader)
	c.begin(tree.Path{"next"})
	c.writers.Go(func() { scenarios.Must(c.TryStart(c.T.Context(), c.early)) }) // it returns only after the commit
	time.Sleep(linkRoundTrip / 4)
	c.Disk(c.early).SetFlush(700 * time.Millisecond)
	time.Sleep(200 * time.Millisecond)
	if c.shows(c.leader) {
		c.T.Fatal("the leader has committed the write before the reads")
	}
}

func TestReadIncludesWhatAFollowerHasShown(t *testing.T) {
	tier.Long(t)
	for name, afterwards := range map[string]func(c *earlyCluster){
		"silent":    func(*earlyCluster) {},
		"dead":      func(c *earlyCluster) { c.Kill(c.early) },
		"restarted": (*earlyCluster).restartEarly,
		"restarted from a snapshot": func(c *earlyCluster) {
			err := scenarios.Inside(c.Node(c.early)).TakeSnapshot()
			if err != nil {
				c.T.Fatal(err)
			}
			c.restartEarly()
		},
		"demoted": func(c *earlyCluster) {
			// DemoteMember would wait for the slow disk.
			testhook.ComponentsOf(c.Node(c.leader)).Raft.DemoteVoter(raft.ServerID(c.early), 0, 0)
			c.begin(tree.Path{"next"})
			c.Net.Release(c.early, c.leader)
		},
		"lost its disk": func(c *earlyCluster) {
			c.Kill(c.early)
			c.Net.Release(c.early, c.leader)
			delete(c.Disks, c.early)
			c.Start(c.early)
		},
		"leader lost its disk": func(c *earlyCluster) {
			c.Kill(c.other) // before it has stored the entry
			c.Kill(c.leader)
			c.Net.Release(c.early, c.leader)
			delete(c.Disks, c.leader)
			c.Disk(c.other).SetFlush(0)
			c.Start(c.other)
			c.Start(c.leader)
		},
		"two voters": func(c *earlyCluster) {
			testhook.ComponentsOf(c.Node(c.leader)).Raft.DemoteVoter(raft.ServerID(c.other), 0, 0)
			c.begin(tree.Path{"next"})
		},
		"four voters": func(c *earlyCluster) {
			testhook.ComponentsOf(c.Node(c.leader)).Raft.AddVoter("d", "d:7000", 0, 0)
			c.begin(tree.Path{"next"})
		},
		"leader died": func(c *earlyCluster) {
			c.Kill(c.other) // before it has stored the entry
			c.Kill(c.leader)
			c.Disk(c.other).SetFlush(0)
			c.Start(c.other)
		},
		"power loss": func(c *earlyCluster) {
			for _, peer := range c.Peers {
				c.Kill(peer.ID)
			}
			c.Net.Release(c.early, c.leader)
			c.Disk(c.other).SetFlush(0)
			c.Start(c.other)
			c.Start(c.leader)
		},
		"transfer": func(c *earlyCluster) {
			c.Disk(c.other).SetFlush(0)
			scenarios.Inside(c.Node(c.leader)).BeginTransfer(c.other)
		},
	} {
		t.Run(name, func(t *testing.T) {
			runEarly(t, 3, nil, func(t *testing.T, c *earlyCluster) {
				revision := c.show()
				afterwards(c)
				c.Disk(c.other).SetFlush(0) // its current flush continues
				time.AfterFunc(time.Second, func() { c.Net.Release(c.early, c.leader) })
				running := map[string]*cluster.Node{}
				for _, peer := range c.Peers {
					node := c.Node(peer.ID)
					if node != nil {
						running[peer.ID] = node
					}
				}
				c.mustRead(revision, running)
				c.writers.Wait()
				c.Converged()
			})
		})
	}
}

func TestMirrorsAndNonVotersReadWhatAFollowerHasShown(t *testing.T) {
	tune := func(cfg *cluster.Config) {
		testcluster.WithToken(cfg)
		scenarios.AcceptMirrors(cfg)
		cfg.Nonvoter = cfg.ID == "d"
	}
	runEarly(t, 3, tune, func(t *testing.T, c *earlyCluster) {
		nodes := map[string]*cluster.Node{"d": c.Joined("d")}
		for _, peer := range c.Peers {
			host := "mirror-of-" + peer.ID
			cfg := cluster.Config{Mirror: true, ID: host, Join: []string{peer.Address}, MirrorToken: scenarios.MirrorToken, Network: c.Net.Host(host), Logger: testcluster.Logger(t, host)}
			mirror := scenarios.Must(cluster.Open(t.Context(), cfg))
			defer mirror.Close()
			scenarios.Must(mirror.Read(t.Context()))
			nodes[host] = mirror
		}
		c.Disk(c.other).SetFlush(700 * time.Millisecond)
		c.Net.Hold(c.early, c.leader)
		c.begin(shownPath)
		if !c.shows(c.early) || c.shows("d") {
			t.Fatalf("the voter shows the write: %t; the non-voter: %t", c.shows(c.early), c.shows("d"))
		}
		time.AfterFunc(time.Second, func() { c.Net.Release(c.early, c.leader) })
		c.mustRead(c.Node(c.early).Tree().Revision(), nodes)
	})
}

// The deposed leader has announced more entries than its successor appends, and its messages arrive late.
func TestReplacedAnnouncementIsNotApplied(t *testing.T) {
	runEarly(t, 3, nil, func(t *testing.T, c *earlyCluster) {
		c.Net.Hold(c.leader, c.early)
		c.Net.Hold(c.leader, c.other)
		deposed := testhook.ComponentsOf(c.Node(c.leader)).Raft
		for range 20 {
			deposed.Apply(protocol.EncodeEntry([][]byte{protocol.EncodeTick(0)}), 0)
		}
		time.Sleep(linkRoundTrip)
		announced := deposed.LastIndex()
		ctx := testcluster.Within(t, time.Minute)
		scenarios.Must(c.Node(c.early).Set(ctx, shownPath, true))
		c.Net.Release(c.leader, c.early)
		c.Net.Release(c.leader, c.other)
		c.mustRead(c.Node(c.early).Tree().Revision(), c.Nodes)
		for id, node := range c.Nodes {
			applied := node.Status().AppliedIndex
			if applied >= announced {
				t.Errorf("%s has applied entry %d; the deposed leader's last was %d", id, applied, announced)
			}
		}
		c.Converged()
	})
}

func TestOnlyAQuorumOfTwoAppliesEarly(t *testing.T) {
	for voters, want := range map[int]bool{2: true, 3: true, 4: false, 5: false} {
		runEarly(t, voters, nil, func(t *testing.T, c *earlyCluster) {
			c.withholdCommit()
			if c.shows(c.early) != want {
				t.Errorf("among %d voters, the follower shows the write: %t", voters, !want)
			}
			c.Net.Release(c.early, c.leader)
		})
	}
}

func TestFollowerWaitsForTheLeadersDisk(t *testing.T) {
	runEarly(t, 3, nil, func(t *testing.T, c *earlyCluster) {
		c.Disk(c.leader).SetFlush(700 * time.Millisecond)
		c.withholdCommit()
		if c.shows(c.early) {
			t.Error("the follower shows a write that only its own disk has")
		}
		c.Net.Release(c.early, c.leader)
	})
}

func TestNothingIsAnnouncedBesideThePreviousRelease(t *testing.T) {
	testcluster.Run(t, 0, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.StartAt(protocol.AnnounceEntriesLevel - 1)
		v.Upgrade("a")
		v.Upgrade("b")
		v.LeadBy("a")
		warmUp(t, v, func(t *testing.T, c *earlyCluster) {
			c.withholdCommit()
			if c.shows(c.early) {
				t.Error("the follower shows a write that the leader has not committed")
			}
			c.Net.Release(c.early, c.leader)
		})
	})
}

func TestReadsDoNotWaitForTheFollowersDisks(t *testing.T) {
	runEarly(t, 3, nil, func(t *testing.T, c *earlyCluster) {
		c.Disk(c.early).SetFlush(700 * time.Millisecond)
		c.Disk(c.other).SetFlush(700 * time.Millisecond)
		c.begin(shownPath)
		for id, node := range c.Nodes {
			began := time.Now()
			scenarios.Must(node.Read(t.Context()))
			took := time.Since(began)
			if took > 6*linkRoundTrip { // a probe's round may come first
				t.Errorf("a read on %s takes %v", id, took)
			}
		}
	})
}

// The acknowledgement of the removal reaches the leader after the next write does.
func TestFollowerThatMakesRoomCanWriteAtOnce(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		leader, node := c.Leader(), c.Node(c.Followers()[0])
		value := strings.Repeat("x", 256<<10)
		set := func(ctx context.Context, key int) error {
			_, err := node.Set(ctx, tree.Path{"full", fmt.Sprint(key)}, value)
			return err
		}
		var err error
		for key := 0; err == nil; key++ {
			err = set(t.Context(), key)
		}
		if !errors.Is(err, cluster.ErrQuota) {
			t.Fatalf("the write beyond the limit: %v", err)
		}
		c.SlowDisk(c.Followers()[1], 700*time.Millisecond)
		const ackFrameBytes = 33 // the link's other connections overtake such a frame
		c.Network().Latency(c.Followers()[0], leader, func(size int) time.Duration {
			if size == ackFrameBytes {
				return 50 * time.Millisecond
			}
			return time.Millisecond
		})
		scenarios.Must(node.Remove(t.Context(), tree.Path{"full"}))
		_, stale := c.Node(leader).Tree().Get(tree.Path{"full"})
		if !stale {
			t.Fatal("the leader has applied the removal before the next write")
		}
		err = set(t.Context(), -1) // a new key, so that it needs room
		if err != nil {
			t.Errorf("the write after the removal: %v", err)
		}
	}, func(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget })
}
