package controllers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

var errRefused = errors.New("refused")

// nodeLog collects the log of a cluster's nodes.
type nodeLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *nodeLog) configure(cfg *cluster.Config) {
	cfg.Logger = cluster.Slog(slog.New(slog.NewTextHandler(l, nil)))
}

func (l *nodeLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *nodeLog) expect(t *testing.T, text string, want int) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if got := strings.Count(l.text.String(), text); got != want {
		t.Errorf("the log has %q %d times, want %d", text, got, want)
	}
}

func TestControllersThatRecordFailuresInOneEntryPause(t *testing.T) {
	throttled := recipe.Postpone(30 * time.Second)
	for name, results := range map[string][]error{
		"error":              {errRefused},
		"GiveUp":             {recipe.GiveUp(errRefused)},
		"Postpone":           {throttled},
		"Postpone and error": {throttled, errRefused},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node := c.Node("a")
				putApps(t, node, 1, 1)
				ctx, stop := context.WithCancel(t.Context())
				var calls atomic.Int64
				var running sync.WaitGroup
				defer running.Wait()
				defer stop()
				for _, name := range []string{"dns", "deploy"} {
					reconciler := scenarios.Must(recipe.NewReconciler[app](node, tree.Path{name}, nestedApps(node).collection, quickConfig()))
					running.Go(func() {
						ownCalls := 0
						_ = reconciler.Run(ctx, "a", func(ctx context.Context, entry *reconciliation) error {
							time.Sleep(10 * time.Millisecond)
							ownCalls++
							return errors.Join(results[ownCalls%len(results)], setStatus(ctx, entry, int(calls.Add(1))))
						})
					})
				}
				c.Advance(10 * time.Second)
				first := calls.Load()
				c.Advance(10 * time.Second)
				second := calls.Load() - first
				t.Logf("%d and %d calls in 10 s", first, second)
				if first > 28 || second < 18 || second > 20 {
					t.Error("want about one call a second from each controller")
				}
			})
		})
	}
}

func TestPauseHoldsUpOnlyChangesThatFollowAPostponement(t *testing.T) {
	const short = 200 * time.Millisecond
	for name, test := range map[string]struct {
		result      func(*reconciliation) error
		least, most int64 // calls in 10 s, with a change every 50 ms
	}{
		"Postpone":       {func(*reconciliation) error { return recipe.Postpone(time.Hour) }, 9, 11},
		"short Postpone": {func(*reconciliation) error { return recipe.Postpone(short) }, 49, 51},
		"After":          {func(entry *reconciliation) error { entry.After(time.Hour); return nil }, 199, 201},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node := c.Node("a")
				putApps(t, node, 1, 1)
				var calls atomic.Int64
				var throttled atomic.Bool
				throttled.Store(true)
				defer reconcile(t, node, "a", func(_ context.Context, entry *reconciliation) error {
					calls.Add(1)
					entry.DependOn(settingPath)
					if throttled.Load() {
						return test.result(entry)
					}
					return nil
				})()
				callsDuring := func(d time.Duration) int64 {
					before, ticks := calls.Load(), time.NewTicker(50*time.Millisecond)
					defer ticks.Stop()
					for range d / (50 * time.Millisecond) {
						scenarios.MustApply(t, node, cluster.Put(settingPath, time.Now().UnixNano()))
						<-ticks.C
					}
					return calls.Load() - before
				}
				callsDuring(4 * time.Second)
				if got := callsDuring(10 * time.Second); got < test.least || got > test.most {
					t.Errorf("%d calls, want %d to %d", got, test.least, test.most)
				}
				expectMetric(t, node, "failing_entries", 0, 0)
				expectMetric(t, node, "oldest_age_seconds", 0, 0)
				throttled.Store(false)
				callsDuring(1100 * time.Millisecond)
				if got := callsDuring(time.Second); got < 19 {
					t.Errorf("%d calls for 20 changes after a success", got)
				}
			})
		})
	}
}

