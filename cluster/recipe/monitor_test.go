package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// expectSamples checks samples, whose keys are a metric's name without its prefix, and the label. -1 means no sample.
// Fractions are ignored.
func expectSamples(t *testing.T, m *recipe.Monitor, want map[string]int) {
	t.Helper()
	got := map[string]int{}
	for _, metric := range m.Metrics() {
		if len(metric.Samples) > 141 {
			t.Errorf("%s has %d samples", metric.Name, len(metric.Samples))
		}
		for _, s := range metric.Samples {
			key := strings.TrimSpace(strings.TrimPrefix(metric.Name, "gstate_recipe_") + " " + s.Label)
			if _, repeated := got[key]; repeated {
				t.Errorf("%s is repeated", key)
			}
			got[key] = int(s.Value)
		}
	}
	for key, value := range want {
		if n, ok := got[key]; ok != (value >= 0) || ok && n != value {
			t.Errorf("%s is %d (present: %v), want %d", key, n, ok, value)
		}
	}
}

// storeRecipes declares n recipes of a kind below parent, all with the same items.
func storeRecipes(tb testing.TB, node *cluster.Node, parent, kind string, n int, items string) {
	value, err := tree.ParseJSON([]byte(items))
	var ops []cluster.Op
	for i := 0; i < n && err == nil; i++ {
		path := tree.Path{parent, fmt.Sprint(i)}
		if ops = append(ops, cluster.Put(path, value), cluster.Declare(cluster.Recipe{Path: path, Kind: kind})); len(ops) == 100 || i == n-1 {
			_, err = node.Apply(tb.Context(), ops...)
			ops = nil
		}
	}
	if err != nil {
		tb.Fatal(err)
	}
}

func TestTroubleBeyondTheBoundOfSeriesIsReported(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		waiting := func(age time.Duration) string {
			return fmt.Sprintf(`"tasks": {"k": {"value": 1, "due": %d}}`, time.Now().Add(-age).UnixMilli())
		}
		storeRecipes(t, node, "a", recipe.KindQueue, 150, "{"+waiting(0)+"}")
		storeRecipes(t, node, "dead", recipe.KindQueue, 30, `{"dead": {"k": {"value": 1}}}`)
		storeRecipes(t, node, "late", recipe.KindQueue, 30, "{"+waiting(10*time.Minute)+"}")
		storeRecipes(t, node, "paused", recipe.KindQueue, 1, `{"paused": 1, `+waiting(2*time.Hour)+"}")
		storeRecipes(t, node, "worst", recipe.KindQueue, 1, "{"+waiting(time.Hour)+"}")
		expectSamples(t, recipe.NewMonitor(node), map[string]int{
			"paths queue": 212, "grouped_paths queue": 72, "queue_waiting_tasks a.99": 1, "queue_waiting_tasks a.100": -1,
			"queue_dead_tasks dead.19": 1, "queue_dead_tasks (other)": 10, "queue_waiting_tasks (other)": 62, "queue_paused (other)": 1,
			"queue_oldest_age_seconds worst.0": 3600, "queue_oldest_age_seconds (other)": 600,
		})
	})
}

func TestManyLocksAreCountedTogetherAndNotForEachScrape(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		m := recipe.NewMonitor(node)
		storeRecipes(t, node, "contended", recipe.KindLock, 2, `{"a": true, "b": true, "c": true}`)
		storeRecipes(t, node, "permits", recipe.KindSemaphore, 1, `{"limit": 2, "line": {"a": true, "b": true, "c": true}}`)
		expectSamples(t, m, map[string]int{"lock_holders": 4, "lock_waiters": 5, "lock_max_waiters": 2})
		storeRecipes(t, node, "entity", recipe.KindLock, 2000, `{"a": true}`)
		expectSamples(t, m, map[string]int{"paths lock": 2002, "lock_holders": 2004})
		must(node.Remove(t.Context(), tree.Path{"entity"}))(t)
		expectSamples(t, m, map[string]int{"paths lock": 2002})
		c.Advance(time.Second)
		expectSamples(t, m, map[string]int{"paths lock": 2})
	})
}

type fixedReadiness struct {
	*cluster.Node
	ready bool
}

func (n *fixedReadiness) Status() cluster.Status { return cluster.Status{Ready: n.ready} }

