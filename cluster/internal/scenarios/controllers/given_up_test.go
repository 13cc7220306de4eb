package controllers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

const invalidSpec = 8

func giveUpOnInvalidSpec(ctx context.Context, entry *reconciliation) error {
	if entry.Value.Spec == invalidSpec {
		return recipe.GiveUp(errRefused)
	}
	return failOnBadSpec(ctx, entry)
}

// getController returns the reconciler's state over HTTP, for a caller that may not read one tenant.
func getController(t *testing.T, node *cluster.Node, denied string) (state api.Recipe) {
	t.Helper()
	rights := func(_ web.Right, path tree.Path) bool { return !path.HasPrefix(tree.Path{"tenants", denied}) }
	handler := web.Handler(node, web.Config{Authorize: func(*http.Request) (web.Rights, error) { return rights, nil }})
	response := httptest.NewRecorder()
	handler.ServeHTTP(response, httptest.NewRequest("GET", "http://localhost/v1/recipe?path=controllers.apps", nil))
	if err := json.Unmarshal(response.Body.Bytes(), &state); err != nil || state.Partitions == nil {
		t.Fatalf("the response is %s: %v", response.Body, err)
	}
	return state
}

func TestLogMarksTheCallsThatHaveGivenUp(t *testing.T) {
	for name, test := range map[string]struct {
		result error
		marked int
	}{
		"GiveUp":           {recipe.GiveUp(errRefused), 10},
		"wrapped GiveUp":   {fmt.Errorf("bad: %w", recipe.GiveUp(nil)), 10},
		"error":            {errRefused, 0},
		"GiveUp and error": {errors.Join(recipe.GiveUp(nil), errRefused), 0},
	} {
		t.Run(name, func(t *testing.T) {
			var log nodeLog
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node := c.Node("a")
				putApps(t, node, 12, invalidSpec)
				stop := reconcileWith(t, node, "a", recipe.ReconcilerConfig{}, func(context.Context, *reconciliation) error { return test.result })
				c.Advance(20 * time.Second)
				stop()
				c.Advance(time.Second)
				log.expect(t, "reconciliation failed", 10)
				log.expect(t, "given_up=true", test.marked)
				// The summary counts failures of both kinds, so it has no such field.
				log.expect(t, "more reconciliations failed", 1)
				log.expect(t, "given_up", test.marked)
			}, log.configure)
		})
	}
}

func TestGivenUpEntriesHideNoLaterFailure(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, cfg := c.Node("a"), quickConfig()
		cfg.Resync = 20 * time.Second
		importApps(t, node, 6, invalidSpec, ofTenant("invalid"))
		defer reconcileWith(t, node, "a", cfg, giveUpOnInvalidSpec)()
		c.Advance(7 * time.Second)
		revision := node.Tree().Revision()
		c.Advance(tier.Pick(2*time.Minute, time.Hour))
		if writes := node.Tree().Revision() - revision; writes != 0 {
			t.Errorf("%d writes while the same entries are given up", writes)
		}
		expectMetric(t, node, "given_up_entries", 6, 6)
		expectMetric(t, node, "failing_entries", 0, 0)
		expectMetric(t, node, "oldest_age_seconds", 0, 0)

		importApps(t, node, 1, badSpec, ofTenant("failing"))
		c.Advance(10 * time.Second)
		expectMetric(t, node, "given_up_entries", 6, 6)
		expectMetric(t, node, "failing_entries", 1, 1)
		expectMetric(t, node, "oldest_age_seconds", 9, 11)
		state := getController(t, node, "other")
		if !strings.HasSuffix(state.State, ", 1 failing, 6 given up") {
			t.Errorf("the summary is %q", state.State)
		}
		if stuck := state.Partitions.Stuck; len(stuck) != 1 || stuck[0].Key != ofTenant("failing")(0) {
			t.Errorf("the stuck entries are %v", stuck)
		}
		isWrong := func(e api.GivenUpEntry) bool {
			return !strings.HasPrefix(e.Key, "tenants.invalid.") || e.Instance != "a" || time.Since(e.Since) < 2*time.Minute
		}
		if givenUp := state.Partitions.GivenUp; len(givenUp) != 5 || slices.ContainsFunc(givenUp, isWrong) {
			t.Errorf("the given-up entries are %v", givenUp)
		}
		hasKey := func(e api.GivenUpEntry) bool { return e.Key != "" }
		if givenUp := getController(t, node, "invalid").Partitions.GivenUp; len(givenUp) != 5 || slices.ContainsFunc(givenUp, hasKey) {
			t.Errorf("another tenant gets %v", givenUp)
		}

		importApps(t, node, 5, 1, ofTenant("invalid"))
		scenarios.MustApply(t, node, cluster.Delete(tree.Path{"tenants", "invalid", "apps", "n5"}))
		c.Advance(7 * time.Second)
		expectMetric(t, node, "given_up_entries", 0, 0)
		if got := recipe.NewInspector(node, nil).GivenUpEntries(controllerPath); len(got) != 0 {
			t.Errorf("after the correction, the list is %v", got)
		}
	})
}

