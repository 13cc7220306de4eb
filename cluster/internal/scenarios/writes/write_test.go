package writes

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestWriteOnAnyNodeIsReadOnThatNodeAtOnce(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		for _, peer := range v.Peers {
			node, began := v.Nodes[peer.ID], time.Now()
			revision, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"written", "by", peer.ID}, 1)
			if err != nil {
				t.Fatal(err)
			}
			item, ok := node.Tree().Get(tree.Path{"written", "by", peer.ID})
			if !ok || item.Modified() != revision {
				t.Errorf("%s does not see its own write of revision %d", peer.ID, revision)
			}
			// The network has no latency, so any delay is a follower waiting for Raft's next
			// message to learn of the commit.
			if took := time.Since(began); took > time.Millisecond {
				t.Errorf("a lone write through %s took %v", peer.ID, took)
			}
		}
		v.Converged()
	})
}

func TestLoneWriteIsSeenElsewhereWithoutWaitingForTheNext(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		leader := v.Nodes[v.Leader()]
		revision, err := leader.Set(testcluster.Within(t, time.Minute), tree.Path{"a"}, 1)
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		for id, node := range v.Nodes {
			if _, err := node.ReadAt(testcluster.Within(t, time.Minute), revision); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(began); took > time.Millisecond {
				t.Errorf("%s saw it %v after the acknowledgement", id, took)
			}
		}
	})
}

// TestStaleUpdateIsRefused tests gstate's motivating scenario: one instance removes a user, and a
// lagging instance that still sees the user updates it.
func TestStaleUpdateIsRefused(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		anna := tree.Path{"users", "anna"}
		leader, stale := v.Leader(), v.Follower()
		one, two := v.Nodes[leader], v.Nodes[stale]

		// 1. Instance 1 inserts the user, and 2. all instances see it.
		if _, err := one.Insert(testcluster.Within(t, time.Minute), anna, map[string]any{"name": "Anna"}); err != nil {
			t.Fatal(err)
		}
		v.Converged()
		// 3. Messages to instance 2 are delayed from now on.
		v.Net.Delay(leader, stale, 300*time.Millisecond)
		// 4. Instance 1 removes the user.
		removed, err := one.Remove(testcluster.Within(t, time.Minute), anna)
		if err != nil {
			t.Fatal(err)
		}
		// 5. Instance 2 still sees it, and updates it.
		if _, ok := two.Tree().Get(anna); !ok {
			t.Fatal("instance 2 has heard of the removal: the test tests nothing")
		}
		_, err = two.Update(testcluster.Within(t, time.Minute), anna, map[string]any{"name": "Annabel"})
		if !errors.Is(err, cluster.ErrNotFound) || errors.Is(err, cluster.ErrOutcomeUnknown) {
			t.Errorf("the update of a removed user: %v, want ErrNotFound", err)
		}
		if rejected, ok := errors.AsType[*cluster.Error](err); !ok || rejected.Operation != "update" || !rejected.Path.Equal(anna) {
			t.Errorf("the error does not say what was refused: %#v", err)
		}
		// 6. No instance has the user, and none has changed.
		v.Converged()
		for id, node := range v.Nodes {
			if _, ok := node.Tree().Get(anna); ok || node.Tree().Revision() != removed {
				t.Errorf("%s is at revision %d, the removal was %d; it has the user: %v", id, node.Tree().Revision(), removed, ok)
			}
		}
	})
}

func TestConditionsAreDecidedWhereTheWriteIsApplied(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		item := tree.Path{"item"}
		one, two := v.Nodes[v.Leader()], v.Nodes[v.Follower()]
		read, err := one.Set(testcluster.Within(t, time.Minute), item, map[string]any{"n": 1})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := two.Set(testcluster.Within(t, time.Minute), item.Child("n"), 2, cluster.Unmodified(item, read)); err != nil {
			t.Errorf("first write decided on revision %d: %v", read, err)
		}
		scenarios.Must(one.Read(t.Context())) // a follower applies its write before the leader does
		cases := map[string]struct {
			condition cluster.Condition
			want      error
		}{
			"modified beneath it since":   {cluster.Unmodified(item, read), cluster.ErrConflict},
			"unmodified, but not there":   {cluster.Unmodified(tree.Path{"none"}, read), cluster.ErrNotFound},
			"exists, but does not":        {cluster.Exists(tree.Path{"none"}), cluster.ErrNotFound},
			"missing, but is there":       {cluster.Missing(item), cluster.ErrExists},
			"equals another value":        {cluster.Equals(item, map[string]any{"n": 1}), cluster.ErrConflict},
			"equals the value":            {cluster.Equals(item, map[string]any{"n": 2}), nil},
			"a value that cannot be kept": {cluster.Equals(item, math.NaN()), cluster.ErrInvalid},
		}
		for name, c := range cases {
			before := one.Tree().Revision()
			_, err := one.Set(testcluster.Within(t, time.Minute), tree.Path{"beside"}, name, c.condition)
			if !errors.Is(err, c.want) {
				t.Errorf("%s: %v, want %v", name, err, c.want)
			}
			if changed := one.Tree().Revision() != before; changed != (c.want == nil) {
				t.Errorf("%s: the tree changed: %v", name, changed)
			}
		}
	})
}

