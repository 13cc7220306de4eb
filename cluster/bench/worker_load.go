package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"example.com/gstate/cluster/bench/system"
)

// Load describes the work of a node's clients.
type Load struct {
	Kind    Kind
	Clients int
	// Lasts is the duration of the load.
	Lasts time.Duration
	// Keys is the number of keys, and Bytes the length of a value.
	Keys, Bytes int
	// Apart is the mean interval between the operations of one client, which catches up after a delay.
	// Zero means no pause.
	Apart time.Duration
	// Workload, if set, names an operation of [Worker.Prepare], which has its own keys and values.
	Workload string
}

// Kind is the operation that a load repeats.
type Kind string

const (
	Writes Kind = "writes"
	Reads  Kind = "reads"
	Locals Kind = "locals"
	// Arrivals are writes without clients, and are served by [Worker.Arrive].
	Arrivals Kind = "arrivals"
	// Locks, Increments and Updates are served by [Worker.Contend], the others by [Worker.Run].
	Locks      Kind = "locks"
	Increments Kind = "increments"
	Updates    Kind = "updates"
)

// LoadResult is the outcome of a load.
type LoadResult struct {
	// Operations counts the successes within Took, and Failed the failures. Error is one of their errors.
	Operations, Failed int
	Took               time.Duration
	Error              string
	// Latencies are in nanoseconds.
	Latencies *hdrhistogram.Snapshot
	// Acquisitions are recorded by a load of Locks.
	Acquisitions []Acquisition
	// byNode has the operations of each node, in a result of sum.
	byNode []int
}

// The histograms cover 100 ns to 1 minute, with 3 significant digits.
const (
	minLatency = int64(100 * time.Nanosecond)
	maxLatency = int64(time.Minute)
	digits     = 3
)

func newHistogram() *hdrhistogram.Histogram {
	return hdrhistogram.New(minLatency, maxLatency, digits)
}

// drainTimeout is how long after the end of a load its last operations may take.
const drainTimeout = 5 * time.Second

// Run runs a load. Each client has one operation in flight at a time.
func (w *Worker) Run(load Load, done *LoadResult) error {
	op := keyOperation(w.member, load)
	if load.Workload != "" {
		if op = w.workloads[load.Workload]; op == nil {
			return fmt.Errorf("workload %q was not prepared", load.Workload)
		}
	}
	*done = runClients(load, op)
	return nil
}

// operation is one request by the client with the given index.
type operation func(ctx context.Context, client int, key string) error

// runClients runs the clients of a load until it ends.
func runClients(load Load, op operation) (done LoadResult) {
	ctx, cancel := context.WithTimeout(context.Background(), load.Lasts+drainTimeout)
	defer cancel()
	var clients sync.WaitGroup
	results := make([]client, load.Clients)
	all := &latencies{histogram: newHistogram()}
	began := time.Now()
	for i := range results {
		results[i].latencies = all
		clients.Go(func() { results[i].run(ctx, op, load, i, began.Add(load.Lasts)) })
	}
	clients.Wait()
	for _, c := range results {
		// Waiting for a lost operation must not count as time in which the system was loaded.
		if c.done > 0 {
			done.Took = max(done.Took, load.Lasts, c.lastSuccess.Sub(began))
		}
		done.Operations += c.done
		if done.Failed += c.failed; c.err != nil {
			done.Error = c.err.Error()
		}
	}
	done.Latencies = all.histogram.Export()
	return done
}

// latencies is the histogram of all clients, which add to it in batches. With 1,000 clients, one histogram
// each would take 200 MB and much of the measured time.
type latencies struct {
	sync.Mutex
	histogram *hdrhistogram.Histogram
}

const latencyBatch = 128

func (l *latencies) add(batch []time.Duration) {
	l.Lock()
	defer l.Unlock()
	for _, latency := range batch {
		l.histogram.RecordValue(max(int64(latency), minLatency))
	}
}

// client counts the outcomes of one client's operations.
type client struct {
	done, failed int
	err          error
	lastSuccess  time.Time
	latencies    *latencies
}

func (c *client) run(ctx context.Context, op operation, load Load, number int, until time.Time) {
	batch := make([]time.Duration, 0, latencyBatch)
	first := until.Add(-load.Lasts + load.Apart*time.Duration(number)/time.Duration(max(load.Clients, 1)))
	for at := time.Now(); at.Before(until); {
		if due := first.Add(load.Apart * time.Duration(c.done)); due.After(at) {
			time.Sleep(due.Sub(at))
			at = time.Now()
		}
		key := keyOf((number*7919 + c.done) % load.Keys)
		err := op(ctx, number, key)
		now := time.Now()
		if err != nil {
			c.failed, c.err = c.failed+1, err
		} else {
			c.done, c.lastSuccess = c.done+1, now
			batch = append(batch, now.Sub(at))
		}
		if len(batch) == latencyBatch {
			c.latencies.add(batch)
			batch = batch[:0]
		}
		at = now
	}
	c.latencies.add(batch)
}

func keyOf(number int) string { return "key-" + strconv.Itoa(number) }

// uniqueValue returns a random value of the length of filler. Rewriting the current value would favor
// gstate, which does less work for a write that changes nothing.
func uniqueValue(filler string) string {
	mark := strconv.FormatUint(rand.Uint64(), 32)
	return mark + filler[min(len(mark), len(filler)):]
}

// keyOperation returns the operation of a load of Writes, Arrivals, Reads or Locals.
func keyOperation(member system.Member, load Load) operation {
	filler := strings.Repeat("v", load.Bytes)
	return func(ctx context.Context, _ int, key string) (err error) {
		switch load.Kind {
		case Writes, Arrivals:
			err = member.Write(ctx, key, uniqueValue(filler))
		case Reads:
			_, err = member.Read(ctx, key)
		default:
			_, err = member.Local(ctx, key)
		}
		return err
	}
}

// Gap runs a write load, and returns the longest time without an acknowledged write. Clients continue
// after a failed write.
func (w *Worker) Gap(load Load, gap *time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), load.Lasts)
	defer cancel()
	var clients sync.WaitGroup
	var mu sync.Mutex
	last := time.Now()
	acknowledged := func() {
		mu.Lock()
		defer mu.Unlock()
		now := time.Now()
		*gap, last = max(*gap, now.Sub(last)), now
	}
	value := strings.Repeat("v", load.Bytes)
	for i := range load.Clients {
		clients.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				if w.attempt(ctx, keyOf((i*7919+n)%load.Keys), value) == nil {
					acknowledged()
				}
			}
		})
	}
	clients.Wait()
	*gap = max(*gap, time.Since(last))
	return nil
}

// attemptTimeout limits one write while the leader may be down. It is short because etcd does not resend a write
// that the old leader has lost, so a long one would be measured in place of the election. retryPause follows a failed write.
const (
	attemptTimeout = 100 * time.Millisecond
	retryPause     = time.Millisecond
)

func (w *Worker) attempt(ctx context.Context, key, value string) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	err := w.member.Write(ctx, key, value)
	if err != nil {
		time.Sleep(retryPause)
	}
	return err
}
