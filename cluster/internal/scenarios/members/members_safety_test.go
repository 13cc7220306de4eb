package members

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	metrics "github.com/hashicorp/go-metrics/compat"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// TestVoterMissingFromAStaleConfigurationIsElected: a and d have the entry that promoted d, b does not,
// and a is permanently down. Only d may lead, because b lacks an acknowledged entry, and d needs
// b's vote.
func TestVoterMissingFromAStaleConfigurationIsElected(t *testing.T) {
	testcluster.Run(t, 2, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		v.Joined("d")
		v.Net.Isolate("b")
		if err := v.Nodes["a"].PromoteMember(testcluster.Within(t, 400*time.Millisecond), "d"); err != nil {
			t.Fatal(err)
		}
		v.Set("a", 1)
		v.Net.Crash("a")
		v.Stop("a")
		v.Net.HealAll()
		if leader := v.Leader(); leader != "d" {
			t.Errorf("%s leads", leader)
		}
		v.Set("b", 2)
		v.Converged()
	})
}

// TestPromotionThatIsStoredAtOnceIsCommitted: d acknowledges its own promotion before Raft counts
// it as a voter, while b is down and there are no further writes.
func TestPromotionThatIsStoredAtOnceIsCommitted(t *testing.T) {
	testcluster.Run(t, 2, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		v.Joined("d")
		v.Net.Isolate("b")
		pauseAfterDispatch(t)
		if err := v.Nodes["a"].PromoteMember(testcluster.Within(t, 400*time.Millisecond), "d"); err != nil {
			t.Fatal(err)
		}
		if _, err := v.Nodes["d"].Read(testcluster.Within(t, time.Second)); err != nil {
			t.Errorf("a linearizable read afterwards: %v", err)
		}
	})
}

// pauseAfterDispatch makes a Raft leader pause after it dispatches entries, until the test ends.
// The only hook there is the process-wide metrics sink, so the test must not be parallel.
func pauseAfterDispatch(t *testing.T) {
	use := func(sink metrics.MetricSink) {
		if _, err := metrics.NewGlobal(&metrics.Config{TimerGranularity: time.Millisecond, FilterDefault: true}, sink); err != nil {
			t.Fatal(err)
		}
	}
	use(new(pausingSink))
	t.Cleanup(func() { use(new(metrics.BlackholeSink)) })
}

type pausingSink struct{ metrics.BlackholeSink }

func (*pausingSink) AddSampleWithLabels(key []string, _ float32, _ []metrics.Label) {
	if key[len(key)-1] == "dispatchLog" {
		time.Sleep(time.Millisecond)
	}
}

// TestLeaderThatIsElectedAgainDuringItsOldTransferServes re-elects a leader while the RPC of its
// earlier transfer is still pending.
func TestLeaderThatIsElectedAgainDuringItsOldTransferServes(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		v.Net.Hold("b", "a")
		scenarios.Inside(v.Nodes["a"]).BeginTransfer("b")
		time.Sleep(2 * time.Second)
		if leader, _ := v.Nodes["c"].Leader(); leader != "b" {
			t.Fatalf("%q leads, and b should", leader)
		}
		v.Net.Isolate("b")
		for range 100 {
			if leader, _ := v.Nodes["c"].Leader(); leader == "a" {
				break
			}
			_ = v.Nodes["c"].TransferLeadership(testcluster.Within(t, 500*time.Millisecond), "a")
		}
		if leader, _ := v.Nodes["c"].Leader(); leader != "a" {
			t.Fatalf("%q leads, and a should", leader)
		}
		time.Sleep(10 * time.Second)
		v.Set("c", 1)
		if _, err := v.Nodes["c"].Read(testcluster.Within(t, time.Minute)); err != nil {
			t.Errorf("a linearizable read: %v", err)
		}
	})
}

