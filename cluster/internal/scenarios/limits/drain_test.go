package limits

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// fullCluster is three members and a mirror, on their way to a limit.
type fullCluster struct {
	*testcluster.Virtual
	t      *testing.T
	mirror *cluster.Node
	// budget applies to a member at its next start.
	budget   uint64
	diskFree atomic.Uint64
	// rejection is the error of a producer at the limit.
	rejection error
	produced  int
}

// A limit brings a cluster to the point where it rejects producers. Their data is under "fill".
type limit struct {
	budget uint64
	reach  func(c *fullCluster)
}

var limits = map[string]limit{
	"memory":         {cluster.MinMemoryBudget, func(c *fullCluster) { c.fill() }},
	"lowered budget": {1 << 30, func(c *fullCluster) { c.lowerBudget() }},
	"quota": {1 << 30, func(c *fullCluster) {
		usage := fsm.UsageOf(c.Nodes["a"].Tree().Root())
		c.apply(cluster.SetQuota(nil, cluster.Quota{Items: usage.Items + 100, Bytes: usage.Bytes + 1<<20}))
		c.fill()
	}},
	"lowered quota": {1 << 30, func(c *fullCluster) {
		c.apply(cluster.Set(tree.Path{"fill"}, make([]any, 200_000/tier.Pick(10, 1))))
		c.apply(cluster.SetQuota(nil, cluster.Quota{Items: 5000, Bytes: 50_000}))
	}},
	"disk": {1 << 30, func(c *fullCluster) {
		c.apply(cluster.Set(tree.Path{"fill"}, 1))
		c.rejection = cluster.ErrBusy
		c.diskFree.Store(cluster.DefaultDiskFull - 1)
		time.Sleep(2 * time.Second)
	}},
}

// atLimit runs test in a cluster that has reached the named limit, optionally "at level N". prepare runs before that.
func atLimit(t *testing.T, name string, prepare, test func(c *fullCluster)) {
	name, level, _ := strings.Cut(name, " at level ")
	c := &fullCluster{budget: limits[name].budget, rejection: cluster.ErrQuota}
	c.diskFree.Store(1 << 40)
	tune := func(cfg *cluster.Config) {
		scenarios.AcceptMirrors(cfg)
		cfg.MemoryBudget = c.budget
		scenarios.MeasureDiskBy(cfg, c.diskFree.Load)
	}
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		c.t, c.Virtual = t, v
		if level != "" {
			known := protocol.Level(scenarios.Must(strconv.Atoi(level)))
			v.StopAll()
			clear(v.Disks)
			v.Releases = map[string]protocol.Level{"a": known, "b": known, "c": known}
			c.restart()
		}
		v.LeadBy("a")
		var err error
		c.mirror, err = cluster.Open(t.Context(), cluster.Config{
			Mirror: true, ID: "m", Join: []string{v.Peers[1].Address}, MirrorToken: scenarios.MirrorToken, Network: v.Net.Host("m"),
		})
		if err != nil {
			t.Fatal(err)
		}
		defer c.mirror.Close()
		prepare(c)
		v.Converged()
		limits[name].reach(c)
		c.mustRejectProducers()
		test(c)
	})
}

func (c *fullCluster) apply(ops ...cluster.Op) {
	c.t.Helper()
	if _, err := c.mirror.Apply(testcluster.Within(c.t, time.Minute), ops...); err != nil {
		c.t.Fatal(err)
	}
}

func (c *fullCluster) restart() {
	c.StopAll()
	for _, peer := range c.Peers {
		c.Start(peer.ID)
	}
	c.Leader()
	time.Sleep(5 * time.Second)
}

// lowerBudget leaves the state at three times its limit.
func (c *fullCluster) lowerBudget() {
	for i := range 6 {
		c.apply(cluster.Set(tree.Path{"fill", strconv.Itoa(i)}, strings.Repeat("x", 1<<20)))
	}
	c.budget = cluster.MinMemoryBudget
	c.restart()
}

// producers are writes that resemble coordination, but get no room.
var producers = map[string]func(item tree.Path) []cluster.Op{
	"TTL": func(item tree.Path) []cluster.Op {
		return []cluster.Op{cluster.Insert(item, 1), cluster.Expire(item, time.Hour), cluster.DeleteWhenEmpty(item[:1])}
	},
	"ephemeral": func(item tree.Path) []cluster.Op {
		return []cluster.Op{cluster.Insert(item, true), cluster.Ephemeral(item, time.Hour)}
	},
	"keep-while": func(item tree.Path) []cluster.Op {
		return []cluster.Op{cluster.Insert(item, true), cluster.KeepWhile(item, item[:1])}
	},
	"counter": func(item tree.Path) []cluster.Op { return []cluster.Op{cluster.Add(item, 1)} },
}

