package derived

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// The tests in this file start the manual's examples on an empty cluster.

type user struct {
	Name string `json:"name"`
	Age  int    `json:"age"`
}

var usersPath = tree.Path{"users"}

// userSteps add a first user and remove the last one, and then remove a map that has users.
var userSteps = []struct {
	op   cluster.Op
	ages map[string]int
}{
	{cluster.Put(usersPath.Child("anna"), user{"Anna", 41}), map[string]int{"anna": 41}},
	{cluster.Put(usersPath.Child("bert"), user{"Bert", 23}), map[string]int{"anna": 41, "bert": 23}},
	{cluster.Put(usersPath.Child("anna", "age"), 42), map[string]int{"anna": 42, "bert": 23}},
	{cluster.Delete(usersPath.Child("anna")), map[string]int{"bert": 23}},
	{cluster.Delete(usersPath.Child("bert")), nil},
	{cluster.Put(usersPath, map[string]user{"anna": {"Anna", 41}, "carl": {"Carl", 17}}), map[string]int{"anna": 41, "carl": 17}},
	{cluster.Delete(usersPath), nil},
}

// example is a running example.
type example struct {
	*testing.T
	ctx     context.Context
	cluster *clustertest.Cluster
	node    *cluster.Node
	running sync.WaitGroup
	// mu guards the values that the example's goroutine maintains.
	mu sync.Mutex
}

func onEmptyCluster(t *testing.T, test func(e *example)) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		e := &example{T: t, ctx: ctx, cluster: c, node: c.Node("a")}
		defer e.running.Wait()
		defer cancel()
		test(e)
	})
}

// start runs the blocking part of an example until the test ends.
func (e *example) start(run func() error) {
	e.running.Go(func() {
		if err := run(); e.ctx.Err() == nil {
			e.Errorf("the example ended: %v", err)
		}
	})
}

func (e *example) locked(f func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	f()
}

// follow calls check with the users' ages, on the empty cluster and after each of userSteps.
func (e *example) follow(check func(ages map[string]int) error) {
	e.Helper()
	var err error
	e.cluster.Advance(10 * time.Second)
	e.locked(func() { err = check(nil) })
	if err != nil {
		e.Fatalf("on the empty cluster: %v", err)
	}
	for i, step := range userSteps {
		scenarios.MustApply(e, e.node, step.op)
		e.cluster.Advance(time.Second)
		e.locked(func() { err = check(step.ages) })
		if err != nil {
			e.Fatalf("after step %d: %v", i, err)
		}
	}
}

func sum(ages map[string]int) (total int64) {
	for _, age := range ages {
		total += int64(age)
	}
	return total
}

func TestManualsViewOnAnEmptyCluster(t *testing.T) {
	onEmptyCluster(t, func(e *example) {
		newView := func() *cluster.View[int64] {
			view := cluster.NewView(e.node, parse(`users[] {age}`), func(total int64, event cluster.Event) int64 {
				for _, change := range event.Changes() {
					before, _ := change.Old.Get("age")
					after, _ := change.New.Get("age")
					total += after.Int() - before.Int()
				}
				return total
			})
			e.Cleanup(view.Close)
			return view
		}
		var views []*cluster.View[int64]
		e.follow(func(ages map[string]int) error {
			views = append(views, newView())
			for i, view := range views {
				if total, _ := view.Get(); total != sum(ages) {
					return fmt.Errorf("view %d has the total %d, want %d", i, total, sum(ages))
				}
			}
			return nil
		})
	})
}

func TestManualsWatchOnAnEmptyCluster(t *testing.T) {
	onEmptyCluster(t, func(e *example) {
		count, ages := -1, map[string]int{}
		e.start(func() error {
			for event, err := range e.node.Watch(e.ctx, tree.Subtree(usersPath)) {
				if err != nil {
					return err
				}
				e.locked(func() {
					count = event.Value.Len()
					for key, delta := range event.Children() {
						copyAge(ages, key, delta)
					}
				})
			}
			return nil
		})
		e.follow(func(want map[string]int) error { return errors.Join(equal(count, len(want)), equalMaps(ages, want)) })
	})
}

// copyAge applies the change of a user to ages.
func copyAge(ages map[string]int, key string, delta tree.Delta) {
	if age, _ := delta.New.Get("age"); delta.Is {
		ages[key] = int(age.Int())
	} else {
		delete(ages, key)
	}
}

func TestManualsResumedWatchOnAnEmptyCluster(t *testing.T) {
	onEmptyCluster(t, func(e *example) {
		last, ages := e.node.Tree().Revision(), map[string]int{}
		e.follow(func(want map[string]int) error {
			for event, err := range e.node.Watch(e.ctx, tree.Subtree(usersPath), cluster.EveryChange(), cluster.Since(last)) {
				if err != nil || event.Reset {
					return fmt.Errorf("reset is %t, and the error is %v", event.Reset, err)
				}
				for key, delta := range event.Children() {
					copyAge(ages, key, delta)
				}
				if last = event.Revision; event.Synced {
					break
				}
			}
			return equalMaps(ages, want)
		})
	})
}

