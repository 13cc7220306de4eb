package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
)

const joinToken = "the secret of this cluster"

// withToken sets the join token, so that members admit new nodes.
func withToken(cfg *cluster.Config) { cfg.JoinToken = joinToken }

// join starts a node that joins through the addresses of all other nodes.
func (v *virtual) join(id string, tune ...func(*cluster.Config)) *cluster.Node {
	v.t.Helper()
	former := v.tune
	defer func() { v.tune = former }()
	v.tune = func(cfg *cluster.Config) {
		if former != nil {
			former(cfg)
		}
		cfg.Peers, cfg.Advertise, cfg.JoinToken = nil, id+":7000", joinToken
		for _, peer := range v.peers {
			cfg.Join = append(cfg.Join, peer.Address)
		}
		for _, f := range tune {
			f(cfg)
		}
	}
	return v.start(id)
}

// joined is like join, but waits until the node is ready.
func (v *virtual) joined(id string, tune ...func(*cluster.Config)) *cluster.Node {
	v.t.Helper()
	node := v.join(id, tune...)
	if err := node.WaitReady(within(v.t, time.Minute)); err != nil {
		v.t.Fatal(err)
	}
	return node
}

// suffrage lists the members that a node reports, with a star for each voter.
func suffrage(node *cluster.Node) string {
	var ids []string
	for _, member := range node.Members() {
		if member.Voter {
			member.ID += "*"
		}
		ids = append(ids, member.ID)
	}
	slices.Sort(ids)
	return strings.Join(ids, " ")
}

// AwaitMembers waits until all open nodes report the members in want.
func (v *virtual) awaitMembers(want string) {
	v.t.Helper()
	var got []string
	for range 600 {
		got = nil
		for id, node := range v.nodes {
			if reported := suffrage(node); reported != want {
				got = append(got, id+" tells "+reported)
			}
		}
		if len(got) == 0 {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
	v.t.Fatalf("after a minute %s, want %s", strings.Join(got, ", "), want)
}

func (v *virtual) set(id string, i int) {
	v.t.Helper()
	if _, err := v.nodes[id].Set(within(v.t, time.Minute), path("n", fmt.Sprint(i)), i); err != nil {
		v.t.Fatalf("write %d on %s: %v", i, id, err)
	}
}

func TestInstanceJoinsARunningCluster(t *testing.T) {
	inVirtualTime(t, 3, withToken, func(t *testing.T, v *virtual) {
		v.set(v.leader(), 1)
		d := v.joined("d")
		v.awaitMembers("a* b* c* d")
		v.set("d", 2)
		v.converged()
		if err := d.PromoteMember(within(t, time.Minute), "d"); err != nil {
			t.Fatal(err)
		}
		v.awaitMembers("a* b* c* d*")
		for range 2 { // a restart uses the same call, even with no other node running
			v.stopAll()
			v.join("d")
			for _, peer := range v.peers {
				v.start(peer.ID)
			}
			v.awaitMembers("a* b* c* d*")
			v.set("d", 3)
			v.converged()
		}
	})
}

func TestChangeOfTheMembersIsSeenWhereItWasMade(t *testing.T) {
	inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
		v.leader()
		for id, node := range v.nodes {
			if err := node.DemoteMember(within(t, time.Minute), "c"); err != nil {
				t.Fatal(err)
			}
			if reported := suffrage(node); reported != "a* b* c" {
				t.Errorf("after c lost its vote through %s, that tells %s", id, reported)
			}
			if err := node.PromoteMember(within(t, time.Minute), "c"); err != nil {
				t.Fatal(err)
			}
			if reported := suffrage(node); reported != "a* b* c*" {
				t.Errorf("after c got its vote through %s, that tells %s", id, reported)
			}
		}
	})
}

