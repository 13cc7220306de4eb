package nemesis_test

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
)

// TestPartitions lists which nodes can reach each node when c is the target. Where that depends on
// the seed, it lists the possible group sizes.
func TestPartitions(t *testing.T) {
	for _, test := range []struct {
		name  string
		nodes int
		holds func(w *fakeLinks) bool
	}{
		{nemesis.PartitionOneName, 3, func(w *fakeLinks) bool { return reachability(w) == "ab ab c" }},
		{nemesis.PartitionOneName, 5, func(w *fakeLinks) bool { return reachability(w) == "abde abde c abde abde" }},
		{nemesis.PartitionHalvesName, 3, func(w *fakeLinks) bool { return reachability(w) == "ab ab c" }},
		{nemesis.PartitionHalvesName, 5, func(w *fakeLinks) bool { return sizes(w) == "2 2 3 3 3" && len(w.reachable("c")) == 2 }},
		{nemesis.PartitionHalvesName, 4, func(w *fakeLinks) bool { return sizes(w) == "1 3 3 3" && len(w.reachable("c")) == 1 }},
		{nemesis.PartitionRingName, 4, func(w *fakeLinks) bool { return sizes(w) == "3 3 3 3" && different(w) == 4 }},
		{nemesis.PartitionRingName, 5, func(w *fakeLinks) bool { return sizes(w) == "3 3 3 3 3" && different(w) == 5 }},
		{nemesis.PartitionRingName, 7, func(w *fakeLinks) bool { return sizes(w) == "5 5 5 5 5 5 5" && different(w) == 7 }},
		{nemesis.PartitionBridgeName, 3, func(w *fakeLinks) bool { return reachability(w) == "ac bc abc" }},
		{nemesis.PartitionBridgeName, 5, func(w *fakeLinks) bool { return sizes(w) == "3 3 3 3 5" && w.reachable("c") == "abcde" }},
		{nemesis.PartitionOneWayName, 3, func(w *fakeLinks) bool {
			return reachability(w) == "abc abc c" || reachability(w) == "ab ab abc"
		}},
		{nemesis.PartitionFlappingName, 3, func(w *fakeLinks) bool { return reachability(w) == "ab ab c" }},
	} {
		for seed := range uint64(20) {
			w := newWiring(test.nodes)
			fault := ofLinks(t, w, test.name)
			if _, err := fault.Start(seeded(seed)); err != nil {
				t.Fatal(err)
			}
			if !test.holds(w) {
				t.Errorf("%s of %d nodes, seed %d: reachability is %s", test.name, test.nodes, seed, reachability(w))
			}
			if err := fault.Heal(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// reachability returns the nodes that can reach each node.
func reachability(w *fakeLinks) string {
	var all []string
	for _, id := range w.ids {
		all = append(all, w.reachable(id))
	}
	return strings.Join(all, " ")
}

// sizes returns the sorted sizes of those groups.
func sizes(w *fakeLinks) string {
	var all []string
	for _, id := range w.ids {
		all = append(all, string(rune('0'+len(w.reachable(id)))))
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

// different returns the number of distinct groups.
func different(w *fakeLinks) int {
	groups := map[string]bool{}
	for _, id := range w.ids {
		groups[w.reachable(id)] = true
	}
	return len(groups)
}

func TestRingNeedsFourNodes(t *testing.T) {
	for count, want := range map[int]error{3: nemesis.ErrTooFewNodes, 4: nil} {
		_, err := nemesis.Choose(nemesis.OfNetwork(newWiring(count)), []string{nemesis.PartitionRingName})
		if !errors.Is(err, want) {
			t.Errorf("%d nodes: got %v, want %v", count, err, want)
		}
	}
}

func TestOneWayPartitionCutsOneDirection(t *testing.T) {
	details := map[string]string{}
	for seed := range uint64(20) {
		w := newWiring(3)
		detail, err := ofLinks(t, w, nemesis.PartitionOneWayName).Start(seeded(seed))
		if err != nil {
			t.Fatal(err)
		}
		details[detail] = reachability(w)
	}
	want := map[string]string{"cannot receive": "abc abc c", "cannot send": "ab ab abc"}
	if !maps.Equal(details, want) {
		t.Errorf("got %v, want %v", details, want)
	}
}

func TestFlappingMatchesElectionPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWiring(3)
		fault := ofLinks(t, w, nemesis.PartitionFlappingName)
		if _, err := fault.Start(seeded(1)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if _, err := fault.Stop(seeded(1)); err != nil || w.faultyLinks() > 0 {
			t.Errorf("%d links are faulty, error %v", w.faultyLinks(), err)
		}
		changes := w.changed["a>c"]
		// The last one is the end, which may come at any time.
		for i, at := range changes[1 : len(changes)-1] {
			if gap := at.Sub(changes[i]); gap < 90*time.Millisecond || gap > 600*time.Millisecond {
				t.Errorf("change %d comes %v after the one before", i+1, gap)
			}
		}
		if len(changes) < 100 || len(w.changed["a>b"]) > 1 {
			t.Errorf("%d changes of the node's links in a minute, and %d of the others'", len(changes), len(w.changed["a>b"]))
		}
	})
}

// failingLinks are links that fail after some changes.
type failingLinks struct {
	*fakeLinks
	left int
}

func (b *failingLinks) SetLink(from, to string, link nemesis.Link) error {
	if b.left--; b.left == 0 {
		return errBroken
	}
	return b.fakeLinks.SetLink(from, to, link)
}

func TestFlappingReportsLinkErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		chosen, err := nemesis.Choose(nemesis.OfNetwork(&failingLinks{newWiring(3), 10}), []string{nemesis.PartitionFlappingName})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := chosen[0].Start(seeded(1)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if _, err := chosen[0].Stop(seeded(1)); err == nil {
			t.Error("there is no error")
		}
	})
}

func TestPartsRecognizesOnlyPartitions(t *testing.T) {
	parts := func(name string) bool {
		return nemesis.Parts(history.Event{Function: history.Function(name)})
	}
	known := 0
	for _, fault := range slices.Concat(ofAll(newMachines()), nemesis.OfNetwork(newWiring(5))) {
		is := strings.HasPrefix(fault.Name(), "partition-")
		if parts(fault.Name()) != is || parts(fault.Name()+nemesis.EndSuffix) {
			t.Errorf("%s: a partition begins with it: %v, want %v, and none with its end", fault.Name(), !is, is)
		}
		if is {
			known++
		}
	}
	if known == 0 {
		t.Error("there are no partitions")
	}
}
