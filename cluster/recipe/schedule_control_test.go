package recipe_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

func TestPausedScheduleFollowsItsRuleOnResume(t *testing.T) {
	for missed, want := range map[recipe.Missed][]string{
		recipe.RunLatest: {"00:30", "00:40"},
		recipe.RunAll:    {"00:20", "00:30", "00:40"},
		recipe.RunNone:   {"00:40"},
	} {
		onBoth(t, 1, func(t *testing.T, c *testCluster) {
			var r recorder
			operator, cfg := must(recipe.ScheduleAt(c.Node("a"), jobPath))(t), recipe.ScheduleConfig{When: fine, Missed: missed}
			stop := runSchedule(t, c.Node("a"), cfg, func(ctx context.Context, f recipe.Firing) error {
				time.Sleep(2 * time.Second)
				return r.fired(ctx, f)
			})
			until(c, 11*time.Second)
			must(0, errors.Join(operator.Pause(t.Context()), operator.Pause(t.Context())))(t)
			if status := must(operator.Status())(t); !status.Paused || !status.Running || status.Attempts != 1 {
				t.Errorf("during the firing, the status is %+v", status)
			}
			until(c, 23*time.Second)
			_ = stop()
			runSchedule(t, c.Node("a"), cfg, r.fired)
			until(c, 37*time.Second)
			r.want(t, "00:10")
			must(0, errors.Join(operator.Resume(t.Context()), operator.Resume(t.Context())))(t)
			until(c, 42*time.Second)
			r.want(t, want...)
			status := must(recipe.ScheduleStatusIn(c.Node("a").Tree(), jobPath))(t)
			if status.Paused || status.Running || minuteOf(status.Next) != "00:50" || minuteOf(status.Last.Time) != "00:40" {
				t.Errorf("the status is %+v", status)
			}
		})
	}
}

func TestRunNowAddsOneFiring(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		var r recorder
		ctx, operator := t.Context(), must(recipe.ScheduleAt(c.Node("a"), jobPath))(t)
		until(c, 3*time.Second)
		must(0, errors.Join(operator.Pause(ctx), operator.RunNow(ctx), operator.RunNow(ctx)))(t)
		if status := must(operator.Status())(t); !status.Requested || !status.Paused {
			t.Errorf("before the first Run, the status is %+v", status)
		}
		fire := func(ctx context.Context, f recipe.Firing) error {
			r.note("%s %t %d", minuteOf(f.Time()), f.Manual(), f.Attempt())
			time.Sleep(2 * time.Second)
			return ctx.Err()
		}
		cfg := recipe.ScheduleConfig{When: fine, Attempts: 1}
		stop := runSchedule(t, c.Node("a"), cfg, fire)
		until(c, 4*time.Second)
		_ = stop()
		// An instance of an earlier release would start the firing at Next if the status had attempts.
		if status := must(operator.Status())(t); !status.Requested || status.Attempts != 0 {
			t.Errorf("after the interruption, the status is %+v", status)
		}
		runSchedule(t, c.Node("a"), cfg, fire)
		runSchedule(t, c.Node("a"), cfg, fire)
		until(c, 8*time.Second)
		r.want(t, "00:03 true 1", "00:03 true 2")
		must(0, errors.Join(operator.RunNow(ctx), operator.Resume(ctx)))(t)
		until(c, 9*time.Second)
		must(0, operator.RunNow(ctx))(t)
		until(c, 17*time.Second)
		r.want(t, "00:08 true 1", "00:10 true 1", "00:10 false 1")
		if status := must(operator.Status())(t); status.Requested || status.Last.Manual || minuteOf(status.Next) != "00:20" {
			t.Errorf("the status is %+v", status)
		}
	})
}

func TestScheduleControlsRejectInvalidUse(t *testing.T) {
	onMembers(t, 1, func(t *testing.T, c *testCluster) {
		var r recorder
		ctx, node := t.Context(), c.Node("a")
		operator := must(recipe.ScheduleAt(node, jobPath))(t)
		_, noPath := recipe.ScheduleAt(node, nil)
		invalid := []error{noPath, operator.Run(ctx, r.fired)}
		for _, cfg := range []recipe.ScheduleConfig{
			{When: fine, Attempts: -1}, {When: recipe.Daily(24, 0, time.UTC)}, {When: recipe.Daily(0, -1, time.UTC)}, {When: recipe.Daily(0, 0, nil)},
			{When: timetableFunc(nil)},
		} {
			_, err := recipe.NewSchedule(node, jobPath, cfg)
			invalid = append(invalid, err)
		}
		for i, err := range invalid {
			if !errors.Is(err, cluster.ErrInvalid) {
				t.Errorf("case %d: %v", i, err)
			}
		}
		if err := operator.Resume(ctx); err != nil || children(node, tree.Path{"jobs"}) != 0 {
			t.Errorf("Resume of a missing schedule has created it, or failed: %v", err)
		}
		for _, other := range []any{1, map[string]any{"paused": true}, map[string]any{"status": "active"}} {
			must(node.Put(ctx, jobPath, other))(t)
			for _, err := range []error{operator.Pause(ctx), operator.Resume(ctx), operator.RunNow(ctx)} {
				if !errors.Is(err, cluster.ErrWrongKind) {
					t.Errorf("at %v: %v", other, err)
				}
			}
		}
	})
}
