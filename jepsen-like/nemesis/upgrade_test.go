package nemesis_test

import (
	"math/rand/v2"
	"testing"

	"example.com/gstate/jepsen-like/nemesis"
)

// TestUpgradesGoBackNowAndThenAndEndWithTheNewerProgram on all nodes.
func TestUpgradesGoBackNowAndThenAndEndWithTheNewerProgram(t *testing.T) {
	m := newMachines()
	upgrade := named(t, m, "upgrade")
	details := map[string]int{}
	for seed := range uint64(40) {
		detail, err := upgrade.Start(nemesis.Target{Node: "b", Random: rand.New(rand.NewPCG(seed, 0))})
		if err != nil {
			t.Fatal(err)
		}
		if m.former["b"] != (detail == "downgrade") {
			t.Fatalf("%q, and the node has the older program: %v", detail, m.former["b"])
		}
		details[detail]++
	}
	if details["downgrade"] < 4 || details[""] < 20 {
		t.Errorf("details %v", details)
	}
	if err := upgrade.Heal(); err != nil || m.former["a"] || m.former["b"] || m.former["c"] {
		t.Errorf("error %v, the older program is on %v", err, m.former)
	}
}

func TestLastNodeKeepsTheOlderProgramForAWhile(t *testing.T) {
	m := newMachines()
	upgrade := named(t, m, "upgrade")
	for hits, node := range []string{"a", "b", "c", "c", "c"} {
		if !m.former[node] {
			t.Fatalf("%s has the newer program after %d faults", node, hits)
		}
		if _, err := upgrade.Start(nemesis.Target{Node: node, Random: rand.New(rand.NewPCG(1, 0))}); err != nil {
			t.Fatal(err)
		}
	}
	if m.former["c"] {
		t.Error("the last node keeps the older program for good")
	}
}