func TestJoiningIsDenied(t *testing.T) {
	inVirtualTime(t, 3, withToken, func(t *testing.T, v *virtual) {
		v.leader()
		time.Sleep(time.Second)
		before := v.nodes["a"].Status().CommitIndex
		for name, test := range map[string]struct {
			edit func(*cluster.Config)
			want error
			text string
		}{
			"with a wrong token":   {func(cfg *cluster.Config) { cfg.JoinToken = "a guess" }, cluster.ErrJoinDenied, "JoinToken does not match"},
			"to another cluster":   {func(cfg *cluster.Config) { cfg.Cluster = "blue" }, cluster.ErrJoinDenied, `"gstate", not "blue"`},
			"as a voter":           {func(cfg *cluster.Config) { cfg.ID = "b" }, cluster.ErrExists, "remove the member first"},
			"at another's address": {func(cfg *cluster.Config) { cfg.Advertise = "b:7000" }, cluster.ErrInvalid, `already used by member "b"`},
		} {
			cfg := cluster.Config{
				ID: "d", Advertise: "d:7000", Listen: "d:7000", Join: []string{"a:7000"}, JoinToken: joinToken,
				Dir: t.TempDir(), Network: v.net.Host("d"),
			}
			test.edit(&cfg)
			node, err := cluster.Open(within(t, time.Minute), cfg)
			if err == nil {
				node.Close()
			}
			if !errors.Is(err, test.want) || !strings.Contains(err.Error(), test.text) || strings.Contains(err.Error(), cfg.JoinToken) {
				t.Errorf("%s: %v", name, err)
			}
		}
		v.awaitMembers("a* b* c*")
		if after := v.nodes["a"].Status().CommitIndex; after != before {
			t.Errorf("%d entries were written for those who may not join", after-before)
		}
	})
}

func TestOpenWithJoinWaitsForTheClusterUntilItsContextEnds(t *testing.T) {
	inVirtualTime(t, 3, withToken, func(t *testing.T, v *virtual) {
		v.leader()
		v.net.Isolate("a")
		cfg := cluster.Config{
			ID: "d", Advertise: "d:7000", Join: []string{"a:7000"}, JoinToken: joinToken, Dir: t.TempDir(), Network: v.net.Host("d"),
		}
		v.net.Cut("d", "a")
		for _, discover := range []func(context.Context) ([]string, error){
			nil,
			func(context.Context) ([]string, error) { return nil, nil },
		} {
			if cfg.Discover = discover; discover != nil {
				cfg.Join = nil
			}
			began := time.Now()
			_, err := cluster.Open(within(t, time.Minute), cfg)
			if took := time.Since(began); !errors.Is(err, context.DeadlineExceeded) || strings.Contains(err.Error(), "%!") || took != time.Minute {
				t.Errorf("%v after %v, want the context's error", err, took)
			}
		}
	})
}

func TestMemberIsRemovedWhileItRuns(t *testing.T) {
	inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
		for _, remove := range []string{v.follower(), v.leader()} {
			if len(v.nodes) == 2 {
				remove = v.leader()
			}
			for range 2 {
				if err := v.nodes[remove].RemoveMember(within(t, time.Minute), remove); err != nil && !errors.Is(err, cluster.ErrClosed) {
					t.Fatalf("removing %s: %v", remove, err)
				}
			}
			select {
			case <-v.nodes[remove].Done():
			case <-time.After(time.Minute):
				t.Fatalf("%s goes on", remove)
			}
			if err := v.nodes[remove].Err(); !errors.Is(err, cluster.ErrRemoved) {
				t.Errorf("%s ended with %v", remove, err)
			}
			v.stop(remove)
			v.set(v.leader(), 1)
		}
		last := v.leader()
		if err := v.nodes[last].RemoveMember(within(t, time.Minute), last); !errors.Is(err, cluster.ErrMajority) {
			t.Errorf("removing the last voter: %v", err)
		}
		v.awaitMembers(last + "*")
	})
}

