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
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// writeNoise makes the given number of changes to another subtree.
func writeNoise(t *testing.T, node *cluster.Node, changes int) {
	t.Helper()
	const writers = 500
	var all sync.WaitGroup
	for writer := range writers {
		all.Go(func() {
			for range changes / writers {
				if _, err := node.Apply(t.Context(), cluster.Add(tree.Path{"noise", fmt.Sprint(writer)}, 1)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
}

func TestWatchResumesAfterManyOtherWrites(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		before, want := scenarios.WriteOrders(t, c.Node("a"))
		writeNoise(t, c.Node("a"), 12_000)
		c.Converged()
		for _, id := range c.IDs() {
			scenarios.ExpectOrders(t, c.Node(id), before, want)
		}
	})
}

func TestWatchResumesAfterSnapshotAndRestart(t *testing.T) {
	age := tier.Pick(2*time.Minute, cluster.DefaultSnapshotAge)
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		before, want := scenarios.WriteOrders(t, c.Node("a"))
		c.Advance(age + time.Minute)
		for _, id := range c.IDs() {
			if c.Node(id).Status().SnapshotIndex == 0 {
				t.Fatalf("%s has no snapshot", id)
			}
			c.Kill(id)
		}
		for _, id := range c.IDs() {
			c.Restart(id)
		}
		c.Converged()
		scenarios.ExpectOrders(t, c.Node("b"), before, want)
	}, func(cfg *cluster.Config) { cfg.HeartbeatTimeout, cfg.SnapshotAge = 10*time.Second, age })
}

func TestMemberGetsMissedHistoryFromAPeer(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		leader, late := c.Node(c.Leader()), c.Followers()[0]
		live := make(chan cluster.Event, 100)
		go func() {
			for event := range c.Node(late).Watch(t.Context(), tree.Subtree(scenarios.OrdersPath), cluster.EveryChange()) {
				live <- event
			}
		}()
		<-live
		c.Partition(late)
		before, want := scenarios.WriteOrders(t, leader)
		c.Advance(5 * time.Second)
		c.Heal()
		c.Converged()
		for _, revision := range want {
			if event := <-live; event.Revision != revision || event.Reset {
				t.Fatalf("the live watch has revision %d (reset: %t), want %d", event.Revision, event.Reset, revision)
			}
		}
		c.Advance(5 * time.Second)
		c.Partition(late) // by now the member has its own copy
		scenarios.ExpectOrders(t, c.Node(late), before, want)
	}, scenarios.QuickSnapshots)
}

func TestTreeAtEqualsTheTreeOfThatRevision(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, trees := c.Node("a"), []*tree.Tree{c.Node("a").Tree()}
		user := tree.Path{"users", "anna"}
		for _, op := range []cluster.Op{
			cluster.Put(user, map[string]any{"age": 1, "tags": []string{"x"}}), cluster.Put(tree.Path{"boss"}, user),
			cluster.Append(user.Child("tags"), "y"), cluster.Add(user.Child("age"), 1), cluster.Remove(tree.Path{"users"}), cluster.Put(user, 3),
		} {
			if _, err := node.Apply(t.Context(), op); err != nil {
				t.Fatal(err)
			}
			trees = append(trees, node.Tree())
		}
		linked, err := tree.ParseQuery([]byte(`{"boss": {"age": 1}}`))
		if err != nil {
			t.Fatal(err)
		}
		for _, source := range []string{"memory", "store"} {
			for revision, want := range trees {
				got, err := node.TreeAt(t.Context(), uint64(revision))
				if err != nil || got.Digest() != want.Digest() {
					t.Fatalf("from the %s, revision %d is %v, %v", source, revision, got, err)
				}
				for _, query := range []tree.Query{tree.Subtree(user), linked} {
					got, err = node.TreeAt(t.Context(), uint64(revision), query)
					if err != nil || got.Revision() != want.Revision() || !query.Result(got).Equal(query.Result(want)) {
						t.Fatalf("from the %s, %v differs at revision %d: %v", source, query, revision, err)
					}
				}
			}
			c.Advance(2 * time.Second)
			node = c.Restart("a")
		}
	}, scenarios.QuickSnapshots)
}

