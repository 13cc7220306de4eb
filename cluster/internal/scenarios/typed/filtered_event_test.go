package typed

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// describeEvent returns everything that the consumer of e can read about the entries.
func describeEvent(e cluster.MapEvent[groupApp]) (text string) {
	for key, delta := range e.Children() {
		text += fmt.Sprintf("child %s: %v to %v\n", key, delta.Old, delta.New)
	}
	for _, delta := range e.Event.Changes() {
		text += fmt.Sprintf("change %v: %v to %v\n", delta.Path, delta.Old, delta.New)
	}
	for _, gone := range e.Expelled {
		text += fmt.Sprintf("expelled %v\n", gone.Path)
	}
	current, previous := e.Results()
	for name, result := range map[string]*tree.Result{"current": current, "previous": previous} {
		if result != nil {
			value, _ := result.Value()
			text += fmt.Sprintf("%s %v\n", name, value)
		}
	}
	return text + fmt.Sprintln(e.Changes, e.Value, e.Reads())
}

func TestAFilteredEventShowsNoOtherEntry(t *testing.T) {
	type events = iter.Seq2[cluster.MapEvent[groupApp], error]
	mine, parent := tree.Field("image").Equals("mine"), tree.Path{"tenants", "a", "apps"}
	for _, crowd := range []int{0, 20} { // a crowd makes the node route the changes
		testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
			node := v.Node(v.Leader())
			flat, group := cluster.NewMap[groupApp](node, parent), newApps(t, node)
			put := func(key, image string, ttl time.Duration) []cluster.Op {
				ref := flat.Ref(key)
				if ttl > 0 {
					ref = ref.WithTTL(ttl)
				}
				return ref.PutOps(groupApp{Image: image})
			}
			scenarios.MustApply(t, node, slices.Concat(put("kept", "mine", 0), put("foreign1", "foreign", 0),
				group.Ref("tenants.foreign.apps.x").PutOps(groupApp{Image: "foreign"}), []cluster.Op{cluster.Put(tree.Path{"tenants", "a", "owner"}, "foreign")})...)
			for i := range crowd {
				for _, idle := range []events{flat.WatchWhere(t.Context(), tree.Field("image").Equals(fmt.Sprint(i))), group.WatchWhere(t.Context(), tree.Field("image").Equals(fmt.Sprint(i)))} {
					next, stop := iter.Pull2(idle)
					defer stop()
					next()
				}
			}
			start := node.Tree().Revision()
			watches := map[string]func() (cluster.MapEvent[groupApp], error, bool){}
			follow := func(mode string, options ...cluster.WatchOption) {
				for handle, watch := range map[string]events{"Map": flat.WatchWhere(t.Context(), mine, options...), "Group": group.WatchWhere(t.Context(), mine, options...)} {
					next, stop := iter.Pull2(watch)
					t.Cleanup(stop)
					watches[handle+", "+mode] = next
				}
			}
			// expect reads each watch up to the present, and checks that its events have the wanted lines, and nothing foreign.
			expect := func(want map[string][]string) {
				t.Helper()
				for name, next := range watches {
					var text string
					for revision := uint64(0); revision < node.Tree().Revision(); {
						event, err, _ := next()
						if err != nil {
							t.Fatal(name, err)
						}
						text, revision = text+describeEvent(event), event.Revision
					}
					handle, _, _ := strings.Cut(name, ",")
					lacks := func(line string) bool { return !strings.Contains(text, line+"\n") }
					if strings.Contains(text, "foreign") || slices.ContainsFunc(want[handle], lacks) || slices.ContainsFunc(want[name], lacks) {
						t.Errorf("%s, beside %d others, has the events\n%swant %q", name, crowd, text, want)
					}
				}
			}
			follow("latest", cluster.Progress(time.Second))
			follow("every", cluster.Progress(time.Second), cluster.EveryChange())
			const kept, both = `{"kept":{"image":"mine"}}`, `{"brief":{"image":"mine"},"kept":{"image":"mine"}}`
			expect(map[string][]string{
				"Map":   {`child kept: null to {"image":"mine"}`, "current " + kept},
				"Group": {`child a: null to {"apps":` + kept + `}`, `current {"a":{"apps":` + kept + `}}`},
			})

			scenarios.MustApply(t, node, slices.Concat(put("brief", "mine", time.Minute), put("foreign2", "foreign", time.Minute), put("foreign3", "foreign", time.Second))...)
			added := `change tenants.a.apps.brief: null to {"image":"mine"}`
			afterPut := map[string][]string{
				"Map":   {added, `child brief: null to {"image":"mine"}`, "previous " + kept, "current " + both},
				"Group": {added, `child a: {"apps":` + kept + `} to {"apps":` + both + `}`},
			}
			expect(afterPut)
			live := watches
			watches = map[string]func() (cluster.MapEvent[groupApp], error, bool){}
			follow("resumed", cluster.Since(start))
			follow("replayed", cluster.Since(start), cluster.EveryChange())
			expect(afterPut)

			watches = live
			time.Sleep(2 * time.Minute)
			expired := []string{"expelled tenants.a.apps.brief", `change tenants.a.apps.brief: {"image":"mine"} to null`}
			expect(map[string][]string{"Map": expired, "Group": expired})

			scenarios.MustApply(t, node, put("kept", "foreign", 0)...) // the entry moves to another tenant
			moved := []string{`change tenants.a.apps.kept: {"image":"mine"} to null`}
			expect(map[string][]string{"Map": append(moved, "current {}"), "Group": {`child a: {"apps":` + kept + `} to null`, "current {}"}})
		})
	}
}

