package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

const (
	historyAge   = 10 * time.Second
	historyBytes = 256 << 10
	hardLimit    = 4 * historyBytes
)

// shortHistory sets small limits. Its frequent snapshots keep a restart from replaying the log.
func shortHistory(cfg *cluster.Config) {
	cfg.HistoryAge, cfg.HistoryBytes, cfg.SnapshotEntries, cfg.TrailingLogs = historyAge, historyBytes, 2, 1
}

// metric returns the samples of one of a node's metrics.
func metric(node *cluster.Node, name string) []cluster.Sample {
	all := node.Metrics()
	return all[slices.IndexFunc(all, func(m cluster.Metric) bool { return m.Name == name })].Samples
}

func metricValue(node *cluster.Node, name string) float64 { return metric(node, name)[0].Value }

// growHistory adds about the given size to the history, with writes that no reaction reads.
func growHistory(t *testing.T, c *testCluster, bytes int) {
	t.Helper()
	const valueBytes = 16 << 10
	for i := range bytes / (2 * valueBytes) { // a change holds the old and the new value
		must(c.Node("a").Set(t.Context(), tree.Path{"beside"}, strings.Repeat(string(rune('a'+i%26)), valueBytes)))(t)
	}
	c.Advance(2 * time.Second)
}

// restartAll crashes and restarts every node, which discards the recent changes in memory.
func restartAll(t *testing.T, c *testCluster) {
	t.Helper()
	for _, id := range c.IDs() {
		c.Kill(id)
	}
	for _, id := range c.IDs() {
		c.Restart(id)
	}
	c.Converged()
}

// stopWithBacklog runs the reaction until it has a cursor, stops it, and writes orders 1 to 3. It
// returns the revision of the first.
func stopWithBacklog(t *testing.T, c *testCluster, r *recorder) uint64 {
	t.Helper()
	first := react(t, c, "a", r.on("a"))
	c.Advance(time.Second)
	r.want(t, "a nothing synced")
	first.end(t)
	revision := order(t, c.Node("a"), 1)
	order(t, c.Node("a"), 2)
	order(t, c.Node("a"), 3)
	return revision
}

func TestStoppedReactionHoldsTheHistoryBeyondItsLimits(t *testing.T) {
	onMembers(t, 3, func(t *testing.T, c *testCluster) {
		var r recorder
		stopWithBacklog(t, c, &r)
		growHistory(t, c, 2*historyBytes)
		c.Advance(2 * historyAge)
		restartAll(t, c)
		c.Advance(2 * time.Second)
		for _, id := range c.IDs() {
			node := c.Node(id)
			if bytes, held := metricValue(node, "gstate_history_bytes"), metricValue(node, "gstate_history_held_ratio"); bytes <= historyBytes || held <= 0.25 || held >= 1 {
				t.Errorf("%s has %.0f bytes of history, and holds %.2f of the hard limit", id, bytes, held)
			}
		}
		second := react(t, c, "b", r.on("b"))
		c.Advance(time.Second)
		r.want(t, "b 1", "b 2", "b 3")
		second.end(t)

		c.Advance(2 * time.Second)
		for _, id := range c.IDs() {
			node := c.Node(id)
			if bytes, overruns := metricValue(node, "gstate_history_bytes"), metricValue(node, "gstate_history_cursor_overruns_total"); bytes > historyBytes || overruns != 0 {
				t.Errorf("after the reaction has caught up, %s has %.0f bytes of history and %.0f overruns", id, bytes, overruns)
			}
		}
	}, shortHistory)
}

// TestReactionLosesNothingAfterACrashUnderLoad makes more changes before the lease expires than a
// node keeps in memory.
func TestReactionLosesNothingAfterACrashUnderLoad(t *testing.T) {
	onBoth(t, 3, func(t *testing.T, c *testCluster) {
		var r recorder
		crash, other := c.Followers()[0], c.Leader()
		first := react(t, c, crash, r.on("first"))
		c.Advance(time.Second)
		second := react(t, c, other, r.on("second"))
		c.Kill(crash)
		<-first.ended
		for n := range 3 {
			order(t, c.Node(other), n+1)
		}
		var writers sync.WaitGroup
		for range 500 {
			writers.Go(func() {
				for range 24 {
					if _, err := c.Node(other).Apply(t.Context(), cluster.Add(tree.Path{"beside"}, 1)); err != nil {
						t.Error(err)
					}
				}
			})
		}
		writers.Wait()
		order(t, c.Node(other), 4)
		r.want(t, "first nothing synced")
		c.Advance(2 * ttl)
		r.want(t, "second 1", "second 2", "second 3", "second 4")
		second.end(t)
	})
}

