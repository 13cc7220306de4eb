package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

var shardsPath = tree.Path{"app", "shards"}

// settle is long enough for a rebalance that no crash has caused.
const settle = recipe.DefaultGrace + 3*time.Second

// countingNode counts the writes that it is asked to make.
type countingNode struct {
	recipe.Node
	writes *atomic.Int64
}

func (n countingNode) Apply(ctx context.Context, ops ...cluster.Op) (cluster.Result, error) {
	n.writes.Add(1)
	return n.Node.Apply(ctx, ops...)
}

// fleet runs instances, and checks that the periods of ownership do not overlap.
type fleet struct {
	t   *testing.T
	cfg recipe.PartitionsConfig
	// linger is how long the function takes to return.
	linger time.Duration
	writes atomic.Int64

	mu        sync.Mutex
	periods   map[int]*period
	starts    int
	lastStart time.Time
	// longestGap is the longest time between the return of a partition's function and the next call.
	longestGap time.Duration
}

type period struct {
	recipe.Partition
	ctx      context.Context
	name     string
	returned time.Time
}

func newFleet(t *testing.T, count int) *fleet {
	return &fleet{t: t, cfg: recipe.PartitionsConfig{Count: count, TTL: ttl}, periods: make(map[int]*period)}
}

func (f *fleet) on(node recipe.Node) *recipe.Partitions {
	return must(recipe.NewPartitions(countingNode{node, &f.writes}, shardsPath, f.cfg))(f.t)
}

// start runs an instance. The result stops it, and returns the error of Run.
func (f *fleet) start(node recipe.Node, name string) (stop func() error) {
	shards := f.on(node)
	return background(f.t, func(ctx context.Context) error {
		return shards.Run(ctx, name, func(ctx context.Context, p recipe.Partition) error {
			own := &period{Partition: p, ctx: ctx, name: name}
			f.mu.Lock()
			if last := f.periods[p.Index()]; last != nil {
				if last.returned.IsZero() && !errors.Is(context.Cause(last.ctx), recipe.ErrLost) || last.Token() >= p.Token() {
					f.t.Errorf("%s starts partition %d with token %d after %+v", name, p.Index(), p.Token(), last)
				}
				if !last.returned.IsZero() {
					f.longestGap = max(f.longestGap, time.Since(last.returned))
				}
			}
			f.periods[p.Index()], f.lastStart = own, time.Now()
			f.starts++
			f.mu.Unlock()
			<-ctx.Done()
			time.Sleep(f.linger)
			f.mu.Lock()
			defer f.mu.Unlock()
			own.returned = time.Now()
			return ctx.Err()
		})
	})
}

// background calls run until the result is called or the test ends.
func background(t *testing.T, run func(ctx context.Context) error) (stop func() error) {
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- run(ctx) }()
	stop = sync.OnceValue(func() error {
		cancel()
		return <-ended
	})
	t.Cleanup(func() { _ = stop() })
	return stop
}

// check checks that n instances work on all partitions in equal parts, and returns the number of starts since
// the last check.
func (f *fleet) check(when string, n int) (starts int) {
	f.t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	counts, total := make(map[string]int), 0
	for _, p := range f.periods {
		if p.ctx.Err() == nil {
			counts[p.name]++
			total++
		}
	}
	all := slices.Collect(maps.Values(counts))
	if total != f.cfg.Count || len(all) != n || slices.Max(all)-slices.Min(all) > 1 {
		f.t.Fatalf("%s: the instances work on %v, want %d instances", when, counts, n)
	}
	starts, f.starts = f.starts, 0
	return starts
}

func (f *fleet) want(when string, n, starts int) {
	f.t.Helper()
	if got := f.check(when, n); got != starts {
		f.t.Errorf("%s: %d partitions were started, want %d", when, got, starts)
	}
}

func (f *fleet) current() map[int]*period {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.periods)
}