func TestAgeOfAFailureBeginsWhenItsEntryStopsGivingUpOrPostponing(t *testing.T) {
	for name, first := range map[string]error{"GiveUp": recipe.GiveUp(nil), "Postpone": recipe.Postpone(time.Hour)} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node, cfg := c.Node("a"), quickConfig()
				cfg.Resync = 2 * time.Second
				putApps(t, node, 1, 1)
				var failing atomic.Bool
				defer reconcileWith(t, node, "a", cfg, func(context.Context, *reconciliation) error {
					if failing.Load() {
						return errRefused
					}
					return first
				})()
				c.Advance(time.Minute)
				failing.Store(true)
				c.Advance(10 * time.Second)
				expectMetric(t, node, "oldest_age_seconds", 7, 10)
				expectMetric(t, node, "given_up_entries", 0, 0)
				failing.Store(false)
				c.Advance(time.Minute + 6*time.Second)
				expectMetric(t, node, "oldest_age_seconds", 0, 0)
			})
		})
	}
}

// Instances of v0.9.0 neither write nor read the fields "given-up".
func TestBacklogsOfOldAndNewInstancesAddUp(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		importApps(t, node, 2, invalidSpec, ofTenant("invalid"))
		defer reconcile(t, node, "new", giveUpOnInvalidSpec)()
		c.Advance(7 * time.Second)
		instances := controllerPath.Child("instances")
		for field, want := range map[string]string{"failing": "0", "oldest": "0", "stuck.entries": "{}", "stuck.map": "false"} {
			item, _ := node.Tree().Get(slices.Concat(instances, tree.Path{"new", "backlog"}, strings.Split(field, ".")))
			if got := item.Value().String(); got != want {
				t.Errorf("an old node reads %s as %s, want %s", field, got, want)
			}
		}

		since := time.Now().Add(-time.Minute).UnixMilli()
		entries := map[string]any{"digest": map[string]any{"since": since, "hung": false}}
		scenarios.MustApply(t, node, cluster.Put(instances.Child("old"), map[string]any{"count": 4, "backlog": map[string]any{
			"waiting": 0, "failing": 1, "oldest": since, "stuck": map[string]any{"collection": "tenants.*.apps", "map": false, "entries": entries},
		}}))
		expectMetric(t, node, "failing_entries", 1, 1)
		expectMetric(t, node, "given_up_entries", 2, 2)
		expectMetric(t, node, "oldest_age_seconds", 60, 61)
		in := recipe.NewInspector(node, nil)
		stuck, givenUp := in.StuckEntries(controllerPath), in.GivenUpEntries(controllerPath)
		if len(stuck) != 1 || stuck[0].Instance != "old" || len(givenUp) != 2 || givenUp[0].Key == "" {
			t.Errorf("the stuck entries are %v, and the given-up ones %v", stuck, givenUp)
		}
	})
}