func TestWriteOfSeveralOperationsIsAllOrNothing(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		ctx := testcluster.Within(t, time.Minute)
		first, err := node.Apply(ctx, cluster.Insert(tree.Path{"a"}, 1), cluster.Insert(tree.Path{"b"}, 2))
		if err != nil {
			t.Fatal(err)
		}
		if first.Revision != 1 {
			t.Errorf("two operations of one write made revision %d", first.Revision)
		}
		_, err = node.Apply(ctx, cluster.Set(tree.Path{"a"}, 10), cluster.Remove(tree.Path{"b"}), cluster.Remove(tree.Path{"c"}))
		if !errors.Is(err, cluster.ErrNotFound) {
			t.Fatalf("removal of a missing item: %v", err)
		}
		if got := node.Tree().Root().Value().String(); got != `{"a":1,"b":2}` || node.Tree().Revision() != first.Revision {
			t.Errorf("a refused write left %s at revision %d", got, node.Tree().Revision())
		}
	})
}

func TestBadInputIsRefusedWithoutEffect(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		deep := make(tree.Path, tree.MaxDepth+1)
		for i := range deep {
			deep[i] = "k"
		}
		cases := map[string]struct {
			op   cluster.Op
			want error
			text string
		}{
			"insert at the root":     {cluster.Insert(nil, 1), cluster.ErrInvalid, "root"},
			"remove the root":        {cluster.Remove(nil), cluster.ErrInvalid, "root"},
			"a leaf at the root":     {cluster.Set(nil, 1), cluster.ErrInvalid, "an object or an array"},
			"a path too deep":        {cluster.Set(deep, 1), cluster.ErrTooLarge, fmt.Sprint(tree.MaxDepth)},
			"a key of invalid UTF-8": {cluster.Set(tree.Path{"\xff"}, 1), cluster.ErrInvalid, "UTF-8"},
			"an oversize key":        {cluster.Set(tree.Path{strings.Repeat("k", tree.MaxKeyBytes+1)}, 1), cluster.ErrTooLarge, fmt.Sprint(tree.MaxKeyBytes)},
			"an oversize value":      {cluster.Set(tree.Path{"a"}, strings.Repeat("v", tree.MaxValueBytes+1)), cluster.ErrTooLarge, fmt.Sprint(tree.MaxValueBytes)},
			"an oversize command":    {cluster.Set(tree.Path{"a"}, hugeValue()), cluster.ErrTooLarge, "limit"},
			"NaN":                    {cluster.Set(tree.Path{"a"}, math.NaN()), cluster.ErrInvalid, ""},
			"a reserved key":         {cluster.Set(tree.Path{"a", "_"}, 1), cluster.ErrInvalid, "_"},
			"a reserved key inside":  {cluster.Set(tree.Path{"a"}, map[string]any{"#": 1}), cluster.ErrInvalid, "#"},
			"a value of no kind":     {cluster.Set(tree.Path{"a"}, func() {}), cluster.ErrInvalid, ""},
		}
		for name, c := range cases {
			_, err := node.Apply(testcluster.Within(t, time.Minute), c.op)
			if !errors.Is(err, c.want) || !strings.Contains(err.Error(), c.text) {
				t.Errorf("%s: %.200q, want %q with %q in it", name, err, c.want, c.text)
			}
		}
		if _, err := node.Apply(t.Context()); !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("a write without operations: %v", err)
		}
		if node.Tree().Revision() != 0 || node.Tree().Len() != 0 {
			t.Errorf("refused input left %s", node.Tree().Root().Value())
		}
	})
}

// hugeValue returns a value whose leaves are each within the limit, but too large for one command
// in total.
func hugeValue() []any {
	var leaves []any
	for range 5 {
		leaves = append(leaves, strings.Repeat("v", tree.MaxValueBytes))
	}
	return leaves
}