func TestPartitionsFollowTheInstances(t *testing.T) {
	tier.Long(t)
	onBothFast(t, 3, func(t *testing.T, c *testCluster) {
		f := newFleet(t, 12)
		f.linger, f.cfg.Data = time.Second, "address"
		stopA := f.start(c.Node("a"), "a")
		c.Advance(time.Second)
		f.want("alone", 1, 12)
		first := f.current()
		stopB := f.start(c.Node("b"), "b")
		f.start(c.Node("c"), "c")
		c.Advance(settle)
		f.want("after two joins", 3, 8)

		observer := must(recipe.NewPartitions(c.Node("b"), shardsPath, recipe.PartitionsConfig{Count: 5}))(t)
		owner, ok := observer.Owner("customer-17")
		if data, _ := observer.Data(owner); !ok || owner != f.current()[f.on(c.Node("b")).Index("customer-17")].name || data.Str() != "address" {
			t.Errorf("the owner is %q with data %v", owner, data)
		}
		for p, now := range f.current() {
			_, err := c.Node("a").Set(t.Context(), tree.Path{"app"}, map[string]any{}, first[p].Condition())
			if moved := now != first[p]; moved != errors.Is(err, recipe.ErrLost) || moved != (err != nil) {
				t.Errorf("a write by the first owner of partition %d: %v", p, err)
			}
		}
		f.writes.Store(0)
		c.Advance(2 * ttl)
		if writes := f.writes.Load(); writes < 3*5 || writes > 3*6 {
			t.Errorf("3 idle instances made %d writes in 2 TTLs", writes)
		}

		c.Partition("c")
		c.Advance(ttl + settle + 3*time.Second)
		f.want("without c", 2, 4)
		c.Heal()
		c.Advance(2 * settle)
		f.want("after c is back", 3, 4)
		c.Kill("c")
		if err := stopB(); !errors.Is(err, context.Canceled) {
			t.Errorf("Run returned %v", err)
		}
		c.Advance(2*ttl + settle)
		f.want("after a crash and a leave", 1, 8)
		_ = stopA()
		checkState(t, c, "at the end", "{}")
	})
}

func TestRollingDeployMovesEachPartitionOnce(t *testing.T) {
	for _, kind := range []string{"same name", "new name", "surge"} {
		t.Run(kind, func(t *testing.T) {
			onBoth(t, 1, func(t *testing.T, c *testCluster) {
				f, node := newFleet(t, 23), c.Node("a")
				var stops []func() error
				for i := range 5 {
					stops = append(stops, f.start(node, fmt.Sprint("old", i)))
				}
				c.Advance(settle)
				f.check("before", 5)
				for i, stop := range stops {
					if kind == "surge" {
						f.start(node, fmt.Sprint("new", i))
						c.Advance(7 * time.Second)
					}
					_ = stop()
					if kind != "surge" {
						c.Advance(7 * time.Second)
						f.start(node, fmt.Sprint(map[string]string{"same name": "old", "new name": "new"}[kind], i))
					}
					c.Advance(time.Second)
				}
				c.Advance(settle)
				f.want("after", 5, 23)
			})
		})
	}
}

func TestInstanceThatKeepsRestartingDoesNotPostponeTheRebalance(t *testing.T) {
	onMembers(t, 1, func(t *testing.T, c *testCluster) {
		f := newFleet(t, 12)
		f.start(c.Node("a"), "a")
		c.Advance(time.Second)
		f.start(c.Node("a"), "b")
		for range 10 {
			stop := f.start(c.Node("a"), "crashing")
			c.Advance(2 * time.Second)
			_ = stop()
			c.Advance(2 * time.Second)
		}
		if !slices.ContainsFunc(slices.Collect(maps.Values(f.current())), func(p *period) bool { return p.name == "b" }) {
			t.Error("b has no partition")
		}
	})
}