// TestTransferBlocksNoWriteOfALaterTerm re-elects a leader during its transfer, without another leader
// in between.
func TestTransferBlocksNoWriteOfALaterTerm(t *testing.T) {
	onlyACampaigns := func(cfg *cluster.Config) {
		if cfg.ID != "a" {
			cfg.HeartbeatTimeout, cfg.ElectionTimeout = time.Minute, time.Minute
		}
	}
	testcluster.Run(t, 3, onlyACampaigns, func(t *testing.T, v *testcluster.Virtual) {
		v.Set(v.Leader(), 0)
		if err := v.Nodes["a"].TransferLeadership(testcluster.Within(t, time.Hour), "a"); err != nil {
			t.Fatal(err)
		}
		v.Settle()
		v.Net.Isolate("a")
		scenarios.Inside(v.Nodes["a"]).BeginTransfer("b")
		time.Sleep(2 * time.Second)
		v.Stop("b") // so that the request to campaign never arrives
		v.Net.HealAll()
		time.Sleep(20 * time.Second)
		if leader, _ := v.Nodes["c"].Leader(); leader != "a" {
			t.Fatalf("%q leads, and a should", leader)
		}
		v.Set("c", 1)
	})
}

// TestMembersOmitsUncommittedChanges partitions the leader while it has an uncommitted
// membership change.
func TestMembersOmitsUncommittedChanges(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		leader := v.Leader()
		v.Net.Isolate(leader)
		scenarios.Inside(v.Nodes[leader]).BeginAddMember("x", "x:7000")
		time.Sleep(100 * time.Millisecond)
		for range 2 {
			if reported := testcluster.Suffrage(v.Nodes[leader]); reported != "a* b* c*" {
				t.Errorf("%s tells %s", leader, reported)
			}
			v.Stop(leader)
			v.Start(leader)
		}
		time.Sleep(5 * time.Second)
		for id := range v.Nodes {
			if id != leader {
				v.Set(id, 0)
			}
		}
		v.Net.HealAll()
		v.Set(leader, 1)
		v.AwaitMembers("a* b* c*")
	})
}

// TestNonvotersConfirmNoLeader leaves the leader with three of five members, but only one of three
// voters.
func TestNonvotersConfirmNoLeader(t *testing.T) {
	tier.Long(t)
	testcluster.Run(t, 3, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		leader := v.Leader()
		v.Joined("d")
		v.Joined("e")
		var others []string
		for _, peer := range v.Peers {
			if peer.ID != leader {
				others = append(others, peer.ID)
			}
		}
		v.Net.Partition([]string{leader, "d", "e"}, others)
		if _, err := v.Nodes[leader].Read(testcluster.Within(t, 30*time.Second)); !errors.Is(err, cluster.ErrNoLeader) {
			t.Errorf("a read beside a majority of voters elsewhere: %v", err)
		}
		if _, err := v.Nodes["d"].Read(testcluster.Within(t, 30*time.Second)); !errors.Is(err, cluster.ErrNoLeader) {
			t.Errorf("a read on a nonvoter: %v", err)
		}
		v.Net.HealAll()
		v.Set("d", 1)
		v.Converged()
	})
}

// TestChangeThatWouldLoseTheMajorityIsRefused also checks that the change succeeds once the other
// voters return.
func TestChangeThatWouldLoseTheMajorityIsRefused(t *testing.T) {
	testcluster.Run(t, 3, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		leader, away := v.Leader(), v.Follower()
		v.Stop(away)
		for id := range v.Nodes {
			err := v.Nodes[leader].RemoveMember(testcluster.Within(t, time.Minute), id)
			if !errors.Is(err, cluster.ErrMajority) {
				t.Errorf("without %s, %s is removed: %v", away, id, err)
			}
		}
		v.AwaitMembers("a* b* c*")
		v.Set(leader, 1)
		if err := v.Nodes[leader].RemoveMember(testcluster.Within(t, time.Minute), away); err != nil {
			t.Errorf("removing the one that is away: %v", err)
		}
		v.Set(leader, 2)
	})
}

// TestRejoinedMembersDoNotElectAStaleCandidate: e and c lost their data directories, were
// removed and joined again, and their logs are still empty. d was down throughout, so it still
// counts them as voters that complete its quorum of three.
func TestRejoinedMembersDoNotElectAStaleCandidate(t *testing.T) {
	testcluster.Run(t, 5, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		v.Net.Isolate("d")
		for _, id := range []string{"e", "c"} {
			v.Stop(id)
			if err := v.Nodes["a"].RemoveMember(testcluster.Within(t, time.Minute), id); err != nil {
				t.Fatal(err)
			}
			delete(v.Disks, id)
			v.Net.Cut("a", id)
			v.Net.Cut(id, "a")
			v.Join(id)
		}
		v.Set("a", 1)
		v.Net.Partition([]string{"a", "b"}, []string{"c", "d", "e"})
		time.Sleep(time.Minute)
		if leader, ok := v.Nodes["d"].Leader(); ok {
			t.Errorf("%s leads beside a, without what a has acknowledged", leader)
		}
		v.Set("a", 2)
		v.Net.HealAll()
		v.Set("d", 3)
		v.AwaitMembers("a* b* c d* e")
		v.Converged()
	})
}

