package callers

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

func TestConcurrentUpdatesApplyOnceAcrossALeaderChange(t *testing.T) {
	forEach(t, updates, func(f *fixture, update func(*fixture, change) error) {
		f.ok(f.apply(cluster.Put(f.path, 0)))
		leader := f.cluster.Leader()
		var writers sync.WaitGroup
		writers.Go(func() { repeatedly(func(int) { f.ok(update(f, func(n int) (int, error) { return n + 1, nil })) }) })
		time.Sleep(9 * latency)
		witness := f.cluster.Node(f.cluster.OtherThan(leader))
		f.cluster.Net.Isolate(leader)
		for id, ok := witness.Leader(); (!ok || id == leader) && f.ok(f.ctx.Err()); id, ok = witness.Leader() {
			time.Sleep(10 * latency)
		}
		f.cluster.Net.HealAll()
		writers.Wait()
		f.equal("stored value", f.stored(f.path), callers*rounds)
		f.ok(f.other.TransferLeadership(f.ctx, leader)) // gives the nodes their roles back
	})
}

func TestConcurrentEphemeralItemsKeepTheirOwnTTLs(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.DelayAll(latency)
		leader, owner, ctx := v.Node(v.Leader()), v.Follower(), testcluster.Within(t, time.Minute)
		pathOf := func(caller int) tree.Path { return tree.Path{fmt.Sprint("k", caller)} }
		ttlOf := func(caller int) time.Duration { return time.Duration(caller+1) * time.Second }
		start := time.Now()
		together(func(caller int) {
			scenarios.Must(v.Node(owner).Apply(ctx, cluster.Put(pathOf(caller), 1), cluster.Ephemeral(pathOf(caller), ttlOf(caller))))
		})
		scenarios.Must(leader.Read(ctx)) // the owner has applied its writes before the leader
		v.Kill(owner)
		together(func(caller int) {
			for event, err := range leader.Watch(ctx, tree.Subtree(pathOf(caller))) {
				if !scenarios.Must(event, err).Exists {
					break
				}
			}
			if lasted := time.Since(start); lasted < ttlOf(caller) {
				t.Errorf("an item with a TTL of %v was deleted after %v", ttlOf(caller), lasted)
			}
		})
	})
}

func TestConcurrentLeaderTasksAllEndWithTheLeadership(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.DelayAll(latency)
		id, other := v.Leader(), v.Follower()
		var tasks sync.WaitGroup
		defer tasks.Wait()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var running atomic.Int32
		tasks.Go(func() {
			together(func(int) {
				v.Node(id).WhileLeading(ctx, func(ctx context.Context, _ uint64) error {
					running.Add(1)
					defer running.Add(-1)
					<-ctx.Done()
					return ctx.Err()
				})
			})
		})
		want := map[string]int32{id: callers, other: 0}
		for _, leader := range []string{other, id, other} {
			if err := v.Node(id).TransferLeadership(ctx, leader); err != nil {
				t.Fatal(err)
			}
			time.Sleep(100 * latency)
			if got := running.Load(); got != want[leader] {
				t.Errorf("%d tasks run on %s while %s leads, want %d", got, id, leader, want[leader])
			}
		}
	})
}

// Of 4 voters, 1 is down. The cluster can spare either of the running followers, but not both.
func TestConcurrentMembershipChangesLeaveAQuorum(t *testing.T) {
	for name, change := range map[string]func(*cluster.Node, context.Context, string) error{
		"Node.RemoveMember": (*cluster.Node).RemoveMember,
		"Node.DemoteMember": (*cluster.Node).DemoteMember,
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, 4, nil, func(t *testing.T, v *testcluster.Virtual) {
				v.DelayAll(latency)
				leader := v.Leader()
				others := slices.DeleteFunc([]string{"a", "b", "c", "d"}, func(id string) bool { return id == leader })
				v.Kill(others[2])
				time.Sleep(5 * time.Second)
				var refused atomic.Int32
				together(func(caller int) {
					if err := change(v.Node(leader), testcluster.Within(t, time.Minute), others[caller%2]); errors.Is(err, cluster.ErrMajority) {
						refused.Add(1)
					}
				})
				if got := refused.Load(); got != callers/2 {
					t.Errorf("%d calls got ErrMajority, want %d; the members are %s", got, callers/2, testcluster.Suffrage(v.Node(leader)))
				}
				v.Set(leader, 1)
			})
		})
	}
}