func TestManyFailuresAreSummarizedAndWriteNothing(t *testing.T) {
	for _, custom := range []bool{false, true} {
		var log nodeLog
		clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
			node := c.Node("a")
			importApps(t, node, tier.Pick(50, 5000), 1, nestedApps(node).key)
			var calls, reported atomic.Int64
			var cfg recipe.ReconcilerConfig
			if custom {
				cfg.Failed = func(string, error) { reported.Add(1) }
			}
			stop := reconcileWith(t, node, "a", cfg, func(context.Context, *reconciliation) error {
				calls.Add(1)
				return errRefused
			})
			c.Advance(11 * time.Second)
			revision := node.Tree().Revision()
			c.Advance(108 * time.Second)
			stuck := recipe.NewInspector(node, nil).StuckEntries(controllerPath)
			if writes := node.Tree().Revision() - revision; writes != 0 || len(stuck) != 5 {
				t.Errorf("%d writes while the same entries fail, and the list is %v", writes, stuck)
			}
			stop()
			c.Advance(time.Second)
			minutes := 2
			if custom {
				if minutes = 0; reported.Load() != calls.Load() {
					t.Errorf("Failed got %d of %d failures", reported.Load(), calls.Load())
				}
			}
			log.expect(t, "reconciliation failed", 10*minutes)
			log.expect(t, "more reconciliations failed", minutes)
		}, log.configure)
	}
}

func TestHungAndFailingKeysAreNamedOnlyToTheirReaders(t *testing.T) {
	var log nodeLog
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, hung := c.Node("a"), ofTenant("secret")(0)
		putApps(t, node, 8, badSpec)
		defer reconcile(t, node, "a", func(ctx context.Context, entry *reconciliation) error {
			if entry.Key == hung {
				<-entry.Stopping()
			}
			return failOnBadSpec(ctx, entry)
		})()
		c.Advance(2 * time.Second)
		importApps(t, node, 1, 1, ofTenant("secret"))
		c.Advance(tier.Pick(80*time.Second, 20*time.Minute))
		log.expect(t, "key="+hung, 1)
		get := func(denied string) string {
			rights := func(_ web.Right, path tree.Path) bool { return !path.HasPrefix(tree.Path{"tenants", denied}) }
			handler := web.Handler(node, web.Config{Authorize: func(*http.Request) (web.Rights, error) { return rights, nil }})
			response := httptest.NewRecorder()
			handler.ServeHTTP(response, httptest.NewRequest("GET", "http://localhost/v1/recipe?path=controllers.apps", nil))
			return response.Body.String()
		}
		if got := get("other"); !strings.Contains(got, `"stuck":[{"key":"`+hung+`","instance":"a","hung":true`) {
			t.Errorf("a reader gets %s", got)
		}
		if got := get("secret"); strings.Contains(got, "secret") || strings.Count(got, "t0000") != 4 {
			t.Errorf("another tenant gets %s", got)
		}
		if stored, _ := node.Tree().Get(controllerPath); strings.Contains(stored.Value().String(), "secret") {
			t.Errorf("the recipe stores %v", stored.Value())
		}
		scenarios.MustApply(t, node, cluster.Delete(tree.Path{"tenants"}))
		c.Advance(7 * time.Second)
		if got := recipe.NewInspector(node, nil).StuckEntries(controllerPath); len(got) != 1 || got[0].Key != "" || !got[0].Hung {
			t.Errorf("after the deletion, the list is %v", got)
		}
	}, log.configure)
}

