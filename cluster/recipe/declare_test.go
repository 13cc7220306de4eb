package recipe_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// A starter runs a recipe at a path until ctx is done, or until it has stored something that lasts.
type starter struct {
	kind string
	run  func(ctx context.Context, node recipe.Node, at tree.Path) error
}

func lockStarter[R any](kind string, create func(recipe.Node, tree.Path, time.Duration) (R, error), lock func(R, context.Context) (*recipe.Held, error)) starter {
	return starter{kind, func(ctx context.Context, node recipe.Node, at tree.Path) error {
		r, _ := create(node, at, 0)
		_, err := lock(r, ctx)
		return err
	}}
}

var starters = map[string]starter{
	"mutex":   lockStarter(recipe.KindLock, recipe.NewMutex, (*recipe.Mutex).Lock),
	"try":     lockStarter(recipe.KindLock, recipe.NewMutex, (*recipe.Mutex).TryLock),
	"rwmutex": lockStarter(recipe.KindLock, recipe.NewRWMutex, (*recipe.RWMutex).RLock),
	"election": lockStarter(recipe.KindLock, recipe.NewElection, func(e *recipe.Election, ctx context.Context) (*recipe.Held, error) {
		_, err := e.Campaign(ctx, map[string]any{"name": "anna"})
		return nil, err
	}),
	"semaphore": {recipe.KindSemaphore, func(ctx context.Context, node recipe.Node, at tree.Path) error {
		s, _ := recipe.NewSemaphore(node, at, 2, 0)
		_, err := s.Acquire(ctx)
		return err
	}},
	"barrier": {recipe.KindBarrier, func(ctx context.Context, node recipe.Node, at tree.Path) error {
		b, _ := recipe.NewBarrier(node, at, 3, 0)
		return b.Wait(ctx)
	}},
	"members": {recipe.KindMembers, func(ctx context.Context, node recipe.Node, at tree.Path) error {
		m, _ := recipe.NewMembers(node, at, 0)
		_, err := m.Join(ctx, "name", 1)
		return err
	}},
	"partitions": {recipe.KindPartitions, func(ctx context.Context, node recipe.Node, at tree.Path) error {
		p, _ := recipe.NewPartitions(node, at, recipe.PartitionsConfig{Count: 2})
		return p.Run(ctx, "a", func(context.Context, recipe.Partition) error { return nil })
	}},
	"put": {recipe.KindQueue, func(ctx context.Context, node recipe.Node, at tree.Path) error {
		q, _ := recipe.NewQueue(node, at, recipe.QueueConfig{})
		_, err := q.Put(ctx, 1)
		return err
	}},
	"schedule": {recipe.KindSchedule, func(ctx context.Context, node recipe.Node, at tree.Path) error {
		s, _ := recipe.NewSchedule(node, at, recipe.ScheduleConfig{When: recipe.Every(7 * time.Second)})
		return s.Run(ctx, func(context.Context, recipe.Firing) error { return nil })
	}},
	"reaction": {recipe.KindReaction, func(ctx context.Context, node recipe.Node, at tree.Path) error {
		r, _ := recipe.NewReaction(node, at, tree.Subtree(tree.Path{"orders"}), recipe.ReactionConfig{})
		return r.OnLeader(ctx, func(context.Context, recipe.Change) error { return nil })
	}},
	"counter": {recipe.KindCounter, func(ctx context.Context, node recipe.Node, at tree.Path) error {
		c, _ := recipe.NewCounter(node, at)
		_, err := c.Add(ctx, 1)
		return err
	}},
	"ids": {recipe.KindIDs, func(ctx context.Context, node recipe.Node, at tree.Path) error {
		ids, _ := recipe.NewIDs(node, at, 10)
		_, err := ids.Next(ctx)
		return err
	}},
}

var take = starter{recipe.KindQueue, func(ctx context.Context, node recipe.Node, at tree.Path) error {
	q, _ := recipe.NewQueue(node, at, recipe.QueueConfig{})
	_, err := q.Take(ctx)
	return err
}}

// startAll runs every starter at the path prefix.NAME until the test ends.
func startAll(t *testing.T, c *clustertest.Cluster, node recipe.Node, prefix string) {
	for name, u := range starters {
		go u.run(t.Context(), node, tree.Path{prefix, name})
	}
	c.Advance(time.Second)
}

func declared(node *cluster.Node, filter cluster.DeclarationFilter) (list []string) {
	for d := range node.Declarations(filter) {
		list = append(list, fmt.Sprint(d.Kind, " ", d.Path))
	}
	return list
}

