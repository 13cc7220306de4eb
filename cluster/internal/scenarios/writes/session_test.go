package writes

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// sessionTTL is the TTL of the session leases in these tests.
const sessionTTL = 10 * time.Second

var (
	present = tree.Path{"instances", "a"}
	job     = tree.Path{"jobs", "1"}
	counted = tree.Path{"left"}
)

// registerItems gives a node an ephemeral item, a second item that depends on it, and an OnLeave
// operation.
func registerItems(t *testing.T, node *cluster.Node) {
	t.Helper()
	scenarios.MustApply(t, node,
		cluster.Set(present, "here"), cluster.Ephemeral(cluster.Written, sessionTTL),
		cluster.OnLeave(cluster.Written, cluster.Add(counted, 1)),
		cluster.Set(job, "mine"), cluster.KeepWhile(cluster.Written, present))
}

// hasRegisteredItems reports whether a node has both items.
func hasRegisteredItems(node *cluster.Node) bool {
	_, first := node.Tree().Get(present)
	_, second := node.Tree().Get(job)
	if first != second {
		panic("one of the items is there without the other")
	}
	return first
}

// departure records how a node observed the deletion of the items.
type departure struct {
	after    time.Duration
	expelled []cluster.Expelled
}

// awaitDeparture waits until the items are deleted on a node. It calls cause after the watch has
// started, so that the watch reports the reason.
func awaitDeparture(t *testing.T, node *cluster.Node, cause func()) departure {
	t.Helper()
	began := time.Now()
	for event, err := range node.Watch(testcluster.Within(t, time.Hour), scenarios.ParseQuery(t, `{"instances": {"_": "$key"}, "jobs": {"_": "$key"}}`)) {
		if err != nil {
			t.Fatal(err)
		}
		if event.Synced {
			cause()
			continue
		}
		if !hasRegisteredItems(node) {
			return departure{time.Since(began), event.Expelled}
		}
	}
	return departure{}
}

func (d departure) mustBe(t *testing.T, node *cluster.Node, from, to time.Duration) {
	t.Helper()
	if d.after < from || d.after > to {
		t.Errorf("they were gone after %v, want %v to %v", d.after, from, to)
	}
	revision := node.Tree().Revision()
	want := []cluster.Expelled{
		{Path: present, Revision: revision, Reason: cluster.ReasonSession},
		{Path: job, Revision: revision, Reason: cluster.ReasonKeeper},
	}
	if !reflect.DeepEqual(d.expelled, want) {
		t.Errorf("they went as %+v, want %+v", d.expelled, want)
	}
	if left, _ := node.Tree().Get(counted); left.Value().Int() != 1 {
		t.Errorf("what was to be done when it leaves was done %v times", left.Value())
	}
}

func TestEphemeralItemLastsAsLongAsItsNode(t *testing.T) {
	tier.Slow(t)
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		registerItems(t, v.Nodes["a"])
		for range tier.Pick(2, 10) {
			time.Sleep(time.Minute)
			if !hasRegisteredItems(v.Nodes["b"]) {
				t.Fatal("the item is gone while its node is running")
			}
		}
		scenarios.MustApply(t, v.Nodes["b"], cluster.Remove(present))
		if hasRegisteredItems(v.Nodes["b"]) {
			t.Error("what lived with it is left")
		}
		time.Sleep(sessionTTL)
		scenarios.AwaitIdle()
		before := v.Nodes["a"].Status().AppliedIndex
		time.Sleep(10 * time.Minute)
		if after := v.Nodes["a"].Status().AppliedIndex; after > before {
			t.Errorf("%d entries in ten minutes, for an instance that has no ephemeral item", after-before)
		}
	})
}

// TestClosedInstanceLeavesAtOnce checks that other nodes need not wait for the TTL to expire.
func TestClosedInstanceLeavesAtOnce(t *testing.T) {
	for name, end := range map[string]func(*cluster.Node) error{
		"Close":    (*cluster.Node).Close,
		"Shutdown": func(node *cluster.Node) error { return node.Shutdown(context.Background()) },
		"Shutdown that waits for nothing": func(node *cluster.Node) error {
			ctx, cancel := context.WithCancel(context.Background())
			cancel()
			return node.Shutdown(ctx)
		},
	} {
		for _, leads := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, leader %v", name, leads), func(t *testing.T) {
				testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
					id := v.Follower()
					other := v.Nodes[v.Leader()]
					if leads {
						id, other = v.Leader(), v.Nodes[v.Follower()]
					}
					registerItems(t, v.Nodes[id])
					if err := other.WaitReady(testcluster.Within(t, time.Minute)); err != nil {
						t.Fatal(err)
					}
					seen := awaitDeparture(t, other, func() {
						go func() {
							if err := end(v.Nodes[id]); err != nil {
								t.Error(err)
							}
						}()
					})
					seen.mustBe(t, other, 0, time.Second)
					<-v.Nodes[id].Done()
				})
			})
		}
	}
}