// TestMemberGetsItsVoteWhileOthersWrite promotes a member whose higher latency keeps it a few
// entries behind.
func TestMemberGetsItsVoteWhileOthersWrite(t *testing.T) {
	testcluster.Run(t, 3, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		v.Joined("d")
		for id, delay := range map[string]time.Duration{"b": 2 * time.Millisecond, "c": 3 * time.Millisecond, "d": 8 * time.Millisecond} {
			v.Net.Delay("a", id, delay)
			v.Net.Delay(id, "a", delay)
		}
		ctx, stop := context.WithCancel(t.Context())
		var writers sync.WaitGroup
		for i := range 8 {
			writers.Go(func() {
				time.Sleep(time.Duration(i) * 500 * time.Microsecond)
				for ctx.Err() == nil {
					_, _ = v.Nodes["a"].Set(ctx, tree.Path{"n"}, i)
				}
			})
		}
		began := time.Now()
		for range 20 {
			if err := v.Nodes["a"].PromoteMember(testcluster.Within(t, time.Minute), "d"); err != nil {
				t.Error(err)
			}
			if err := v.Nodes["a"].DemoteMember(testcluster.Within(t, time.Minute), "d"); err != nil {
				t.Error(err)
			}
		}
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("it took %v to get and lose the vote 20 times", took)
		}
		stop()
		writers.Wait()
	})
}

// TestListOfPeersIsOnlyForTheFirstStart checks that a longer list at a restart adds no members,
// whereas Join does.
func TestListOfPeersIsOnlyForTheFirstStart(t *testing.T) {
	tier.Long(t)
	tune, _ := scenarios.OnDisk(t)
	testcluster.Run(t, 3, func(cfg *cluster.Config) { tune(cfg); testcluster.WithToken(cfg) }, func(t *testing.T, v *testcluster.Virtual) {
		initialMembers := v.Peers
		for i, start := range []func(id string){
			func(id string) { v.Join(id) },
			func(id string) {
				v.Peers = append(initialMembers[:3:3], cluster.Peer{ID: "x", Address: "x:7000"}, cluster.Peer{ID: "y", Address: "y:7000"})
				v.Start(id)
				v.Peers = initialMembers
			},
		} {
			v.Set(v.Leader(), i)
			v.Stop("a")
			start("a")
			v.Set("a", i)
			v.AwaitMembers("a* b* c*")
			v.Converged()
		}
	})
}

// TestTwoInstancesWithOneNameAreNotTakenForOne also checks that two nodes with distinct IDs can
// join concurrently.
func TestTwoInstancesWithOneNameAreNotTakenForOne(t *testing.T) {
	testcluster.Run(t, 3, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		var joining sync.WaitGroup
		open := func(id, host string) (*cluster.Node, error) {
			return cluster.Open(testcluster.Within(t, time.Minute), cluster.Config{
				ID: id, Advertise: host + ":7000", Join: []string{"a:7000", "b:7000"}, JoinToken: testcluster.JoinToken, Dir: t.TempDir(), Network: v.Net.Host(host),
			})
		}
		for _, id := range []string{"d", "e"} {
			joining.Go(func() {
				node, err := open(id, id)
				if err != nil {
					t.Error(err)
					return
				}
				t.Cleanup(func() { node.Close() })
			})
		}
		joining.Wait()
		v.AwaitMembers("a* b* c* d e")
		if _, err := open("d", "f"); !errors.Is(err, cluster.ErrExists) {
			t.Errorf("a second d: %v", err)
		}
		for _, member := range v.Nodes["a"].Members() {
			if member.ID == "d" && member.Address != "d:7000" {
				t.Errorf("d is looked for at %s", member.Address)
			}
		}
	})
}

