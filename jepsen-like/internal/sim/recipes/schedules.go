package recipes

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/jepsen-like/internal/sim/ownership"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

const (
	firingInterval = 400 * time.Millisecond
	// scheduleAge is how long the clients use one set of schedules. A clock that jumps ahead
	// leaves a schedule with RunAll idle for hours.
	scheduleAge = 8 * time.Second

	firesInOrder = "a schedule fires each time in order, and never early"
	firesOnce    = "a firing's writes are committed exactly once"
)

// Schedules is the workload of recipe.Schedule, with the rules RunLatest and RunAll. Every fifth
// time fails or panics, and the others commit an increment of their own mark. Instances stop
// gracefully or stall at any moment. In half of the schedules, each instance has one of three timetables.
type Schedules struct {
	ownership.Checker
	firings struct {
		sync.Mutex
		// of has each schedule's firings, in order.
		of map[scheduleID][]*firing
		// generation is the newest one in use.
		generation int
	}
}

type scheduleID struct {
	generation int
	missed     recipe.Missed
	// deploys is set if the instances have different timetables.
	deploys bool
}

func (id scheduleID) String() string {
	return fmt.Sprintf("schedule-%d-%d-%t", id.generation, id.missed, id.deploys)
}

// firing is one attempt. committed is set if its Commit has succeeded.
type firing struct {
	at        time.Time
	attempt   int
	committed bool
}

func (f *firing) fails() bool { return f.at.UnixMilli()/firingInterval.Milliseconds()%5 == 0 }

// isFinishedBy reports whether f's time must be finished once last has started, which is f or a later firing.
func (f *firing) isFinishedBy(last *firing) bool { return f.committed || !f.at.Equal(last.at) }

func (f *firing) mark(id scheduleID) tree.Path {
	return tree.Path{"fired", id.String(), fmt.Sprint(f.at.UnixMilli())}
}

func (f *firing) String() string {
	return fmt.Sprintf("attempt %d for %s", f.attempt, f.at.Format("15:04:05.000"))
}

// NewSchedules returns the workload of recipe.Schedule.
func NewSchedules() *Schedules {
	s := new(Schedules)
	s.firings.of = map[scheduleID][]*firing{}
	return s
}

// Step implements world.Workload.
func (s *Schedules) Step(c *world.Client, n world.Node) {
	id := scheduleID{int(c.Clock() / scheduleAge), []recipe.Missed{recipe.RunLatest, recipe.RunAll}[c.Pick("missed", 2)], c.Pick("schedule", 2) == 0}
	s.firings.Lock()
	s.firings.generation = max(s.firings.generation, id.generation)
	s.firings.Unlock()
	live(c, n, s.serve(n, id))
	s.TryFormer(c, n, id.String())
}

func newSchedule(by recipe.Node, id scheduleID, when recipe.Timetable) (*recipe.Schedule, error) {
	return recipe.NewSchedule(by, tree.Path{"schedules", id.String()}, recipe.ScheduleConfig{
		When: when, Missed: id.missed, TTL: ownership.TTL, Failed: func(time.Time, error) {},
		Attempts: math.MaxInt32, // every time must commit, however many faults it meets; checkAttempts tests the limit
	})
}

// serve returns an instance of a schedule. A few of its firings outlast a lease.
func (s *Schedules) serve(n world.Node, id scheduleID) runner {
	return func(ctx context.Context, c *world.Client, by recipe.Node) error {
		interval := firingInterval
		if id.deploys {
			interval *= time.Duration(1 + c.Random.IntN(3))
		}
		schedule, err := newSchedule(by, id, recipe.Every(interval))
		if err != nil {
			return err
		}
		return schedule.Run(ctx, func(ctx context.Context, f recipe.Firing) error {
			h := s.Grant(c, n, &ownership.Hold{Resource: id.String(), Token: f.Token(), Condition: f.Condition(), Ctx: ctx})
			started := s.start(c, id, f)
			if !c.Recovered {
				s.Own(c, n, h, c.UpTo([]time.Duration{20 * time.Millisecond, firingInterval, 2 * ownership.TTL}[max(0, c.Random.IntN(6)-3)]))
			}
			switch {
			case ctx.Err() != nil:
				return ctx.Err()
			case started.fails() && c.Random.IntN(2) == 0:
				panic(errInjected)
			case started.fails():
				return errInjected
			}
			err := f.Commit(ctx, cluster.Add(started.mark(id), 1))
			s.firings.Lock()
			defer s.firings.Unlock()
			started.committed = err == nil
			return err
		})
	}
}

