package recipes

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/jepsen-like/internal/sim/ownership"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

const (
	partitionCount = 7
	partitionGrace = 400 * time.Millisecond
	// otherPartitionCount is the count of the instances that start in every second countPeriod.
	otherPartitionCount = 5
	countPeriod         = 8 * ownership.TTL
	// unownedMax is how long a deploy without faults may leave a partition without an owner.
	unownedMax = 3 * time.Second
)

// partitionsConfig is the usual configuration.
var partitionsConfig = recipe.PartitionsConfig{Count: partitionCount, TTL: ownership.TTL, Grace: partitionGrace}

// Partitions is the workload of recipe.Partitions. Each client runs one instance after another
// under the same name. The owners' functions sometimes fail or panic, and deploys change the count.
type Partitions struct {
	ownership.Checker
	// watched is the last assignment that Watch has yielded.
	watched atomic.Pointer[recipe.Assignment]
	// counts has the count of the instance that was granted each *hold.
	counts sync.Map
}

func partitionName(index int) string { return fmt.Sprint("partition ", index) }

func instanceName(process int) string { return fmt.Sprint("client-", process) }

func newPartitions(c *world.Client, by recipe.Node, cfg recipe.PartitionsConfig) (*recipe.Partitions, error) {
	cfg.Data, cfg.Failed = c.Process, func(int, error) {}
	return recipe.NewPartitions(by, tree.Path{"partitions"}, cfg)
}

// Step implements world.Workload.
func (p *Partitions) Step(c *world.Client, n world.Node) {
	cfg := partitionsConfig
	if c.Clock()/countPeriod%2 == 1 {
		cfg.Count = otherPartitionCount
	}
	live(c, n, p.serve(n, cfg))
	p.TryFormer(c, n, partitionName(c.Random.IntN(partitionCount)))
	time.Sleep(c.UpTo(ownership.TTL))
}

// serve returns an instance that owns whatever it is given.
func (p *Partitions) serve(n world.Node, cfg recipe.PartitionsConfig) runner {
	return func(ctx context.Context, c *world.Client, by recipe.Node) error {
		shards, err := newPartitions(c, by, cfg)
		if err != nil {
			return err
		}
		var periods sync.Map // the hold of each period of ownership
		return shards.Run(ctx, instanceName(c.Process), func(ctx context.Context, part recipe.Partition) error {
			period := [2]uint64{uint64(part.Index()), part.Token()}
			h, retried := periods.LoadOrStore(period, &ownership.Hold{Resource: partitionName(part.Index()), Token: part.Token(), Condition: part.Condition(), Ctx: ctx})
			if !retried {
				p.checkCount(c, h.(*ownership.Hold), cfg.Count)
				p.Grant(c, n, h.(*ownership.Hold))
				switch c.Random.IntN(10) {
				case 0:
					return errInjected
				case 1:
					panic(errInjected)
				}
			}
			p.Own(c, n, h.(*ownership.Hold), time.Hour)
			return nil
		})
	}
}

// checkCount requires that no owner with another count is active when h is granted. The same key would belong
// to both.
func (p *Partitions) checkCount(c *world.Client, h *ownership.Hold, count int) {
	p.counts.Store(h, count)
	for i := range partitionCount {
		other := p.Current(partitionName(i))
		if theirs, ok := p.counts.Load(other); ok && theirs != count && !h.Ended() {
			c.Violate("a key has at most one owner", "%s of %d was granted while %v has %s of %d; want it to wait", h.Resource, count, other, other.Resource, theirs)
		}
	}
}

func (p *Partitions) watch(ctx context.Context, c *world.Client, by recipe.Node) error {
	shards, err := newPartitions(c, by, partitionsConfig)
	if err != nil {
		return err
	}
	for assignment, err := range shards.Watch(ctx) {
		if err != nil {
			return err
		}
		p.watched.Store(&assignment)
	}
	return nil
}

// working returns the process whose function runs for each partition, or -1.
func (p *Partitions) working() []int {
	processes := slices.Repeat([]int{-1}, partitionCount)
	for i := range processes {
		if h := p.Current(partitionName(i)); h != nil && h.Busy.Load() {
			processes[i] = h.By
		}
	}
	return processes
}

// ReadBack lets instances join, be replaced, stall and leave. It takes long, so only the last node
// does it.
func (p *Partitions) ReadBack(c *world.Client, n world.Node) {
	if !c.IsLast() {
		return
	}
	time.Sleep(2 * ownership.TTL)
	defer launch(c, n, p.watch).stop()
	running := map[int]*instance{}
	join := func() int {
		c.Process++
		running[c.Process] = launch(c, n, p.serve(n, partitionsConfig))
		return c.Process
	}
	// leave returns the number of partitions that must move.
	leave := func(process int, end func(*instance)) int {
		owned := len(slices.DeleteFunc(p.working(), func(by int) bool { return by != process }))
		end(running[process])
		delete(running, process)
		return owned
	}
	settle := func(event string, change func() (moves int)) {
		before := p.Grants()
		moves := change()
		p.checkSettled(c, n, event, slices.Sorted(maps.Keys(running)))
		if made := p.Grants() - before; made != moves {
			c.Violate("a change of instances moves as few partitions as possible", "%d moved after %s; want %d", made, event, moves)
		}
	}
	for i := range 3 {
		settle("a join", func() int {
			join()
			return partitionCount / (i + 1)
		})
	}
	settle("a replacement within the grace period", func() int {
		defer join()
		defer time.Sleep(partitionGrace / 4)
		return leave(c.Process-2, (*instance).stop)
	})
	defer running[c.Process].stop()
	settle("a stall", func() int { return leave(c.Process, (*instance).close) })
	settle("a shutdown", func() int { return leave(c.Process-1, (*instance).stop) })
	leave(c.Process-2, (*instance).stop)
	p.deploy(c, n)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	p.ReadEnd(ctx, c, n)
}