func TestPostponeGiveUpAndTimeout(t *testing.T) {
	for name, test := range map[string]struct {
		result      error // nil waits for the timeout
		resync      time.Duration
		least, most int64
		failing     int64 // 1 if Failed gets each call
		givenUp     bool
	}{
		"Postpone":            {fmt.Errorf("busy: %w", recipe.Postpone(6*time.Second)), 0, 4, 4, 0, false},
		"Postpone by 0":       {recipe.Postpone(0), 0, 8, 9, 1, false},
		"Postpone and nil":    {errors.Join(recipe.Postpone(6*time.Second), nil), 0, 4, 4, 0, false},
		"Postpone twice":      {errors.Join(recipe.Postpone(time.Hour), recipe.Postpone(6*time.Second)), 0, 4, 4, 0, false},
		"Postpone and error":  {fmt.Errorf("app: %w", errors.Join(recipe.Postpone(time.Hour), errRefused)), 0, 8, 9, 1, false},
		"Postpone and GiveUp": {errors.Join(recipe.Postpone(time.Hour), recipe.GiveUp(nil)), 0, 8, 9, 1, false},
		"GiveUp and error":    {errors.Join(recipe.GiveUp(nil), errRefused), 0, 8, 9, 1, false},
		"GiveUp twice":        {errors.Join(recipe.GiveUp(nil), recipe.GiveUp(errors.Join(errRefused, errRefused))), 0, 1, 1, 1, true},
		"GiveUp":              {fmt.Errorf("bad: %w", recipe.GiveUp(errRefused)), 0, 1, 1, 1, true},
		"GiveUp and resync":   {recipe.GiveUp(nil), 10 * time.Second, 2, 3, 1, true},
		"Timeout":             {nil, 0, 2, 2, 1, false},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node, cfg := c.Node("a"), quickConfig()
				putApps(t, node, 1, badSpec)
				var calls, failures atomic.Int64
				cfg.Resync, cfg.Timeout, cfg.Failed = test.resync, 7*time.Second, func(string, error) { failures.Add(1) }
				defer reconcileWith(t, node, "a", cfg, func(ctx context.Context, entry *reconciliation) error {
					defer calls.Add(1)
					if entry.Value.Spec != badSpec {
						return copySpec(ctx, entry)
					} else if test.result != nil {
						return test.result
					}
					<-ctx.Done()
					return ctx.Err()
				})()
				c.Advance(20 * time.Second)
				if got := calls.Load(); got < test.least || got > test.most || failures.Load() != got*test.failing {
					t.Errorf("%d calls and %d failures", got, failures.Load())
				}
				failing, givenUp := float64(test.failing), 0.0
				if test.givenUp {
					failing, givenUp = 0, 1
				}
				expectMetric(t, node, "failing_entries", failing, failing)
				expectMetric(t, node, "given_up_entries", givenUp, givenUp)
				putApps(t, node, 1, 1)
				c.Advance(3 * time.Second)
				expectReconciled(t, node, "after a correction", 1)
			})
		})
	}
}

func TestLimitThatRejectsTheStuckEntriesKeepsTheMetrics(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, filler := c.Node("a"), cluster.Recipe{Path: tree.Path{"filler"}, Kind: "filler"}
		putApps(t, node, 3, badSpec)
		scenarios.MustApply(t, node, cluster.SetQuota(nil, cluster.Quota{Bytes: 1}))
		for size := 64 << 10; size > 0; {
			_, err := node.Apply(t.Context(), cluster.Create(filler.Path, strings.Repeat("x", size)), cluster.ConsumeSpare(filler))
			if errors.Is(err, cluster.ErrQuota) {
				size /= 4
			} else if err != nil {
				t.Fatal(err)
			}
		}
		defer reconcile(t, node, "a", failOnBadSpec)()
		expect := func(after time.Duration, listed int) {
			t.Helper()
			c.Advance(after)
			expectMetric(t, node, "failing_entries", 3, 3)
			if got := recipe.NewInspector(node, nil).StuckEntries(controllerPath); len(got) != listed {
				t.Errorf("the list is %v, want %d entries", got, listed)
			}
		}
		expect(7*time.Second, 0)
		scenarios.MustApply(t, node, cluster.SetQuota(nil, cluster.Quota{}))
		expect(65*time.Second, 3)
	})
}
