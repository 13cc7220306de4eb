package history

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// changeLog collects the changes that a watch with EndWhenSlow reports.
type changeLog struct {
	mu     sync.Mutex
	events []cluster.Event
	err    error
}

func logChanges(ctx context.Context, node *cluster.Node, at tree.Path, since uint64) *changeLog {
	l := new(changeLog)
	go func() {
		for event, err := range node.Watch(ctx, tree.Subtree(at), cluster.EndWhenSlow(), cluster.OnlyChanges(), cluster.Since(since)) {
			l.mu.Lock()
			if l.err = err; err == nil && !event.Synced {
				l.events = append(l.events, event)
			}
			l.mu.Unlock()
		}
	}()
	return l
}

func (l *changeLog) expect(t *testing.T, wantErr error, want ...uint64) []cluster.Event {
	t.Helper()
	time.Sleep(100 * time.Millisecond)
	l.mu.Lock()
	defer l.mu.Unlock()
	var got []uint64
	for _, event := range l.events {
		got = append(got, event.Revision)
	}
	if !errors.Is(l.err, wantErr) || !slices.Equal(got, want) {
		t.Fatalf("the watch got %v and %v, want %v and %v", got, l.err, want, wantErr)
	}
	return l.events
}

func placeOrders(t *testing.T, node *cluster.Node, n int) (revisions []uint64) {
	for range n {
		revisions = append(revisions, applyAll(t.Context(), t, node, cluster.Add(tree.Path{"orders", "count"}, 1)))
	}
	return revisions
}

// largeChange prepares the users, and returns a function that changes them and returns the revision.
type largeChange func(*testing.T, *cluster.Node) func() uint64

// revertOf reverts the given number of records. With busy, another writer makes it skip revisions.
func revertOf(records int, busy bool) largeChange {
	return func(t *testing.T, node *cluster.Node) func() uint64 {
		good := writeRecords(t, node, records, strings.Repeat("x", 10))
		for n := 100; n <= min(records, largeRevert); n += 100 { // each step fits in the smallest history
			writeRecords(t, node, n, strings.Repeat("y", 10))
		}
		writeRecords(t, node, records, strings.Repeat("y", 10))
		plan, err := node.PlanRevert(t.Context(), scenarios.UsersPath, good.Revision())
		if err != nil {
			t.Fatal(err)
		}
		return func() uint64 {
			var writer sync.WaitGroup
			defer writer.Wait()
			writing, stop := context.WithCancel(t.Context())
			defer stop()
			writer.Go(func() {
				for busy && writing.Err() == nil {
					applyAll(t.Context(), t, node, cluster.Add(tree.Path{"other"}, 1))
				}
			})
			revision, err := plan.Apply(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			return revision
		}
	}
}

// shiftsOf exceeds the memory for the changes of one entry, with a command of at least the given size.
func shiftsOf(commandBytes int) largeChange {
	return func(t *testing.T, node *cluster.Node) func() uint64 {
		list, elements := scenarios.UsersPath.Child("list"), make([]string, 200)
		for i := range elements {
			elements[i] = fmt.Sprintf("%0600d", i)
		}
		applyAll(t.Context(), t, node, cluster.Put(list, elements))
		ops := append(slices.Repeat([]cluster.Op{cluster.RemoveAt(list, 0)}, 150), cluster.Put(scenarios.UsersPath.Child("padding"), make([]byte, commandBytes)))
		return func() uint64 { return applyAll(t.Context(), t, node, ops...) }
	}
}

// overwriteWith applies op to users of 300 KiB.
func overwriteWith(op cluster.Op) largeChange {
	return func(t *testing.T, node *cluster.Node) func() uint64 {
		applyAll(t.Context(), t, node, cluster.Put(scenarios.UsersPath.Child("u0"), make([]byte, 300<<10)))
		return func() uint64 { return applyAll(t.Context(), t, node, op) }
	}
}

func TestLargeChangeConcernsOnlyItsOwnPaths(t *testing.T) {
	tier.Long(t)
	for name, test := range map[string]struct {
		change       largeChange
		historyBytes uint64
		// lost reports that the history of the users ends.
		lost bool
	}{
		"revert":                    {revertOf(largeRevert, false), 256 << 10, false},
		"revert that skips":         {revertOf(largeRevert, true), 256 << 10, false},
		"large command":             {shiftsOf(64 << 10), 256 << 10, false},
		"small command":             {shiftsOf(1), 256 << 10, true},
		"revert beyond the limit":   {revertOf(largeRevert, true), cluster.MinHistoryBytes, true},
		"removal beyond the limit":  {overwriteWith(cluster.Remove(scenarios.UsersPath)), 128 << 10, true},
		"root set beyond the limit": {overwriteWith(cluster.Set(nil, map[string]int{"users": 1})), 128 << 10, true},
	} {
		t.Run(name, func(t *testing.T) {
			if name == "revert that skips" || name == "root set beyond the limit" {
				tier.Slow(t)
			}
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				ctx, leader, late, mirror := t.Context(), c.Node(c.Leader()), c.Followers()[0], c.AddMirror()
				for _, id := range c.IDs() {
					c.SlowDisk(id, 2*time.Millisecond)
				}
				change := test.change(t, leader)
				before := c.Converged()
				since, began := before.Revision(), time.Now()
				c.Kill(late)
				idle, live := logChanges(ctx, leader, tree.Path{"idle"}, since), logChanges(ctx, c.Node(mirror), tree.Path{"orders"}, since)
				c.Advance(time.Second)
				orders := placeOrders(t, leader, 3)
				revision := change()
				after := leader.Tree()
				next := applyAll(ctx, t, leader, cluster.Set(scenarios.UsersPath.Child("u0"), "later"))
				orders = append(orders, placeOrders(t, leader, 3)...)
				c.Advance(time.Second)
				idle.expect(t, nil)
				live.expect(t, nil, orders...)

				check := func(node *cluster.Node) {
					t.Helper()
					logChanges(ctx, node, tree.Path{"orders"}, since).expect(t, nil, orders...)
					logChanges(ctx, node, tree.Path{"orders"}, revision-2).expect(t, nil, slices.DeleteFunc(slices.Clone(orders), func(r uint64) bool { return r <= revision-2 })...)
					logChanges(ctx, node, tree.Path{"idle"}, since).expect(t, nil)
					if changes := scenarios.ListHistory(t, node, tree.Path{"orders"}); len(changes) != len(orders) {
						t.Errorf("the history has %d orders", len(changes))
					}
					if at, err := node.RevisionAt(ctx, began); err != nil || at != since {
						t.Errorf("RevisionAt returned %d, %v, want %d", at, err, since)
					}
					if plan, err := node.PlanRevert(ctx, tree.Path{"orders", "count"}, orders[1]); err != nil || plan.New.Value().Int() != 2 {
						t.Errorf("the past orders are %+v, %v", plan, err)
					}
					if test.lost {
						expectOldest(t, node, revision)
						return
					}
					events := logChanges(ctx, node, scenarios.UsersPath, since).expect(t, nil, revision, next)
					var all []uint64
					for r := revision; r <= orders[5]; r++ {
						all = append(all, r)
					}
					logChanges(ctx, node, nil, revision-1).expect(t, nil, all...)
					current, previous := events[0].Results()
					if !previous.Equal(tree.Subtree(scenarios.UsersPath).Result(before)) || !current.Equal(tree.Subtree(scenarios.UsersPath).Result(after)) || len(events[1].Changes()) != 1 {
						t.Error("the watch of the users got wrong results")
					}
				}
				check(leader)
				check(c.Node(mirror))
				c.Advance(time.Minute) // for a snapshot
				c.Restart(late)
				c.Advance(15 * time.Second)
				check(c.Node(late))
				restartAll(c)
				c.Kill(mirror)
				c.Restart(mirror)
				c.Advance(5 * time.Second)
				for _, id := range []string{late, mirror} {
					if check(c.Node(id)); test.lost {
						logChanges(ctx, c.Node(id), scenarios.UsersPath, since).expect(t, cluster.ErrSlow)
					}
				}
			}, smallestBudget, scenarios.QuickSnapshots, func(cfg *cluster.Config) { cfg.HistoryBytes = test.historyBytes })
		})
	}
}

