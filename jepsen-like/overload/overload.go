// Package overload sends the most expensive valid requests it knows to real nodes
// that have a memory limit. A node may reject such a request, but it must not die,
// and a small write beside them must not wait long. At the end, all nodes are killed
// and must restart with the last acknowledged small write.
package overload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/nodes"
)

// readyTimeout is how long the nodes may take to start and replay their logs.
const readyTimeout = 2 * time.Minute

// Result is what a run has observed.
type Result struct {
	// Statuses counts the responses to each kind of expensive request by HTTP status.
	// Status 0 stands for no response.
	Statuses map[string]map[int]int
	// SmallWrites counts the responses to the small writes in the same way.
	SmallWrites map[int]int
	// LongestWait is the longest time that a small write has waited for its response,
	// and During names the expensive requests that were running when it got it.
	LongestWait time.Duration
	During      string
	// Violations lists crashes and lost writes.
	Violations []string
}

type run struct {
	cluster *nodes.Cluster
	client  *http.Client

	mu     sync.Mutex
	result Result
	// running is the name of the current load.
	running string
	// acknowledged is the value of the last acknowledged small write.
	acknowledged int
}

// Run starts the nodes of cluster, loads them for the given time, then kills and
// restarts them. It blocks until that is done. An error means that the run could not
// be made; what the nodes did wrong is in the result.
func Run(ctx context.Context, cluster *nodes.Cluster, seed uint64, duration time.Duration) (Result, error) {
	r := &run{cluster: cluster, client: &http.Client{Transport: &http.Transport{}, Timeout: time.Minute}}
	defer r.client.CloseIdleConnections()
	r.result = Result{Statuses: map[string]map[int]int{}, SmallWrites: map[int]int{}}
	if err := r.start(ctx); err != nil {
		return Result{}, err
	}
	for _, req := range setup() {
		if status := r.send(ctx, 0, req, io.Discard); status != http.StatusOK {
			return Result{}, fmt.Errorf("setup: %s %s got status %d", req.method, req.target, status)
		}
	}
	loading, stop := context.WithTimeout(ctx, duration)
	defer stop()
	var clients sync.WaitGroup
	clients.Go(func() { r.writeSmall(loading) })
	clients.Go(func() { r.sendLoads(loading, rand.New(rand.NewPCG(seed, 0))) })
	clients.Wait()
	if err := r.restart(ctx); err != nil {
		r.result.Violations = append(r.result.Violations, "after a restart of all nodes: "+err.Error())
	}
	for _, crash := range cluster.Crashes() {
		r.result.Violations = append(r.result.Violations, crash.String())
	}
	return r.result, ctx.Err()
}

// send sends a request to the node with the given number, and returns the status.
func (r *run) send(ctx context.Context, node int, req request, body io.Writer) int {
	ids := r.cluster.IDs()
	target := r.cluster.Addresses()[ids[node%len(ids)]] + req.target
	built, err := http.NewRequestWithContext(ctx, req.method, target, strings.NewReader(req.body))
	if err != nil {
		return 0
	}
	response, err := r.client.Do(built)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	if _, err := io.Copy(body, response.Body); err != nil {
		return 0
	}
	return response.StatusCode
}

// start starts all nodes and waits until each is ready.
func (r *run) start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	for _, id := range r.cluster.IDs() {
		if err := r.cluster.Start(id); err != nil {
			return err
		}
	}
	for i, id := range r.cluster.IDs() {
		for r.send(ctx, i, request{"GET", "/readyz", ""}, io.Discard) != http.StatusOK {
			if ctx.Err() != nil || !r.cluster.Running(id) {
				return fmt.Errorf("node %s did not become ready", id)
			}
			time.Sleep(50 * time.Millisecond)
		}
	}
	return nil
}

// sendLoads runs all loads in random order, again and again.
func (r *run) sendLoads(ctx context.Context, random *rand.Rand) {
	for ctx.Err() == nil {
		for _, i := range random.Perm(len(loads)) {
			a, node := loads[i], random.IntN(len(r.cluster.IDs()))
			r.mu.Lock()
			r.running = a.name
			r.mu.Unlock()
			var sending sync.WaitGroup
			for _, req := range a.requests(random) {
				sending.Go(func() { r.count(ctx, a.name, r.send(ctx, node, req, io.Discard)) })
				if !a.concurrent {
					sending.Wait()
				}
			}
			sending.Wait()
		}
	}
}

func (r *run) count(ctx context.Context, name string, status int) {
	if ctx.Err() != nil {
		return // the end of the run has cancelled the request
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.result.Statuses[name] == nil {
		r.result.Statuses[name] = map[int]int{}
	}
	r.result.Statuses[name][status]++
}

// writeSmall overwrites one number, on each node in turn, and measures the latency.
func (r *run) writeSmall(ctx context.Context) {
	for n := 1; ctx.Err() == nil; n++ {
		began := time.Now()
		status := r.send(context.WithoutCancel(ctx), n, put("small", strconv.Itoa(n)), io.Discard)
		waited := time.Since(began)
		r.mu.Lock()
		r.result.SmallWrites[status]++
		if status == http.StatusOK {
			r.acknowledged = n
		}
		if waited > r.result.LongestWait {
			r.result.LongestWait, r.result.During = waited, r.running
		}
		r.mu.Unlock()
		time.Sleep(20 * time.Millisecond)
	}
}

// restart kills and starts all nodes, and checks that none has lost the last small write.
// Nodes compare their digests themselves, and one that differs exits.
func (r *run) restart(ctx context.Context) error {
	var errs []error
	for _, id := range r.cluster.IDs() {
		errs = append(errs, r.cluster.Kill(id))
	}
	if err := errors.Join(append(errs, r.start(ctx))...); err != nil {
		return err
	}
	for i, id := range r.cluster.IDs() {
		var body strings.Builder
		var read struct{ Value int }
		status := r.send(ctx, i, request{"GET", "/v1/state/small?read=linearizable&timeout=1m", ""}, &body)
		if err := json.Unmarshal([]byte(body.String()), &read); err != nil || read.Value < max(r.acknowledged, 1) {
			return fmt.Errorf("node %s responded with %d %s, but the write of %d was acknowledged", id, status, body.String(), r.acknowledged)
		}
	}
	return nil
}