func expectAllDeclared(t *testing.T, node *cluster.Node, prefix string) {
	t.Helper()
	var want []string
	for name, u := range starters {
		if name != "counter" {
			want = append(want, fmt.Sprint(u.kind, " ", prefix, ".", name))
		}
	}
	slices.Sort(want)
	if got := declared(node, cluster.DeclarationFilter{Prefix: tree.Path{prefix}}); !slices.Equal(got, want) {
		t.Errorf("declared %q, want %q", got, want)
	}
}

func TestRecipesRefuseDataThatTheyWouldDamageOrMisread(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, at := c.Node(c.AddMirror()), tree.Path{"users", "anna"}
		const anyObject = "lock members counter ids "
		const keyed = "queue schedule reaction semaphore barrier partitions"
		for data, refusing := range map[string]string{
			`"anna"`: anyObject + keyed, `[1]`: anyObject + keyed, `[]`: anyObject + keyed,
			`null`:            "lock members " + keyed, // as for Add, null counts as zero
			`{"name":"anna"}`: anyObject, `{"done":true}`: anyObject, `{"status":"active"}`: anyObject + "schedule",
			`{"limit":5}`: anyObject + "semaphore", `{"paused":false}`: anyObject + "queue schedule", `{"cursor":"x"}`: anyObject + "reaction",
			`{"tasks":{"a":{"title":"milk"}}}`: anyObject + "queue", `{"dead":{"bob":{"age":80}}}`: anyObject + "queue",
			`{"tasks":{"a":{"title":"x"}},"status":{"code":1},"instances":{"a":1},"line":{"a":1},"waiting":{"a":1}}`: anyObject + keyed,
		} {
			check := func(name string, u starter) {
				at := at.Child(fmt.Sprint(name, node.Tree().Revision()))
				value := must(tree.ParseJSON([]byte(data)))(t)
				must(node.Put(t.Context(), at, value))(t)
				err := u.run(within(t, 100*time.Millisecond), node, at)
				item, _ := node.Tree().Get(at)
				if refused := errors.Is(err, cluster.ErrWrongKind); refused != strings.Contains(refusing, u.kind) || refused && !item.Value().Equal(value) {
					t.Errorf("%s on %s: %v; the item is %v", name, data, err, item.Value())
				}
			}
			check("take", take)
			for name, u := range starters {
				check(name, u)
			}
		}
	})
}

func TestLockRefusesLeasedRecordsAndDataThatWasAddedToIt(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx := c.Node("a"), within(t, time.Minute)
		session := tree.Path{"sessions", strings.Repeat("A", 26)}
		must(node.Apply(ctx, cluster.Insert(session, map[string]any{"user": "anna"}), cluster.Expire(session, time.Hour)))(t)
		held := must(must(recipe.NewMutex(node, tree.Path{"anna"}, 0))(t).Lock(ctx))(t)
		must(node.Set(ctx, tree.Path{"anna", "name"}, "anna"))(t)
		for _, at := range []string{"sessions", "anna"} {
			if err := starters["mutex"].run(ctx, node, tree.Path{at}); !errors.Is(err, cluster.ErrWrongKind) {
				t.Errorf("%s: %v", at, err)
			}
		}
		if c.Advance(time.Minute); held.Unlock(t.Context()) != nil {
			t.Error("the holder has lost the lock")
		}
	})
}

func TestPathHasOneKindOfRecipe(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		startAll(t, c, node, "r")
		expectAllDeclared(t, node, "r")
		for name, first := range starters {
			for _, second := range starters {
				if first.kind == recipe.KindCounter || second.kind == recipe.KindCounter {
					continue // a counter is plain data
				}
				var paths []tree.Path
				if first.kind != second.kind {
					paths = append(paths, tree.Path{"r", name})
				}
				if first.kind == recipe.KindQueue {
					paths = append(paths, tree.Path{"r", name, "tasks", "x"}, tree.Path{"r", name, "dead"})
				}
				for _, at := range paths {
					err := second.run(within(t, time.Second), node, at)
					if text := fmt.Sprint(err); !errors.Is(err, cluster.ErrWrongKind) || !strings.Contains(text, `"`+first.kind+`"`) || !strings.Contains(text, `"`+second.kind+`"`) {
						t.Fatalf("%s at %v: %v", second.kind, at, err)
					}
				}
			}
		}
		must(node.Remove(t.Context(), tree.Path{"r"}))(t)
		if list := declared(node, cluster.DeclarationFilter{Kind: recipe.KindLock}); len(list) > 0 {
			t.Errorf("%q are left", list)
		}
	})
}

