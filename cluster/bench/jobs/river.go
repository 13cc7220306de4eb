package main

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

// fetchCooldown is the shortest that River accepts. Its default of 100 ms would limit each worker to 10
// jobs per second.
const fetchCooldown = time.Millisecond

// Kind implements river.JobArgs.
func (job) Kind() string { return "bench" }

// clients is River on one PostgreSQL server. Each instance has its own connection pool.
type clients struct {
	pools     []*pgxpool.Pool
	producers []*river.Client[pgx.Tx]
}

func openRiver(ctx context.Context, p plan) (_ system, err error) {
	c := new(clients)
	defer func() {
		if err != nil {
			err = errors.Join(err, c.close())
		}
	}()
	for range instances {
		pool, err := pgxpool.New(ctx, p.postgres)
		if err != nil {
			return nil, err
		}
		c.pools = append(c.pools, pool)
		producer, err := river.NewClient(riverpgxv5.New(pool), riverConfig())
		if err != nil {
			return nil, err
		}
		c.producers = append(c.producers, producer)
	}
	migrator, err := rivermigrate.New(riverpgxv5.New(c.pools[0]), &rivermigrate.Config{Logger: riverConfig().Logger})
	if err != nil {
		return nil, err
	}
	if _, err := migrator.Migrate(ctx, rivermigrate.DirectionUp, nil); err != nil {
		return nil, err
	}
	return c, c.empty(ctx)
}

func riverConfig() *river.Config {
	return &river.Config{FetchCooldown: fetchCooldown, Logger: slog.New(slog.DiscardHandler)}
}

// empty deletes all jobs.
func (c *clients) empty(ctx context.Context) error {
	_, err := c.pools[0].Exec(ctx, "TRUNCATE river_job")
	return err
}

func (c *clients) fill(ctx context.Context, count int) error {
	jobs := make([]river.InsertManyParams, count)
	for i := range jobs {
		jobs[i].Args = job{i}
	}
	if _, err := c.producers[0].InsertManyFast(ctx, jobs); err != nil {
		return err
	}
	_, err := c.pools[0].Exec(ctx, "VACUUM ANALYZE river_job") // so that the query plans fit the backlog
	return err
}

func (c *clients) put(ctx context.Context, instance int, j job) error {
	_, err := c.producers[instance].Insert(ctx, j, nil)
	return err
}

func (c *clients) work(ctx context.Context, instance, workers int, start func(job)) error {
	cfg := riverConfig()
	cfg.Queues, cfg.Workers = map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: workers}}, river.NewWorkers()
	river.AddWorker(cfg.Workers, river.WorkFunc(func(_ context.Context, j *river.Job[job]) error {
		start(j.Args)
		return nil
	}))
	client, err := river.NewClient(riverpgxv5.New(c.pools[instance]), cfg)
	if err != nil {
		return err
	}
	if err := client.Start(ctx); err != nil {
		return err
	}
	<-client.Stopped()
	return context.Cause(ctx)
}

func (c *clients) unfinished(ctx context.Context) (left int, err error) {
	err = c.pools[0].QueryRow(ctx, "SELECT count(*) FROM river_job WHERE state <> 'completed'").Scan(&left)
	return left, err
}

// close also deletes the jobs, so that autovacuum does not run while another system is measured.
func (c *clients) close() (err error) {
	if len(c.pools) > 0 {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		err = c.empty(ctx)
	}
	for _, pool := range c.pools {
		pool.Close()
	}
	return err
}
