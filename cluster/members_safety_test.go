package cluster_test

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
)

// TestVoterMissingFromAStaleConfigurationIsElected: a and d have the entry that promoted d, b does not,
// and a is permanently down. Only d may lead, because b lacks an acknowledged entry, and d needs
// b's vote.
func TestVoterMissingFromAStaleConfigurationIsElected(t *testing.T) {
	inVirtualTime(t, 2, withToken, func(t *testing.T, v *virtual) {
		v.leadBy("a")
		v.joined("d")
		v.net.Isolate("b")
		if err := v.nodes["a"].PromoteMember(within(t, 400*time.Millisecond), "d"); err != nil {
			t.Fatal(err)
		}
		v.set("a", 1)
		v.net.Crash("a")
		v.stop("a")
		v.net.HealAll()
		if leader := v.leader(); leader != "d" {
			t.Errorf("%s leads", leader)
		}
		v.set("b", 2)
		v.converged()
	})
}

// TestPromotionThatIsStoredAtOnceIsCommitted: d acknowledges its own promotion before Raft counts
// it as a voter, while b is down and there are no further writes.
func TestPromotionThatIsStoredAtOnceIsCommitted(t *testing.T) {
	inVirtualTime(t, 2, withToken, func(t *testing.T, v *virtual) {
		v.leadBy("a")
		v.joined("d")
		v.net.Isolate("b")
		pauseAfterDispatch(t)
		if err := v.nodes["a"].PromoteMember(within(t, 400*time.Millisecond), "d"); err != nil {
			t.Fatal(err)
		}
		if _, err := v.nodes["d"].Read(within(t, time.Second)); err != nil {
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
	inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
		v.leadBy("a")
		v.net.Hold("b", "a")
		v.nodes["a"].BeginTransfer("b")
		time.Sleep(2 * time.Second)
		if leader, _ := v.nodes["c"].Leader(); leader != "b" {
			t.Fatalf("%q leads, and b should", leader)
		}
		v.net.Isolate("b")
		for range 100 {
			if leader, _ := v.nodes["c"].Leader(); leader == "a" {
				break
			}
			_ = v.nodes["c"].TransferLeadership(within(t, 500*time.Millisecond), "a")
		}
		if leader, _ := v.nodes["c"].Leader(); leader != "a" {
			t.Fatalf("%q leads, and a should", leader)
		}
		time.Sleep(10 * time.Second)
		v.set("c", 1)
		if _, err := v.nodes["c"].Read(within(t, time.Minute)); err != nil {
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
	inVirtualTime(t, 3, onlyACampaigns, func(t *testing.T, v *virtual) {
		v.set(v.leader(), 0)
		if err := v.nodes["a"].TransferLeadership(within(t, time.Hour), "a"); err != nil {
			t.Fatal(err)
		}
		v.settle()
		v.net.Isolate("a")
		v.nodes["a"].BeginTransfer("b")
		time.Sleep(2 * time.Second)
		v.stop("b") // so that the request to campaign never arrives
		v.net.HealAll()
		time.Sleep(20 * time.Second)
		if leader, _ := v.nodes["c"].Leader(); leader != "a" {
			t.Fatalf("%q leads, and a should", leader)
		}
		v.set("c", 1)
	})
}

// TestMembersOmitsUncommittedChanges partitions the leader while it has an uncommitted
// membership change.
func TestMembersOmitsUncommittedChanges(t *testing.T) {
	inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
		leader := v.leader()
		v.net.Isolate(leader)
		v.nodes[leader].BeginAddMember("x", "x:7000")
		time.Sleep(100 * time.Millisecond)
		for range 2 {
			if reported := suffrage(v.nodes[leader]); reported != "a* b* c*" {
				t.Errorf("%s tells %s", leader, reported)
			}
			v.stop(leader)
			v.start(leader)
		}
		time.Sleep(5 * time.Second)
		for id := range v.nodes {
			if id != leader {
				v.set(id, 0)
			}
		}
		v.net.HealAll()
		v.set(leader, 1)
		v.awaitMembers("a* b* c*")
	})
}

// TestNonvotersConfirmNoLeader leaves the leader with three of five members, but only one of three
// voters.
func TestNonvotersConfirmNoLeader(t *testing.T) {
	inVirtualTime(t, 3, withToken, func(t *testing.T, v *virtual) {
		leader := v.leader()
		v.joined("d")
		v.joined("e")
		var others []string
		for _, peer := range v.peers {
			if peer.ID != leader {
				others = append(others, peer.ID)
			}
		}
		v.net.Partition([]string{leader, "d", "e"}, others)
		if _, err := v.nodes[leader].Read(within(t, 30*time.Second)); !errors.Is(err, cluster.ErrNoLeader) {
			t.Errorf("a read beside a majority of voters elsewhere: %v", err)
		}
		if _, err := v.nodes["d"].Read(within(t, 30*time.Second)); !errors.Is(err, cluster.ErrNoLeader) {
			t.Errorf("a read on a nonvoter: %v", err)
		}
		v.net.HealAll()
		v.set("d", 1)
		v.converged()
	})
}

// TestChangeThatWouldLoseTheMajorityIsRefused also checks that the change succeeds once the other
// voters return.
func TestChangeThatWouldLoseTheMajorityIsRefused(t *testing.T) {
	inVirtualTime(t, 3, withToken, func(t *testing.T, v *virtual) {
		leader, away := v.leader(), v.follower()
		v.stop(away)
		for id := range v.nodes {
			err := v.nodes[leader].RemoveMember(within(t, time.Minute), id)
			if !errors.Is(err, cluster.ErrMajority) {
				t.Errorf("without %s, %s is removed: %v", away, id, err)
			}
		}
		v.awaitMembers("a* b* c*")
		v.set(leader, 1)
		if err := v.nodes[leader].RemoveMember(within(t, time.Minute), away); err != nil {
			t.Errorf("removing the one that is away: %v", err)
		}
		v.set(leader, 2)
	})
}

// TestRejoinedMembersDoNotElectAStaleCandidate: e and c lost their data directories, were
// removed and joined again, and their logs are still empty. d was down throughout, so it still
// counts them as voters that complete its quorum of three.
func TestRejoinedMembersDoNotElectAStaleCandidate(t *testing.T) {
	inVirtualTime(t, 5, withToken, func(t *testing.T, v *virtual) {
		v.leadBy("a")
		v.net.Isolate("d")
		for _, id := range []string{"e", "c"} {
			v.stop(id)
			if err := v.nodes["a"].RemoveMember(within(t, time.Minute), id); err != nil {
				t.Fatal(err)
			}
			delete(v.disks, id)
			v.net.Cut("a", id)
			v.net.Cut(id, "a")
			v.join(id)
		}
		v.set("a", 1)
		v.net.Partition([]string{"a", "b"}, []string{"c", "d", "e"})
		time.Sleep(time.Minute)
		if leader, ok := v.nodes["d"].Leader(); ok {
			t.Errorf("%s leads beside a, without what a has acknowledged", leader)
		}
		v.set("a", 2)
		v.net.HealAll()
		v.set("d", 3)
		v.awaitMembers("a* b* c d* e")
		v.converged()
	})
}

// TestMemberGetsItsVoteWhileOthersWrite promotes a member whose higher latency keeps it a few
// entries behind.
func TestMemberGetsItsVoteWhileOthersWrite(t *testing.T) {
	inVirtualTime(t, 3, withToken, func(t *testing.T, v *virtual) {
		v.leadBy("a")
		v.joined("d")
		for id, delay := range map[string]time.Duration{"b": 2 * time.Millisecond, "c": 3 * time.Millisecond, "d": 8 * time.Millisecond} {
			v.net.Delay("a", id, delay)
			v.net.Delay(id, "a", delay)
		}
		ctx, stop := context.WithCancel(t.Context())
		var writers sync.WaitGroup
		for i := range 8 {
			writers.Go(func() {
				time.Sleep(time.Duration(i) * 500 * time.Microsecond)
				for ctx.Err() == nil {
					_, _ = v.nodes["a"].Set(ctx, path("n"), i)
				}
			})
		}
		began := time.Now()
		for range 20 {
			if err := v.nodes["a"].PromoteMember(within(t, time.Minute), "d"); err != nil {
				t.Error(err)
			}
			if err := v.nodes["a"].DemoteMember(within(t, time.Minute), "d"); err != nil {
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
	tune, _ := onDisk(t)
	inVirtualTime(t, 3, func(cfg *cluster.Config) { tune(cfg); withToken(cfg) }, func(t *testing.T, v *virtual) {
		initialMembers := v.peers
		for i, start := range []func(id string){
			func(id string) { v.join(id) },
			func(id string) {
				v.peers = append(initialMembers[:3:3], cluster.Peer{ID: "x", Address: "x:7000"}, cluster.Peer{ID: "y", Address: "y:7000"})
				v.start(id)
				v.peers = initialMembers
			},
		} {
			v.set(v.leader(), i)
			v.stop("a")
			start("a")
			v.set("a", i)
			v.awaitMembers("a* b* c*")
			v.converged()
		}
	})
}

// TestTwoInstancesWithOneNameAreNotTakenForOne also checks that two nodes with distinct IDs can
// join concurrently.
func TestTwoInstancesWithOneNameAreNotTakenForOne(t *testing.T) {
	inVirtualTime(t, 3, withToken, func(t *testing.T, v *virtual) {
		v.leader()
		var joining sync.WaitGroup
		open := func(id, host string) (*cluster.Node, error) {
			return cluster.Open(within(t, time.Minute), cluster.Config{
				ID: id, Advertise: host + ":7000", Join: []string{"a:7000", "b:7000"}, JoinToken: joinToken, Dir: t.TempDir(), Network: v.net.Host(host),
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
		v.awaitMembers("a* b* c* d e")
		if _, err := open("d", "f"); !errors.Is(err, cluster.ErrExists) {
			t.Errorf("a second d: %v", err)
		}
		for _, member := range v.nodes["a"].Members() {
			if member.ID == "d" && member.Address != "d:7000" {
				t.Errorf("d is looked for at %s", member.Address)
			}
		}
	})
}

// TestDataDirOfAnotherClusterDoesNotJoin uses clusters with the same name and token, and checks that
// the mismatch is logged.
func TestDataDirOfAnotherClusterDoesNotJoin(t *testing.T) {
	inVirtualTime(t, 3, withToken, func(t *testing.T, v *virtual) {
		v.set(v.leader(), 1)
		cfg := cluster.Config{
			ID: "x", Peers: []cluster.Peer{{ID: "x", Address: "x:7000"}}, JoinToken: joinToken, Dir: t.TempDir(), Network: v.net.Host("x"),
		}
		var log bytes.Buffer
		cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: &log, Level: hclog.Error})
		for _, join := range [][]string{nil, {"a:7000"}} {
			cfg.Join = join
			node, err := cluster.Open(within(t, time.Minute), cfg)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := node.Set(within(t, time.Minute), path("own"), 1); err != nil {
				t.Error(err)
			}
			if reported := suffrage(node); reported != "x*" {
				t.Errorf("its members are %s", reported)
			}
			time.Sleep(time.Second)
			node.Close()
		}
		v.awaitMembers("a* b* c*")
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
		if err := old.RemoveMember(within(t, time.Second), "d"); err == nil {
			t.Error("a leader that was replaced says that a member is removed which is one")
		}
	})
}

// TestRemovalThatComesLateSparesTheSuccessor delays an abandoned removal request in the network
// until the member has been replaced by another with the same ID.
func TestRemovalThatComesLateSparesTheSuccessor(t *testing.T) {
	inVirtualTime(t, 3, withToken, func(t *testing.T, v *virtual) {
		v.leadBy("a")
		leader, d := v.nodes["a"], cluster.Peer{ID: "d", Address: "d:7000"}
		if err := v.nodes["b"].AddMember(within(t, time.Minute), d); err != nil {
			t.Fatal(err)
		}
		v.net.Delay("b", "a", 300*time.Millisecond)
		if err := v.nodes["b"].RemoveMember(within(t, 100*time.Millisecond), "d"); err == nil {
			t.Fatal("the request was not held up")
		}
		ctx := within(t, 100*time.Millisecond)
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
		if err := old.DemoteMember(within(t, 3*time.Second), "d"); err == nil || errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("of a member that it has not heard of it says: %v", err)
		}
	})
}

func TestLeaderWithHungDiskStepsDownOnANewerTerm(t *testing.T) {
	tune, disks := onFailingDisks()
	inVirtualTime(t, 3, tune, func(t *testing.T, v *virtual) {
		old, letGo := v.hangLeaderDisk(disks)
		defer letGo()
		v.net.Isolate(old)
		v.set(v.otherThan(old), 1)
		v.net.HealAll()
		for leader, err := range v.nodes[old].ObserveLeader(within(t, 12*time.Second)) {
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
			onDisks, disks := onFailingDisks()
			inVirtualTime(t, 3, func(c *cluster.Config) {
				onDisks(c)
				c.HeartbeatTimeout, c.ElectionTimeout = time.Second, time.Second
			}, func(t *testing.T, v *virtual) {
				old := v.leader()
				v.set(old, 1)
				for id := range v.nodes {
					v.net.Delay(old, id, roundTrip/2)
					v.net.Delay(id, old, roundTrip/2)
				}
				hang := make(chan struct{})
				defer close(hang)
				disks[old].hang.Store(&hang)
				// The write that makes the leader wait for its disk may time out. A later one must not.
				other := v.nodes[v.otherThan(old)]
				_, _ = other.Set(within(t, 10*time.Second), path("x"), 2)
				if _, err := other.Set(within(t, 5*time.Second), path("x"), 3); err != nil {
					t.Fatal(err)
				}
			})
		})
	}
}

// TestLeaderThatNeedsAHungFollowerYields cuts the leader off from two of four followers, and hangs the
// disk of a third. The fourth still hears the leader, so it would reject any other candidate.
func TestLeaderThatNeedsAHungFollowerYields(t *testing.T) {
	tune, disks := onFailingDisks()
	inVirtualTime(t, 5, tune, func(t *testing.T, v *virtual) {
		old := v.leader()
		v.set(old, 1)
		followers := slices.DeleteFunc([]string{"a", "b", "c", "d", "e"}, func(id string) bool { return id == old })
		hang := make(chan struct{})
		defer close(hang)
		disks[followers[0]].hang.Store(&hang)
		for _, id := range followers[1:3] {
			v.net.Cut(old, id)
			v.net.Cut(id, old)
		}
		healthy := v.nodes[followers[3]]
		_, _ = healthy.Set(within(t, 8*time.Second), path("x"), 2) // it may time out, but a later write must not
		if _, err := healthy.Set(within(t, 5*time.Second), path("x"), 3); err != nil {
			t.Fatal(err)
		}
	})
}

// withReplacedLeader runs a test with a deposed leader whose disk hangs, and that knows neither its
// successor nor the new member d.
func withReplacedLeader(t *testing.T, test func(t *testing.T, old *cluster.Node)) {
	tune, disks := onFailingDisks()
	inVirtualTime(t, 3, tune, func(t *testing.T, v *virtual) {
		old, letGo := v.hangLeaderDisk(disks)
		defer letGo()
		v.net.Isolate(old)
		if err := v.nodes[v.otherThan(old)].AddMember(within(t, time.Minute), cluster.Peer{ID: "d", Address: "d:7000"}); err != nil {
			t.Fatal(err)
		}
		test(t, v.nodes[old])
	})
}

// TestMemberThatIsToReplaceItselfIsNotRemoved also checks that replacing the member with another
// works, and is idempotent.
func TestMemberThatIsToReplaceItselfIsNotRemoved(t *testing.T) {
	inVirtualTime(t, 3, withToken, func(t *testing.T, v *virtual) {
		v.leader()
		d := v.joined("d")
		if err := d.ReplaceMember(within(t, time.Minute), "c", "c"); !errors.Is(err, cluster.ErrInvalid) {
			t.Fatalf("c replaces itself with %v, and the members are %s", err, suffrage(d))
		}
		v.awaitMembers("a* b* c* d")
		v.stop("c")
		for range 2 {
			if err := d.ReplaceMember(within(t, time.Minute), "c", "d"); err != nil {
				t.Fatal(err)
			}
			v.awaitMembers("a* b* d*")
		}
	})
}

// TestRemovalBesideAHungDiskStopsNoWrites checks that a voter with a hung disk does not count
// toward the quorum, although it responds.
func TestRemovalBesideAHungDiskStopsNoWrites(t *testing.T) {
	tune, disks := onFailingDisks()
	inVirtualTime(t, 3, tune, func(t *testing.T, v *virtual) {
		v.leadBy("a")
		letGo := sync.OnceFunc(v.hangDisk(disks["c"]))
		defer letGo()
		if err := v.nodes["a"].RemoveMember(within(t, 5*time.Second), "b"); !errors.Is(err, cluster.ErrMajority) {
			t.Errorf("without b: %v, want ErrMajority", err)
		}
		if _, err := v.nodes["a"].Set(within(t, time.Second), path("n"), 2); err != nil {
			t.Fatal(err)
		}
		letGo()
		if err := v.nodes["a"].RemoveMember(within(t, 5*time.Second), "b"); err != nil {
			t.Errorf("when the disk works again: %v", err)
		}
	})
}