func TestHistoryListsTheChangesOfAnItem(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, path := c.Node("a"), tree.Path{"a", "x"}
		for _, ops := range [][]cluster.Op{
			{cluster.Put(path, 1)}, {cluster.Set(tree.Path{"a"}, map[string]int{"other": 1})}, {cluster.Put(path, 2), cluster.Expire(path, time.Second)},
		} {
			if _, err := node.Apply(t.Context(), ops...); err != nil {
				t.Fatal(err)
			}
		}
		c.Advance(5 * time.Second)
		all := []string{"4 lease 2>null", "3 transaction 1>2", "1 write null>1"}
		// The changes are first in memory, and after the restart mostly in the store.
		for range 2 {
			for before, want := range map[uint64][]string{0: all, 99: all, 4: all[1:], 2: all[2:], 1: nil} {
				var got []string
				for change, err := range node.History(t.Context(), path, before) {
					if err != nil || len(change.Changes()) != 1 {
						t.Fatal(change, err)
					}
					got = append(got, fmt.Sprintf("%d %v %v>%v", change.Revision, change.Reasons, change.Old.Value(), change.New.Value()))
				}
				if !slices.Equal(got, want) {
					t.Errorf("before %d: got %q, want %q", before, got, want)
				}
			}
			node = c.Restart("a")
		}
	}, scenarios.QuickSnapshots)
}

func TestHistoryListsRecentChangesThatAreNotStored(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		_, want := scenarios.WriteOrders(t, c.Node("a"))
		var got []uint64
		for change, err := range c.Node("a").History(t.Context(), scenarios.OrdersPath, 0) {
			if got = append(got, change.Revision); err != nil {
				t.Fatal(err)
			}
		}
		if slices.Reverse(got); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}, scenarios.NoHistory)
}

func TestCompactHistoryReachesAMemberThatWasDown(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		leader, down := c.Node(c.Leader()), c.Followers()[0]
		before, revisions := scenarios.WriteOrders(t, leader)
		c.Advance(2 * time.Second)
		c.Kill(down)
		if err := leader.CompactHistory(t.Context(), revisions[4]+1); !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("compacting the future: %v", err)
		}
		if err := leader.CompactHistory(t.Context(), revisions[2]); err != nil {
			t.Fatal(err)
		}
		if err := c.Restart(down).WaitReady(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, id := range c.IDs() {
			node := c.Node(id)
			_, err := node.TreeAt(t.Context(), revisions[1])
			if gone, ok := errors.AsType[*cluster.CompactedError](err); !ok || !errors.Is(err, cluster.ErrCompacted) || gone.Oldest != revisions[2] {
				t.Errorf("%s reads a compacted revision: %v", id, err)
			}
			if _, reset := scenarios.ReplayOrders(t, node, before); !reset || node.Status().Remembered != revisions[2] {
				t.Errorf("%s: reset is %t, and the oldest revision is %d", id, reset, node.Status().Remembered)
			}
			scenarios.ExpectOrders(t, node, revisions[2], revisions[3:])
		}
	}, scenarios.QuickSnapshots)
}

func TestCursorRegisteredAfterTheLastSnapshotSurvivesRestarts(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		node, cursor := c.Node("a"), tree.Path{"cursor"}
		before, want := scenarios.WriteOrders(t, node)
		c.Advance(90 * time.Second) // a snapshot
		if _, err := node.Apply(t.Context(), cluster.Put(cursor, before), cluster.HoldHistory(cursor)); err != nil {
			t.Fatal(err)
		}
		c.Advance(20 * time.Second) // the orders pass the age limit
		for _, id := range c.IDs() {
			if status := c.Node(id).Status(); status.SnapshotIndex == 0 || status.SnapshotIndex >= status.AppliedIndex {
				t.Fatalf("the snapshot must precede the cursor: %+v", status)
			}
			c.Kill(id)
			c.Restart(id)
			c.Converged()
		}
		for _, id := range c.IDs() {
			scenarios.ExpectOrders(t, c.Node(id), before, want)
		}
	}, func(cfg *cluster.Config) { cfg.SnapshotAge, cfg.HistoryAge = time.Minute, 100*time.Second })
}

// expectOldest checks that a node serves the oldest revision that it reports, and no earlier one of the users.
func expectOldest(t *testing.T, node *cluster.Node, want uint64) {
	t.Helper()
	status := node.Status()
	if _, err := node.TreeAt(t.Context(), status.Remembered); err != nil || status.Remembered != want {
		t.Errorf("%s reports %d as its oldest revision, want %d: %v", status.ID, status.Remembered, want, err)
	}
	if want == 0 {
		return
	}
	_, err := node.TreeAt(t.Context(), want-1, tree.Subtree(scenarios.UsersPath))
	if gone, ok := errors.AsType[*cluster.CompactedError](err); !ok || gone.Oldest != want {
		t.Errorf("%s reads revision %d: %v", status.ID, want-1, err)
	}
}