// produce writes new items until one is rejected, and returns their number.
func (c *fullCluster) produce(write func(item tree.Path) []cluster.Op) int {
	c.t.Helper()
	for n := range 3000 {
		c.produced++
		if _, err := c.mirror.Apply(testcluster.Within(c.t, time.Minute), write(tree.Path{"fill", "item" + strconv.Itoa(c.produced)})...); errors.Is(err, c.rejection) {
			return n
		} else if err != nil {
			c.t.Fatal(err)
		}
	}
	c.t.Fatal("no write was rejected")
	return 0
}

// fill lets every kind of producer take all that it can get.
func (c *fullCluster) fill() {
	for _, size := range []int{100_000, 5000} {
		c.produce(func(item tree.Path) []cluster.Op {
			return []cluster.Op{cluster.Set(item, strings.Repeat("x", size)), cluster.Expire(item, 24*time.Hour)}
		})
	}
	for _, write := range producers {
		c.produce(write)
	}
}

func (c *fullCluster) mustRejectProducers() {
	c.t.Helper()
	for name, write := range producers {
		if n := c.produce(write); n > 0 {
			c.t.Errorf("%d writes of the producer %q passed the limit", n, name)
		}
	}
	if _, err := c.queue(c.mirror, "jobs").Put(testcluster.Within(c.t, time.Minute), 1); !errors.Is(err, c.rejection) {
		c.t.Errorf("Put: %v, want %v", err, c.rejection)
	}
}

func (c *fullCluster) queue(node *cluster.Node, name string) *recipe.Queue {
	queue, err := recipe.NewQueue(node, tree.Path{name}, recipe.QueueConfig{Deliveries: 2})
	if err != nil {
		c.t.Error(err)
	}
	return queue
}

// together runs n clients at once, spread over the members and the mirror.
func (c *fullCluster) together(what string, n int, client func(ctx context.Context, node *cluster.Node, i int) error) {
	nodes := []*cluster.Node{c.mirror, c.Nodes["a"], c.Nodes["b"], c.Nodes["c"]}
	ctx := testcluster.Within(c.t, 10*time.Minute)
	var wg sync.WaitGroup
	var failed sync.Once
	for i := range n {
		wg.Go(func() {
			if err := client(ctx, nodes[i%len(nodes)], i); err != nil {
				failed.Do(func() { c.t.Errorf("%s, client %d: %v", what, i, err) })
			}
		})
	}
	wg.Wait()
}

// shortTTL makes the clients refresh their leases while they wait.
const shortTTL = 3 * time.Second

// hold takes a lock and releases it. The first client holds it for longer than its TTL.
func hold(ctx context.Context, i int, lock func(context.Context) (*recipe.Held, error)) error {
	held, err := lock(ctx)
	if err != nil {
		return err
	}
	if i == 0 {
		time.Sleep(shortTTL + time.Second)
	}
	return held.Unlock(ctx)
}