// TestShorterSessionTTLTakesEffectAtOnce checks that a shorter TTL changes the keepalive interval
// immediately. The previous interval may have been a third of an hour.
func TestShorterSessionTTLTakesEffectAtOnce(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Follower()]
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"first"}, 1), cluster.Ephemeral(cluster.Written, time.Hour))
		time.Sleep(time.Minute)
		registerItems(t, node)
		time.Sleep(10 * sessionTTL)
		if _, there := node.Tree().Get(tree.Path{"first"}); !there || !hasRegisteredItems(node) {
			t.Error("the item is gone while its node is running")
		}
	})
}

// TestCloseWithoutAMajorityIsBounded closes nodes with ephemeral items, including a leader, and
// closes them twice.
func TestCloseWithoutAMajorityIsBounded(t *testing.T) {
	for _, leads := range []bool{true, false} {
		t.Run(fmt.Sprintf("leader %v", leads), func(t *testing.T) {
			testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
				id := v.Follower()
				if leads {
					id = v.Leader()
				}
				registerItems(t, v.Nodes[id])
				v.Net.Isolate(id)
				began := time.Now()
				v.Nodes[id].Close()
				if took := time.Since(began); took > 10*time.Second {
					t.Errorf("it took %v", took)
				}
				began = time.Now()
				v.Nodes[id].Close()
				if took := time.Since(began); took > 0 {
					t.Errorf("a second time it took %v", took)
				}
			})
		})
	}
}

// TestEphemeralItemsOfADeadNodeExpire checks that the items expire no earlier than the TTL, and
// not much later.
func TestEphemeralItemsOfADeadNodeExpire(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		follower := v.Follower()
		registerItems(t, v.Nodes[follower])
		time.Sleep(time.Minute)
		other := v.Nodes[v.OtherThan(follower)]
		seen := awaitDeparture(t, other, func() {
			v.Net.Isolate(follower) // so the revocation sent by Close is lost
			v.Stop(follower)
		})
		seen.mustBe(t, other, sessionTTL-sessionTTL/3, sessionTTL+leaseBound)
	})
}

// TestPartitionedNodeOpensANewSession checks that a node whose session expired in a partition loses
// only its ephemeral items.
func TestPartitionedNodeOpensANewSession(t *testing.T) {
	tier.Slow(t)
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		id := v.Follower()
		node := v.Nodes[id]
		registerItems(t, node)
		inDoubt := make(chan error, 1)
		other := v.Nodes[v.OtherThan(id)]
		seen := awaitDeparture(t, other, func() {
			v.Net.Isolate(id)
			go func() {
				_, err := node.Apply(testcluster.Within(t, time.Hour), cluster.Add(tree.Path{"writes"}, 1))
				inDoubt <- err
			}()
		})
		seen.mustBe(t, other, sessionTTL-sessionTTL/3, sessionTTL+leaseBound)
		if !hasRegisteredItems(node) {
			t.Error("the node that is cut off has seen it")
		}
		v.Net.HealAll()
		if err := <-inDoubt; err != nil {
			t.Errorf("the write that was under way: %v", err)
		}
		if err := node.WaitReady(testcluster.Within(t, time.Minute)); err != nil || hasRegisteredItems(node) {
			t.Errorf("%v; it has its items: %v", err, hasRegisteredItems(node))
		}
		registerItems(t, node)
		time.Sleep(10 * time.Minute)
		if !hasRegisteredItems(other) {
			t.Error("its new items have gone")
		}
		if writes, _ := other.Tree().Get(tree.Path{"writes"}); writes.Value().Int() != 1 {
			t.Errorf("the write was made %v times", writes.Value())
		}
	})
}

// TestEphemeralItemOutlivesLeaders checks that elections and leader changes do not expire the item,
// whichever node owns it.
func TestEphemeralItemOutlivesLeaders(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		registerItems(t, v.Nodes["a"])
		for range 20 {
			old := v.Leader()
			v.Net.Isolate(old)
			time.Sleep(3 * time.Second)
			v.Net.HealAll()
			v.Leader()
			if _, err := v.Nodes["a"].Read(testcluster.Within(t, time.Minute)); err != nil || !hasRegisteredItems(v.Nodes["a"]) {
				t.Fatalf("the item is gone while its node is running: %v", err)
			}
		}
	})
}