func TestNodesReportTheOldestRevisionThatTheyServe(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		_, revisions := scenarios.WriteOrders(t, c.Node("a"))
		c.Advance(5 * time.Minute)
		c.Restart("c") // which has dropped its own history, and now loses its recent changes
		c.Advance(3 * time.Second)
		nodes := []*cluster.Node{c.Node("a"), c.Node("c"), c.Node(c.AddMirror())}
		for _, node := range nodes {
			expectOldest(t, node, 0)
		}
		if err := nodes[0].CompactHistory(t.Context(), revisions[2]); err != nil {
			t.Fatal(err)
		}
		c.Converged()
		for _, node := range nodes {
			expectOldest(t, node, revisions[2])
		}
	}, scenarios.QuickSnapshots, func(cfg *cluster.Config) {
		if cfg.ID == "c" {
			cfg.HistoryAge = time.Minute
		}
	})
}

func TestSlowWatchDoesNotDeliverCompactedChanges(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		for event, err := range node.Watch(t.Context(), tree.Subtree(scenarios.OrdersPath), cluster.EveryChange()) {
			if err != nil {
				t.Fatal(err)
			}
			if !event.Synced {
				if !event.Reset {
					t.Errorf("the watch delivers revision %d", event.Revision)
				}
				return
			}
			_, revisions := scenarios.WriteOrders(t, node)
			if err := node.CompactHistory(t.Context(), revisions[2]); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// applyAll applies one write, and returns its revision.
func applyAll(ctx context.Context, t *testing.T, node *cluster.Node, ops ...cluster.Op) uint64 {
	t.Helper()
	result, err := node.Apply(ctx, ops...)
	if err != nil {
		t.Fatal(err)
	}
	return result.Revision
}

// restartAll restarts the members from snapshots, so that they read the stored history.
func restartAll(c *clustertest.Cluster) {
	c.Advance(3 * time.Second)
	for _, id := range c.IDs() {
		c.Kill(id)
		c.Restart(id)
		c.Converged()
	}
}

func TestChangesHaveTheSameTimeAndAuthorOnAllNodes(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		mirror, ctx := c.AddMirror(), t.Context()
		var want []string
		write := func(ctx context.Context, id, author string, ops ...cluster.Op) {
			c.Advance(time.Minute)
			applyAll(ctx, t, c.Node(id), ops...)
			want = append(want, fmt.Sprint(author, " ", time.Now().UTC().Format("15:04")))
		}
		write(ctx, "a", "a", cluster.Put(scenarios.OrdersPath, 1))
		write(cluster.WithAuthor(ctx, "anna"), "b", "anna", cluster.Put(scenarios.OrdersPath, 2))
		restartAll(c)
		write(ctx, "c", "c", cluster.Put(scenarios.OrdersPath, 3))
		write(cluster.WithAuthor(ctx, "x"+strings.Repeat("é", 200)), mirror, "x"+strings.Repeat("é", 63), cluster.Put(scenarios.OrdersPath, 4), cluster.Expire(scenarios.OrdersPath, time.Second))
		want = append(want, fmt.Sprint("gstate:lease ", time.Now().UTC().Format("15:04")))
		c.Advance(5 * time.Second)
		slices.Reverse(want)
		first := scenarios.ListHistory(t, c.Node("a"), scenarios.OrdersPath)
		for range 2 {
			for _, id := range append(c.IDs(), mirror) {
				var got []string
				for i, change := range scenarios.ListHistory(t, c.Node(id), scenarios.OrdersPath) {
					if got = append(got, fmt.Sprint(change.Author, " ", change.Time.Format("15:04"))); !change.Time.Equal(first[i].Time) {
						t.Errorf("%s has the time %v instead of %v", id, change.Time, first[i].Time)
					}
				}
				if !slices.Equal(got, want) {
					t.Errorf("%s: got %q, want %q", id, got, want)
				}
			}
			restartAll(c)
		}
	}, scenarios.QuickSnapshots)
}