// recipeClients has one of n clients for each recipe, whose path at has never been used. The
// constructors fail only for invalid arguments.
var recipeClients = map[string]func(ctx context.Context, node *cluster.Node, at tree.Path, i, n int) error{
	"mutex": func(ctx context.Context, node *cluster.Node, at tree.Path, i, _ int) error {
		mutex, _ := recipe.NewMutex(node, at, shortTTL)
		return hold(ctx, i, mutex.Lock)
	},
	"try-lock": func(ctx context.Context, node *cluster.Node, at tree.Path, i, _ int) error {
		mutex, _ := recipe.NewMutex(node, at.Child(strconv.Itoa(i)), shortTTL)
		return hold(ctx, i, mutex.TryLock)
	},
	"read-write lock": func(ctx context.Context, node *cluster.Node, at tree.Path, i, _ int) error {
		mutex, _ := recipe.NewRWMutex(node, at, shortTTL)
		if i%10 == 0 {
			return hold(ctx, i, mutex.Lock)
		}
		return hold(ctx, i, mutex.RLock)
	},
	"semaphore": func(ctx context.Context, node *cluster.Node, at tree.Path, i, n int) error {
		semaphore, _ := recipe.NewSemaphore(node, at, n/2, shortTTL)
		return hold(ctx, i, semaphore.Acquire)
	},
	"election": func(ctx context.Context, node *cluster.Node, at tree.Path, i, _ int) error {
		election, _ := recipe.NewElection(node, at, shortTTL)
		leadership, err := election.Campaign(ctx, map[string]any{"host": i, "port": 80})
		if err != nil {
			return err
		}
		return leadership.Resign(ctx)
	},
	"barrier": func(ctx context.Context, node *cluster.Node, at tree.Path, i, n int) error {
		barrier, _ := recipe.NewBarrier(node, at, n, shortTTL)
		time.Sleep(time.Duration(i) * 20 * time.Millisecond) // fewer conflicts
		return barrier.Wait(ctx)
	},
	"members": func(ctx context.Context, node *cluster.Node, at tree.Path, i, _ int) error {
		members, _ := recipe.NewMembers(node, at, shortTTL)
		own, err := members.Join(ctx, "host"+strconv.Itoa(i), "starting")
		if err != nil {
			return err
		}
		return errors.Join(own.Update(ctx, map[string]any{"state": "running", "port": 80}), own.Leave(ctx))
	},
	"partitions": func(ctx context.Context, node *cluster.Node, at tree.Path, i, n int) error {
		// 200 partitions need two thirds of the smallest room. Below feature level 4, the lease records of
		// earlier recipes take part of it until they expire, which takes four TTLs after a barrier.
		time.Sleep(tier.Pick(0, 5*shortTTL))
		shards, _ := recipe.NewPartitions(node, at, recipe.PartitionsConfig{Count: 2 * n, TTL: shortTTL, Grace: -1, Data: "10.0.0.1:80"})
		running, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		var worked atomic.Bool
		err := shards.Run(running, strconv.Itoa(i), func(context.Context, recipe.Partition) error {
			worked.Store(true)
			return nil
		})
		if !errors.Is(err, context.DeadlineExceeded) || !worked.Load() {
			return fmt.Errorf("had a partition: %t: %w", worked.Load(), err)
		}
		return nil
	},
	"schedule": func(ctx context.Context, node *cluster.Node, at tree.Path, i, _ int) error {
		job, _ := recipe.NewSchedule(node, at.Child(strconv.Itoa(i%4)), recipe.ScheduleConfig{When: recipe.Every(time.Second), Failed: func(time.Time, error) {}})
		running, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		err := job.Run(running, func(context.Context, recipe.Firing) error { return errors.New(strings.Repeat("x", 2000)) })
		if status, _ := job.Status(); status.Last.Error == "" {
			return fmt.Errorf("no result was stored: %w", err)
		}
		return nil
	},
	"IDs": func(ctx context.Context, node *cluster.Node, at tree.Path, _, _ int) error {
		ids, _ := recipe.NewIDs(node, at, 1)
		_, err := ids.Next(ctx)
		return err
	},
	"reaction": func(ctx context.Context, node *cluster.Node, at tree.Path, i, _ int) error {
		at = at.Child(strconv.Itoa(i % 10))
		reaction, _ := recipe.NewReaction(node, at, tree.Subtree(tree.Path{"watched"}), recipe.ReactionConfig{TTL: shortTTL})
		running, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if err := reaction.OnLeader(running, func(context.Context, recipe.Change) error { return nil }); !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		if _, stored := node.Tree().Get(at.Child("cursor")); !stored {
			return errors.New("no cursor was stored")
		}
		return nil
	},
}

func TestEveryRecipeWorksAtEveryLimit(t *testing.T) {
	tier.Long(t)
	rounds := []struct {
		name    string
		clients int
		before  func(c *fullCluster)
	}{
		{"at first", tier.Pick(20, 100), func(*fullCluster) {}},
		{"after a leader change", tier.Pick(4, 100), func(c *fullCluster) { c.LeadBy("c") }},
		{"after a restart", tier.Pick(4, 100), (*fullCluster).restart},
	}
	prepare := func(c *fullCluster) {
		for _, round := range rounds {
			c.together("put", round.clients+1, func(ctx context.Context, node *cluster.Node, i int) error {
				_, err := c.queue(node, round.name).Put(ctx, i)
				return err
			})
		}
	}
	for name := range limits {
		t.Run(name, func(t *testing.T) {
			if strings.HasPrefix(name, "lowered") {
				tier.Slow(t)
			}
			atLimit(t, name, prepare, func(c *fullCluster) {
				for _, round := range rounds {
					round.before(c)
					for recipe, client := range recipeClients {
						c.together(recipe+" "+round.name, round.clients, func(ctx context.Context, node *cluster.Node, i int) error {
							return client(ctx, node, tree.Path{"recipes", round.name, recipe}, i, round.clients)
						})
					}
					c.drainQueue(round.name, round.clients)
					c.fillAgain()
				}
				c.apply(cluster.Remove(tree.Path{"fill"}))
				c.diskFree.Store(1 << 40)
				time.Sleep(2 * time.Second)
				c.apply(cluster.Set(tree.Path{"fill"}, 1))
			})
		})
	}
}

