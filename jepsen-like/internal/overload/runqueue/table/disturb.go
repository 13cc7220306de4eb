package table

import (
	"context"
	"errors"
	"time"

	"example.com/gstate/jepsen-like/internal/overload/runqueue"
	"example.com/gstate/jepsen-like/internal/run/wait"
)

// MinTime is the shortest load in which every disturbance happens and its outage can exceed its limit.
const MinTime = 25 * time.Second

// failureDelay is how long the load lasts before a leader fails.
const failureDelay = 10 * time.Second

// disturbance stops or kills instances, which are ordered by rank, until ctx is done at the latest.
type disturbance func(ctx context.Context, instances []*instance) error

func killLeader(ctx context.Context, instances []*instance) error {
	wait.For(ctx, failureDelay)
	instances[0].removed = runqueue.Now()
	return instances[0].command.Process.Kill()
}

func freezeLeader(ctx context.Context, instances []*instance) error {
	wait.For(ctx, failureDelay)
	return freeze(instances[0])
}

// freeze stops an instance for the rest of the run. Its connections stay open.
func freeze(in *instance) error {
	in.removed = runqueue.Now()
	return setStopped(in.command.Process, true)
}

// stallLeader stops the leader for 0.6 s every 20 s.
func stallLeader(ctx context.Context, instances []*instance) (err error) {
	for next := 2 * time.Second; err == nil && wait.For(ctx, next); next = 20 * time.Second {
		err = pause(ctx, 600*time.Millisecond, instances[0])
	}
	return err
}

// stopFollowerThenLeader tests that a pause does not slow the next failover, which needs the follower that was paused.
func stopFollowerThenLeader(ctx context.Context, instances []*instance) error {
	err := pause(ctx, 5*time.Second, instances[1])
	wait.For(ctx, time.Second)
	return errors.Join(err, freeze(instances[0]))
}

// throttle emulates a CPU quota that is used up after a quarter of each period of 100 ms.
func throttle(ctx context.Context, instances []*instance) (err error) {
	for err == nil && wait.For(ctx, 25*time.Millisecond) {
		err = pause(ctx, 75*time.Millisecond, instances...)
	}
	return err
}

// pause stops instances for d, or until ctx is done.
func pause(ctx context.Context, d time.Duration, instances ...*instance) (err error) {
	for _, in := range instances {
		err = errors.Join(err, setStopped(in.command.Process, true))
	}
	wait.For(ctx, d)
	for _, in := range instances {
		err = errors.Join(err, setStopped(in.command.Process, false))
	}
	return err
}
