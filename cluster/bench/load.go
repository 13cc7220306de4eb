package main

import (
	"context"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"example.com/gstate/cluster/bench/system"
)

// Load is what the clients of a node do for a while.
type Load struct {
	Kind    Kind
	Clients int
	Lasts   time.Duration
	// Keys is how many there are, and Bytes the length of a value.
	Keys, Bytes int
	// Apart is the time from one operation of a client to its next, on average: what it is late
	// it makes up for. Zero is as fast as it can.
	Apart time.Duration
}

// Kind is a kind of operations.
type Kind string

const (
	Writes Kind = "writes"
	Reads  Kind = "reads"
	Locals Kind = "locals"
	// Locks and Increments are served by [Worker.Contend], the others by [Worker.Run].
	Locks      Kind = "locks"
	Increments Kind = "increments"
)

// Done is what has come of a load.
type Done struct {
	// Operations were successful, within Took. Failed were not, and Error is one of
	// their errors.
	Operations, Failed int
	Took               time.Duration
	Error              string
	// Latencies are in nanoseconds.
	Latencies *hdrhistogram.Snapshot
	// Acquisitions are recorded by a load of Locks.
	Acquisitions []Acquisition
}

// The latencies that are told apart: up to a minute, to one in a thousand.
const (
	leastLatency = int64(100 * time.Nanosecond)
	mostLatency  = int64(time.Minute)
	digits       = 3
)

func newHistogram() *hdrhistogram.Histogram {
	return hdrhistogram.New(leastLatency, mostLatency, digits)
}

// drainTimeout is how long after the end of a load its last operations may take.
const drainTimeout = 5 * time.Second

// Run lets clients work for a while, each with one operation at a time.
func (w *Worker) Run(load Load, done *Done) error {
	*done = runClients(load, keyOperation(w.member, load))
	return nil
}

// operation is one request by the client with the given index.
type operation func(ctx context.Context, client int, key string) error

// runClients runs the clients of a load until it ends.
func runClients(load Load, op operation) (done Done) {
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

// latencies are those of all clients, who bring them in lots. A histogram for each of a
// thousand would take 200 MB, and much of the time that is measured.
type latencies struct {
	sync.Mutex
	histogram *hdrhistogram.Histogram
}

const latencyLot = 128

func (l *latencies) add(lot []time.Duration) {
	l.Lock()
	defer l.Unlock()
	for _, latency := range lot {
		l.histogram.RecordValue(max(int64(latency), leastLatency))
	}
}

// client is one that makes operations.
type client struct {
	done, failed int
	err          error
	lastSuccess  time.Time
	latencies    *latencies
}

func (c *client) run(ctx context.Context, op operation, load Load, number int, until time.Time) {
	lot := make([]time.Duration, 0, latencyLot)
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
			lot = append(lot, now.Sub(at))
		}
		if len(lot) == latencyLot {
			c.latencies.add(lot)
			lot = lot[:0]
		}
		at = now
	}
	c.latencies.add(lot)
}

func keyOf(number int) string { return "key-" + strconv.Itoa(number) }

// fresh returns a value as long as filler that no key has yet. To write what stands there
// already is no change for gstate, and costs it less than it does the others.
func fresh(filler string) string {
	mark := strconv.FormatUint(rand.Uint64(), 32)
	return mark + filler[min(len(mark), len(filler)):]
}

// keyOperation returns the operation of a load of Writes, Reads or Locals.
func keyOperation(member system.Member, load Load) operation {
	filler := strings.Repeat("v", load.Bytes)
	return func(ctx context.Context, _ int, key string) (err error) {
		switch load.Kind {
		case Writes:
			err = member.Write(ctx, key, fresh(filler))
		case Reads:
			_, err = member.Read(ctx, key)
		default:
			_, err = member.Local(ctx, key)
		}
		return err
	}
}
