package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

const (
	partitionCount = 7
	partitionGrace = 400 * time.Millisecond
	// otherPartitionCount is the count of the instances that start in every second countPeriod.
	otherPartitionCount = 5
	countPeriod         = 8 * lockTTL
	// unownedMax is how long a deploy without faults may leave a partition without an owner.
	unownedMax = 3 * time.Second
)

// partitionsConfig is the usual configuration.
var partitionsConfig = recipe.PartitionsConfig{Count: partitionCount, TTL: lockTTL, Grace: partitionGrace}

// partitions is the workload of recipe.Partitions. Each client runs one instance after another
// under the same name. The owners' functions sometimes fail or panic, and deploys change the count.
type partitions struct {
	owners
	// watched is the last assignment that Watch has yielded.
	watched atomic.Pointer[recipe.Assignment]
	// counts has the count of the instance that was granted each *hold.
	counts sync.Map
}

func partitionName(index int) string { return fmt.Sprint("partition ", index) }

func instanceName(process int) string { return fmt.Sprint("client-", process) }

func newPartitions(c *client, by recipe.Node, cfg recipe.PartitionsConfig) (*recipe.Partitions, error) {
	cfg.Data, cfg.Failed = c.process, func(int, error) {}
	return recipe.NewPartitions(by, tree.Path{"partitions"}, cfg)
}

func (p *partitions) step(c *client, n node) {
	cfg := partitionsConfig
	if c.clock()/countPeriod%2 == 1 {
		cfg.Count = otherPartitionCount
	}
	c.live(n, p.serve(n, cfg))
	p.tryFormer(c, n, partitionName(c.random.IntN(partitionCount)))
	time.Sleep(c.upTo(lockTTL))
}

// serve returns an instance that owns whatever it is given.
func (p *partitions) serve(n node, cfg recipe.PartitionsConfig) runner {
	return func(ctx context.Context, c *client, by recipe.Node) error {
		shards, err := newPartitions(c, by, cfg)
		if err != nil {
			return err
		}
		var periods sync.Map // the hold of each period of ownership
		return shards.Run(ctx, instanceName(c.process), func(ctx context.Context, part recipe.Partition) error {
			period := [2]uint64{uint64(part.Index()), part.Token()}
			h, retried := periods.LoadOrStore(period, &hold{resource: partitionName(part.Index()), token: part.Token(), condition: part.Condition(), ctx: ctx})
			if !retried {
				p.checkCount(c, h.(*hold), cfg.Count)
				p.grant(c, n, h.(*hold))
				switch c.random.IntN(10) {
				case 0:
					return errInjected
				case 1:
					panic(errInjected)
				}
			}
			p.own(c, n, h.(*hold), time.Hour)
			return nil
		})
	}
}

// checkCount requires that no owner with another count is active when h is granted. The same key would belong
// to both.
func (p *partitions) checkCount(c *client, h *hold, count int) {
	p.counts.Store(h, count)
	for i := range partitionCount {
		other := p.current(partitionName(i))
		if theirs, ok := p.counts.Load(other); ok && theirs != count && !h.ended() {
			c.violate("a key has at most one owner", "%s of %d was granted while %v has %s of %d; want it to wait", h.resource, count, other, other.resource, theirs)
		}
	}
}

