package startup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

var copiedCount = tree.Path{"copy"}

// loseWrites leaves "a" stopped with a count of 83. The others run from older disks, with a count of 4.
func loseWrites(t *testing.T, v *testcluster.Virtual) {
	countUp(v, 3)
	kept, _ := v.Disk("a").Logs.LastIndex()
	countUp(v, 80)
	v.StopAll()
	for _, id := range []string{"b", "c"} {
		last, _ := v.Disk(id).Logs.LastIndex()
		if err := v.Disk(id).Logs.DeleteRange(kept+1, last); err != nil {
			t.Fatal(err)
		}
		v.Start(id)
	}
	countUp(v, 1)
}

// replayLostWrites starts "a" in isolation. Its slow disk lets responses overtake the leader's entries.
func replayLostWrites(t *testing.T, v *testcluster.Virtual) *cluster.Node {
	v.Net.Isolate("a")
	node := v.Start("a")
	wantCount(t, node, 83)
	v.Disk("a").SetFlush(100 * time.Millisecond)
	return node
}

// compactOthers makes the leader send a snapshot to "a".
func compactOthers(t *testing.T, v *testcluster.Virtual) {
	for _, id := range []string{"b", "c"} {
		if err := scenarios.Inside(v.Nodes[id]).TakeSnapshot(); err != nil {
			t.Fatal(err)
		}
	}
	// A leader repeats its first request to "a", with entries from before the compaction, until its term ends.
	v.StopAll()
	v.Start("b")
	v.Start("c")
	v.Converged()
}

func serveWithShortLog(cfg *cluster.Config) { cfg.ServeWithoutQuorum, cfg.TrailingLogs = true, 1 }

func copyCount(ctx context.Context, node *cluster.Node) error {
	_, err := node.Transact(ctx, func(tx *cluster.Tx) error {
		count, _ := tx.Get(storedCount)
		return tx.Do(cluster.Put(copiedCount, count))
	})
	return err
}

func errorOf[T any](_ T, err error) error { return err }

func TestOverwrittenStoredStateServesNothingThatNeedsAQuorum(t *testing.T) {
	for _, snapshot := range []bool{false, true} {
		t.Run(fmt.Sprint("snapshot=", snapshot), func(t *testing.T) {
			testcluster.Run(t, 3, serveWithShortLog, func(t *testing.T, v *testcluster.Virtual) {
				loseWrites(t, v)
				if snapshot {
					compactOthers(t, v)
				}
				node, ctx := replayLostWrites(t, v), testcluster.Within(t, time.Minute)
				v.Net.HealAll()
				var calls sync.WaitGroup
				for name, call := range map[string]func() error{
					"Read":                  func() error { return errorOf(node.Read(ctx)) },
					"ReadWithin":            func() error { return errorOf(node.ReadWithin(testcluster.Within(t, time.Millisecond), time.Hour)) },
					"WaitReady":             func() error { return node.WaitReady(ctx) },
					"readiness":             func() error { return node.Status().NotReady },
					"Backup":                func() error { return errorOf(node.Backup(ctx, new(strings.Builder))) },
					"read-only transaction": func() error { return errorOf(node.Transact(ctx, func(*cluster.Tx) error { return nil })) },
					"transaction":           func() error { return copyCount(ctx, node) },
					"write":                 func() error { return errorOf(node.Put(ctx, copiedCount, 83)) },
				} {
					calls.Go(func() {
						for ; node.Err() == nil && ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
							if call() == nil {
								t.Errorf("%s succeeded on a state that the cluster does not have", name)
								return
							}
						}
					})
				}
				calls.Wait()
				if err := node.Err(); err == nil || !strings.Contains(err.Error(), "lacks committed entries") {
					t.Fatalf("the member's error is %v", err)
				}
				v.Stop("a")
				v.Disk("a").SetFlush(0)
				node = v.Start("a")
				v.Converged()
				wantCount(t, node, 4)
				if item, exists := node.Tree().Get(copiedCount); exists {
					t.Errorf("the cluster has stored %v from the lost writes", item.Value())
				}
			})
		})
	}
}

func TestConditionFromAnOverwrittenStoredStateIsNotSent(t *testing.T) {
	testcluster.Run(t, 3, serveWithoutQuorum, func(t *testing.T, v *testcluster.Virtual) {
		loseWrites(t, v)
		for range 79 { // the count gets the revision that it has on "a"
			v.MustApply("b", cluster.Add(storedCount, 2))
		}
		node := replayLostWrites(t, v)
		unmodified := cluster.Unmodified(storedCount, node.Tree().Revision())
		v.Net.HealAll()
		_, err := node.Put(testcluster.Within(t, time.Minute), storedCount, 84, unmodified)
		if err == nil || errors.Is(err, cluster.ErrOutcomeUnknown) {
			t.Errorf("the write was sent, and returned %v", err)
		}
		v.Stop("a")
		v.Converged()
		wantCount(t, v.Nodes["b"], 162)
	})
}