// TestDataDirOfAnotherClusterDoesNotJoin uses clusters with the same name and token, and checks that
// the mismatch is logged.
func TestDataDirOfAnotherClusterDoesNotJoin(t *testing.T) {
	testcluster.Run(t, 3, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		v.Set(v.Leader(), 1)
		cfg := cluster.Config{
			ID: "x", Peers: []cluster.Peer{{ID: "x", Address: "x:7000"}}, JoinToken: testcluster.JoinToken, Dir: t.TempDir(), Network: v.Net.Host("x"),
		}
		var log bytes.Buffer
		cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: &log, Level: hclog.Error})
		err := cluster.Init(cfg)
		if err != nil {
			t.Fatal(err)
		}
		for _, join := range [][]string{nil, {"a:7000"}} {
			cfg.Join = join
			node, err := cluster.Open(testcluster.Within(t, time.Minute), cfg)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"own"}, 1); err != nil {
				t.Error(err)
			}
			if reported := testcluster.Suffrage(node); reported != "x*" {
				t.Errorf("its members are %s", reported)
			}
			time.Sleep(time.Second)
			node.Close()
		}
		v.AwaitMembers("a* b* c*")
		if !strings.Contains(log.String(), "belongs to a different cluster") {
			t.Errorf("the log says %q", log.String())
		}
	})
}

// TestDeposedLeaderDoesNotConfirmARemoval asks a deposed leader with a hung disk to remove a
// member that joined later. If it reported success for the unknown ID, an operator might delete the
// data directory of a live member.
func TestDeposedLeaderDoesNotConfirmARemoval(t *testing.T) {
	withReplacedLeader(t, func(t *testing.T, old *cluster.Node) {
		if err := old.RemoveMember(testcluster.Within(t, time.Second), "d"); err == nil {
			t.Error("a leader that was replaced says that a member is removed which is one")
		}
	})
}

// TestRemovalThatComesLateSparesTheSuccessor delays an abandoned removal request in the network
// until the member has been replaced by another with the same ID.
func TestRemovalThatComesLateSparesTheSuccessor(t *testing.T) {
	testcluster.Run(t, 3, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		leader, d := v.Nodes["a"], cluster.Peer{ID: "d", Address: "d:7000"}
		if err := v.Nodes["b"].AddMember(testcluster.Within(t, time.Minute), d); err != nil {
			t.Fatal(err)
		}
		v.Net.Delay("b", "a", 300*time.Millisecond)
		if err := v.Nodes["b"].RemoveMember(testcluster.Within(t, 100*time.Millisecond), "d"); err == nil {
			t.Fatal("the request was not held up")
		}
		ctx := testcluster.Within(t, 100*time.Millisecond)
		if err := errors.Join(leader.RemoveMember(ctx, "d"), leader.AddMember(ctx, d)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if members := leader.Members(); len(members) != 4 {
			t.Errorf("the new d is removed: %v", members)
		}
	})
}

// TestDeposedLeaderDoesNotRejectAJoin checks that a deposed leader does not
// reject a join based on its stale configuration. A permanent rejection would keep the node from
// starting.
func TestDeposedLeaderDoesNotRejectAJoin(t *testing.T) {
	withReplacedLeader(t, func(t *testing.T, old *cluster.Node) {
		if err := old.DemoteMember(testcluster.Within(t, 3*time.Second), "d"); err == nil || errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("of a member that it has not heard of it says: %v", err)
		}
	})
}

func TestLeaderWithHungDiskStepsDownOnANewerTerm(t *testing.T) {
	tune, disks := scenarios.OnFailingDisks()
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		old, letGo := scenarios.HangLeaderDisk(v, disks)
		defer letGo()
		v.Net.Isolate(old)
		v.Set(v.OtherThan(old), 1)
		v.Net.HealAll()
		for leader, err := range v.Nodes[old].ObserveLeader(testcluster.Within(t, 12*time.Second)) {
			if err != nil {
				t.Fatal(err)
			}
			if leader.Term == 0 {
				return
			}
		}
	})
}

// TestLeaderWithHungDiskYieldsOverSlowLinks uses round trips that fit in an election timeout once,
// but not as often as a transfer needs them.
func TestLeaderWithHungDiskYieldsOverSlowLinks(t *testing.T) {
	for _, roundTrip := range []time.Duration{300 * time.Millisecond, 390 * time.Millisecond, 600 * time.Millisecond} {
		t.Run(roundTrip.String(), func(t *testing.T) {
			onDisks, disks := scenarios.OnFailingDisks()
			testcluster.Run(t, 3, func(c *cluster.Config) {
				onDisks(c)
				c.HeartbeatTimeout, c.ElectionTimeout = time.Second, time.Second
			}, func(t *testing.T, v *testcluster.Virtual) {
				old := v.Leader()
				v.Set(old, 1)
				for id := range v.Nodes {
					v.Net.Delay(old, id, roundTrip/2)
					v.Net.Delay(id, old, roundTrip/2)
				}
				hang := make(chan struct{})
				defer close(hang)
				disks[old].Hang.Store(&hang)
				// The write that makes the leader wait for its disk may time out. A later one must not.
				other := v.Nodes[v.OtherThan(old)]
				_, _ = other.Set(testcluster.Within(t, 10*time.Second), tree.Path{"x"}, 2)
				if _, err := other.Set(testcluster.Within(t, 5*time.Second), tree.Path{"x"}, 3); err != nil {
					t.Fatal(err)
				}
			})
		})
	}
}