func TestOnlyOneOfTwoRacingKindsGetsAPath(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		for i := range 10 {
			at, results := tree.Path{fmt.Sprint(i)}, make(chan error)
			for id, name := range map[string]string{"a": "mutex", "b": "put", "c": "ids"} {
				go func() { results <- starters[name].run(t.Context(), c.Node(id), at) }()
			}
			errs := []error{<-results, <-results, <-results}
			if errs = slices.DeleteFunc(errs, func(err error) bool { return errors.Is(err, cluster.ErrWrongKind) }); len(errs) != 1 || errs[0] != nil {
				t.Fatalf("the results other than ErrWrongKind are %v", errs)
			}
		}
	})
}

// The copies have the layouts and leases of running recipes and no declarations, as an earlier release leaves them.
func TestRecipesAdoptTheirOwnLayout(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		startAll(t, c, node, "r")
		all, _ := node.Tree().Get(tree.Path{"r"})
		ops := []cluster.Op{cluster.Put(tree.Path{"old"}, all.Value())}
		var lease func(at tree.Path, item tree.Item)
		lease = func(at tree.Path, item tree.Item) {
			if _, leased := node.Lease(slices.Concat(tree.Path{"r"}, at)); leased {
				ops = append(ops, cluster.Expire(slices.Concat(tree.Path{"old"}, at), 3*time.Second))
			}
			for key, child := range item.Children() {
				lease(at.Child(key), child)
			}
		}
		lease(nil, all)
		must(node.Apply(t.Context(), ops...))(t)
		for name, first := range starters {
			for _, second := range starters {
				if numbers := name == "counter" || name == "ids"; first.kind == second.kind || numbers {
					continue
				}
				if err := second.run(within(t, time.Second), node, tree.Path{"old", name}); !errors.Is(err, cluster.ErrWrongKind) {
					t.Fatalf("%s has adopted %s: %v", second.kind, name, err)
				}
			}
		}
		go starters["mutex"].run(t.Context(), node, tree.Path{"old", "try"}) // TryLock finds it locked
		startAll(t, c, node, "old")
		c.Advance(10 * time.Second)
		expectAllDeclared(t, node, "old")
	})
}

func TestRevertUndoesDataButNotTheWorkOfRecipes(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx := c.Node("a"), within(t, time.Hour)
		queue := func(name string) *recipe.Queue {
			return must(recipe.NewQueue(node, tree.Path{"queues", name}, recipe.QueueConfig{}))(t)
		}
		tasks := func(name string) string {
			item, _ := node.Tree().Get(tree.Path{"queues", name, "tasks"})
			var values []string
			for _, task := range item.Children() {
				value, _ := task.Child("value")
				values = append(values, value.Value().Str())
			}
			return strings.Join(values, " ")
		}
		ids, counter := must(recipe.NewIDs(node, tree.Path{"ids"}, 1))(t), must(recipe.NewCounter(node, tree.Path{"visits"}))(t)
		schedule := must(recipe.NewSchedule(node, tree.Path{"report"}, recipe.ScheduleConfig{When: recipe.Every(7 * time.Second), Missed: recipe.RunAll}))(t)
		fired := make(chan time.Time, 100)
		go schedule.Run(ctx, func(_ context.Context, f recipe.Firing) error { fired <- f.Time(); return nil })
		<-fired
		c.Advance(time.Second)
		for _, name := range []string{"busy", "drained", "removed"} {
			must(queue(name).Put(ctx, "old"))(t)
		}
		must(ids.Next(ctx))(t)
		must(counter.Add(ctx, 1))(t)
		past := node.Tree().Revision()

		must(queue("busy").Put(ctx, "new"))(t)
		must(node.Remove(ctx, tree.Path{"queues", "removed"}))(t)
		must(queue("removed").Put(ctx, "new"))(t)
		if err := errors.Join(must(queue("busy").Take(ctx))(t).Ack(ctx), must(queue("drained").Take(ctx))(t).Ack(ctx)); err != nil {
			t.Fatal(err)
		}
		must(ids.Next(ctx))(t)
		must(counter.Add(ctx, 1))(t)
		last := <-fired
		c.Advance(time.Second)

		must(node.Revert(ctx, nil, past))(t)
		must(node.Revert(ctx, tree.Path{"ids"}, past))(t)
		got := fmt.Sprint(tasks("busy"), "|", tasks("drained"), "|", tasks("removed"), "|", must(ids.Next(ctx))(t), must(counter.Get(ctx))(t), (<-fired).Sub(last))
		if want := "new||old new|3 1 7s"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		if must(node.Revert(ctx, tree.Path{"queues", "busy"}, past))(t); tasks("busy") != "old" {
			t.Errorf("after a revert of its own path, the queue has %q", tasks("busy"))
		}
	})
}