func TestDelayedTasksAndRetriesWorkAtEveryLimit(t *testing.T) {
	const clients = 8
	prepare := func(c *fullCluster) {
		c.together("put", clients, func(ctx context.Context, node *cluster.Node, i int) error {
			_, err := c.queue(node, "later").PutAt(ctx, time.Now().Add(time.Second), i)
			return err
		})
	}
	for name := range limits {
		t.Run(name, func(t *testing.T) {
			if name != "memory" && name != "quota" {
				tier.Slow(t)
			}
			atLimit(t, name, prepare, func(c *fullCluster) {
				if _, err := c.queue(c.mirror, "later").PutAt(testcluster.Within(c.t, time.Minute), time.Now().Add(time.Hour), 1); !errors.Is(err, c.rejection) {
					c.t.Errorf("PutAt: %v, want %v", err, c.rejection)
				}
				for _, parent := range []string{"delayed", "dead"} {
					c.together("fail", clients, func(ctx context.Context, node *cluster.Node, _ int) error {
						queue, _ := recipe.NewQueue(node, tree.Path{"later"}, recipe.QueueConfig{Deliveries: 2, Backoff: time.Minute})
						task, err := queue.Take(ctx)
						if err != nil {
							return err
						}
						return task.Fail(ctx, errors.New(strings.Repeat("x", 500)))
					})
					c.Converged()
					if item, _ := c.Nodes["a"].Tree().Get(tree.Path{"later", parent}); item.Bytes() < clients*500 {
						c.t.Errorf("%s is %v", parent, item.Value())
					}
					c.fillAgain()
				}
			})
		})
	}
}

// fillAgain takes what consumers have freed.
func (c *fullCluster) fillAgain() {
	c.produce(producers["counter"])
	c.mustRejectProducers()
}

// drainQueue makes one task a dead letter, and lets each client consume one of the others.
func (c *fullCluster) drainQueue(name string, clients int) {
	for range 2 {
		c.together("nack "+name, 1, func(ctx context.Context, node *cluster.Node, _ int) error {
			task, err := c.queue(node, name).Take(ctx)
			if err != nil {
				return err
			}
			return task.Nack(ctx)
		})
	}
	c.together("take "+name, clients, func(ctx context.Context, node *cluster.Node, _ int) error {
		task, err := c.queue(node, name).Take(ctx)
		if err != nil {
			return err
		}
		time.Sleep(time.Second) // all clients hold a task at once
		return errors.Join(task.Extend(ctx), task.Ack(ctx))
	})
	c.Converged()
	tasks, _ := c.Nodes["a"].Tree().Get(tree.Path{name, "tasks"})
	if dead, _ := c.Nodes["a"].Tree().Get(tree.Path{name, "dead"}); tasks.Len() != 0 || dead.Len() != 1 {
		c.t.Errorf("%s, %d tasks and %d dead letters are left", name, tasks.Len(), dead.Len())
	}
}

func TestQueueThatReachedALimitCanBeDrained(t *testing.T) {
	for name, quota := range map[string]cluster.Quota{"memory": {}, "quota": {Items: 100}} {
		testcluster.Run(t, 1, func(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget }, func(t *testing.T, v *testcluster.Virtual) {
			node, ctx := v.Nodes["a"], testcluster.Within(t, time.Hour)
			queue, err := recipe.NewQueue(node, tree.Path{"jobs"}, recipe.QueueConfig{})
			if err == nil {
				err = node.SetQuota(ctx, tree.Path{"jobs"}, quota)
			}
			put := -1
			for ; err == nil; put++ {
				_, err = queue.Put(ctx, strings.Repeat("x", 8000))
			}
			if !errors.Is(err, cluster.ErrQuota) || put < 33 {
				t.Fatalf("%s: after %d tasks: %v", name, put, err)
			}
			for taken := range put {
				task, err := queue.Take(ctx)
				if err == nil {
					err = task.Ack(ctx, cluster.Add(tree.Path{"done"}, 1))
				}
				if err != nil {
					t.Fatalf("%s: task %d of %d: %v", name, taken, put, err)
				}
			}
			if _, err := queue.Put(ctx, 1); err != nil {
				t.Errorf("%s: Put into the drained queue: %v", name, err)
			}
		})
	}
}

