package recipes

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/jepsen-like/internal/sim/ownership"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// checkDeploy starts an instance with a finer timetable beside one with a coarser timetable, stops it,
// and starts it again. Its times must fire only while it runs, and the shared times must fire once.
func checkDeploy(c *world.Client, n world.Node, id scheduleID) {
	const unit = 500 * time.Millisecond
	begin := time.Now()
	var fine timeList
	for i := range 9 {
		fine = append(fine, begin.Add(time.Duration(i+1)*unit))
	}
	fired := make(chan int, 100)
	deploy := func(times timeList) *instance {
		return launch(c, n, func(ctx context.Context, _ *world.Client, by recipe.Node) error {
			schedule, err := newSchedule(by, id, times)
			if err != nil {
				return err
			}
			return schedule.Run(ctx, func(_ context.Context, f recipe.Firing) error {
				if len(fired) < cap(fired) {
					fired <- slices.IndexFunc(fine, f.Time().Equal)
				}
				return nil
			})
		})
	}
	after := func(i int) { time.Sleep(time.Until(fine[i].Add(unit * 4 / 5))) }
	old := deploy(timeList{fine[3], fine[8]})
	after(1)
	canary := deploy(fine)
	after(3)
	canary.stop()
	old.stop()
	old = deploy(timeList{fine[3], fine[8]})
	after(6)
	canary = deploy(fine)
	old.stop()
	after(8)
	canary.stop()
	var got []int
	for len(fired) > 0 {
		got = append(got, <-fired)
	}
	if want := []int{2, 3, 7, 8}; !slices.Equal(got, want) {
		c.Violate("a timetable applies from its deploy", "%v fired the times %v; want %v", id, got, want)
	}
}

// checkAttempts interrupts one firing by more graceful stops than it has attempts, and then ends the
// goroutine of every instance that starts it.
func checkAttempts(c *world.Client, n world.Node) {
	const stops, attempts = 3, 2
	var started atomic.Int64
	var failed atomic.Bool
	cfg := recipe.ScheduleConfig{
		When: timeList{time.Now().Add(300 * time.Millisecond)}, TTL: ownership.TTL, Attempts: attempts,
		Failed: func(_ time.Time, err error) { failed.Store(errors.Is(err, recipe.ErrFiringCrashed)) },
	}
	for i := int64(0); i < stops+2*attempts && !failed.Load(); i++ {
		running := launch(c, n, func(ctx context.Context, _ *world.Client, by recipe.Node) error {
			schedule, err := recipe.NewSchedule(by, tree.Path{"schedules", "attempts"}, cfg)
			if err != nil {
				return err
			}
			return schedule.Run(ctx, func(ctx context.Context, _ recipe.Firing) error {
				if started.Add(1) > stops {
					runtime.Goexit()
				}
				<-ctx.Done()
				return ctx.Err()
			})
		})
		world.Eventually(2*ownership.TTL, func() bool { return started.Load() > i || failed.Load() })
		if started.Load() > stops {
			running.wait(ownership.TTL / 2) // the instance must end before its context does
		}
		running.stop()
	}
	if !failed.Load() || started.Load() != stops+attempts {
		c.Violate("crashes use the attempts of a firing, and graceful stops do not",
			"the firing started %d times (recorded as failed: %t); want %d stops and %d crashes, then a failure", started.Load(), failed.Load(), stops, attempts)
	}
}
