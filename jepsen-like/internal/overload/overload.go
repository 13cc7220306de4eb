// Package overload checks that no client can kill a node that has a memory limit, and
// that a full cluster can be drained. Many clients, some of them slow, draw expensive
// valid requests at random. Meanwhile the run repeatedly fills the cluster to a limit,
// uses a lock and empties a queue there, and drains the cluster. At the end, all nodes are
// killed and must restart with the last acknowledged small write.
//
// RunRecipeUpgrade instead uses every recipe while a full cluster is upgraded.
package overload

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/run/nodes"
	"example.com/gstate/jepsen-like/internal/run/wait"
)

// serveTimeout is how long a node may take to start, or to serve a client that retries.
const serveTimeout = 2 * time.Minute

// Result is what a run has observed.
type Result struct {
	// Statuses counts the responses to each load by HTTP status. Status 0 stands for no response.
	Statuses map[string]map[int]int
	// SmallWrites counts the responses to the small writes in the same way.
	SmallWrites map[int]int
	// LongestWait is the longest time that a small write has waited for its response,
	// and During names the loads that were running when it got it.
	LongestWait time.Duration
	During      string
	// Limits counts how often the run reached each limit.
	Limits map[string]int
	// Tasks counts the tasks that were failed, requeued and acknowledged at a limit.
	Tasks int
	// LongestResume is the longest time from the removal of all data to the next
	// accepted write, and ResumeDuring names the loads that were running at its end.
	LongestResume time.Duration
	ResumeDuring  string
	// PeakRSS is each node's largest resident set in bytes, sampled every 100 ms.
	// It is 0 on systems other than Linux.
	PeakRSS map[string]int64
	// Stages describes how much each stage of an upgrade has accepted.
	Stages []string
	// Violations describes the broken guarantees. The caller judges the two durations.
	Violations []string
}

// processes is the part of [nodes.Cluster] that a run uses.
type processes interface {
	Addresses() map[string]string
	CouchAddresses() map[string]string
	Start(id string) error
	Kill(id string) error
	Crashes() []nodes.Crash
	Usage(id string) history.Usage
}

type run struct {
	cluster   processes
	transport http.RoundTripper
	loads     []load
	seed      uint64
	// instance is the service in InstanceDir.
	instance program
	// ids lists the members and mirrors.
	ids []string
	// revision is the revision of the last acknowledged small write.
	revision atomic.Int64
	// crashes is the number of crashes that monitor has reported.
	crashes int

	mu     sync.Mutex // guards the fields below
	result Result
	// running maps the description of each current or recent load to its end, or to zero.
	running map[*string]time.Time
	// rejected holds each load's last request that got a retryable error.
	rejected map[string]request
	// acknowledged is the last value of the small writes' counter that no restore can
	// undo. A restore may undo the writes that were sent before restoredBy.
	acknowledged int
	restoredBy   time.Time
}

// Run starts the members and mirrors of cluster, loads them for the given time or until
// one dies, then kills and restarts them. It blocks until that is done. An error means
// that the run could not be made; what the nodes did wrong is in the result. Run first
// builds the program in [InstanceDir], which uses the queue.
func Run(ctx context.Context, cluster *nodes.Cluster, seed uint64, duration time.Duration) (Result, error) {
	dir, err := os.MkdirTemp("", "overload-instance-")
	if err != nil {
		return Result{}, err
	}
	defer os.RemoveAll(dir)
	instance, err := nodes.BuildClient(ctx, dir, InstanceDir, "")
	if err != nil {
		return Result{}, err
	}
	transport := &http.Transport{MaxIdleConnsPerHost: 32}
	defer transport.CloseIdleConnections()
	r := &run{cluster: cluster, transport: transport, loads: newLoads(), seed: seed, instance: programAt(instance, cluster)}
	return r.execute(ctx, duration)
}

// reset prepares a run for its first phase.
func (r *run) reset() {
	r.ids = slices.Sorted(maps.Keys(r.cluster.Addresses()))
	r.running, r.rejected = map[*string]time.Time{}, map[string]request{}
	r.result = Result{Statuses: map[string]map[int]int{}, Limits: map[string]int{}, PeakRSS: map[string]int64{}}
}

func (r *run) execute(ctx context.Context, duration time.Duration) (_ Result, err error) {
	r.reset()
	if r.monitor(ctx, func(ctx context.Context) { err = r.start(ctx) }); err != nil {
		return r.result, err
	}
	r.monitor(ctx, func(ctx context.Context) {
		r.runCycles(ctx, duration)
		var clients sync.WaitGroup
		for name, req := range maps.Clone(r.rejected) {
			clients.Go(func() { r.retry(ctx, name+", retried after the load", req) })
		}
		clients.Wait()
	})
	for _, id := range r.ids {
		if err := r.cluster.Kill(id); err != nil {
			return r.result, err
		}
	}
	// Nodes compare their digests themselves, and one that differs exits.
	r.monitor(ctx, func(ctx context.Context) {
		if err := r.start(ctx); err != nil {
			r.violate("every node restarts", "%v; want status 200 from /readyz", err)
			return
		}
		r.readSmall(ctx)
		r.drain(ctx, r.ids[0], limits[0])
	})
	r.result.SmallWrites = r.result.Statuses[smallWrites]
	delete(r.result.Statuses, smallWrites)
	return r.result, ctx.Err()
}