// errorLog records the lines of a logger.
type errorLog struct{ recorder }

func (l *errorLog) Write(line []byte) (int, error) {
	l.note("%s", line)
	return len(line), nil
}

// count returns the number of lines that contain text.
func (l *errorLog) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(strings.Join(l.seen, ""), text)
}

func TestReactionGetsAResetBeyondTheHardLimit(t *testing.T) {
	var log errorLog
	onMembers(t, 3, func(t *testing.T, c *testCluster) {
		var r recorder
		stopWithBacklog(t, c, &r)
		growHistory(t, c, 2*hardLimit)
		for _, id := range c.IDs() {
			node := c.Node(id)
			if bytes, overruns := metricValue(node, "gstate_history_bytes"), metricValue(node, "gstate_history_cursor_overruns_total"); bytes > historyBytes || overruns != 1 {
				t.Errorf("%s has %.0f bytes of history and %.0f overruns", id, bytes, overruns)
			}
			if lines := log.count(fmt.Sprintf("%s.gstate: the history no longer reaches back to a cursor; its consumer will get a reset: cursor=%v", id, reactionPath.Child("cursor"))); lines != 1 {
				t.Errorf("%s has logged the overrun %d times", id, lines)
			}
		}
		restartAll(t, c)
		second := react(t, c, "b", r.on("b"))
		c.Advance(time.Second)
		order(t, c.Node("b"), 4)
		c.Advance(time.Second)
		r.want(t, "b 3 reset", "b 4")
		second.end(t)
	}, shortHistory, func(cfg *cluster.Config) {
		cfg.Logger = hclog.New(&hclog.LoggerOptions{Name: cfg.ID, Output: &log, Level: hclog.Error})
	})
}

func TestRemovingAReactionReleasesTheHistory(t *testing.T) {
	onMembers(t, 3, func(t *testing.T, c *testCluster) {
		var r recorder
		oldest := stopWithBacklog(t, c, &r)
		growHistory(t, c, 2*historyBytes)
		if bytes := metricValue(c.Node("a"), "gstate_history_bytes"); bytes <= historyBytes {
			t.Fatalf("the cursor holds only %.0f bytes of history", bytes)
		}
		must(c.Node("a").Remove(t.Context(), reactionPath))(t)
		c.Advance(2 * time.Second)
		for _, id := range c.IDs() {
			node := c.Node(id)
			bytes, overruns := metricValue(node, "gstate_history_bytes"), metricValue(node, "gstate_history_cursor_overruns_total")
			if cursors := metric(node, "gstate_history_cursor_lag_revisions"); bytes > historyBytes || overruns != 0 || len(cursors) != 0 {
				t.Errorf("%s has %.0f bytes of history, %.0f overruns and the cursors %v", id, bytes, overruns, cursors)
			}
		}
		restartAll(t, c)
		if _, err := c.Node("a").TreeAt(t.Context(), oldest); !errors.Is(err, cluster.ErrCompacted) {
			t.Errorf("reading a revision that the cursor held: %v", err)
		}
	}, shortHistory)
}

const holdEnded = "its cursor no longer holds the history"

// warningsTo sends the warnings of all nodes to log.
func warningsTo(log *errorLog) func(*cluster.Config) {
	return func(cfg *cluster.Config) {
		cfg.Logger = hclog.New(&hclog.LoggerOptions{Name: cfg.ID, Output: log, Level: hclog.Warn})
	}
}

// expectStored checks whether the files of every member have the change with the given revision, or else no history at all.
func expectStored(t *testing.T, c *testCluster, revision uint64, want bool) {
	t.Helper()
	for _, id := range c.IDs() {
		bytes := metricValue(c.Node(id), "gstate_history_bytes")
		_, err := c.Node(id).TreeAt(t.Context(), revision-1)
		if want != (bytes > 0) || want && err != nil {
			t.Errorf("%s has %.0f bytes of history, and the error %v before revision %d; want that change: %v", id, bytes, err, revision, want)
		}
	}
}

