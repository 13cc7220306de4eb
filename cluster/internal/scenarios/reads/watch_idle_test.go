package reads

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

type session struct{ User string }

func sessionsOf(user string) tree.Query {
	return scenarios.Must(tree.ParseQueryText(fmt.Sprintf(`sessions[User = %q]`, user)))
}

// putExpiring stores a session for 1 s.
func putExpiring(key, user string) []cluster.Op {
	at := tree.Path{"sessions", key}
	return []cluster.Op{cluster.Put(at, session{user}), cluster.Expire(at, time.Second)}
}

// expelledPaths returns the sorted paths that the events report as deleted automatically.
func expelledPaths(events ...cluster.Event) (paths []string) {
	for _, event := range events {
		for _, gone := range event.Expelled {
			paths = append(paths, gone.Path.String())
		}
	}
	slices.Sort(paths)
	return paths
}

func TestIdleWatchesDoNotGrowWithTheExpiriesOfOthers(t *testing.T) {
	t.Run("unrouted", func(t *testing.T) { checkGrowthOfIdleWatches(t, 8, 0) })
	// A router keeps 8 KiB of departures for each route.
	t.Run("routed", func(t *testing.T) { checkGrowthOfIdleWatches(t, tier.Pick(16, 400), 8<<10) })
}

func checkGrowthOfIdleWatches(t *testing.T, users, bytesPerWatch int) {
	others := tier.Pick(200, 4200)
	inEachMode(t, func(t *testing.T, node *cluster.Node, options []cluster.WatchOption) {
		scenarios.MustApply(t, node, cluster.Put(tree.Path{"sessions", "lasting"}, session{"other"}))
		var watchers []*scenarios.Watcher
		for i := range users {
			watchers = append(watchers, scenarios.WatchLoop(t.Context(), node, sessionsOf(fmt.Sprint("user-", i)), options...))
		}
		before := node.WorkMemory().Watches
		for i := 0; i < others; i += 100 {
			var ops []cluster.Op
			for j := range 100 {
				ops = append(ops, putExpiring(fmt.Sprint("other-", i+j), "other")...)
			}
			scenarios.MustApply(t, node, ops...)
		}
		time.Sleep(5 * time.Second)
		if after := node.WorkMemory().Watches; after < before || int(after-before) > users*bytesPerWatch {
			t.Errorf("the idle watches have grown from %d to %d bytes", before, after)
		}
		var ops []cluster.Op
		for i := range users {
			ops = append(ops, putExpiring(fmt.Sprint("own-", i), fmt.Sprint("user-", i))...)
		}
		scenarios.MustApply(t, node, ops...)
		time.Sleep(5 * time.Second)
		synctest.Wait()
		for i, w := range watchers {
			if paths := expelledPaths(w.Events...); w.Err != nil || !slices.Equal(paths, []string{fmt.Sprint("sessions.own-", i)}) {
				t.Fatalf("watch %d reports %d deletions, %.100s, and has the error %v", i, len(paths), fmt.Sprint(paths), w.Err)
			}
		}
	})
}

