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
)

// partitions is the workload of recipe.Partitions. Each client runs one instance after another
// under the same name. The owners' functions sometimes fail or panic.
type partitions struct {
	owners
	// watched is the last assignment that Watch has yielded.
	watched atomic.Pointer[recipe.Assignment]
}

func partitionName(index int) string { return fmt.Sprint("partition ", index) }

func instanceName(process int) string { return fmt.Sprint("client-", process) }

func newPartitions(c *client, by recipe.Node) (*recipe.Partitions, error) {
	return recipe.NewPartitions(by, tree.Path{"partitions"}, recipe.PartitionsConfig{
		Count: partitionCount, TTL: lockTTL, Grace: partitionGrace, Data: c.process, Failed: func(int, error) {},
	})
}

func (p *partitions) step(c *client, n node) {
	c.live(n, p.serve(n))
	p.tryFormer(c, n, partitionName(c.random.IntN(partitionCount)))
	time.Sleep(c.upTo(lockTTL))
}

// serve returns an instance that owns whatever it is given.
func (p *partitions) serve(n node) runner {
	return func(ctx context.Context, c *client, by recipe.Node) error {
		shards, err := newPartitions(c, by)
		if err != nil {
			return err
		}
		var periods sync.Map // the hold of each period of ownership
		return shards.Run(ctx, instanceName(c.process), func(ctx context.Context, part recipe.Partition) error {
			period := [2]uint64{uint64(part.Index()), part.Token()}
			h, retried := periods.LoadOrStore(period, &hold{resource: partitionName(part.Index()), token: part.Token(), condition: part.Condition(), ctx: ctx})
			if !retried {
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

func (p *partitions) watch(ctx context.Context, c *client, by recipe.Node) error {
	shards, err := newPartitions(c, by)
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
		running[c.process] = c.launch(n, p.serve(n))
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
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	p.readEnd(ctx, c, n)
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
	shards, err := newPartitions(c, n.Recipes())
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