// TestMemberThatWasRemovedWhileItWasAwayLearnsSo also checks that the removed member does not
// disrupt the others with elections.
func TestMemberThatWasRemovedWhileItWasAwayLearnsSo(t *testing.T) {
	for name, lost := range map[string]bool{"with its log": false, "with an empty directory": true} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, 3, withToken, func(t *testing.T, v *virtual) {
				id := v.follower()
				v.stop(id)
				leader := v.leader()
				if err := v.nodes[leader].RemoveMember(within(t, time.Minute), id); err != nil {
					t.Fatal(err)
				}
				if lost {
					delete(v.disks, id)
				}
				term := v.nodes[leader].Status().Term
				v.mustLearnOfItsRemoval(v.start(id))
				v.stop(id)
				if now := v.nodes[leader].Status(); now.Term != term || now.Role != cluster.RoleLeader {
					t.Errorf("%s is %s in term %d, and was the leader in %d", leader, now.Role, now.Term, term)
				}
			})
		})
	}
}

func (v *virtual) mustLearnOfItsRemoval(node *cluster.Node) {
	v.t.Helper()
	select {
	case <-node.Done():
	case <-time.After(time.Minute):
		v.t.Fatal("it goes on")
	}
	if err := node.Err(); !errors.Is(err, cluster.ErrRemoved) {
		v.t.Errorf("it ended with %v", err)
	}
}

// TestMemberThatWasRemovedFindsTheOthersByDiscovery covers a removed member whose known peers have
// all been replaced, at new addresses.
func TestMemberThatWasRemovedFindsTheOthersByDiscovery(t *testing.T) {
	tune, _ := onDisk(t)
	inVirtualTime(t, 3, func(cfg *cluster.Config) { tune(cfg); withToken(cfg) }, func(t *testing.T, v *virtual) {
		v.leadBy("a")
		v.stop("c")
		for _, id := range []string{"x", "y"} {
			if err := v.joined(id).PromoteMember(within(t, time.Minute), id); err != nil {
				t.Fatal(err)
			}
		}
		for _, id := range []string{"c", "b", "a"} {
			if err := v.nodes["x"].RemoveMember(within(t, time.Minute), id); err != nil {
				t.Fatal(err)
			}
		}
		v.stop("a")
		v.stop("b")
		former := v.tune
		v.tune = func(cfg *cluster.Config) {
			former(cfg)
			cfg.Discover = func(context.Context) ([]string, error) { return []string{"y:7000"}, nil }
		}
		v.mustLearnOfItsRemoval(v.start("c"))
	})
}

func TestLeadershipIsTransferredToTheMemberThatIsNamed(t *testing.T) {
	inVirtualTime(t, 5, nil, func(t *testing.T, v *virtual) {
		for _, peer := range v.peers {
			v.leader()
			if err := v.nodes["c"].TransferLeadership(within(t, time.Minute), peer.ID); err != nil {
				t.Fatal(err)
			}
			if leader := v.leader(); leader != peer.ID {
				t.Errorf("%s leads, not %s", leader, peer.ID)
			}
		}
		if err := v.nodes["a"].TransferLeadership(within(t, time.Minute), "x"); !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("to nobody: %v", err)
		}
	})
}

func TestTwoDozenNonvotersFollowAndHoldUpNoWrite(t *testing.T) {
	inVirtualTime(t, 3, withToken, func(t *testing.T, v *virtual) {
		leader := v.leader()
		var readers []string
		for i := range 24 {
			readers = append(readers, fmt.Sprint("r", i))
			v.join(readers[i], func(cfg *cluster.Config) { cfg.Nonvoter = true })
		}
		v.set(readers[23], 1)
		v.net.Partition([]string{"a", "b", "c"}, readers)
		if _, err := v.nodes[leader].Set(within(t, time.Millisecond), path("n"), 2); err != nil {
			t.Errorf("without them: %v", err)
		}
		v.net.HealAll()
		v.converged()
	})
}

func TestNodeRestartedWithoutAQuorumCountsTheVotersOfItsElections(t *testing.T) {
	inVirtualTime(t, 1, withToken, func(t *testing.T, v *virtual) {
		v.joined("b")
		v.joined("c")
		v.awaitMembers("a* b* c*")
		v.stopAll()
		node := v.join("c")
		v.mustHaveNoLeader()
		if why := node.Status().NotReady; !strings.Contains(why.Error(), "1 of 3 voters") {
			t.Errorf("the node is not ready because of %q", why)
		}
	})
}
