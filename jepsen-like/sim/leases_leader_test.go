package sim

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/sim/leases"
	"example.com/gstate/jepsen-like/internal/sim/soak"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// TestLeaderChangeDelaysLeaseByOneSecond checks the bound that cluster.Expire gives for one leader
// change. In addition to the time without a leader, the clock loses the time since the old leader's
// last tick. The changes happen at all offsets between two ticks.
func TestLeaderChangeDelaysLeaseByOneSecond(t *testing.T) {
	tier.Slow(t)
	for name, change := range map[string]func(w *world.World, leader string){
		"cut off": func(w *world.World, leader string) { w.Net.Isolate(leader) },
		"crash":   func(w *world.World, leader string) { w.Net.Crash(leader); w.Restart(leader, time.Second) },
		"close":   func(w *world.World, leader string) { w.Restart(leader, time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w := testWorld(t, world.ShortRun(*first), world.NoBug, soak.Tune)
				w.StartAll()
				defer w.StopAll()
				most := time.Duration(0)
				for i := range 3 * seedCount() {
					late := leaseAcross(t, w, i, func(leader string) { change(w, leader) })
					if most = max(most, late); late > time.Second+leases.LateMax {
						t.Errorf("change %d: the lease expired %v late", i, late)
					}
				}
				t.Logf("at most %v late", most)
				for _, finding := range w.Findings() {
					t.Error(finding)
				}
			})
		})
	}
}

// leaseAcross grants a lease, changes the leader, and returns how late the lease expires, not
// counting the time without a leader.
func leaseAcross(t *testing.T, w *world.World, i int, change func(leader string)) time.Duration {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	w.HealNetwork()
	leader := w.AwaitLeader()
	n := w.Node(w.Others(leader)[0])
	item, ttl := tree.Path{"leased", fmt.Sprint(i)}, 10*time.Second
	called := time.Now()
	if _, err := n.Apply(ctx, cluster.Insert(item, i), cluster.Expire(item, ttl)); err != nil {
		t.Fatal(err)
	}
	granted := time.Now()
	time.Sleep(time.Second + time.Duration(w.Random.IntN(3000))*time.Millisecond)
	changed, done := time.Now(), make(chan struct{})
	go func() {
		defer close(done)
		change(leader)
	}()
	if _, err := n.Set(ctx, tree.Path{"led"}, i); err != nil {
		t.Fatal(err)
	}
	without := time.Since(changed)
	for range n.Watch(ctx, tree.Subtree(item)) {
		if _, ok := n.Tree().Get(item); !ok {
			break
		}
	}
	gone := time.Now()
	if gone.Sub(called) < ttl {
		t.Errorf("change %d: the lease expired after only %v", i, gone.Sub(called))
	}
	<-done
	return gone.Sub(granted) - ttl - without
}
