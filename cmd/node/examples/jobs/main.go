// Command jobs produces one report per second on three instances. The elected
// leader schedules the jobs, and every instance takes jobs from a shared queue. If
// an instance dies, the others take over its leadership and unfinished job.
//
//	go run ./cmd/node/examples/jobs
//
// starts all three instances. Any of them lists the reports:
//
//	curl http://127.0.0.1:8001/
//
// To be able to kill one instance, start each in its own terminal:
//
//	go run ./cmd/node/examples/jobs a
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cmd/node/examples/local"
	"example.com/gstate/tree"
)

const (
	// period is the interval between reports.
	period = time.Second
	// ttl is how long a dead instance keeps its leadership or its job. A report must
	// not take longer than this.
	ttl = 5 * time.Second
	// kept is how long a report is retained.
	kept = time.Hour
)

// Paths in the tree.
var (
	leaderPath  = tree.Path{"leader"}
	queuePath   = tree.Path{"queue"}
	plannedPath = tree.Path{"planned"} // the number of the last job
	reportsPath = tree.Path{"reports"}
)

func main() {
	local.Main("jobs", func(id string, node *cluster.Node) local.Service {
		r, err := newRunner(id, node)
		if err != nil {
			log.Fatal(err)
		}
		return local.Service{Handler: http.HandlerFunc(r.list), Work: r.run}
	})
}

// report is the result of a job.
type report struct {
	By string `json:"by"`
}

// runner is one instance of the service.
type runner struct {
	id       string
	node     *cluster.Node
	election *recipe.Election
	queue    *recipe.Queue
	reports  cluster.Map[report]
}

func newRunner(id string, node *cluster.Node) (*runner, error) {
	election, err := recipe.NewElection(node, leaderPath, ttl)
	if err != nil {
		return nil, err
	}
	queue, err := recipe.NewQueue(node, queuePath, recipe.QueueConfig{TTL: ttl})
	if err != nil {
		return nil, err
	}
	return &runner{id, node, election, queue, cluster.NewMap[report](node, reportsPath)}, nil
}

// run schedules jobs while this instance is the leader, and processes jobs, until
// ctx is canceled.
func (r *runner) run(ctx context.Context) {
	var both sync.WaitGroup
	both.Go(func() { r.untilTheEnd(ctx, "planning", r.plan) })
	both.Go(func() { r.untilTheEnd(ctx, "working", r.work) })
	both.Wait()
}

// untilTheEnd retries f until ctx is canceled or the node is closed.
func (r *runner) untilTheEnd(ctx context.Context, what string, f func(context.Context) error) {
	for {
		err := f(ctx)
		if ctx.Err() != nil || errors.Is(err, cluster.ErrClosed) {
			return
		}
		log.Printf("%s: %s: %v", r.id, what, err)
	}
}

// plan enqueues one job per period while this instance is the leader. The
// callback's context is canceled before another instance becomes the leader.
func (r *runner) plan(ctx context.Context) error {
	return r.election.RunWhileLeader(ctx, r.id, func(ctx context.Context, _ uint64) error {
		log.Printf("%s is the leader", r.id)
		ticker := time.NewTicker(period)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
			case <-ctx.Done():
				return nil
			}
			if err := r.planNext(ctx); err != nil {
				return err
			}
		}
	})
}

// planNext enqueues the next job and records its number in the same write, so that
// the next leader skips none. After a write with an unknown outcome, a job may be
// enqueued twice; do handles such duplicates.
func (r *runner) planNext(ctx context.Context) error {
	last, err := cluster.NewRef[int](r.node, plannedPath).Get()
	if err != nil {
		return err
	}
	_, err = r.queue.Put(ctx, last.Value+1, cluster.Set(plannedPath, last.Value+1))
	return err
}

// work processes jobs one at a time. When ctx is canceled, it finishes the current
// job first.
func (r *runner) work(ctx context.Context) error {
	for {
		job, err := r.queue.Take(ctx)
		if err != nil {
			return err
		}
		if err := r.do(context.WithoutCancel(ctx), job); err != nil {
			return err
		}
	}
}

// do produces a report. One write both stores the report and removes the job from
// the queue, so either both happen exactly once or neither does.
func (r *runner) do(ctx context.Context, job *recipe.Task) error {
	ctx, cancel := context.WithTimeout(ctx, ttl)
	defer cancel()
	number := strconv.FormatInt(job.Value().Int(), 10)
	at, made := reportsPath.Child(number), r.make(job.Context())
	err := job.Ack(ctx, cluster.Insert(at, made), cluster.Expire(at, kept))
	if errors.Is(err, cluster.ErrExists) {
		err = job.Ack(ctx) // a duplicate of a finished job
	}
	if err != nil {
		return fmt.Errorf("report %s: %w", number, err)
	}
	log.Printf("%s finished report %s", r.id, number)
	return nil
}

// make simulates the work. It stops early if this instance loses the job.
func (r *runner) make(ctx context.Context) report {
	select {
	case <-time.After(rand.N(2 * time.Second)):
	case <-ctx.Done():
	}
	return report{By: r.id}
}

// list responds with all reports, read from this instance's local state.
func (r *runner) list(w http.ResponseWriter, _ *http.Request) {
	for entry, err := range r.reports.All() {
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		fmt.Fprintf(w, "report %s, made by %s\n", entry.Key, entry.Value.By)
	}
}