// start records a firing, and compares it with the previous one.
func (s *Schedules) start(c *world.Client, id scheduleID, f recipe.Firing) *firing {
	s.firings.Lock()
	defer s.firings.Unlock()
	next, earlier := &firing{at: f.Time(), attempt: f.Attempt()}, s.firings.of[id]
	s.firings.of[id] = append(earlier, next)
	if next.attempt < 1 || !next.at.Equal(next.at.Truncate(firingInterval)) || c.HasTrueClocks() && time.Now().Before(next.at) {
		c.Violate(firesInOrder, "%v started %v at %v; want a multiple of %v that has been reached", id, next, time.Now().Format("15:04:05.000"), firingInterval)
	}
	if len(earlier) == 0 {
		return next
	}
	last := earlier[len(earlier)-1]
	repeated := slices.ContainsFunc(earlier, func(f *firing) bool { return f.at.Equal(next.at) && f.isFinishedBy(last) })
	switch {
	case repeated:
		c.Violate(firesInOrder, "%v started %v after %v, although that time has finished", id, next, last)
	case id.missed == recipe.RunLatest && !c.HasTrueClocks() && last.at.Sub(next.at) > time.Minute:
		// A clock that was ahead has skipped this time.
	case next.at.Before(last.at), next.at.Equal(last.at) && next.attempt <= last.attempt:
		c.Violate(firesInOrder, "%v started %v after %v; want a later one", id, next, last)
	case id.missed == recipe.RunAll && !id.deploys && next.at.Sub(last.at) > firingInterval:
		c.Violate(firesInOrder, "%v started %v after %v; want no gap under RunAll", id, next, last)
	}
	return next
}

// ReadBack requires that the last schedules catch up on the node.
func (s *Schedules) ReadBack(c *world.Client, n world.Node) {
	generation := s.firings.generation
	if !c.HasTrueClocks() {
		generation++
	}
	for _, missed := range []recipe.Missed{recipe.RunLatest, recipe.RunAll} {
		id, now := scheduleID{generation: generation, missed: missed}, time.Now()
		i := launch(c, n, s.serve(n, id))
		if !world.Eventually(5*ownership.TTL, func() bool {
			s.firings.Lock()
			defer s.firings.Unlock()
			return slices.ContainsFunc(s.firings.of[id], func(f *firing) bool { return f.at.After(now) })
		}) {
			c.Violate("a running schedule fires", "%v fired no current time on %s within %v; want one every %v", id, c.Home, 5*ownership.TTL, firingInterval)
		}
		i.stop()
	}
	if c.IsLast() {
		var rules sync.WaitGroup
		for missed, want := range [][]int{recipe.RunLatest: {0, 1, 3, 4}, recipe.RunAll: {0, 1, 2, 3, 4}, recipe.RunNone: {0, 1, 4}} {
			own := c.Fork()
			rules.Go(func() { checkOutage(own, n, scheduleID{generation: -1, missed: recipe.Missed(missed)}, want) })
			rules.Go(func() { checkDeploy(own, n, scheduleID{-1, recipe.Missed(missed), true}) })
		}
		own := c.Fork()
		rules.Go(func() { checkAttempts(own, n) })
		rules.Wait()
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	s.ReadEnd(ctx, c, n)
}

// timeList is a recipe.Timetable of ascending times.
type timeList []time.Time

func (l timeList) Next(t time.Time) time.Time {
	if i := slices.IndexFunc(l, t.Before); i >= 0 {
		return l[i]
	}
	return time.Time{}
}

// checkOutage runs a schedule of five times, which all fail, on two instances. The third and fourth
// time fall into an outage of over 5 s. want has the positions of the times that must fire.
func checkOutage(c *world.Client, n world.Node, id scheduleID, want []int) {
	var times timeList
	for _, offset := range []time.Duration{300, 600, 1100, 1300, 6900} {
		times = append(times, time.Now().Add(offset*time.Millisecond))
	}
	fired := make(chan int, 100)
	serve := func(ctx context.Context, _ *world.Client, by recipe.Node) error {
		schedule, err := newSchedule(by, id, times)
		if err != nil {
			return err
		}
		return schedule.Run(ctx, func(_ context.Context, f recipe.Firing) error {
			if len(fired) < cap(fired) {
				fired <- slices.IndexFunc(times, f.Time().Equal)
			}
			return errInjected
		})
	}
	for _, outage := range []time.Duration{0, 5500 * time.Millisecond} {
		time.Sleep(outage)
		first, second := launch(c, n, serve), launch(c, n, serve)
		time.Sleep(900 * time.Millisecond)
		first.stop()
		second.stop()
	}
	var got []int
	for len(fired) > 0 {
		got = append(got, <-fired)
	}
	if !slices.Equal(got, want) {
		c.Violate("missed times follow the schedule's rule, and a failure is not retried", "%v fired the times %v; want %v", id, got, want)
	}
	if schedule, err := newSchedule(n.Recipes(), id, times); err == nil {
		status, err := schedule.Status()
		if err != nil || !status.Last.Time.Equal(times[4]) || status.Last.Error != errInjected.Error() || !status.Next.IsZero() {
			c.Violate("Status shows the last result and the next time", "%v has %+v (error: %v); want the failure at %v and no next time", id, status, err, times[4])
		}
	}
}

// Check requires that a time is committed once before its schedule moves on.
func (s *Schedules) Check() (findings []string, done int) {
	if findings, done = s.Checker.Check(); s.End == nil {
		return findings, done
	}
	for id, firings := range s.firings.of {
		for _, f := range firings {
			mark, _ := s.End.Get(f.mark(id))
			finished := !f.fails() && f.isFinishedBy(firings[len(firings)-1])
			if made := mark.Value().Int(); made > 1 || finished && made == 0 {
				findings = append(findings, world.Violation(firesOnce, "%v of %v was committed %d times; want once", f, id, made))
			}
		}
	}
	slices.Sort(findings)
	return findings, done
}