// lockEntry returns the write of a lock.
func lockEntry(lock tree.Path) []cluster.Op {
	entry := lock.Child(rand.Text())
	return []cluster.Op{cluster.Insert(entry, strings.Repeat("x", 1000)), cluster.Expire(entry, time.Minute), cluster.Consume(recipe.LockAt(lock))}
}

func TestRoomForCoordinationIsBounded(t *testing.T) {
	tier.Long(t)
	// A quota's room is in items and bytes, which take more memory.
	for name, most := range map[string]int64{"memory": 5 << 18, "lowered budget": 5 << 18, "quota": 2 << 20, "lowered quota": 2 << 20} {
		t.Run(name, func(t *testing.T) {
			if name != "lowered budget" {
				tier.Slow(t)
			}
			atLimit(t, name, func(*fullCluster) {}, func(c *fullCluster) {
				before := c.mirror.Memory().State
				oneLock := func(tree.Path) []cluster.Op { return lockEntry(tree.Path{"locks", "busy"}) }
				manyLocks := func(item tree.Path) []cluster.Op { return lockEntry(tree.Path{"locks", item[1]}) }
				waiters, others := c.produce(oneLock), c.produce(manyLocks)
				if waiters < 100 || others < 100 {
					t.Errorf("room for %d waiters of one lock, and then for %d other locks", waiters, others)
				}
				// A new leader measures what is in use, which is only an estimate.
				for _, change := range []func(){func() { c.LeadBy("b") }, c.restart, func() { c.LeadBy("c") }} {
					change()
					c.produce(manyLocks)
				}
				if grown := c.mirror.Memory().State - before; grown > most {
					t.Errorf("locks have added %d bytes", grown)
				}
				c.restart()
				if n := c.produce(manyLocks); n > 0 {
					t.Errorf("a restart made room for %d more locks", n)
				}
				time.Sleep(2 * time.Minute)
				c.apply(lockEntry(tree.Path{"locks", "later"})...)
			})
		})
	}
}

func TestPermanentItemsOfRecipesAreBounded(t *testing.T) {
	atLimit(t, "lowered budget", func(*fullCluster) {}, func(c *fullCluster) {
		before := c.mirror.Memory().State
		for i := 0; ; i++ {
			ids, _ := recipe.NewIDs(c.mirror, tree.Path{"ids", fmt.Sprintf("%01000d", i)}, 1)
			_, err := ids.Next(testcluster.Within(c.t, time.Minute))
			if grown := c.mirror.Memory().State - before; grown > 1<<20 || err != nil && (grown < 1<<19 || !errors.Is(err, cluster.ErrQuota)) {
				t.Fatalf("%d generators have added %d bytes: %v", i, grown, err)
			} else if err != nil {
				break
			}
		}
		c.apply(cluster.Remove(tree.Path{"ids"}))
		c.apply(lockEntry(tree.Path{"lock"})...)
	})
}

func TestTakeSkipsATaskWhoseDeadLetterDoesNotFit(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node, ctx := v.Nodes["a"], testcluster.Within(t, time.Hour)
		queue, _ := recipe.NewQueue(node, tree.Path{"jobs"}, recipe.QueueConfig{Deliveries: 1, DeadLetters: tree.Path{"dead"}})
		_, large := queue.Put(ctx, strings.Repeat("x", 600<<10))
		_, small := queue.Put(ctx, "small")
		task, err := queue.Take(ctx)
		if err := errors.Join(large, small, err, node.SetQuota(ctx, tree.Path{"dead"}, cluster.Quota{Bytes: 10})); err != nil {
			t.Fatal(err)
		}
		if err := task.Nack(ctx); err != nil {
			t.Fatal(err)
		}
		if task, err = queue.Take(ctx); err != nil || task.Value().Str() != "small" {
			t.Fatalf("the second Take: %v", err)
		}
		if _, err = queue.Take(ctx); !errors.Is(err, cluster.ErrQuota) {
			t.Errorf("with no other task: %v, want ErrQuota", err)
		}
	})
}