func (p *partitions) watch(ctx context.Context, c *client, by recipe.Node) error {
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
func (p *partitions) working() []int {
	processes := slices.Repeat([]int{-1}, partitionCount)
	for i := range processes {
		if h := p.current(partitionName(i)); h != nil && h.busy.Load() {
			processes[i] = h.by
		}
	}
	return processes
}

// readBack lets instances join, be replaced, stall and leave. It takes long, so only the last node
// does it.
func (p *partitions) readBack(c *client, n node) {
	if !c.isLast() {
		return
	}
	time.Sleep(2 * lockTTL)
	defer c.launch(n, p.watch).stop()
	running := map[int]*instance{}
	join := func() int {
		c.process++
		running[c.process] = c.launch(n, p.serve(n, partitionsConfig))
		return c.process
	}
	// leave returns the number of partitions that must move.
	leave := func(process int, end func(*instance)) int {
		owned := len(slices.DeleteFunc(p.working(), func(by int) bool { return by != process }))
		end(running[process])
		delete(running, process)
		return owned
	}
	settle := func(event string, change func() (moves int)) {
		before := p.grants()
		moves := change()
		p.checkSettled(c, n, event, slices.Sorted(maps.Keys(running)))
		if made := p.grants() - before; made != moves {
			c.violate("a change of instances moves as few partitions as possible", "%d moved after %s; want %d", made, event, moves)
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
		return leave(c.process-2, (*instance).stop)
	})
	defer running[c.process].stop()
	settle("a stall", func() int { return leave(c.process, (*instance).close) })
	settle("a shutdown", func() int { return leave(c.process-1, (*instance).stop) })
	leave(c.process-2, (*instance).stop)
	p.deploy(c, n)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	p.readEnd(ctx, c, n)
}

// deploy runs a surge deploy, a join that fails and a deploy that changes the count. Its grace period and its
// TTL exceed unownedMax, so that waiting for either is a violation.
func (p *partitions) deploy(c *client, n node) {
	cfg := recipe.PartitionsConfig{Count: partitionCount, TTL: 2 * unownedMax, Grace: unownedMax + time.Second}
	start := func(instances int) (started []*instance) {
		for range instances {
			c.process++
			started = append(started, c.launch(n, p.serve(n, cfg)))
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
		surge = start(2 + c.random.IntN(2))
		time.Sleep(c.upTo(cfg.Grace + 2*time.Second))
		stop(old)
		time.Sleep(cfg.Grace + 2*time.Second)
	})

	before := p.grants()
	p.checkOwned(c, "a join that fails", partitionCount, func() {
		dying := start(1)
		defer stop(dying)
		time.Sleep(time.Second)
		dying[0].close()
		time.Sleep(cfg.Grace + time.Second)
	})
	if moved := p.grants() - before; moved > 0 {
		c.violate("an owner gives partitions only to a live instance", "%d moved after a join that fails; want 0", moved)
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
func (p *partitions) checkOwned(c *client, event string, count int, change func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var sampling sync.WaitGroup
	defer sampling.Wait()
	defer cancel()
	sampler := c.fork()
	sampling.Go(func() {
		owned := slices.Repeat([]time.Time{time.Now()}, count)
		for ; ctx.Err() == nil; pause(ctx, 50*time.Millisecond) {
			for i := range owned {
				if p.current(partitionName(i)) != nil {
					owned[i] = time.Now()
				} else if time.Since(owned[i]) > unownedMax {
					sampler.violate("a deploy leaves no partition without an owner for long", "partition %d has had none for over %v during %s", i, unownedMax, event)
					return
				}
			}
		}
	})
	change()
}

// checkSettled requires that the instances come to own all partitions in equal parts, and that
// Owner, Data and Watch agree with that.
func (p *partitions) checkSettled(c *client, n node, event string, instances []int) {
	const most = takeoverMax + partitionGrace
	balanced := func() bool {
		counts := map[int]int{}
		for _, process := range p.working() {
			counts[process]++
		}
		shares := slices.Collect(maps.Values(counts))
		return slices.Equal(slices.Sorted(maps.Keys(counts)), instances) && slices.Max(shares)-slices.Min(shares) <= 1
	}
	eventually(most, balanced)
	time.Sleep(partitionGrace + lingerMax) // a needless move would happen by then
	working := p.working()
	if !balanced() {
		c.violate("all partitions have owners, whose counts differ by at most one", "%v after %s, the owners are %v; want equal parts for %v", most, event, working, instances)
		return
	}
	shards, err := newPartitions(c, n.Recipes(), partitionsConfig)
	watched := p.watched.Load()
	if err != nil || watched == nil || len(watched.Owners) != partitionCount || len(watched.Instances) != len(instances) {
		c.violate("Watch yields the assignment", "after %s it has yielded %v (error: %v); want the owners %v", event, watched, err, working)
		return
	}
	for i := range 3 * partitionCount {
		key := fmt.Sprint("key-", i)
		index := shards.Index(key)
		owner, _ := shards.Owner(key)
		data, _ := shards.Data(owner)
		if want := instanceName(working[index]); owner != want || watched.Owners[index] != want || data.Int() != int64(working[index]) {
			c.violate("Owner, Data and Watch name the instance that has a partition", "for partition %d they return %q, %v and %q; want %s", index, owner, data, watched.Owners[index], want)
			return
		}
	}
}