// A snapshot from far enough ahead does not show whether it continues the replayed entries.
func TestTransactionOnAStoredStateRunsAgain(t *testing.T) {
	testcluster.Run(t, 3, serveWithShortLog, func(t *testing.T, v *testcluster.Virtual) {
		loseWrites(t, v)
		for range 79 { // the count gets the revision that it has on "a"
			v.MustApply("b", cluster.Add(storedCount, 2))
		}
		for i := range 20 {
			v.MustApply("b", cluster.Put(tree.Path{"other"}, i))
		}
		v.Converged()
		compactOthers(t, v)
		node, ctx := replayLostWrites(t, v), testcluster.Within(t, time.Minute)
		if err := copyCount(ctx, node); !errors.Is(err, cluster.ErrNoLeader) {
			t.Errorf("without a quorum: %v, want ErrNoLeader", err)
		}
		var reader sync.WaitGroup
		defer reader.Wait()
		reader.Go(func() {
			var count tree.Value
			_, err := node.Transact(ctx, func(tx *cluster.Tx) error {
				count, _ = tx.Get(storedCount)
				return nil
			})
			if err != nil || count.Int() != 162 {
				t.Errorf("a read-only transaction saw %v, %v; want 162", count, err)
			}
		})
		v.Net.HealAll()
		err := copyCount(ctx, node)
		for errors.Is(err, cluster.ErrNoLeader) && ctx.Err() == nil {
			err = copyCount(ctx, node)
		}
		if item, _ := node.Tree().Get(copiedCount); err != nil || item.Value().Int() != 162 {
			t.Errorf("the transaction wrote %v, %v; want 162", item.Value(), err)
		}
	})
}

func TestNewerStoredStateIsDiscardedBesideAQuorum(t *testing.T) {
	testcluster.Run(t, 3, serveWithoutQuorum, func(t *testing.T, v *testcluster.Virtual) {
		loseWrites(t, v)
		node := v.Start("a")
		if _, err := node.Read(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantCount(t, node, 4)
		countUp(v, 1)
		v.StopAll()
		wantCount(t, v.Start("a"), 5)
	})
}

func TestStoredStateIsNotServedBesideAQuorum(t *testing.T) {
	for _, flush := range []time.Duration{2 * time.Millisecond, 1200 * time.Millisecond} { // below and above the election timeout
		testcluster.Run(t, 3, serveWithoutQuorum, func(t *testing.T, v *testcluster.Virtual) {
			v.LeadBy("b")
			expiring := tree.Path{"expiring"}
			v.MustApply("b", cluster.Put(expiring, true), cluster.Expire(expiring, 5*time.Second))
			countUp(v, 1)
			v.Stop("a")
			countUp(v, 30)
			time.Sleep(20 * time.Second)
			v.DelayAll(2 * time.Millisecond)
			v.Disk("a").SetFlush(flush)
			node := v.Start("a")
			v.Disk("a").SetFlush(0)
			if _, exists := node.Tree().Get(expiring); exists || node.Status().ServesStoredState {
				t.Errorf("with flushes of %v, the member serves its stored state", flush)
			}
			for event, err := range cluster.NewRef[int](node, storedCount).Watch(t.Context(), cluster.EveryChange()) {
				if err != nil || event.Value != 31 {
					t.Fatalf("a new watch yields %d, %v; want 31", event.Value, err)
				}
				if event.Synced {
					break
				}
			}
		})
	}
}

func TestStoredStateIsServedAfterOneElectionTimeout(t *testing.T) {
	testcluster.Run(t, 3, serveWithoutQuorum, func(t *testing.T, v *testcluster.Virtual) {
		countUp(v, 3)
		for _, limit := range []time.Duration{time.Hour, 100 * time.Millisecond} {
			v.StopAll()
			began := time.Now()
			node, err := v.TryStart(testcluster.Within(t, limit), "a")
			if took, want := time.Since(began), min(limit, cluster.DefaultElectionTimeout); err != nil || took != want {
				t.Fatalf("Open returned %v after %v, want nil after %v", err, took, want)
			}
			wantCount(t, node, 3)
		}
	})
}
