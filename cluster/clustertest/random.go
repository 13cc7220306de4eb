package clustertest

import (
	"cmp"
	"os"
	"strconv"
	"time"
)

// SeedVariable is the environment variable that seeds [Cluster.RandomFaults]. If it
// is unset or is not a positive integer, the seed is 1. The seed fixes the kind,
// duration and target of each fault. It does not fix goroutine scheduling or election
// timeouts, and so not which node leads: one seed can both pass and fail.
const SeedVariable = "CLUSTERTEST_SEED"

func seed() uint64 {
	seed, _ := strconv.ParseUint(os.Getenv(SeedVariable), 10, 64)
	return cmp.Or(seed, 1)
}

// fault is a pair of functions that inject and undo a fault on one node.
type fault struct{ begin, end func(c *Cluster, id string) }

// faults lists the disk fault last, because it does not apply to mirrors.
var faults = []fault{
	{func(c *Cluster, id string) { c.Partition(id) }, func(c *Cluster, _ string) { c.Heal() }},
	{(*Cluster).Pause, (*Cluster).Resume},
	{(*Cluster).Kill, func(c *Cluster, id string) { c.Restart(id) }},
	{
		func(c *Cluster, id string) { c.SlowDisk(id, 200*time.Millisecond) },
		func(c *Cluster, id string) { c.SlowDisk(id, 0) },
	},
}

// RandomFaults injects one fault at a time for at least d of virtual time, and
// returns when the last fault has been undone. Each fault partitions, pauses or
// kills one node, or slows its disk, for 1 to 5 s. Half of the faults are aimed at
// the leader and the rest at a random member or mirror.
//
// Killed nodes are restarted. A service that used one must be recreated on the new
// node from [Cluster.Node].
func (c *Cluster) RandomFaults(d time.Duration) {
	c.t.Helper()
	c.watchdog.Reset(d + MaxWait)
	ids := c.allIDs()
	for end := time.Now().Add(d); time.Now().Before(end); {
		id := ids[c.random.IntN(len(ids))]
		if c.random.IntN(2) == 0 {
			id = c.Leader()
		}
		kinds := len(faults)
		if c.member(id).mirror {
			kinds--
		}
		fault := faults[c.random.IntN(kinds)]
		fault.begin(c, id)
		time.Sleep(time.Duration(1000+c.random.IntN(4000)) * time.Millisecond)
		fault.end(c, id)
		time.Sleep(time.Duration(c.random.IntN(3000)) * time.Millisecond)
	}
}
