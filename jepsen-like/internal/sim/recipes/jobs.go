package recipes

import (
	"context"
	"fmt"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/jepsen-like/internal/sim/ownership"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

const (
	// chainLength is the number of jobs in a chain.
	chainLength = 2
	// jobMax is the longest time that a job takes. It exceeds the shortest TTL.
	jobMax = ownership.TTL * 3 / 2

	jobsOnce   = "every job of a chain takes effect exactly once"
	inSequence = "the jobs of a sequence run one at a time, in the order of their puts"
	stopsFree  = "a graceful stop returns its jobs, and uses no delivery"
)

// jobs is the part of the tasks workload that runs recipe.Jobs. Clients put chains of jobs, each of which puts
// the next with its acknowledgement. They also run one instance of Work after another, each with a new configuration.
type jobs struct {
	mu sync.Mutex
	// put has an element for each chain, which is set once its put has succeeded.
	put []bool
}

// link is the value of a job.
type link struct {
	Chain, Step int
	Takes       time.Duration
	Sequence    string
}

// mark returns the path of the counter that the job's acknowledgement increments. Step 0 is the put.
func (l link) mark() tree.Path { return tree.Path{"chains", fmt.Sprint(l.Chain), fmt.Sprint(l.Step)} }

// record returns the operations that append a job to a list of its sequence, if it has one.
func (l link) record(q jobQueue, list string) []cluster.Op {
	if l.Sequence == "" {
		return nil
	}
	return []cluster.Op{cluster.Append(tree.Path{"sequences", q.name + "-" + l.Sequence, list}, l.Chain)}
}

// jobQueue is a queue of chains.
type jobQueue struct {
	name       string
	deliveries int
}

var (
	// faultyJobs runs under the faults, and has more deliveries than those can use up.
	faultyJobs = jobQueue{"jobs", 1000}
	// deployedJobs runs without faults, and has no delivery to spare.
	deployedJobs = jobQueue{"deployed", 1}
)

func (q jobQueue) path() tree.Path { return tree.Path{q.name} }

// on returns the queue with a random configuration.
func (q jobQueue) on(c *world.Client, by recipe.Node) *recipe.Jobs[link] {
	cfg := recipe.QueueConfig{TTL: ownership.TTL + c.UpTo(ownership.TTL/4), Deliveries: q.deliveries, MaxBackoff: 1 + c.UpTo(taskBackoff)}
	queue, err := recipe.NewJobs[link](by, q.path(), cfg)
	if err != nil {
		panic(err) // the arguments are always valid
	}
	return queue
}

func (j *jobs) step(c *world.Client, n world.Node, o *ownership.Checker) {
	for range 2 {
		ctx, cancel := c.Timeout()
		if err := j.start(ctx, c, n, faultyJobs, c.UpTo(jobMax)>>c.Random.IntN(4)); err != nil && !world.Expected(err) {
			c.Find("the put of a job failed unexpectedly: %v", err)
		}
		cancel()
	}
	live(c, n, work(n, o, faultyJobs, 1+c.Random.IntN(4)))
}

// start puts the first job of a new chain.
func (j *jobs) start(ctx context.Context, c *world.Client, n world.Node, q jobQueue, takes time.Duration) error {
	j.mu.Lock()
	chain := len(j.put)
	j.put = append(j.put, false)
	j.mu.Unlock()
	put := func(l link) error {
		_, err := q.on(c, n.Recipes()).PutWith(ctx, l, recipe.PutOptions{Sequence: l.Sequence}, append(l.record(q, "put"), cluster.Add(link{Chain: chain}.mark(), 1))...)
		return err
	}
	first := link{chain, 1, takes, ""}
	if takes < jobMax/8 { // longer jobs would not finish one after another in time
		first.Sequence = fmt.Sprint(chain % 2)
	}
	err := put(first)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.put[chain] = err == nil
	return err
}

// work returns an instance that calls Work with a random configuration.
func work(n world.Node, o *ownership.Checker, q jobQueue, workers int) runner {
	return func(ctx context.Context, c *world.Client, by recipe.Node) error {
		queue := q.on(c, by)
		options := recipe.WorkOptions{Grace: c.UpTo(ownership.TTL) - ownership.TTL/2, Failed: func(string, error) {}}
		return queue.WorkWith(ctx, workers, options, func(ctx context.Context, job *recipe.Job[link]) error {
			l := job.Value
			resource := fmt.Sprint("job ", l.Chain, ".", l.Step)
			if l.Sequence != "" {
				resource = fmt.Sprint("sequence ", q.name, "-", l.Sequence)
			}
			o.Try(c, n, o.Grant(c, n, &ownership.Hold{Resource: resource, Token: job.Token(), Condition: job.Condition(), Ctx: ctx}))
			if world.Sleep(ctx, l.Takes); ctx.Err() != nil {
				return ctx.Err()
			}
			job.OnAck(append(l.record(q, "done"), cluster.Add(l.mark(), 1))...)
			if l.Step < chainLength {
				next, err := queue.PutOps(link{l.Chain, l.Step + 1, l.Takes / 4, ""}, recipe.PutOptions{Unique: fmt.Sprint(l.Chain)})
				if err != nil {
					return err
				}
				job.OnAck(next...)
			}
			// A wrong clock could delay a retry by hours.
			if q != faultyJobs || c.Recovered || !c.HasTrueClocks() {
				return nil
			}
			switch c.Random.IntN(10) {
			case 0:
				return errInjected
			case 1:
				panic(errInjected)
			case 2:
				return recipe.Postpone(c.UpTo(taskBackoff))
			}
			return nil
		})
	}
}

// readBack finishes the chains of the faulty phase, and then runs others through a series of deploys.
func (j *jobs) readBack(ctx context.Context, c *world.Client, n world.Node, o *ownership.Checker) {
	finishJobs(ctx, c, n, o, faultyJobs)
	for i := range 8 {
		if err := j.start(ctx, c, n, deployedJobs, jobMax>>i); err != nil {
			c.Violate(jobsOnce, "the put of a job failed: %v; want no error without faults", err)
		}
	}
	ids := c.NodeIDs()
	deploy := func() *instance {
		n := c.Wrap(c.Node(ids[c.Random.IntN(len(ids))]))
		return launch(c, n, work(n, o, deployedJobs, 1+c.Random.IntN(4)))
	}
	running := deploy()
	for i := range 8 {
		old := running
		time.Sleep(c.UpTo(ownership.TTL >> i)) // some stops meet a claim that is in flight
		if i%2 == 0 {
			running = deploy()
			old.stop()
		} else {
			old.stop()
			running = deploy()
		}
	}
	running.stop()
	if state, err := n.Read(ctx); err == nil {
		if claims, _ := state.Get(deployedJobs.path().Child("taken")); claims.Len() > 0 {
			c.Violate(stopsFree, "%v are claimed after all instances have stopped; want none", claims.Value())
		}
	}
	finishJobs(ctx, c, n, o, deployedJobs)
}

// finishJobs runs an instance until the queue is empty, and requires that it leaves nothing behind.
func finishJobs(ctx context.Context, c *world.Client, n world.Node, o *ownership.Checker, q jobQueue) {
	const most = 30 * time.Second
	stop := sync.OnceFunc(launch(c, n, work(n, o, q, 64)).stop)
	defer stop()
	if _, err := n.Read(ctx); err != nil {
		return // ReadEnd reports it
	}
	var left tree.Item
	world.Eventually(most, func() bool {
		left, _ = n.Tree().Get(q.path())
		for key := range left.Children() {
			if key != "dead" && key != "queue-workers" {
				return false
			}
		}
		return true
	})
	stop()
	world.Eventually(2*ownership.TTL, func() bool { // the entry of a crashed instance has to expire
		left, _ = n.Tree().Get(q.path())
		return left.Len() == 0
	})
	if letters, dead := left.Child("dead"); dead {
		c.Violate(stopsFree, "the queue %s has the dead letters %v; want none", q.name, letters.Value())
	} else if left.Len() > 0 {
		c.Violate(jobsOnce, "after %v without faults, the queue %s holds %v; want nothing", most, q.name, left.Value())
	}
}

// check requires that each chain that was put has had each of its effects once.
func (j *jobs) check(end *tree.Tree) (findings []string) {
	for chain, put := range j.put {
		var counts, want [chainLength + 1]int64
		for step := range counts {
			count, _ := end.Get(link{Chain: chain, Step: step}.mark())
			if counts[step] = count.Value().Int(); put || counts[0] > 0 {
				want[step] = 1
			}
		}
		if counts != want {
			findings = append(findings, world.Violation(jobsOnce, "the put and the jobs of chain %d took effect %v times; want %v", chain, counts, want))
		}
	}
	sequences, _ := end.Get(tree.Path{"sequences"})
	for name, lists := range sequences.Children() {
		put, _ := lists.Child("put")
		if done, _ := lists.Child("done"); !done.Value().Equal(put.Value()) {
			findings = append(findings, world.Violation(inSequence, "sequence %s has finished %v; want %v", name, done.Value(), put.Value()))
		}
	}
	return findings
}
