package recipe_test

import (
	"context"
	"errors"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// sharedLog collects the output of a logger.
type sharedLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *sharedLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func TestRecipesLogFailuresThroughTheNode(t *testing.T) {
	var log sharedLog
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, failure := c.Node("a"), errors.New("boom")
		feeds := cluster.NewMap[string](node, feedsPath)
		jobs := must(recipe.NewJobs[int](node, tree.Path{"j"}, recipe.QueueConfig{}))(t)
		partitions := must(recipe.NewPartitions(node, tree.Path{"p"}, recipe.PartitionsConfig{Count: 1}))(t)
		reaction := must(recipe.NewReaction(node, tree.Path{"r"}, tree.Subtree(feedsPath), recipe.ReactionConfig{}))(t)
		schedule := must(recipe.NewSchedule(node, tree.Path{"s"}, recipe.ScheduleConfig{When: recipe.Every(7 * time.Second)}))(t)
		supervisor := must(recipe.NewSupervisor(node, pollersPath, feeds, recipe.SupervisorConfig{}))(t)
		ctx := within(t, 20*time.Second)
		var running sync.WaitGroup
		running.Go(func() { _ = jobs.Work(ctx, 1, func(context.Context, *recipe.Job[int]) error { return failure }) })
		running.Go(func() { _ = partitions.Run(ctx, "a", func(context.Context, recipe.Partition) error { return failure }) })
		running.Go(func() { _ = reaction.OnLeader(ctx, func(context.Context, recipe.Change) error { return failure }) })
		running.Go(func() { _ = schedule.Run(ctx, func(context.Context, recipe.Firing) error { return failure }) })
		running.Go(func() {
			_ = supervisor.Run(ctx, "a", func(context.Context, recipe.Assigned[string]) error { return failure })
		})
		time.Sleep(3 * time.Second)
		must(jobs.Put(ctx, 1))(t)
		must(feeds.Put(ctx, "news", ""))(t)
		running.Wait()
	}, func(cfg *cluster.Config) { cfg.Logger = cluster.Slog(slog.New(slog.NewJSONHandler(&log, nil))) })
	for _, line := range []string{
		`"job failed","part":"gstate","path":"j","key":"[^"]+"`,
		`"partition failed","part":"gstate","path":"p","partition":0`,
		`"reaction failed","part":"gstate","path":"r","revision":\d+`,
		`"firing failed","part":"gstate","path":"s","firing":"[^"]+"`,
		`"entry failed","part":"gstate","path":"feeds","key":"news"`,
	} {
		if !regexp.MustCompile(`"level":"ERROR","msg":` + line + `,"error":"[^"]*boom"}`).MatchString(log.text.String()) {
			t.Errorf("no line matches %s in:\n%s", line, log.text.String())
		}
	}
}
