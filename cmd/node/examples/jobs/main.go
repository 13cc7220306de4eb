// Command jobs is a small scheduler on three instances. A schedule orders one report per second,
// each for a customer. The customers are divided into partitions, and each partition's owner works
// off its queue. If an instance dies, the others take over its partitions and unfinished reports.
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
	_ "time/tzdata" // for systems without a time zone database

	"github.com/robfig/cron/v3"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cmd/node/examples/local"
	"example.com/gstate/tree"
)

// ttl is how long a dead instance keeps its work.
const ttl = 5 * time.Second

var reportsPath = tree.Path{"reports"}

func main() {
	local.Main("jobs", func(id string, node *cluster.Node) local.Service {
		s := newScheduler(id, node)
		return local.Service{Handler: s, Work: s.run}
	})
}

// order is the value of a job.
type order struct {
	Customer string    `json:"customer"`
	Time     time.Time `json:"time"`
}

// scheduler is one instance of the service.
type scheduler struct {
	id     string
	node   *cluster.Node
	shards *recipe.Partitions
}

func newScheduler(id string, node *cluster.Node) *scheduler {
	cfg := recipe.PartitionsConfig{Count: 8, TTL: ttl, Grace: 3 * time.Second}
	return &scheduler{id, node, must(recipe.NewPartitions(node, tree.Path{"shards"}, cfg))}
}

// run takes part in both schedules and in the work, until ctx is canceled.
func (s *scheduler) run(ctx context.Context) {
	var all sync.WaitGroup
	schedule := func(name string, when recipe.Timetable, fire func(context.Context, recipe.Firing) error) {
		job := must(recipe.NewSchedule(s.node, tree.Path{"schedules", name}, recipe.ScheduleConfig{When: when, TTL: ttl}))
		all.Go(func() { log.Printf("%s: %v", s.id, job.Run(ctx, fire)) })
	}
	schedule("order", recipe.Every(time.Second), s.order)
	schedule("purge", must(cron.ParseStandard("CRON_TZ=Europe/Berlin 30 3 * * *")), func(ctx context.Context, f recipe.Firing) error {
		return f.Commit(ctx, cluster.Delete(reportsPath))
	})
	log.Printf("%s: %v", s.id, s.shards.Run(ctx, s.id, s.work))
	all.Wait()
}

// orders returns the jobs of a partition.
func (s *scheduler) orders(partition int) *recipe.Jobs[order] {
	return must(recipe.NewJobs[order](s.node, tree.Path{"queues", strconv.Itoa(partition)}, recipe.QueueConfig{TTL: ttl}))
}

// order queues a report that is due in two seconds. The put is part of the firing's commit, so it
// happens once even if the firing is repeated.
func (s *scheduler) order(ctx context.Context, f recipe.Firing) error {
	o := order{fmt.Sprint("customer-", f.Time().Unix()%20), f.Time().UTC()}
	put, err := s.orders(s.shards.Index(o.Customer)).PutOps(o, recipe.PutOptions{At: o.Time.Add(2 * time.Second)})
	if err != nil {
		return err
	}
	return f.Commit(ctx, put...)
}

// work makes the reports of one partition, one at a time, until the partition moves or the instance
// stops. A report is cheap to repeat, so it gets no time to finish then.
func (s *scheduler) work(ctx context.Context, p recipe.Partition) error {
	return s.orders(p.Index()).WorkWith(ctx, 1, recipe.WorkOptions{Grace: -1}, func(ctx context.Context, job *recipe.Job[order]) error {
		if err := simulate(ctx); err != nil {
			return err // the job returns after a backoff
		}
		// One write stores the report and removes the job.
		report := fmt.Sprintf("%s, made by %s", job.Value.Customer, s.id)
		job.OnAck(cluster.Put(reportsPath.Child(job.Value.Time.Format(time.RFC3339)), report).If(p.Condition()))
		return nil
	})
}

// simulate stands for work that takes time and sometimes fails.
func simulate(ctx context.Context) error {
	select {
	case <-time.After(rand.N(time.Second)):
	case <-ctx.Done():
		return ctx.Err()
	}
	if rand.N(10) == 0 {
		return errors.New("the printer is jammed")
	}
	return nil
}

// ServeHTTP responds with all reports, read from this instance's local state.
func (s *scheduler) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	reports, _ := s.node.Tree().Get(reportsPath)
	for at, report := range reports.Children() {
		fmt.Fprintf(w, "%s: %s\n", at, report.Value().Str())
	}
}

// must is for calls that fail only if their constant arguments are invalid.
func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