// TestEphemeralItemOutlivesShortCuts checks that a lost keepalive is retried in time.
func TestEphemeralItemOutlivesShortCuts(t *testing.T) {
	tier.Long(t)
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		id := v.Follower()
		registerItems(t, v.Nodes[id])
		other := v.Nodes[v.OtherThan(id)]
		for range 20 {
			v.Net.Isolate(id)
			time.Sleep(4 * time.Second)
			v.Net.HealAll()
			time.Sleep(8 * time.Second)
			if !hasRegisteredItems(other) {
				t.Fatal("it is gone, and its instance was never silent for long")
			}
		}
	})
}

// TestNextSessionTakesItsItemsOver checks that items that a restarted node has set again do not
// expire with its previous session.
func TestNextSessionTakesItsItemsOver(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		id := v.Follower()
		registerItems(t, v.Nodes[id])
		v.Net.Crash(id)
		v.Stop(id)
		node := v.Start(id)
		registerItems(t, node)
		time.Sleep(10 * sessionTTL)
		if !hasRegisteredItems(node) {
			t.Error("it is gone with the session before")
		}
		if left, there := node.Tree().Get(counted); there {
			t.Errorf("it has left %v times", left.Value())
		}
	})
}

// TestItemOfCreateHasALeaseAtOnce covers an item whose key is not known before the write.
func TestItemOfCreateHasALeaseAtOnce(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Follower()]
		jobs := tree.Path{"jobs"}
		key := scenarios.MustApply(t, node,
			cluster.Create(jobs, "first"), cluster.Expire(cluster.Written, time.Minute)).Value(0).Str()
		if left, ok := node.Lease(jobs.Child(key)); !ok || left != time.Minute {
			t.Errorf("%v is left of its lease, %v", left, ok)
		}
		result, err := node.Transact(testcluster.Within(t, time.Minute), func(tx *cluster.Tx) error {
			if len(tx.Keys(jobs)) != 1 {
				t.Errorf("the view has %v", tx.Keys(jobs))
			}
			return tx.Do(
				cluster.Create(jobs, "second"), cluster.Expire(cluster.Written, time.Hour),
				cluster.KeepWhile(cluster.Written, jobs.Child(key)),
				cluster.OnLeave(cluster.Written, cluster.Set(counted, 1)))
		})
		if err != nil {
			t.Fatal(err)
		}
		if left, ok := node.Lease(jobs.Child(result.Value(0).Str())); !ok || left != time.Hour {
			t.Errorf("%v is left of the lease of a transaction, %v", left, ok)
		}
		time.Sleep(time.Minute + leaseBound)
		if item, _ := node.Tree().Get(jobs); item.Len() > 0 {
			t.Errorf("%v is left", item.Value())
		}
		if _, ok := node.Tree().Get(counted); !ok {
			t.Error("what was to be done then was not")
		}
	})
}

// TestViewOfATransactionShowsNothingThatFollowsLater: otherwise the function would issue operations
// that are then rejected, and retry for as long as other writes continue.
func TestViewOfATransactionShowsNothingThatFollowsLater(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		node := v.Nodes["a"]
		scenarios.MustApply(t, node, cluster.Set(present, 1), cluster.Set(job, 1))
		writing, stop := context.WithCancel(t.Context())
		var others sync.WaitGroup
		defer others.Wait()
		defer stop()
		others.Go(func() {
			for i := 0; writing.Err() == nil; i++ {
				_, _ = node.Set(writing, tree.Path{"beside"}, i)
				time.Sleep(time.Millisecond)
			}
		})
		_, err := node.Transact(testcluster.Within(t, time.Minute), func(tx *cluster.Tx) error {
			made := tx.Do(cluster.KeepWhile(job, present), cluster.OnLeave(present, cluster.Set(counted, 1)), cluster.Remove(present))
			if _, left := tx.Get(counted); left {
				t.Error("the view shows what is made when the item leaves")
			}
			return errors.Join(made, tx.Do(cluster.Update(job, 2), cluster.Insert(counted, 0)))
		})
		if err != nil {
			t.Fatal(err)
		}
		_, there := node.Tree().Get(job)
		if left, _ := node.Tree().Get(counted); there || left.Value().Int() != 1 {
			t.Errorf("the item that was kept is there: %v; left is %v", there, left.Value())
		}
	})
}

