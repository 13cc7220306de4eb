package members

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

const ms = time.Millisecond

// writeSteadily writes with a pause until stop is called.
func writeSteadily(t *testing.T, n *cluster.Node, pause time.Duration) (count *atomic.Int64, stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	count = new(atomic.Int64)
	var wg sync.WaitGroup
	wg.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(pause) {
			if _, err := n.Apply(ctx, cluster.Add(tree.Path{"n"}, 1)); err == nil {
				count.Add(1)
			}
		}
	})
	return count, func() { cancel(); wg.Wait() }
}

func TestBriefSlowDiskDoesNotLeaveTheLeaderFarFromItsClients(t *testing.T) {
	tier.Long(t)
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		c.SetLatency(60*ms, 2*ms)
		l := c.Leader()
		n, stop := writeSteadily(t, c.Node(l), 20*ms)
		defer stop()
		c.Advance(time.Minute)
		before := n.Load()
		c.SlowDisk(l, 250*ms)
		c.Advance(6 * time.Second)
		c.SlowDisk(l, 0)
		c.Advance(2 * time.Minute)
		n.Store(0)
		c.Advance(time.Minute)
		if n.Load() < before*8/10 {
			t.Errorf("%d writes a minute under %q, and then %d under %q", before, l, n.Load(), c.Leader())
		}
	})
}

// A write waits for the disk of its own member, whichever member leads.
func TestSlowDiskDoesNotMoveTheLeaderAwayFromItsOnlyClients(t *testing.T) {
	tier.Long(t)
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		c.SetLatency(60*ms, 2*ms)
		l := c.Leader()
		c.SlowDisk(l, 300*ms)
		_, stop := writeSteadily(t, c.Node(l), 20*ms)
		defer stop()
		if c.Advance(45 * time.Second); c.Leader() != l {
			t.Fatalf("the leadership has moved from %q to %q", l, c.Leader())
		}
		_, stop = writeSteadily(t, c.Node(c.Followers()[0]), 20*ms)
		defer stop()
		if c.Advance(45 * time.Second); c.Leader() == l {
			t.Error("the slow leader stays although it delays another member's clients")
		}
	})
}

// Without a pipeline, the former leader would store only a few entries with each flush, and fall ever further behind.
func TestSlowLeaderStillServesItsClientsAfterItHasYielded(t *testing.T) {
	tier.Long(t)
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		l := c.Leader()
		c.SlowDisk(l, 300*ms)
		n, stop := writeSteadily(t, c.Node(l), 20*ms)
		defer stop()
		_, stop = writeSteadily(t, c.Node(c.Followers()[0]), 10*ms)
		defer stop()
		if c.Advance(25 * time.Second); c.Leader() == l {
			t.Fatal("the slow leader stays")
		}
		n.Store(0)
		if c.Advance(10 * time.Second); n.Load() < 12 {
			t.Errorf("%d writes in 10 s on the former leader, want one for about two flushes", n.Load())
		}
	})
}

// Each disk is slow for length seconds, about once in every seconds.
func TestEqualNoisyDisksKeepTheLeader(t *testing.T) {
	tier.Slow(t)
	for _, p := range []struct{ length, every, flush int }{{1, 10, 100}, {2, 20, 100}, {3, 30, 100}, {6, 120, 40}} {
		t.Run(fmt.Sprint(p), func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				c.SetLatency(2*ms, 2*ms)
				node := c.Node(c.Leader())
				term := node.Status().Term
				n, stop := writeSteadily(t, node, 500*ms)
				defer stop()
				r, left := rand.New(rand.NewPCG(1, 2)), map[string]int{}
				for range 900 {
					for _, id := range c.IDs() {
						if left[id]--; left[id] == 0 {
							c.SlowDisk(id, 0)
						}
						if left[id] <= 0 && r.IntN(p.every) == 0 {
							left[id] = p.length
							c.SlowDisk(id, time.Duration(p.flush)*ms)
						}
					}
					time.Sleep(time.Second)
				}
				if elections := node.Status().Term - term; elections > 0 {
					t.Errorf("%d elections and %d writes", elections, n.Load())
				}
			})
		})
	}
}