func TestAFilteredEventHasTheAutomaticDeletionsOfItsOwnEntries(t *testing.T) {
	type job struct {
		Tenant string `json:"tenant"`
		Worker string `json:"worker,omitempty"`
	}
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Node(v.Leader())
		jobs := cluster.NewMap[job](node, tree.Path{"jobs"})
		claim := cluster.NewRef[string](node, tree.Path{"jobs", "claimed", "worker"}).WithTTL(time.Minute)
		scenarios.MustApply(t, node, slices.Concat(jobs.Ref("claimed").PutOps(job{Tenant: "mine"}), claim.PutOps("w"),
			jobs.Ref("other").WithTTL(time.Second).PutOps(job{Tenant: "foreign"}))...)
		unclaimed := tree.And(tree.Field("tenant").Equals("mine"), tree.Field("worker").Missing())
		next, stop := iter.Pull2(jobs.WatchWhere(t.Context(), unclaimed))
		defer stop()
		next()

		time.Sleep(10 * time.Second)
		scenarios.MustApply(t, node, jobs.Ref("new").PutOps(job{Tenant: "mine"})...)
		time.Sleep(time.Second)
		event, err, _ := next()
		if err != nil || len(event.Changes) != 1 || event.Reasons == 0 || event.Reasons.Has(cluster.ReasonLease) {
			t.Errorf("after another entry has expired: changes %v, reasons %v, error %v", event.Changes, event.Reasons, err)
		}

		time.Sleep(time.Minute)
		event, err, _ = next()
		if err != nil || len(event.Changes) != 1 || len(event.Expelled) != 1 || !event.Reasons.Has(cluster.ReasonLease) {
			t.Errorf("after the claim has expired: changes %v, expelled %v, reasons %v, error %v", event.Changes, event.Expelled, event.Reasons, err)
		}
	})
}

func TestAFilteredEventHasOnlyTheReasonsOfItsOwnEntries(t *testing.T) {
	tier.Long(t)
	type job struct {
		Tenant string `json:"tenant"`
	}
	mine, foreign, root := job{"mine"}, job{"foreign"}, tree.Path{"jobs"}
	for name, c := range map[string]struct {
		writes [][]cluster.Op
		want   string
	}{
		"a foreign transaction": {[][]cluster.Op{
			{cluster.Put(root.Child("x"), foreign), cluster.Put(root.Child("y"), foreign)}, {cluster.Put(root.Child("a"), mine)},
		}, "write"},
		"a foreign write": {[][]cluster.Op{
			{cluster.Put(root.Child("a"), mine), cluster.Put(root.Child("b"), mine)}, {cluster.Put(root.Child("x"), foreign)},
		}, "transaction"},
		"a foreign write beside a deletion": {[][]cluster.Op{
			{cluster.Put(root.Child("x"), foreign)}, {cluster.Expire(root.Child("own"), time.Second)},
		}, "lease"},
		"a foreign merge": {[][]cluster.Op{
			{cluster.Put(root.Child("a"), mine), cluster.Put(root.Child("b"), mine)}, {cluster.Set(root, map[string]job{"x": foreign})},
		}, "transaction"},
		"a foreign dependent": {[][]cluster.Op{{cluster.Delete(root.Child("own"))}}, "write"},
		"both its own": {[][]cluster.Op{
			{cluster.Put(root.Child("a"), mine), cluster.Put(root.Child("x"), foreign)}, {cluster.Put(root.Child("b"), mine)},
		}, "write, transaction"},
	} {
		for _, lag := range []time.Duration{5 * time.Second, 10 * time.Minute} {
			t.Run(fmt.Sprint(name, " ", lag), func(t *testing.T) {
				testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
					node := v.Node(v.Leader())
					scenarios.MustApply(t, node, cluster.Put(root.Child("own"), mine),
						cluster.Put(root.Child("kept"), foreign), cluster.KeepWhile(root.Child("kept"), root.Child("own")))
					next, stop := iter.Pull2(cluster.NewMap[job](node, root).WatchWhere(t.Context(), tree.Field("tenant").Equals("mine")))
					defer stop()
					next()
					for _, ops := range c.writes {
						scenarios.MustApply(t, node, ops...)
					}
					time.Sleep(lag)
					event, err, _ := next()
					if err != nil || event.Reasons.String() != c.want {
						t.Errorf("got the reasons %q and the error %v, want %q", event.Reasons, err, c.want)
					}
				})
			})
		}
	}
}