func TestWriteWithoutAQuorumReportsNoLeader(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		id := v.Follower()
		lonely := v.Nodes[id]
		if _, err := lonely.Set(testcluster.Within(t, time.Minute), tree.Path{"a"}, 1); err != nil {
			t.Fatal(err)
		}
		v.Net.Isolate(id)
		time.Sleep(5 * time.Second) // the node has no leader by now
		began := time.Now()
		_, err := lonely.Set(context.Background(), tree.Path{"a"}, 2)
		if !errors.Is(err, cluster.ErrNoLeader) || errors.Is(err, cluster.ErrOutcomeUnknown) {
			t.Errorf("after LeaderWait: %v, want ErrNoLeader", err)
		}
		if took := time.Since(began); took > 2*cluster.DefaultLeaderWait {
			t.Errorf("ErrNoLeader took %v", took)
		}
		_, err = lonely.Set(testcluster.Within(t, 100*time.Millisecond), tree.Path{"a"}, 3)
		if !errors.Is(err, cluster.ErrNoLeader) || !errors.Is(err, context.DeadlineExceeded) || errors.Is(err, cluster.ErrOutcomeUnknown) {
			t.Errorf("when the context ends: %v, want ErrNoLeader and the deadline", err)
		}
		if item, _ := lonely.Tree().Get(tree.Path{"a"}); item.Value().Int() != 1 {
			t.Error("local reads do not go on")
		}
		v.Net.HealAll()
		if _, err := lonely.Set(testcluster.Within(t, time.Minute), tree.Path{"a"}, 4); err != nil {
			t.Errorf("after the partition: %v", err)
		}
		v.Converged()
	})
}

// TestRetriesAcrossLeaderChangesApplyOnce inserts distinct keys from all nodes while leaders are
// partitioned. An insert retried under another sequence number would fail with ErrExists, or be
// applied twice.
func TestRetriesAcrossLeaderChangesApplyOnce(t *testing.T) {
	for seed := range tier.Pick(1, 5) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
				v.Leader()
				var stop atomic.Bool
				var acknowledged atomic.Int64
				var writers sync.WaitGroup
				for _, peer := range v.Peers {
					node := v.Nodes[peer.ID]
					for w := range 4 {
						writers.Go(func() {
							for i := 0; !stop.Load(); i++ {
								key := fmt.Sprintf("%s-%d-%d", peer.ID, w, i)
								if _, err := node.Insert(context.Background(), tree.Path{"keys", key}, i); err != nil && !errors.Is(err, cluster.ErrNoLeader) {
									t.Errorf("insert of %s: %v", key, err)
								} else if err == nil {
									acknowledged.Add(1)
								}
								time.Sleep(tier.Pick[time.Duration](50, 10) * time.Millisecond)
							}
						})
					}
				}
				for round := range tier.Pick(2, 5) {
					time.Sleep(time.Duration(700+130*seed) * time.Millisecond)
					victim := v.Peers[(round+seed)%3].ID
					if leader, ok := v.Nodes[victim].Leader(); ok {
						victim = leader
					}
					v.Net.Isolate(victim)
					time.Sleep(3 * time.Second)
					v.Net.HealAll()
				}
				time.Sleep(5 * time.Second)
				stop.Store(true)
				writers.Wait()
				v.Converged()
				keys, _ := v.Nodes["a"].Tree().Get(tree.Path{"keys"})
				if int64(keys.Count()) != acknowledged.Load() || acknowledged.Load() < tier.Pick[int64](200, 1000) {
					t.Errorf("%d inserts were acknowledged, and %d keys are there", acknowledged.Load(), keys.Count())
				}
			})
		})
	}
}

func TestWriteOfEqualContentIsNoChange(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		first, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"a", "b"}, []any{1, "x", nil})
		if err != nil {
			t.Fatal(err)
		}
		again, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"a"}, map[string]any{"b": []any{1, "x", nil}})
		if err != nil || again != first {
			t.Errorf("setting the same again: revision %d after %d, %v", again, first, err)
		}
		synctest.Wait()
	})
}

// TestSlowCommitsAreNotTakenForAMissingLeader checks that LeaderWait does not apply to writes that
// are only queued behind others.
func TestSlowCommitsAreNotTakenForAMissingLeader(t *testing.T) {
	tune := func(cfg *cluster.Config) { cfg.LeaderWait = 100 * time.Millisecond }
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		leader := v.Leader()
		if _, err := v.Nodes[leader].Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, 0); err != nil {
			t.Fatal(err)
		}
		for _, peer := range v.Peers {
			if peer.ID != leader {
				v.Net.Delay(leader, peer.ID, 150*time.Millisecond)
			}
		}
		var writers sync.WaitGroup
		for i := range 12 {
			writers.Go(func() {
				if _, err := v.Nodes[leader].Set(testcluster.Within(t, time.Minute), tree.Path{"n", fmt.Sprint(i)}, i); err != nil {
					t.Error(err)
				}
			})
			time.Sleep(time.Millisecond)
		}
		writers.Wait()
		v.Net.HealAll()
	})
}