// deploy runs a surge deploy, a join that fails and a deploy that changes the count. Its grace period and its
// TTL exceed unownedMax, so that waiting for either is a violation.
func (p *Partitions) deploy(c *world.Client, n world.Node) {
	cfg := recipe.PartitionsConfig{Count: partitionCount, TTL: 2 * unownedMax, Grace: unownedMax + time.Second}
	start := func(instances int) (started []*instance) {
		for range instances {
			c.Process++
			started = append(started, launch(c, n, p.serve(n, cfg)))
		}
		return started
	}
	stop := func(instances []*instance) {
		for _, i := range instances {
			i.stop()
		}
	}
	old := start(2)
	time.Sleep(cfg.Grace + time.Second)

	var surge []*instance
	p.checkOwned(c, "a surge deploy", partitionCount, func() {
		surge = start(2 + c.Random.IntN(2))
		time.Sleep(c.UpTo(cfg.Grace + 2*time.Second))
		stop(old)
		time.Sleep(cfg.Grace + 2*time.Second)
	})

	before := p.Grants()
	p.checkOwned(c, "a join that fails", partitionCount, func() {
		dying := start(1)
		defer stop(dying)
		time.Sleep(time.Second)
		dying[0].close()
		time.Sleep(cfg.Grace + time.Second)
	})
	if moved := p.Grants() - before; moved > 0 {
		c.Violate("an owner gives partitions only to a live instance", "%d moved after a join that fails; want 0", moved)
	}

	cfg.Count = otherPartitionCount
	defer stop(start(2))
	p.checkOwned(c, "a deploy that changes the count", otherPartitionCount, func() {
		time.Sleep(time.Second)
		var stopping sync.WaitGroup
		for _, i := range surge {
			stopping.Go(i.stop)
		}
		stopping.Wait()
		time.Sleep(unownedMax + time.Second)
	})
}

// checkOwned requires that none of the first count partitions lacks an owner for longer than unownedMax while
// change runs.
func (p *Partitions) checkOwned(c *world.Client, event string, count int, change func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var sampling sync.WaitGroup
	defer sampling.Wait()
	defer cancel()
	sampler := c.Fork()
	sampling.Go(func() {
		owned := slices.Repeat([]time.Time{time.Now()}, count)
		for ; ctx.Err() == nil; world.Sleep(ctx, 50*time.Millisecond) {
			for i := range owned {
				if p.Current(partitionName(i)) != nil {
					owned[i] = time.Now()
				} else if time.Since(owned[i]) > unownedMax {
					sampler.Violate("a deploy leaves no partition without an owner for long", "partition %d has had none for over %v during %s", i, unownedMax, event)
					return
				}
			}
		}
	})
	change()
}

// checkSettled requires that the instances come to own all partitions in equal parts, and that
// Owner, Data and Watch agree with that.
func (p *Partitions) checkSettled(c *world.Client, n world.Node, event string, instances []int) {
	const most = takeoverMax + partitionGrace
	balanced := func() bool {
		counts := map[int]int{}
		for _, process := range p.working() {
			counts[process]++
		}
		shares := slices.Collect(maps.Values(counts))
		return slices.Equal(slices.Sorted(maps.Keys(counts)), instances) && slices.Max(shares)-slices.Min(shares) <= 1
	}
	world.Eventually(most, balanced)
	time.Sleep(partitionGrace + ownership.LingerMax) // a needless move would happen by then
	working := p.working()
	if !balanced() {
		c.Violate("all partitions have owners, whose counts differ by at most one", "%v after %s, the owners are %v; want equal parts for %v", most, event, working, instances)
		return
	}
	shards, err := newPartitions(c, n.Recipes(), partitionsConfig)
	watched := p.watched.Load()
	if err != nil || watched == nil || len(watched.Owners) != partitionCount || len(watched.Instances) != len(instances) {
		c.Violate("Watch yields the assignment", "after %s it has yielded %v (error: %v); want the owners %v", event, watched, err, working)
		return
	}
	for i := range 3 * partitionCount {
		key := fmt.Sprint("key-", i)
		index := shards.Index(key)
		owner, _ := shards.Owner(key)
		data, _ := shards.Data(owner)
		if want := instanceName(working[index]); owner != want || watched.Owners[index] != want || data.Int() != int64(working[index]) {
			c.Violate("Owner, Data and Watch name the instance that has a partition", "for partition %d they return %q, %v and %q; want %s", index, owner, data, watched.Owners[index], want)
			return
		}
	}
}