func TestPartitionFunctionFailsPanicsOrHangs(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		var calls, failures [4]atomic.Int64
		f, unblock := newFleet(t, 4), make(chan struct{})
		f.cfg.Failed = func(p int, _ error) { failures[p].Add(1) }
		shards := f.on(c.Node("a"))
		background(t, func(ctx context.Context) error {
			return shards.Run(ctx, "a", func(_ context.Context, p recipe.Partition) error {
				switch n := calls[p.Index()].Add(1); {
				case p.Index() == 0 && n < 3:
					return errEnough
				case p.Index() == 1 && n < 3:
					panic("boom")
				case p.Index() == 3:
					<-unblock
				}
				return nil
			})
		})
		c.Advance(time.Second)
		f.start(c.Node("a"), "b")
		c.Advance(settle + 5*ttl)
		for p, want := range [][2]int64{{3, 2}, {3, 2}, {1, 0}, {1, 1}} {
			if got := [2]int64{calls[p].Load(), failures[p].Load()}; got != want {
				t.Errorf("partition %d: calls and failures are %v, want %v", p, got, want)
			}
		}
		for _, want := range [][]string{{"a", "a", "b", "a"}, {"a", "a", "b", "b"}} {
			for assignment, err := range shards.Watch(within(t, time.Minute)) {
				if err != nil || len(assignment.Instances) != 2 {
					t.Fatalf("waiting for %v: %v, %v", want, assignment, err)
				}
				if slices.Equal(assignment.Owners, want) {
					break
				}
			}
			if want[3] == "a" {
				time.AfterFunc(time.Second, func() { close(unblock) })
			}
		}
	})
}

func TestInstancesMustAgreeOnCountAndDifferInName(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		f, other, node := newFleet(t, 4), newFleet(t, 8), c.Node("a")
		other.cfg.Failed = func(int, error) {}
		stop := f.start(node, "a")
		c.Advance(time.Second)
		stopTwin, stopOther := f.start(node, "a"), other.start(node, "b")
		c.Advance(settle)
		if err := stopOther(); !errors.Is(err, context.Canceled) || len(other.current()) > 0 {
			t.Errorf("with another count: %v", err)
		}
		f.want("with a twin", 1, 4)
		_ = stop()
		c.Advance(time.Second)
		f.want("after the twin took over", 1, 4)
		_ = stopTwin()
		other.start(node, "b")
		c.Advance(time.Second)
		other.want("with the new count", 1, 8)

		for _, cfg := range []recipe.PartitionsConfig{{}, {Count: recipe.MaxPartitions + 1}, {Count: 1, TTL: 1}, {Count: 1, Data: func() {}}} {
			if _, err := recipe.NewPartitions(node, shardsPath, cfg); !errors.Is(err, cluster.ErrInvalid) {
				t.Errorf("%+v: %v", cfg, err)
			}
		}
		for _, name := range []string{"", "\xff"} {
			if err := other.on(node).Run(t.Context(), name, func(context.Context, recipe.Partition) error { return nil }); !errors.Is(err, cluster.ErrInvalid) {
				t.Errorf("the name %q: %v", name, err)
			}
		}
	})
}

func TestPartitionsKeepTheirOwnersAcrossARestore(t *testing.T) {
	onBothFast(t, 1, func(t *testing.T, c *testCluster) {
		f, node := newFleet(t, 6), c.Node("a")
		f.linger = time.Second
		var backups []cluster.Backup
		var stops []func() error
		for _, name := range names {
			backups = append(backups, must(node.Backup(t.Context(), io.Discard))(t))
			stops = append(stops, f.start(node, name))
			c.Advance(settle)
		}
		_ = stops[0]()
		c.Advance(settle)
		f.check("before", 2)
		must(node.Restore(t.Context(), backups[0], nil))(t)
		c.Advance(settle)
		f.want("after a restore from before the first join", 2, 0)
		for _, backup := range backups[1:] {
			before := f.current()
			must(node.Restore(t.Context(), backup, nil))(t)
			for _, p := range before {
				must(node.Set(t.Context(), tree.Path{"fenced"}, 1, p.Condition()))(t)
			}
			c.Advance(ttl + 2*settle) // the restored entry of "a" expires
			f.check("after a restore", 2)
		}
	})
}