func TestWorkOfWhileLeadingIsNotCancelledForTheDiskThatItUses(t *testing.T) {
	tier.Long(t)
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		c.SetLatency(2*ms, 2*ms)
		_, stop := writeSteadily(t, c.Node(c.Leader()), 200*ms)
		defer stop()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		var starts atomic.Int32
		var wg sync.WaitGroup
		began := time.Now()
		for _, id := range c.IDs() {
			wg.Go(func() {
				c.Node(id).WhileLeading(ctx, func(ctx context.Context, _ uint64) error {
					starts.Add(1)
					c.SlowDisk(id, 40*ms)
					defer c.SlowDisk(id, 0)
					select {
					case <-ctx.Done():
					case <-time.After(90 * time.Second):
						cancel()
					}
					return nil
				})
			})
		}
		wg.Wait()
		if starts.Load() != 1 {
			t.Errorf("%d starts, done after %v", starts.Load(), time.Since(began))
		}
	})
}

// The followers' disks become slower during a hand-over, and then all recover.
func TestLeaderIsElectedSoonAfterDisksRecover(t *testing.T) {
	tier.Long(t)
	for _, kill := range []bool{false, true} {
		var waits []time.Duration
		for _, at := range []time.Duration{4500 * ms, 5000 * ms, 5500 * ms} {
			for heal := 10 * time.Second; heal <= 26*time.Second; heal += tier.Pick(8*time.Second, 2*time.Second) {
				clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
					l, f := c.Leader(), c.Followers()
					node := c.Node(f[0])
					node.Apply(t.Context(), cluster.Add(tree.Path{"n"}, 1))
					set := func(a, b time.Duration) { c.SlowDisk(l, a); c.SlowDisk(f[0], b); c.SlowDisk(f[1], b) }
					set(4000*ms, 500*ms)
					_, stop := writeSteadily(t, node, 200*ms)
					defer stop()
					time.Sleep(at)
					set(4000*ms, 1900*ms)
					time.Sleep(heal - at)
					set(0, 0)
					if kill {
						best := f[0]
						if c.Node(f[1]).Status().Term > c.Node(best).Status().Term {
							best = f[1]
						}
						c.Kill(best)
						node = c.Node(l)
					}
					began := time.Now()
					for time.Since(began) < time.Minute {
						if _, err := node.Apply(t.Context(), cluster.Add(tree.Path{"m"}, 1)); err == nil {
							break
						}
						time.Sleep(50 * ms)
					}
					waits = append(waits, time.Since(began).Round(100*ms))
				})
			}
		}
		// If the candidate is killed, the others first wait out its announced election. Raft's timers are random, so
		// about one election in a hundred then needs enough further attempts to pass the usual limit.
		longest := slices.Sorted(slices.Values(waits))[len(waits)-2:]
		if longest[0] > 15*time.Second || longest[1] > 25*time.Second {
			t.Errorf("with kill=%v, the first writes took %v", kill, waits)
		}
	}
}

// hookedStore calls put before it stores a backup.
type hookedStore struct {
	backup.Store
	put func(ctx context.Context) error
}

func (s hookedStore) Put(ctx context.Context, name string, content io.Reader) error {
	if name[0] != '.' {
		if err := s.put(ctx); err != nil {
			return err
		}
	}
	return s.Store.Put(ctx, name, content)
}

// A backup takes 20 s, in which the flushes of the node that takes it need 40 ms.
func TestOwnBackupDoesNotMoveTheLeadership(t *testing.T) {
	tier.Long(t)
	var running atomic.Pointer[clustertest.Cluster]
	var cancelled atomic.Int32
	dir := t.TempDir()
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		running.Store(c)
		c.SetLatency(2*ms, 2*ms)
		node := c.Node(c.Leader())
		term := node.Status().Term
		_, stop := writeSteadily(t, node, 500*ms)
		defer stop()
		c.Advance(3 * time.Minute)
		if elections := node.Status().Term - term; elections > 0 || cancelled.Load() > 0 {
			t.Errorf("%d elections, %d cancelled backups", elections, cancelled.Load())
		}
	}, func(cfg *cluster.Config) {
		id := cfg.ID
		cfg.Backups = cluster.BackupConfig{Every: time.Minute, To: &backup.Archive{Store: hookedStore{backup.Dir(dir), func(ctx context.Context) error {
			if c := running.Load(); c != nil {
				c.SlowDisk(id, 40*ms)
				defer c.SlowDisk(id, 0)
			}
			select {
			case <-ctx.Done():
				cancelled.Add(1)
			case <-time.After(20 * time.Second):
			}
			return ctx.Err()
		}}}}
	})
}