// TestWatchReportsTheExpiriesThatConcernItsResult expires several items in one change. Each kind of consumer must report the same ones.
func TestWatchReportsTheExpiriesThatConcernItsResult(t *testing.T) {
	const items = `{
		"s": {"a": {"u": 1, "n": 1, "x": 0}, "b": {"u": 1, "n": 2, "x": 0}, "c": {"u": 2, "n": 3, "x": 0}, "d": {"u": 1, "n": 4, "x": 0}},
		"t": {"p": {"apps": {"a": {"u": 1}}, "x": 0}, "q": {"apps": {"a": {"u": 2}}}, "r": {"apps": {"a": {"u": 1}, "b": {"u": 2}}}}}`
	link := cluster.Put(tree.Path{"s", "l"}, tree.LinkValue(tree.Path{"s", "c"}))
	for _, test := range []struct {
		name, query string
		setup       []cluster.Op
		expire      []string
		want        string
	}{
		{"a filter", `s[u = 1]`, nil, []string{"s.a", "s.c"}, "[s.a]"},
		{"a count", `s[u = 1] $count`, nil, []string{"s.a", "s.b.x", "s.c"}, "[s.a]"},
		{"descendants", `s[u = 1]`, nil, []string{"s.a.x", "s.c.x"}, "[s.a.x]"},
		{"fields that are not selected", `s[u = 1] {n}`, nil, []string{"s.a.x", "s.b.n"}, "[s.b.n]"},
		{"a field of the filter", `s[u = 1] $key`, nil, []string{"s.a.u", "s.b.x", "s.c.u"}, "[s.a.u]"},
		{"an item that enters", `s[not u = 1] $key`, nil, []string{"s.a.u", "s.b.x"}, "[s.a.u]"},
		{"a sort field", `s[order n] $key`, nil, []string{"s.a.x", "s.d.n"}, "[s.d.n]"},
		{"an ancestor", `t.p.apps[u = 1]`, nil, []string{"t.p", "t.q"}, "[t.p]"},
		{"a first page", `s[order n limit 1]`, nil, []string{"s.a", "s.c.x", "s.d"}, "[s.a]"},
		{"a page that shifts", `s[order n offset 1 limit 1]`, nil, []string{"s.a", "s.d"}, "[s.a]"},
		{"a pattern", `t[u = 1 match *.apps.*]`, nil, []string{"t.p.x", "t.q", "t.r.apps.a", "t.r.apps.b"}, "[t.r.apps.a]"},
		{"an ancestor of a match", `t[u = 1 match *.apps.*]`, nil, []string{"t.p", "t.q"}, "[t.p]"},
		{"beside a link", `s[u = 1]`, []cluster.Op{link}, []string{"s.a", "t.q", "s.c.x"}, "[s.a s.c.x]"},
		{"the target of a link", `s[$key = "l"] {n}`, []cluster.Op{link}, []string{"s.a", "s.c"}, "[s.c]"},
	} {
		t.Run(test.name, func(t *testing.T) {
			testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
				node, query, keeper := v.Nodes[v.Leader()], scenarios.Must(tree.ParseQueryText(test.query)), tree.Path{"keeper"}
				ops := append([]cluster.Op{cluster.Set(nil, scenarios.Must(tree.ParseJSON([]byte(items)))), cluster.Set(keeper, 1)}, test.setup...)
				for _, text := range test.expire {
					ops = append(ops, cluster.KeepWhile(scenarios.Must(tree.ParsePath(text)), keeper))
				}
				since := scenarios.MustApply(t, node, ops...).Revision
				latest, every := scenarios.WatchLoop(t.Context(), node, query), scenarios.WatchLoop(t.Context(), node, query, cluster.EveryChange())
				view := cluster.NewView(node, query, func(_ cluster.Event, e cluster.Event) cluster.Event { return e })
				defer view.Close()
				view.Get()
				scenarios.MustApply(t, node, cluster.Remove(keeper))
				scenarios.MustApply(t, node, cluster.Set(tree.Path{"later"}, 1))
				resumed := scenarios.WatchLoop(t.Context(), node, query, cluster.EveryChange(), cluster.Since(since))
				reduced, _ := view.Get()
				wantText(t, "the latest", expelledPaths(latest.Events...), test.want)
				wantText(t, "every change", expelledPaths(every.Events...), test.want)
				wantText(t, "resumed", expelledPaths(resumed.Events...), test.want)
				wantText(t, "the view", expelledPaths(reduced), test.want)
			})
		})
	}
}

func TestSlowWatchReportsTheExpiriesOfItemsThatWereInItsResult(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		scenarios.MustApply(t, node, slices.Concat(putExpiring("stays", "me"), putExpiring("leaves", "me"))...)
		slow := pull(t, node, sessionsOf("me"))
		slow.event()
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"sessions", "leaves", "User"}, "other"))
		scenarios.MustApply(t, node, slices.Concat(putExpiring("enters", "me"), putExpiring("foreign", "other"))...)
		time.Sleep(5 * time.Second)
		wantText(t, "the deletions", expelledPaths(slow.event()), "[sessions.enters sessions.leaves sessions.stays]")
	})
}