// TestWatchReportsWhyItemsWereDeleted checks that a watch reports only the automatic deletions at its path,
// does so even if it lags, and does not repeat them in the next event.
func TestWatchReportsWhyItemsWereDeleted(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Follower()]
		a, b, n := tree.Path{"a"}, tree.Path{"b"}, tree.Path{"a", "n"}
		scenarios.MustApply(t, node, cluster.Set(n, 0),
			cluster.Set(tree.Path{"a", "1"}, 1), cluster.Expire(cluster.Written, time.Second),
			cluster.Set(tree.Path{"a", "2", "x"}, 1), cluster.KeepWhile(tree.Path{"a", "2"}, tree.Path{"a", "1"}),
			cluster.Set(b, 1), cluster.Expire(cluster.Written, time.Second))
		on, deep := scenarios.WatchLoop(t.Context(), node, tree.Subtree(a)), scenarios.WatchLoop(t.Context(), node, tree.Subtree(tree.Path{"a", "2", "x"}))
		time.Sleep(2 * time.Second)
		scenarios.MustApply(t, node, cluster.Set(n, 1))
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"a", "3"}, 1), cluster.Expire(cluster.Written, time.Second))
		scenarios.MustApply(t, node, cluster.Remove(tree.Path{"a", "3"}))
		synctest.Wait()
		var reported []cluster.Expelled
		for _, event := range on.Events {
			reported = append(reported, event.Expelled...)
		}
		if len(reported) != 2 || !reported[0].Path.Equal(tree.Path{"a", "1"}) || reported[0].Reason != cluster.ReasonLease ||
			!reported[1].Path.Equal(tree.Path{"a", "2"}) || reported[1].Reason != cluster.ReasonKeeper || reported[0].Revision != reported[1].Revision {
			t.Errorf("the watch reported %+v", reported)
		}
		last := deep.Events[len(deep.Events)-1]
		if last.Exists || len(last.Expelled) != 1 || last.Expelled[0].Reason != cluster.ReasonKeeper {
			t.Errorf("what stood beneath an item that went: %+v", last)
		}
	})
}

func TestInvalidLifetimes(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		node := v.Nodes["a"]
		scenarios.MustApply(t, node, cluster.Set(tree.Path{"a"}, 1), cluster.Set(tree.Path{"b"}, 1))
		for name, test := range map[string]struct {
			ops  []cluster.Op
			want error
		}{
			"a session of no silence":          {[]cluster.Op{cluster.Ephemeral(tree.Path{"a"}, 999*time.Millisecond)}, cluster.ErrInvalid},
			"a session of nothing":             {[]cluster.Op{cluster.Ephemeral(tree.Path{"none"}, time.Second)}, cluster.ErrNotFound},
			"a session for the root":           {[]cluster.Op{cluster.Set(nil, map[string]any{}), cluster.Ephemeral(nil, time.Second)}, cluster.ErrInvalid},
			"nothing written before":           {[]cluster.Op{cluster.Expire(cluster.Written, time.Second)}, cluster.ErrInvalid},
			"written and gone":                 {[]cluster.Op{cluster.Remove(tree.Path{"a"}), cluster.Expire(cluster.Written, time.Second)}, cluster.ErrNotFound},
			"an item that keeps itself":        {[]cluster.Op{cluster.KeepWhile(tree.Path{"a"}, tree.Path{"a"})}, cluster.ErrInvalid},
			"written, and keeping itself":      {[]cluster.Op{cluster.Set(tree.Path{"a"}, 2), cluster.KeepWhile(cluster.Written, tree.Path{"a"})}, cluster.ErrInvalid},
			"a keeper that is not there":       {[]cluster.Op{cluster.KeepWhile(tree.Path{"a"}, tree.Path{"none"})}, cluster.ErrNotFound},
			"no keeper":                        {[]cluster.Op{cluster.KeepWhile(tree.Path{"a"}, nil)}, cluster.ErrInvalid},
			"a keeper that no item can be":     {[]cluster.Op{cluster.KeepWhile(tree.Path{"a"}, tree.Path{"_"})}, cluster.ErrInvalid},
			"conditions for later":             {[]cluster.Op{cluster.OnLeave(tree.Path{"a"}, cluster.Remove(tree.Path{"b"}).If(cluster.Exists(tree.Path{"b"})))}, cluster.ErrInvalid},
			"a value for later that is none":   {[]cluster.Op{cluster.OnLeave(tree.Path{"a"}, cluster.Set(tree.Path{"b"}, func() {}))}, cluster.ErrInvalid},
			"a session for later":              {[]cluster.Op{cluster.OnLeave(tree.Path{"a"}, cluster.Ephemeral(tree.Path{"b"}, time.Second))}, cluster.ErrInvalid},
			"more for later than there may be": {[]cluster.Op{cluster.OnLeave(tree.Path{"a"}, make([]cluster.Op, 65)...)}, cluster.ErrTooLarge},
		} {
			if _, err := node.Apply(testcluster.Within(t, time.Minute), test.ops...); !errors.Is(err, test.want) {
				t.Errorf("%s: %v, want %v", name, err, test.want)
			}
			_, err := node.Transact(testcluster.Within(t, time.Minute), func(tx *cluster.Tx) error { return tx.Do(test.ops...) })
			if !errors.Is(err, test.want) {
				t.Errorf("%s, in a transaction: %v, want %v", name, err, test.want)
			}
		}
		if revision := node.Tree().Revision(); revision != 1 {
			t.Errorf("the tree is at revision %d", revision)
		}
	})
}