// restoreTree restores a backup of another cluster that has only the given items.
func restoreTree(t *testing.T, node *cluster.Node, items map[string]any) uint64 {
	t.Helper()
	value, _ := tree.ValueOf(items)
	edit := tree.New().Edit()
	_ = edit.Set(nil, value)
	revision, err := node.Restore(t.Context(), cluster.Backup{Time: time.Now(), Tree: edit.Tree()}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return revision
}

func TestRevisionAtFindsTheRevisionOfEachTime(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		node, mirror, want := c.Node("a"), c.AddMirror(), make(map[time.Time]uint64)
		for i := range 40 {
			c.Advance(time.Second)
			want[time.Now().Add(-time.Microsecond)] = node.Tree().Revision()
			if i%15 == 14 {
				restoreTree(t, node, map[string]any{"x": i})
			} else {
				applyAll(t.Context(), t, node, cluster.Put(scenarios.OrdersPath, i))
			}
			want[time.Now()] = node.Tree().Revision()
		}
		check := func(oldest uint64) {
			t.Helper()
			for _, id := range append(c.IDs(), mirror) {
				for at, revision := range want {
					if got, err := c.Node(id).RevisionAt(t.Context(), at); errors.Is(err, cluster.ErrCompacted) != (revision < oldest) || revision >= oldest && got != revision {
						t.Fatalf("%s at %v: got %d, %v, want %d", id, at, got, err, revision)
					}
				}
			}
		}
		check(0)
		restartAll(c)
		check(0)
		for _, oldest := range []uint64{5, c.Node("a").Tree().Revision()} {
			if err := c.Node("a").CompactHistory(t.Context(), oldest); err != nil {
				t.Fatal(err)
			}
			c.Converged()
			check(oldest)
		}
		if _, err := c.Node("a").RevisionAt(t.Context(), time.Now().Add(time.Hour)); !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("in the future: %v", err)
		}
	}, scenarios.QuickSnapshots)
}

// writeUsers writes the given size below UsersPath, and returns the tree.
func writeUsers(t *testing.T, node *cluster.Node, megabytes int) *tree.Tree {
	t.Helper()
	for i := range megabytes {
		group := make(map[string]string)
		for j := range 100 {
			group[fmt.Sprint("u", j)] = fmt.Sprint(i, j, strings.Repeat("x", 10<<10))
		}
		applyAll(t.Context(), t, node, cluster.Put(scenarios.UsersPath.Child(fmt.Sprint("g", i)), group))
	}
	return node.Tree()
}

func TestHistorySurvivesLargeRemovalsAndRestores(t *testing.T) {
	mistakes := map[string]func(*testing.T, *cluster.Node) uint64{
		"removal": func(t *testing.T, node *cluster.Node) uint64 {
			return applyAll(t.Context(), t, node, cluster.Remove(scenarios.UsersPath))
		},
		"restore": func(t *testing.T, node *cluster.Node) uint64 {
			return restoreTree(t, node, map[string]any{"x": 1, "orders": map[string]int{"o1": 1, "o2": 7}})
		},
	}
	for name, mistake := range mistakes {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				mirror := c.AddMirror()
				scenarios.WriteOrders(t, c.Node("a"))
				want := writeUsers(t, c.Node("a"), 2)
				revision := mistake(t, c.Node("a"))
				restartAll(c)
				for _, id := range append(c.IDs(), mirror) {
					node := c.Node(id)
					expectOldest(t, node, 0)
					for _, before := range []uint64{want.Revision(), revision - 1} {
						got, err := node.TreeAt(t.Context(), before)
						if err != nil || got.Root().Newest() != want.Revision() || before == want.Revision() && got.Digest() != want.Digest() {
							t.Fatalf("%s at revision %d: %v", id, before, err)
						}
					}
					if changes := scenarios.ListHistory(t, node, scenarios.UsersPath.Child("g1")); len(changes) != 2 || changes[0].Revision != revision || changes[0].Author != "a" {
						t.Errorf("%s lists %d changes", id, len(changes))
					}
					if _, reset := scenarios.ReplayOrders(t, node, want.Revision()); reset != (name == "restore") {
						t.Errorf("%s: reset is %t", id, reset)
					}
				}
				if _, err := c.Node("a").TreeAt(t.Context(), revision-2); errors.Is(err, cluster.ErrCompacted) != (name == "restore") {
					t.Errorf("two revisions before: %v", err)
				}
			}, scenarios.QuickSnapshots)
		})
	}
}

func TestMembersAgreeAtOnceAfterAChangeThatIsTooLarge(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		mirror := c.Node(c.AddMirror())
		for i := range 4 {
			applyAll(t.Context(), t, c.Node("a"), cluster.Put(scenarios.UsersPath.Child(fmt.Sprint(i)), strings.Repeat("x", 40<<10)))
		}
		c.Advance(2 * time.Second)
		if users, _ := mirror.Tree().Get(scenarios.UsersPath); tree.Internals.EncodedBytes(users) <= mirror.HistoryLimit() || mirror.HistoryLimit() != 128<<10 {
			t.Errorf("the limit is %d", mirror.HistoryLimit())
		}
		revision := applyAll(t.Context(), t, c.Node("a"), cluster.Remove(scenarios.UsersPath))
		for _, id := range c.IDs() {
			_, _ = c.Node(id).ReadAt(t.Context(), revision)
			expectOldest(t, c.Node(id), revision)
		}
		c.Advance(time.Second)
		expectOldest(t, mirror, revision)
	}, func(cfg *cluster.Config) { cfg.HistoryBytes = 128 << 10 })
}