// TestLeaderThatNeedsAHungFollowerYields cuts the leader off from two of four followers, and hangs the
// disk of a third. The fourth still hears the leader, so it would reject any other candidate.
func TestLeaderThatNeedsAHungFollowerYields(t *testing.T) {
	tune, disks := scenarios.OnFailingDisks()
	testcluster.Run(t, 5, tune, func(t *testing.T, v *testcluster.Virtual) {
		old := v.Leader()
		v.Set(old, 1)
		followers := slices.DeleteFunc([]string{"a", "b", "c", "d", "e"}, func(id string) bool { return id == old })
		hang := make(chan struct{})
		defer close(hang)
		disks[followers[0]].Hang.Store(&hang)
		for _, id := range followers[1:3] {
			v.Net.Cut(old, id)
			v.Net.Cut(id, old)
		}
		healthy := v.Nodes[followers[3]]
		_, _ = healthy.Set(testcluster.Within(t, 8*time.Second), tree.Path{"x"}, 2) // it may time out, but a later write must not
		if _, err := healthy.Set(testcluster.Within(t, 5*time.Second), tree.Path{"x"}, 3); err != nil {
			t.Fatal(err)
		}
	})
}

// withReplacedLeader runs a test with a deposed leader whose disk hangs, and that knows neither its
// successor nor the new member d.
func withReplacedLeader(t *testing.T, test func(t *testing.T, old *cluster.Node)) {
	tune, disks := scenarios.OnFailingDisks()
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		old, letGo := scenarios.HangLeaderDisk(v, disks)
		defer letGo()
		v.Net.Isolate(old)
		if err := v.Nodes[v.OtherThan(old)].AddMember(testcluster.Within(t, time.Minute), cluster.Peer{ID: "d", Address: "d:7000"}); err != nil {
			t.Fatal(err)
		}
		test(t, v.Nodes[old])
	})
}

// TestMemberThatIsToReplaceItselfIsNotRemoved also checks that replacing the member with another
// works, and is idempotent.
func TestMemberThatIsToReplaceItselfIsNotRemoved(t *testing.T) {
	testcluster.Run(t, 3, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		d := v.Joined("d")
		if err := d.ReplaceMember(testcluster.Within(t, time.Minute), "c", "c"); !errors.Is(err, cluster.ErrInvalid) {
			t.Fatalf("c replaces itself with %v, and the members are %s", err, testcluster.Suffrage(d))
		}
		v.AwaitMembers("a* b* c* d")
		v.Stop("c")
		for range 2 {
			if err := d.ReplaceMember(testcluster.Within(t, time.Minute), "c", "d"); err != nil {
				t.Fatal(err)
			}
			v.AwaitMembers("a* b* d*")
		}
	})
}

// TestRemovalBesideAHungDiskStopsNoWrites checks that a voter with a hung disk does not count
// toward the quorum, although it responds.
func TestRemovalBesideAHungDiskStopsNoWrites(t *testing.T) {
	tune, disks := scenarios.OnFailingDisks()
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		letGo := sync.OnceFunc(scenarios.HangDisk(v, disks["c"]))
		defer letGo()
		if err := v.Nodes["a"].RemoveMember(testcluster.Within(t, 5*time.Second), "b"); !errors.Is(err, cluster.ErrMajority) {
			t.Errorf("without b: %v, want ErrMajority", err)
		}
		if _, err := v.Nodes["a"].Set(testcluster.Within(t, time.Second), tree.Path{"n"}, 2); err != nil {
			t.Fatal(err)
		}
		letGo()
		if err := v.Nodes["a"].RemoveMember(testcluster.Within(t, 5*time.Second), "b"); err != nil {
			t.Errorf("when the disk works again: %v", err)
		}
	})
}