func TestAbandonedReactionStopsHoldingTheHistory(t *testing.T) {
	tier.Long(t)
	for name, hold := range map[string]time.Duration{"default": 7 * historyAge, "longer": 12 * historyAge} {
		t.Run(name, func(t *testing.T) {
			var log errorLog
			onMembers(t, 3, func(t *testing.T, c *testCluster) {
				var r recorder
				oldest := stopWithBacklog(t, c, &r)
				deadline := time.Now().Add(hold)
				c.Advance(3 * historyAge)
				restartAll(t, c) // which must not postpone the end
				c.Advance(time.Until(deadline) - 2*time.Second)
				expectStored(t, c, oldest, true)
				c.Advance(2 * historyAge)
				expectStored(t, c, oldest, false)
				lines := log.count(holdEnded)
				if lines != 3 {
					t.Errorf("the end of the hold was logged %d times, want once by each member", lines)
				}

				growHistory(t, c, historyBytes/2) // so that the snapshots pass the backlog
				restartAll(t, c)
				c.Advance(3 * historyAge)
				expectStored(t, c, oldest, false)
				lines = log.count("no longer reaches back to a cursor")
				if lines != 0 {
					t.Errorf("%d overruns were logged", lines)
				}

				second := react(t, c, "b", r.on("b"))
				c.Advance(time.Second)
				r.want(t, "b 3 reset")
				second.end(t)
				oldest = order(t, c.Node("b"), 4)
				c.Advance(3 * historyAge)
				expectStored(t, c, oldest, true)
			}, shortHistory, warningsTo(&log), func(cfg *cluster.Config) {
				if name != "default" {
					cfg.ReactionHold = hold
				}
			})
		})
	}
}

func TestCursorHoldsBeyondReactionHold(t *testing.T) {
	const long = 10 * historyAge
	busy := func(handle func(context.Context) error) func(*testing.T, *testCluster) uint64 {
		return func(t *testing.T, c *testCluster) uint64 {
			var r recorder
			oldest := stopWithBacklog(t, c, &r)
			reaction := reactionOn(t, c.Node("a"), recipe.ReactionConfig{Failed: func(recipe.Change, error) {}})
			background(t, func(ctx context.Context) error {
				return reaction.OnLeader(ctx, func(ctx context.Context, _ recipe.Change) error { return handle(ctx) })
			})
			c.Advance(long)
			return oldest
		}
	}
	for name, wait := range map[string]func(*testing.T, *testCluster) (oldest uint64){
		"failing handler": busy(func(context.Context) error { return errEnough }),
		"slow handler": busy(func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		}),
		"own cursor": func(t *testing.T, c *testCluster) uint64 {
			cursor, oldest := tree.Path{"mailer", "cursor"}, order(t, c.Node("a"), 1)
			must(c.Node("a").Apply(t.Context(), cluster.Put(cursor, oldest), cluster.HoldHistory(cursor)))(t)
			c.Advance(long)
			return oldest + 1
		},
		"instance in between": func(t *testing.T, c *testCluster) uint64 {
			var r recorder
			oldest := stopWithBacklog(t, c, &r)
			c.Advance(long / 2)
			brief := react(t, c, "a", func(ctx context.Context, _ recipe.Change) error {
				<-ctx.Done()
				return ctx.Err()
			})
			c.Advance(time.Second)
			brief.end(t)
			c.Advance(long / 2)
			return oldest
		},
		"outage of the cluster": func(t *testing.T, c *testCluster) uint64 {
			var r recorder
			oldest := stopWithBacklog(t, c, &r)
			c.Kill("a")
			time.Sleep(long)
			c.Restart("a")
			c.Advance(historyAge / 2)
			return oldest
		},
	} {
		t.Run(name, func(t *testing.T) {
			var log errorLog
			onMembers(t, 1, func(t *testing.T, c *testCluster) {
				expectStored(t, c, wait(t, c), true)
				if log.count(holdEnded) > 0 {
					t.Error("the end of a hold was logged")
				}
			}, shortHistory, warningsTo(&log))
		})
	}
}