func TestManualsMapWatchOnAnEmptyCluster(t *testing.T) {
	onEmptyCluster(t, func(e *example) {
		ages := map[string]int{"stale": 1}
		e.start(func() error {
			for event, err := range cluster.NewMap[user](e.node, usersPath).Watch(e.ctx) {
				if errors.Is(err, cluster.ErrWrongKind) {
					continue
				} else if err != nil {
					return err
				}
				e.locked(func() {
					if event.Whole {
						clear(ages)
					}
					for _, change := range event.Changes {
						if change.Is {
							ages[change.Key] = change.New.Age
						} else {
							delete(ages, change.Key)
						}
					}
				})
			}
			return nil
		})
		e.follow(func(want map[string]int) error { return equalMaps(ages, want) })
	})
}

func TestManualsRefWatchOnAnEmptyCluster(t *testing.T) {
	onEmptyCluster(t, func(e *example) {
		typing := cluster.NewRef[string](e.node, tree.Path{"chat", "typing"})
		scenarios.Must(typing.WithTTL(2*time.Second).Put(e.ctx, "anna"))
		var seen []string
		for event, err := range typing.Watch(e.ctx) {
			if err != nil {
				e.Fatal(err)
			}
			if !event.Exists {
				break
			}
			seen = append(seen, event.Value)
		}
		if err := equal(seen, []string{"anna"}); err != nil {
			e.Fatal(err)
		}
	})
}

func TestManualsIndexesOnAnEmptyCluster(t *testing.T) {
	onEmptyCluster(t, func(e *example) {
		users := cluster.NewMap[user](e.node, usersPath)
		e.Cleanup(scenarios.Must(e.node.AddIndex(usersPath, "age")))
		e.Cleanup(scenarios.Must(users.AddIndex("name", "age")))
		e.follow(func(ages map[string]int) error {
			adults := maps.Clone(ages)
			maps.DeleteFunc(adults, func(_ string, age int) bool { return age < 18 })
			result, _ := e.node.Eval(parse(`users[age >= 18 order -age limit 10] {name}`))
			page, err := users.Find(cluster.Search{Where: tree.Field("name").Equals("Anna"), OrderBy: "age", Descending: true, Limit: 20})
			var annasAge int
			for _, entry := range page.Entries {
				annasAge += entry.Value.Age
			}
			return errors.Join(err, equal(result.Len(), len(adults)), equal(annasAge, ages["anna"]))
		})
	})
}

func TestManualsSettingOnAnEmptyCluster(t *testing.T) {
	onEmptyCluster(t, func(e *example) {
		path := tree.Path{"config", "idle"}
		idle := cluster.NewSetting(e.node, path, time.Hour)
		got := []time.Duration{scenarios.Must(idle.Get())}
		for _, op := range []cluster.Op{cluster.Put(path, "30m"), cluster.Put(path, "soon"), cluster.Delete(path[:1])} {
			scenarios.MustApply(e, e.node, op)
			value, _ := idle.Get() // "soon" is an error
			got = append(got, value)
		}
		if err := equal(got, []time.Duration{time.Hour, 30 * time.Minute, 30 * time.Minute, time.Hour}); err != nil {
			e.Fatal(err)
		}
	})
}

func TestManualsSupervisorOnAnEmptyCluster(t *testing.T) {
	onEmptyCluster(t, func(e *example) {
		users := cluster.NewMap[user](e.node, usersPath)
		pollers := scenarios.Must(recipe.NewSupervisor(e.node, tree.Path{"pollers"}, users, recipe.SupervisorConfig{}))
		ages := map[string]int{}
		e.start(func() error {
			return pollers.Run(e.ctx, "instance", func(ctx context.Context, entry recipe.Assigned[user]) error {
				e.locked(func() { ages[entry.Key] = entry.Value.Age })
				<-ctx.Done()
				e.locked(func() { delete(ages, entry.Key) })
				return nil
			})
		})
		e.follow(func(want map[string]int) error { return equalMaps(ages, want) })
	})
}

func TestManualsReactionOnAnEmptyCluster(t *testing.T) {
	onEmptyCluster(t, func(e *example) {
		reaction := scenarios.Must(recipe.NewReaction(e.node, tree.Path{"reactions", "mail"}, tree.Subtree(usersPath), recipe.ReactionConfig{}))
		ages := map[string]int{"stale": 1}
		e.start(func() error {
			return reaction.OnLeader(e.ctx, func(_ context.Context, change recipe.Change) error {
				e.mu.Lock()
				defer e.mu.Unlock()
				if change.Synced || change.Reset {
					clear(ages)
					for key, value := range change.Value.Members() {
						copyAge(ages, key, tree.Delta{New: value, Is: true})
					}
					return nil
				}
				for key, delta := range change.Children() {
					copyAge(ages, key, delta)
				}
				return nil
			})
		})
		e.follow(func(want map[string]int) error { return equalMaps(ages, want) })
	})
}
