package typed

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/internal/testhook"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// sumByTeam keeps, for each team, the sum of the points of its members.
func sumByTeam(sums map[string]int64, e cluster.Event) map[string]int64 {
	if sums == nil {
		sums = map[string]int64{}
	}
	for _, change := range e.Changes() {
		if change.Was {
			add(sums, change.Old, -1)
		}
		if change.Is {
			add(sums, change.New, 1)
		}
	}
	return sums
}

func add(sums map[string]int64, player tree.Value, sign int64) {
	team, _ := player.Get("team")
	points, _ := player.Get("points")
	sums[team.Str()] += sign * points.Int()
}

func TestViewFollowsWhatChanges(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		random := rand.New(rand.NewPCG(1, 1))
		writer, reader := v.Nodes[v.Leader()], v.Nodes[v.Follower()]
		query := scenarios.ParseQuery(t, `{"_":"$at","path":"players","query":{"_":{"points":1,"team":1},"keyed":true,"where":{"points":{">":0}}}}`)
		calls := 0
		view := cluster.NewView(reader, query, func(sums map[string]int64, e cluster.Event) map[string]int64 {
			calls++
			return sumByTeam(sums, e)
		})
		defer view.Close()
		want := map[string]int64{}
		for range 50 {
			key, team, points := fmt.Sprint(random.IntN(5)), fmt.Sprint("team", random.IntN(2)), random.IntN(4)
			if _, err := writer.Set(testcluster.Within(t, time.Minute), tree.Path{"players", key}, map[string]any{"team": team, "points": points}); err != nil {
				t.Fatal(err)
			}
			if _, err := reader.ReadAt(testcluster.Within(t, time.Minute), writer.Tree().Revision()); err != nil {
				t.Fatal(err)
			}
			clear(want)
			players, _ := reader.Tree().Get(tree.Path{"players"})
			for _, player := range players.Value().Members() {
				add(want, player, 1)
			}
			for team, sum := range want {
				if sum == 0 {
					delete(want, team)
				}
			}
			got, revision := view.Get()
			for team, sum := range got {
				if sum == 0 {
					delete(got, team)
				}
			}
			if fmt.Sprint(got) != fmt.Sprint(want) || revision != reader.Tree().Revision() {
				t.Fatalf("revision %d: %v, want %v", revision, got, want)
			}
		}
		before := calls
		if view.Get(); calls != before {
			t.Error("it was computed again though nothing has changed")
		}
	})
}

// TestViewThatPanicsGetsTheSameStepAgain checks that the retry gets the same event, with all its
// fields.
func TestViewThatPanicsGetsTheSameStepAgain(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		var steps []string
		fail := false
		view := cluster.NewView(node, tree.Subtree(tree.Path{"n"}), func(_ int64, e cluster.Event) int64 {
			steps = append(steps, fmt.Sprint(e.Revision, e.Reasons, len(e.Changes())))
			if fail {
				panic("once")
			}
			return e.Value.Int()
		})
		set := func(n int) {
			if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, n); err != nil {
				t.Fatal(err)
			}
		}
		set(1)
		view.Get()
		set(2)
		fail = true
		func() {
			defer func() { _ = recover() }()
			view.Get()
		}()
		fail = false
		state, revision := view.Get()
		want := "[1  1 2 write 1 2 write 1]"
		if got := fmt.Sprint(steps); got != want || state != 2 || revision != 2 {
			t.Errorf("steps %s, want %s; state %d at %d", got, want, state, revision)
		}
	})
}

func TestViewFollowsBeyondTheWorkLimitOfWatches(t *testing.T) {
	tier.Long(t)
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		links, big := map[string]any{}, map[string]any{}
		for i := range 1100 {
			links[fmt.Sprint(i)], big[fmt.Sprint(i)] = tree.LinkValue(tree.Path{"big"}), i
		}
		set := func(key string, value any) {
			if _, err := node.Apply(testcluster.Within(t, time.Minute), cluster.Delete(tree.Path{key}), cluster.Set(tree.Path{key}, value)); err != nil {
				t.Fatal(err)
			}
		}
		set("links", map[string]any{"0": links["0"]})
		set("big", big)
		calls := 0
		view := cluster.NewView(node, scenarios.ParseQuery(t, `{"links":{"_":{"_":1}}}`), func(_ int, e cluster.Event) (leaves int) {
			calls++
			lists, _ := e.Value.Get("links")
			for _, list := range lists.Elements() {
				leaves += list.Len()
			}
			return leaves
		})
		defer view.Close()
		want := func(leaves, reductions int) {
			t.Helper()
			got, revision := view.Get()
			if got != leaves || revision != node.Tree().Revision() || calls != reductions {
				t.Errorf("%d leaves at revision %d after %d calls; want %d at %d after %d", got, revision, calls, leaves, node.Tree().Revision(), reductions)
			}
		}
		pinned := func() int64 {
			bytes, _ := testhook.ComponentsOf(node).Account.Pinned()
			return bytes
		}
		want(1100, 1)
		set("last", map[string]any{"a": 1})
		links["z"] = tree.LinkValue(tree.Path{"last"}) // an evaluation within the limit does not get this far
		set("links", links)
		want(1100*1100+1, 2)
		large := pinned()
		set("unrelated", 1)
		want(1100*1100+1, 2)
		set("last", map[string]any{"a": 1, "b": 2})
		want(1100*1100+2, 3)
		set("big", map[string]any{"a": 1})
		want(1100+2, 4)
		small := pinned()
		if large < 1100*1100 || small > large/10 {
			t.Errorf("the view counts as %d bytes beyond the limit, and as %d within it", large, small)
		}
	})
}