func TestManyWatchesReplayStoredLargeRevertsWithLittleMemory(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		first := revertOf(largeRevert, false)(t, node)()
		second, err := node.Revert(t.Context(), scenarios.UsersPath, first-1)
		if err != nil {
			t.Fatal(err)
		}
		last := applyAll(t.Context(), t, node, cluster.Remove(scenarios.UsersPath.Child("u0")))
		c.Advance(time.Minute) // for a snapshot
		restartAll(c)
		var logs []*changeLog
		for range tier.Pick(10, 100) {
			logs = append(logs, logChanges(t.Context(), c.Node("a"), scenarios.UsersPath, first-1))
		}
		for _, l := range logs {
			if changes := l.expect(t, nil, first, second, last)[1].Changes(); len(changes) != 8*largeRevert {
				t.Fatalf("the second revert has %d changes", len(changes))
			}
		}
	}, smallestBudget, scenarios.QuickSnapshots)
}

func TestLargeRevertIsReplayedWithoutAStoredHistory(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		revert := revertOf(largeRevert, false)(t, node)
		since := node.Tree().Revision()
		orders := placeOrders(t, node, 2)
		revision := revert()
		orders = append(orders, placeOrders(t, node, 200)...) // these merge the revert into a longer segment
		logChanges(t.Context(), node, tree.Path{"orders"}, since).expect(t, nil, orders...)
		events := logChanges(t.Context(), node, scenarios.UsersPath.Child("u7"), since).expect(t, nil, revision)
		if changes := events[0].Changes(); len(changes) != 8 {
			t.Errorf("the changes are %v", changes)
		}
	}, smallestBudget, func(cfg *cluster.Config) { cfg.NoHistory = true })
}

func TestStoppedReactionMissesNothingAroundALargeChange(t *testing.T) {
	for name, test := range map[string]struct {
		change largeChange
		tune   func(*cluster.Config)
	}{
		"revert":                {revertOf(3000, false), func(*cluster.Config) {}},
		"beyond the hard limit": {overwriteWith(cluster.Remove(scenarios.UsersPath)), func(cfg *cluster.Config) { cfg.HistoryBytes = cluster.MinHistoryBytes }},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, tier.Pick(1, 3), func(t *testing.T, c *clustertest.Cluster) {
				node := c.Node("a")
				change := test.change(t, node)
				react := func() (revisions []uint64) {
					reaction, err := recipe.NewReaction(c.Node("a"), tree.Path{"reaction"}, tree.Subtree(tree.Path{"orders"}), recipe.ReactionConfig{})
					if err != nil {
						t.Fatal(err)
					}
					_ = reaction.OnLeader(testcluster.Within(t, 5*time.Second), func(_ context.Context, change recipe.Change) error {
						revisions = append(revisions, change.Revision)
						return nil
					})
					return revisions
				}
				react()
				want := placeOrders(t, node, 100)
				change()
				want = append(want, placeOrders(t, node, 100)...)
				c.Advance(2 * time.Second)
				if got := react(); !slices.Equal(got, want) {
					t.Errorf("the reaction got %d changes, want %d", len(got), len(want))
				}
			}, test.tune)
		})
	}
}