func TestRestoreKeepsDeclarationsAndNeverRepeatsAnID(t *testing.T) {
	var saved bytes.Buffer
	var issued int64
	next := func(t *testing.T, node *cluster.Node, name string) int64 {
		return must(must(recipe.NewIDs(node, tree.Path{"r", name}, 10))(t).Next(t.Context()))(t)
	}
	restore := func(t *testing.T, node *cluster.Node) {
		must(node.Restore(t.Context(), must(cluster.ReadBackup(bytes.NewReader(saved.Bytes())))(t), nil))(t)
	}
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		startAll(t, c, node, "r")
		must(node.Backup(t.Context(), &saved))(t)
		startAll(t, c, node, "later")
		issued = next(t, node, "ids")
		restore(t, node)
		expectAllDeclared(t, node, "r")
		for _, name := range []string{"mutex", "semaphore", "partitions", "ids"} {
			if _, ok := node.Declared(tree.Path{"later", name}); !ok {
				t.Errorf("the preserved %s is not declared", name)
			}
		}
		if id := next(t, node, "ids"); id != issued+10 {
			t.Errorf("the ID after %d is %d", issued, id)
		}
	})
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		restore(t, node)
		expectAllDeclared(t, node, "r")
		if id := next(t, node, "ids"); id <= issued+10 {
			t.Errorf("the new cluster has issued the ID %d again", id)
		}
		c.Advance(time.Minute)
		want := []string{"ids r.ids", "queue r.put", "reaction r.reaction", "schedule r.schedule"}
		if all, _ := node.Tree().Get(tree.Path{"r"}); !slices.Equal(declared(node, cluster.DeclarationFilter{}), want) || all.Len() != len(want)+1 { // and the counter
			t.Errorf("after the leases have expired, %q are declared in %v", declared(node, cluster.DeclarationFilter{}), all.Value())
		}
	})
}

func TestTaskThatARestoreDropsIsLost(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx := c.Node("a"), t.Context()
		var saved bytes.Buffer
		must(node.Backup(ctx, &saved))(t)
		queue := must(recipe.NewQueue(node, tree.Path{"q"}, recipe.QueueConfig{}))(t)
		must(queue.Put(ctx, 1))(t)
		must(queue.Put(ctx, 2))(t)
		first, second := must(queue.Take(ctx))(t), must(queue.Take(ctx))(t)
		must(node.Restore(ctx, must(cluster.ReadBackup(&saved))(t), nil))(t)
		extended, acknowledged := first.Extend(ctx), second.Ack(ctx)
		if !errors.Is(extended, recipe.ErrLost) || !errors.Is(acknowledged, recipe.ErrLost) || node.Tree().Len() > 0 {
			t.Errorf("Extend: %v; Ack: %v; the tree is %v", extended, acknowledged, node.Tree().Root().Value())
		}
	})
}

func TestDeclarationKeepsThePositionsOfAWrite(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx, n := c.Node("a"), t.Context(), tree.Path{"n"}
		deep := slices.Repeat(tree.Path{"k"}, tree.MaxDepth-1)
		must(node.Set(ctx, tree.Path{"taken"}, "data"))(t)
		for i, r := range []cluster.Recipe{
			{Path: tree.Path{"own"}, Kind: "mine"}, {Path: tree.Path{"taken"}, Kind: "mine", Optional: true}, {Path: deep, Kind: "mine"},
		} {
			result := must(node.Apply(ctx, cluster.Declare(r), cluster.Add(n, 1), cluster.Consume(r), cluster.Add(n, 1)))(t)
			if result.Value(1).Int() != int64(2*i+1) || result.Value(3).Int() != int64(2*i+2) {
				t.Errorf("%v: the results are %v", r.Path, result.Values())
			}
			_, err := node.Apply(ctx, cluster.Declare(r), cluster.Insert(n, 1), cluster.Delete(r.Path))
			if failed, ok := errors.AsType[*cluster.Error](err); !ok || failed.Operation != "insert" {
				t.Errorf("%v: %v", r.Path, err)
			}
		}
		if _, err := node.Apply(ctx, cluster.Declare(cluster.Recipe{Path: n, Kind: "Mine"})); !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("an invalid kind: %v", err)
		}
		if err := starters["mutex"].run(ctx, node, deep); err != nil {
			t.Errorf("a lock at the greatest depth: %v", err)
		}
		if _, err := node.Apply(ctx, cluster.Declare(cluster.Recipe{Path: deep, Kind: "mine"}), cluster.Add(n, 1)); err != nil {
			t.Errorf("an existing item whose declaration cannot be recorded: %v", err)
		}
	})
}