func TestMetricsShowThatAllWorkersAreGone(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		replaying := &fixedReadiness{node, false}
		m, restarted := recipe.NewMonitor(&fixedReadiness{node, true}), recipe.NewMonitor(replaying)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		schedule := must(recipe.NewSchedule(node, tree.Path{"s"}, recipe.ScheduleConfig{When: recipe.Every(time.Second), Failed: func(time.Time, error) {}}))(t)
		go schedule.Run(ctx, func(context.Context, recipe.Firing) error { return errors.New("no") })
		partitions := must(recipe.NewPartitions(node, tree.Path{"p"}, recipe.PartitionsConfig{Count: 8, Grace: -1}))(t)
		go partitions.Run(ctx, "w", func(context.Context, recipe.Partition) error { return nil })
		c.Advance(3 * time.Second)
		expectSamples(t, m, map[string]int{"schedule_failed s": 1, "schedule_overdue_seconds s": 0, "partitions_unowned p": 0, "partitions_instances p": 1})
		expectSamples(t, restarted, map[string]int{"partitions_instances p": -1, "lock_holders": -1})
		if got, want := len(restarted.Metrics()), len(m.Metrics()); got != want {
			t.Errorf("a node that is not ready has %d metrics, want %d", got, want)
		}
		stop()
		c.Advance(10 * time.Second)
		replaying.ready = true
		expectSamples(t, restarted, map[string]int{"partitions_unowned p": -1})
		overdue := int(time.Since(must(schedule.Status())(t).Next).Seconds())
		expectSamples(t, m, map[string]int{"schedule_overdue_seconds s": max(overdue, 1), "partitions_unowned p": 8, "partitions_instances p": 0})
		noError(t, schedule.Pause(t.Context()))
		c.Kill("a") // a day of heartbeats would take long
		c.Advance(24 * time.Hour)
		expectSamples(t, m, map[string]int{"schedule_failed s": 0, "schedule_overdue_seconds s": 0, "schedule_paused s": 1, "partitions_unowned p": -1})
	})
}

func TestMetricsOfMalformedRecipes(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		for _, kind := range []string{recipe.KindLock, recipe.KindSemaphore, recipe.KindQueue, recipe.KindSchedule, recipe.KindPartitions} {
			storeRecipes(t, c.Node("a"), kind, kind, 1, `7`)
			storeRecipes(t, c.Node("a"), kind+strings.Repeat("x", 600), kind, 1, `{"status": [1], "tasks": 1, "delayed": [2], "instances": {"a": 1}}`)
		}
		expectSamples(t, recipe.NewMonitor(c.Node("a")), map[string]int{"schedule_failed schedule.0": 1, "schedule_failed (other)": 1})
	})
}

// BenchmarkMonitor scrapes 100,000 recipes of one kind, and a queue with 100,000 tasks.
func BenchmarkMonitor(b *testing.B) {
	for _, r := range [][2]string{
		{recipe.KindLock, `{"a": true}`},
		{recipe.KindQueue, `{"tasks": {"k": {"value": 1, "deliveries": 0}}}`},
		{recipe.KindSchedule, `{"status": {"since": "2026-01-01T00:00:00Z", "next": "2026-01-02T00:00:00Z"}}`},
	} {
		b.Run(r[0], func(b *testing.B) {
			node, err := cluster.Open(b.Context(), cluster.Config{Dev: true})
			if err != nil {
				b.Fatal(err)
			}
			defer node.Close()
			storeRecipes(b, node, "many", r[0], 100_000, r[1])
			q, _ := recipe.NewQueue(node, queuePath, recipe.QueueConfig{})
			for range 100 {
				ops, _ := q.PutOps(1, recipe.PutOptions{})
				for range 999 {
					ops = append(ops, ops[0])
				}
				if _, err := node.Apply(b.Context(), ops...); err != nil {
					b.Fatal(err)
				}
			}
			m := recipe.NewMonitor(node)
			m.Metrics()
			b.Run("reused", func(b *testing.B) {
				for b.Loop() {
					m.Metrics()
				}
			})
			b.Run("scan", func(b *testing.B) {
				for b.Loop() {
					recipe.NewMonitor(node).Metrics()
				}
			})
		})
	}
}
