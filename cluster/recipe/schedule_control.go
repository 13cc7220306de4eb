package recipe

import (
	"context"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// Pause stops all instances from starting scheduled firings until [Schedule.Resume], and blocks until that is
// committed. A running firing continues, but is not repeated during the pause. A schedule can be paused before
// its first Run, and pausing it again is no error.
//
// The error is [cluster.ErrWrongKind] if the path holds other data, or that of [cluster.Node.Apply].
func (s *Schedule) Pause(ctx context.Context) error {
	return wrap("pause", s.path, s.mark(ctx, s.paused))
}

// Resume ends a pause, and blocks until that is committed. The times that have passed meanwhile follow
// [ScheduleConfig.Missed]. Resume does nothing if the schedule is not paused. Its errors are those of [Schedule.Pause].
func (s *Schedule) Resume(ctx context.Context) error {
	_, err := s.node.Apply(ctx, cluster.Delete(s.paused), cluster.Consume(s.recipe))
	return wrap("resume", s.path, err)
}

// RunNow requests one extra firing, even of a paused schedule. It blocks until the request is committed, and does
// not wait for the firing. An instance starts it as soon as no other firing is running; see [Firing.Manual].
// Requests that are made before it starts share that firing. The scheduled times do not change.
// The errors are those of [Schedule.Pause].
func (s *Schedule) RunNow(ctx context.Context) error {
	return wrap("run now", s.path, s.mark(ctx, s.requested))
}

// mark stores the current time at path. It also creates an empty status if there is none, by which
// a cluster without declarations recognizes the schedule.
func (s *Schedule) mark(ctx context.Context, path tree.Path) error {
	_, err := s.node.Apply(ctx, cluster.Set(s.status, map[string]any{}), cluster.Put(path, time.Now().UnixMilli()), cluster.Consume(s.recipe))
	return err
}