func TestPartitionsHaveOneOwnerInFaults(t *testing.T) {
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		f := newFleet(t, 16)
		f.cfg.Grace, f.linger = -1, 300*time.Millisecond
		for round := range tier.Pick(4, 30) {
			for _, id := range names {
				if round == 0 || id == names[(round-1)%3] && round%2 == 0 {
					f.start(c.Node(id), id)
				}
			}
			c.Advance(2 * time.Second)
			if id := names[round%3]; round%2 == 0 {
				c.Partition(id)
				c.Advance(ttl + time.Duration(round-2)*time.Second)
				c.Heal()
			} else {
				c.Kill(id)
				c.Restart(id)
			}
		}
		for _, id := range names {
			f.start(c.Node(id), id) // waits if the name is running
		}
		c.Advance(3 * ttl)
		f.check("at the end", 3)
	})
}

// The cluster deletes more than 1,024 claims in several steps, while their instance may be back.
func TestInstanceWithVeryManyPartitionsRestarts(t *testing.T) {
	onMembers(t, 1, func(t *testing.T, c *testCluster) {
		f := newFleet(t, tier.Pick(1500, recipe.MaxPartitions))
		for range 2 {
			stop := f.start(c.Node("a"), "a")
			c.Advance(settle)
			f.want("after a start", 1, f.cfg.Count)
			_ = stop()
		}
		c.Advance(time.Second)
		checkState(t, c, "at the end", "{}")
	})
}

// TestPartitionsAtScale logs the figures in cluster/bench/README.md in the slow tier.
func TestPartitionsAtScale(t *testing.T) {
	tier.Long(t)
	count, n := tier.Pick(128, 1024), tier.Pick(12, 100)
	onMembers(t, 3, func(t *testing.T, c *testCluster) {
		f := newFleet(t, count)
		f.cfg.TTL = recipe.DefaultTTL
		// measure makes a change, and waits for 3 TTLs. It does not count the refreshes.
		measure := func(what string, instances, most int, change func()) {
			began, revision := time.Now(), c.Converged().Revision()
			change()
			c.Advance(3 * recipe.DefaultTTL)
			moves, writes := f.check(what, instances), int(c.Converged().Revision()-revision)
			t.Logf("%s: %v, %d writes, %d moves", what, f.lastStart.Sub(began).Round(time.Millisecond), writes, moves)
			if moves > most || writes > 2*moves+instances {
				t.Errorf("%s: %d moves and %d writes, want at most %d moves", what, moves, writes, most)
			}
		}
		measure("start", n, 3*count, func() {
			for i := range n {
				f.start(c.Node(names[i%3]), fmt.Sprint("instance", i))
			}
		})
		var stop func() error
		share := count / (n + 1)
		measure("join", n+1, share, func() { stop = f.start(c.Node("a"), "extra") })
		measure("leave", n, share, func() { _ = stop() })
		mirror := c.AddMirror()
		measure("join on a mirror", n+1, share, func() { f.start(c.Cluster.Node(mirror), "extra") })
		measure("crash", n, share, func() { c.Cluster.Kill(mirror) })
		f.writes.Store(0)
		c.Advance(4 * recipe.DefaultTTL)
		if writes := int(f.writes.Load()); writes < 11*n || writes > 12*n {
			t.Errorf("%d idle instances made %d writes in 4 TTLs", n, writes)
		}
	})
}

func TestInstanceThatHangsWhileStoppingKeepsOnlyTheHungPartition(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		f, unblock := newFleet(t, 300), make(chan struct{})
		f.cfg.Failed = func(int, error) {}
		shards := f.on(c.Node("a"))
		stop := background(t, func(ctx context.Context) error {
			return shards.Run(ctx, "a", func(ctx context.Context, p recipe.Partition) error {
				if <-ctx.Done(); p.Index() == 0 {
					<-unblock
				}
				return nil
			})
		})
		c.Advance(time.Second)
		go stop()
		f.start(c.Node("a"), "b")
		c.Advance(ttl + settle)
		f.mu.Lock()
		if len(f.periods) != 299 || f.periods[0] != nil {
			t.Errorf("the other instance has %d partitions, want all but the first", len(f.periods))
		}
		f.mu.Unlock()
		close(unblock)
		c.Advance(settle)
		f.want("at the end", 1, 300)
	})
}