func TestALaggingFilteredWatchDoesNotWaitForTheHistory(t *testing.T) {
	type job struct {
		Tenant string `json:"tenant"`
	}
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, mirror, root := c.Node("a"), c.AddMirror(), tree.Path{"jobs"}
		ctx := testcluster.Within(t, 10*time.Minute)
		next, stop := iter.Pull2(cluster.NewMap[job](c.Node(mirror), root).WatchWhere(ctx, tree.Field("tenant").Equals("mine")))
		defer stop()
		next()
		scenarios.MustApply(t, node, cluster.Put(root.Child("a"), job{"mine"}))
		scenarios.MustApply(t, node, cluster.Put(root.Child("b"), job{"mine"}), cluster.Put(root.Child("c"), job{"mine"}))
		var writers sync.WaitGroup
		for writer := range 100 {
			writers.Go(func() {
				for i := range 120 { // more changes than a node keeps in memory
					scenarios.Must(node.Put(ctx, tree.Path{"other", fmt.Sprint(writer)}, i))
				}
			})
		}
		writers.Wait()
		c.Converged()
		c.Partition(mirror)
		defer c.Heal()
		began := time.Now()
		event, err, _ := next()
		if err != nil || time.Since(began) > time.Second || len(event.Changes) != 3 || !event.Reasons.Has(cluster.ReasonWrite) {
			t.Errorf("got %d changes, the reasons %q and the error %v after %v", len(event.Changes), event.Reasons, err, time.Since(began))
		}
	})
}

func TestALaggingFilteredEventHasNoReasonOfAnotherEntry(t *testing.T) {
	type job struct {
		Tenant string `json:"tenant"`
	}
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node, root := t.Context(), c.Node("a"), tree.Path{"jobs"}
		cases := map[string]struct {
			write cluster.Op
			want  string
		}{
			"edited":  {cluster.Put(root.Child("edited", "n"), 1), "write"},
			"deleted": {cluster.Delete(root.Child("deleted")), "write"},
			"expired": {cluster.Expire(root.Child("expired"), time.Second), "lease"},
			"reduced": {cluster.Expire(root.Child("reduced", "part"), time.Second), "lease"},
		}
		for tenant := range cases {
			scenarios.MustApply(t, node, cluster.Put(root.Child(tenant), job{tenant}), cluster.Put(root.Child(tenant, "part"), 1))
		}
		watches := map[string]func() (cluster.MapEvent[job], error, bool){}
		for tenant := range cases {
			next, stop := iter.Pull2(cluster.NewMap[job](node, root).WatchWhere(ctx, tree.Field("tenant").HasPrefix(tenant)))
			defer stop()
			next()
			watches[tenant] = next
		}
		scenarios.MustApply(t, node, cluster.Put(root.Child("x"), job{"foreign"}), cluster.Put(root.Child("y"), job{"foreign"}))
		for _, c := range cases {
			scenarios.MustApply(t, node, c.write)
		}
		time.Sleep(5 * time.Second)
		var writers sync.WaitGroup
		for writer := range 100 {
			writers.Go(func() {
				for i := range 120 { // more changes than a node keeps in memory
					scenarios.Must(node.Put(ctx, tree.Path{"other", fmt.Sprint(writer)}, i))
				}
			})
		}
		writers.Wait()
		for tenant, c := range cases {
			event, err, _ := watches[tenant]()
			if err != nil || event.Reasons.String() != c.want {
				t.Errorf("%s: got the reasons %q and the error %v, want %q", tenant, event.Reasons, err, c.want)
			}
		}
	})
}
