package cluster_test

import (
	"slices"
	"testing"
	"time"

	"example.com/gstate/cluster"
)

// moveAll changes every initial member's port. It affects only nodes that start afterwards.
func (v *virtual) moveAll(port string) {
	for i := range v.peers {
		v.peers[i].Address = v.peers[i].ID + ":" + port
	}
}

func at(address string) func(*cluster.Config) {
	return func(cfg *cluster.Config) { cfg.Advertise = address }
}

func addresses(node *cluster.Node) map[string]string {
	found := make(map[string]string)
	for _, member := range node.Members() {
		found[member.ID] = member.Address
	}
	return found
}

// TestMovedMemberAnnouncesItsAddress changes the address only in the moved node's own Config.
func TestMovedMemberAnnouncesItsAddress(t *testing.T) {
	inVirtualTime(t, 3, withToken, func(t *testing.T, v *virtual) {
		v.leader()
		v.join("d")
		for _, test := range []struct {
			id      string
			restart func()
		}{
			{"d", func() { v.join("d", at("d:9000")) }},
			{"b", func() {
				v.tune = func(cfg *cluster.Config) { withToken(cfg); cfg.Advertise = "b:9000" }
				v.start("b")
				v.tune = withToken
			}},
		} {
			v.stop(test.id)
			v.leader()
			test.restart()
			v.set(test.id, 1)
			for range 100 {
				if addresses(v.nodes["a"])[test.id] == test.id+":9000" {
					break
				}
				time.Sleep(100 * time.Millisecond)
			}
			if found := addresses(v.nodes["a"]); found[test.id] != test.id+":9000" {
				t.Errorf("the members are at %v", found)
			}
			v.converged()
		}
	})
}

// TestAllMembersMoveAtOnce moves both initial and joined members, so that every address in the log
// is stale.
func TestAllMembersMoveAtOnce(t *testing.T) {
	inVirtualTime(t, 3, withToken, func(t *testing.T, v *virtual) {
		v.leader()
		for _, id := range []string{"d", "e"} {
			if err := v.joined(id).PromoteMember(within(t, time.Minute), id); err != nil {
				t.Fatal(err)
			}
		}
		for _, id := range []string{"b", "c"} { // leaves a, d and e, of which only a has Config.Peers
			if err := v.nodes["a"].RemoveMember(within(t, time.Minute), id); err != nil {
				t.Fatal(err)
			}
			v.stop(id)
		}
		v.set("a", 1)
		v.stopAll()
		v.moveAll("9000")
		v.start("a")
		silent := func(cfg *cluster.Config) {
			for _, gone := range []string{"x", "y"} {
				v.net.Cut(cfg.ID, gone)
				cfg.Join = slices.Insert(cfg.Join, 0, gone+":7000")
			}
		}
		began := time.Now()
		v.join("d", at("d:9000"), silent)
		v.joined("e", at("e:9000"), silent)
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("it took %v to find each other beside addresses that are silent", took)
		}
		v.set("e", 2)
		v.converged()
		time.Sleep(10 * time.Second)
		for id, address := range addresses(v.nodes["a"]) {
			if address != id+":9000" {
				t.Errorf("the log says that %s is at %s", id, address)
			}
		}
	})
}
