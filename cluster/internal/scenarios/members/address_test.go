package members

import (
	"slices"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
)

// moveAll changes every initial member's port. It affects only nodes that start afterwards.
func moveAll(v *testcluster.Virtual, port string) {
	for i := range v.Peers {
		v.Peers[i].Address = v.Peers[i].ID + ":" + port
	}
}

func at(address string) func(*cluster.Config) {
	return func(cfg *cluster.Config) { cfg.Advertise = address }
}

// TestMovedMemberAnnouncesItsAddress changes the address only in the moved node's own Config.
func TestMovedMemberAnnouncesItsAddress(t *testing.T) {
	testcluster.Run(t, 3, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		v.Join("d")
		for _, test := range []struct {
			id      string
			restart func()
		}{
			{"d", func() { v.Join("d", at("d:9000")) }},
			{"b", func() {
				v.Tune = func(cfg *cluster.Config) { testcluster.WithToken(cfg); cfg.Advertise = "b:9000" }
				v.Start("b")
				v.Tune = testcluster.WithToken
			}},
		} {
			v.Stop(test.id)
			v.Leader()
			test.restart()
			v.Set(test.id, 1)
			for range 100 {
				if testcluster.Addresses(v.Nodes["a"])[test.id] == test.id+":9000" {
					break
				}
				time.Sleep(100 * time.Millisecond)
			}
			if found := testcluster.Addresses(v.Nodes["a"]); found[test.id] != test.id+":9000" {
				t.Errorf("the members are at %v", found)
			}
			v.Converged()
		}
	})
}

// TestAllMembersMoveAtOnce moves both initial and joined members, so that every address in the log
// is stale.
func TestAllMembersMoveAtOnce(t *testing.T) {
	testcluster.Run(t, 3, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		for _, id := range []string{"d", "e"} {
			if err := v.Joined(id).PromoteMember(testcluster.Within(t, time.Minute), id); err != nil {
				t.Fatal(err)
			}
		}
		for _, id := range []string{"b", "c"} { // leaves a, d and e, of which only a has Config.Peers
			if err := v.Nodes["a"].RemoveMember(testcluster.Within(t, time.Minute), id); err != nil {
				t.Fatal(err)
			}
			v.Stop(id)
		}
		v.Set("a", 1)
		v.StopAll()
		moveAll(v, "9000")
		v.Start("a")
		silent := func(cfg *cluster.Config) {
			for _, gone := range []string{"x", "y"} {
				v.Net.Cut(cfg.ID, gone)
				cfg.Join = slices.Insert(cfg.Join, 0, gone+":7000")
			}
		}
		began := time.Now()
		v.Join("d", at("d:9000"), silent)
		v.Join("e", at("e:9000"), silent)
		readyWithin := func(id string, limit time.Duration) {
			t.Helper()
			if err := v.Nodes[id].WaitReady(testcluster.Within(t, limit-time.Since(began))); err != nil {
				t.Fatalf("%s is not ready after %v beside addresses that are silent: %v", id, limit, err)
			}
		}
		// Asking the silent addresses in turn would delay the quorum by two dial timeouts.
		readyWithin("a", 10*time.Second)
		// If d or e leads, the other learns the leader's address only after the election. It then reports
		// its own address every 5 s. The limit allows two reports.
		readyWithin("d", 15*time.Second)
		readyWithin("e", 15*time.Second)
		v.Set("e", 2)
		v.Converged()
		time.Sleep(10 * time.Second)
		for id, address := range testcluster.Addresses(v.Nodes["a"]) {
			if address != id+":9000" {
				t.Errorf("the log says that %s is at %s", id, address)
			}
		}
	})
}
