package startup

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport/memnet"
)

// Only b and the successor of a have the writes, so the old a and c could elect a leader without them.
func TestThawedProcessYieldsToItsSuccessor(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, c := range []struct{ grown, leaderLost bool }{{false, false}, {true, false}, {false, true}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			withCopies(t, c.grown, func(t *testing.T, old, moved *site) {
				old.LeadBy("b")
				time.Sleep(3 * time.Second)
				old.Net.Pause("a")
				moved.copyFrom(old, "a")
				copy(moved.Peers[1:], old.Peers[1:])
				moved.startReady("a")
				old.Stop("c")
				writeNumbered(t, old.Nodes["b"], "acknowledged", 20)
				if c.leaderLost {
					old.Stop("b")
				}
				old.Net.Resume("a")
				old.mustStop("a", "staging-a:7000")
				if time.Sleep(12 * time.Second); !c.leaderLost {
					old.Stop("b")
				}
				old.mustStop("a", "staging-a:7000") // a supervisor restarts the old process
				old.startReady("c")
				if n := childCount(old.Nodes["c"].Tree(), "acknowledged"); n != 20 {
					t.Errorf("c has %d of the 20 writes", n)
				}
				moved.Set("a", 2)
			})
		})
	}
}

// The old process cannot tell a quorum at new addresses from a cluster of copies, so an operator must stop it.
func TestSuccessorReportsAThawedProcessAfterAQuorumHasMoved(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withCopies(t, false, func(t *testing.T, old, moved *site) {
		old.LeadBy("b")
		time.Sleep(3 * time.Second)
		old.Net.Pause("a")
		moved.Peers[1] = old.Peers[1]
		moved.copyFrom(old, "a")
		moved.startReady("a")
		old.Stop("c")
		moved.copyFrom(old, "c")
		moved.startReady("c")
		old.Net.Resume("a")
		time.Sleep(12 * time.Second)
		wantConflict(t, moved.Nodes["a"], true)
		old.Stop("a")
		moved.Set("a", 2)
	})
}

func TestClusterThatInheritsAnAddressOfAnotherKeepsRunning(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, younger := range []string{"staging", "production"} {
		t.Run(younger+" is younger", func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				net := memnet.New()
				production, staging := newSite(t, net, ""), newSite(t, net, "staging-")
				production.Peers[2] = staging.Peers[2]
				sites := []*site{production, staging}
				if younger == "production" {
					sites = []*site{staging, production}
				}
				for _, s := range sites {
					s.Init("a")
					s.startEach("a", "b")
					s.Set(s.Leader(), 1)
				}
				joining := func(cfg *cluster.Config) { cfg.Network, cfg.Join = net.Host("d"), []string{"staging-a:7000"} }
				if err := staging.Joined("d", joining).Leave(testcluster.Within(t, time.Minute)); err != nil {
					t.Fatal(err)
				}
				staging.Stop("d")

				heir := newSite(t, net, "staging-")
				heir.Peers = production.Peers
				net.Partition([]string{"a", "b", "staging-c"}, []string{"staging-a", "staging-b"})
				heir.startReady("c")
				net.HealAll()
				time.Sleep(15 * time.Second)
				heir.Set("c", 2)
				production.Set("a", 3)
				staging.Set("a", 2)
				wantConflict(t, heir.Nodes["c"], true)
				wantConflict(t, staging.Nodes["a"], true)

				staging.StopAll()
				time.Sleep(40 * time.Second)
				wantConflict(t, heir.Nodes["c"], false)
			})
		})
	}
}