// start starts all nodes and waits until each is ready.
func (r *run) start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, serveTimeout)
	defer cancel()
	for _, id := range r.ids {
		if err := r.cluster.Start(id); err != nil {
			return err
		}
	}
	for _, id := range r.ids {
		for r.exchange(ctx, get("/readyz").to(id)).status != http.StatusOK {
			if !wait.For(ctx, 50*time.Millisecond) {
				return fmt.Errorf("node %s did not become ready: %w", id, context.Cause(ctx))
			}
		}
	}
	return nil
}

// cause matches the line of a log that says why the node died. Stack traces follow it.
var cause = regexp.MustCompile(`(?m)^(fatal error|panic|node): .*`)

// monitor samples the nodes' memory while phase runs. It cancels phase when a node dies,
// because later findings would only be consequences.
func (r *run) monitor(ctx context.Context, phase func(context.Context)) {
	ctx, cancel := context.WithCancelCause(ctx)
	var done sync.WaitGroup
	defer done.Wait()
	done.Go(func() { phase(ctx); cancel(nil) })
	for active := true; active; {
		active = wait.For(ctx, 100*time.Millisecond)
		for _, id := range r.ids {
			r.result.PeakRSS[id] = max(r.result.PeakRSS[id], r.cluster.Usage(id).Memory)
		}
		for _, crash := range r.cluster.Crashes()[r.crashes:] {
			r.crashes++
			log, _ := os.ReadFile(crash.Log) // without a log, the crash has no known cause
			r.violate("no node dies", "%v\n  cause: %s", crash, cause.Find(log))
			cancel(fmt.Errorf("node %s died", crash.Node))
		}
	}
}

// violate records a broken guarantee, unless it already has three examples.
func (r *run) violate(guarantee, format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	prefix := "guarantee: " + guarantee + "\n"
	if strings.Count(strings.Join(r.result.Violations, ""), prefix) < 3 {
		r.result.Violations = append(r.result.Violations,
			prefix+"  seen: "+fmt.Sprintf(format, args...)+"\n  running: "+r.runningLocked())
	}
}

// begin lists a load as running until the caller calls end.
func (r *run) begin(description string) (end func()) {
	set := func(ended time.Time) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.running[&description] = ended
	}
	set(time.Time{})
	return func() { set(time.Now()) }
}

// runningLocked names the running loads. It includes those that have just ended,
// because a load that kills a node ends before monitor notices the crash.
func (r *run) runningLocked() string {
	var names []string
	for description, ended := range r.running {
		if ended.IsZero() || time.Since(ended) < 500*time.Millisecond {
			names = append(names, *description)
		} else {
			delete(r.running, description)
		}
	}
	if slices.Sort(names); len(names) == 0 {
		return "no load"
	}
	return strings.Join(slices.Compact(names), "; ")
}

const (
	smallWrites = "small writes"
	durability  = "an acknowledged write is never lost"
)

// writeSmall increments a counter through each node in turn, and measures the latency.
func (r *run) writeSmall(ctx context.Context) {
	increment := transaction(`{"add":"small","value":1}`)
	for n := 0; wait.For(ctx, 20*time.Millisecond); n++ {
		id, began := r.ids[n%len(r.ids)], time.Now()
		got := r.send(ctx, smallWrites, increment.to(id))
		var sum struct{ Results [1]int }
		acknowledged := got.status == http.StatusOK && json.Unmarshal(got.body, &sum) == nil
		r.mu.Lock()
		previous := r.acknowledged
		if acknowledged && (began.After(r.restoredBy) || sum.Results[0] <= previous) {
			r.acknowledged = sum.Results[0]
		}
		if waited := time.Since(began); waited > r.result.LongestWait {
			r.result.LongestWait, r.result.During = waited, r.runningLocked()
		}
		r.mu.Unlock()
		if acknowledged {
			r.revision.Store(got.revision())
			if sum.Results[0] <= previous {
				r.violate(durability, "an increment through node %s returned %d; want more than %d", id, sum.Results[0], previous)
			}
		}
	}
}

// readSmall checks that no node has lost the last small write.
func (r *run) readSmall(ctx context.Context) {
	for _, id := range r.ids {
		var read struct{ Value int }
		got := r.retry(ctx, "reads after the restart", get("/v1/state/small?read=linearizable").to(id))
		if !got.retryable() && (json.Unmarshal(got.body, &read) != nil || read.Value < r.acknowledged) {
			r.violate(durability, "after the restart, node %s responded with %v; want a value of at least %d", id, got, r.acknowledged)
		}
	}
}
