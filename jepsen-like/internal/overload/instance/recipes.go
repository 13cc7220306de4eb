package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// instance is one of n processes that use the same recipes at the same time. The constructors of the
// recipes fail only for invalid arguments.
type instance struct {
	node *cluster.Node
	root tree.Path
	name string
	n    int
}

// useRecipes uses each recipe at a fixed path below root, so that a later instance meets what an earlier one
// has left. The integers "count" and "inside" and the queue with its tasks must exist.
func useRecipes(ctx context.Context, node *cluster.Node, root tree.Path, n int) error {
	in := instance{node, root, rand.Text(), n}
	for _, step := range []struct {
		name string
		use  func(ctx context.Context, at tree.Path) error
	}{
		{"mutex", in.mutex}, {"rwmutex", in.rwMutex}, {"semaphore", in.semaphore}, {"election", in.election},
		{"members", in.members}, {"partitions", in.partitions}, {"schedule", in.schedule}, {"reaction", in.reaction},
		{"ids", in.ids}, {"count", in.counter}, {"queue", in.queue},
	} {
		err := in.meet(ctx)
		if err == nil {
			err = step.use(ctx, root.Child(step.name))
		}
		if err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	return nil
}

// meet waits for the other instances.
func (in instance) meet(ctx context.Context) error {
	barrier, _ := recipe.NewBarrier(in.node, in.root.Child("barrier"), in.n, 0)
	return barrier.Wait(ctx)
}

// exclude takes a lock several times, and checks that no other instance holds it meanwhile.
func (in instance) exclude(ctx context.Context, lock func(context.Context) (*recipe.Held, error)) error {
	inside := in.root.Child("inside")
	for range 10 {
		held, err := lock(ctx)
		if err != nil {
			return err
		}
		entered, err := in.node.Apply(ctx, cluster.Add(inside, 1).If(held.Condition()))
		if err != nil {
			return err
		}
		if holders := entered.Value(0).Int(); holders != 1 {
			return fmt.Errorf("the lock has %d holders", holders)
		}
		_, err = in.node.Apply(ctx, cluster.Add(inside, -1).If(held.Condition()))
		if err := errors.Join(err, held.Unlock(ctx)); err != nil {
			return err
		}
	}
	return nil
}

func (in instance) mutex(ctx context.Context, at tree.Path) error {
	mutex, _ := recipe.NewMutex(in.node, at, 0)
	return in.exclude(ctx, mutex.Lock)
}

func (in instance) rwMutex(ctx context.Context, at tree.Path) error {
	mutex, _ := recipe.NewRWMutex(in.node, at, 0)
	held, err := mutex.RLock(ctx)
	if err != nil {
		return err
	}
	if err := errors.Join(in.meet(ctx), held.Unlock(ctx)); err != nil {
		return err
	}
	return in.exclude(ctx, mutex.Lock)
}

func (in instance) semaphore(ctx context.Context, at tree.Path) error {
	semaphore, _ := recipe.NewSemaphore(in.node, at, 1, 0)
	return in.exclude(ctx, semaphore.Acquire)
}

func (in instance) election(ctx context.Context, at tree.Path) error {
	election, _ := recipe.NewElection(in.node, at, 0)
	leadership, err := election.Campaign(ctx, map[string]any{"host": in.name, "port": 80})
	if err != nil {
		return err
	}
	leader, _, err := election.Leader(ctx)
	if err == nil && leader.Token != leadership.Token() {
		err = fmt.Errorf("the leader has token %d; want %d", leader.Token, leadership.Token())
	}
	return errors.Join(err, leadership.Resign(ctx))
}

func (in instance) members(ctx context.Context, at tree.Path) error {
	members, _ := recipe.NewMembers(in.node, at, 0)
	own, err := members.Join(ctx, in.name, "starting")
	if err != nil {
		return err
	}
	if err := errors.Join(own.Update(ctx, map[string]any{"state": "running"}), in.meet(ctx)); err != nil {
		return err
	}
	listed, err := members.List(ctx)
	if err == nil && len(listed) != in.n {
		err = fmt.Errorf("%d members are listed; want %d", len(listed), in.n)
	}
	return errors.Join(err, in.meet(ctx), own.Leave(ctx))
}

// runUntil calls run, which must continue until its context is canceled. It cancels that context once
// done has returned true in every instance.
func (in instance) runUntil(ctx context.Context, done func() bool, run func(ctx context.Context, fail func(error)) error) error {
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		stop(run(running, stop))
	}()
	for !done() && pause(running) {
	}
	if running.Err() == nil {
		stop(cmp.Or(in.meet(running), errDone))
	}
	<-ended
	if err := context.Cause(running); err != errDone {
		return err
	}
	return nil
}

func (in instance) partitions(ctx context.Context, at tree.Path) error {
	const each = 4
	var owned atomic.Int64
	return in.runUntil(ctx, func() bool { return owned.Load() == each }, func(ctx context.Context, fail func(error)) error {
		shards, _ := recipe.NewPartitions(in.node, at, recipe.PartitionsConfig{
			Count: each * in.n, Grace: -1, Data: "10.0.0.1:80", Failed: func(_ int, err error) { fail(err) },
		})
		return shards.Run(ctx, in.name, func(ctx context.Context, _ recipe.Partition) error {
			owned.Add(1)
			defer owned.Add(-1)
			<-ctx.Done()
			return nil
		})
	})
}

// schedule waits until the instances together have committed three firings.
func (in instance) schedule(ctx context.Context, at tree.Path) error {
	count := func() int64 {
		item, _ := in.node.Tree().Get(in.root.Child("count"))
		return item.Value().Int()
	}
	first := count()
	return in.runUntil(ctx, func() bool { return count() >= first+3 }, func(ctx context.Context, fail func(error)) error {
		job, _ := recipe.NewSchedule(in.node, at, recipe.ScheduleConfig{When: recipe.Every(time.Second), Failed: func(_ time.Time, err error) { fail(err) }})
		return job.Run(ctx, func(ctx context.Context, f recipe.Firing) error {
			// A commit gets room beyond the limit only if it has no operations of the caller.
			if _, err := in.node.Apply(ctx, cluster.Add(in.root.Child("count"), 1)); err != nil {
				return err
			}
			return f.Commit(ctx)
		})
	})
}

// reaction makes a change, and runs the reaction until this instance has handled a change. The others
// take over in turn.
func (in instance) reaction(ctx context.Context, at tree.Path) error {
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	watched := in.root.Child("count")
	reaction, _ := recipe.NewReaction(in.node, at, tree.Subtree(watched), recipe.ReactionConfig{Failed: func(_ recipe.Change, err error) { stop(err) }})
	var handled atomic.Int64
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		stop(reaction.OnLeader(running, func(context.Context, recipe.Change) error { handled.Add(1); return nil }))
	}()
	// The second change is handled only after the cursor of the first is stored.
	for handled.Load() < 2 && pause(running) {
		if err := in.counter(ctx, watched); err != nil {
			stop(err)
		}
	}
	stop(errDone)
	<-ended
	if err := context.Cause(running); err != errDone {
		return err
	}
	return nil
}

func (in instance) ids(ctx context.Context, at tree.Path) error {
	ids, _ := recipe.NewIDs(in.node, at, 2)
	for range 5 {
		id, err := ids.Next(ctx)
		if err != nil {
			return err
		}
		fmt.Println(id)
	}
	return nil
}

func (in instance) counter(ctx context.Context, at tree.Path) error {
	counter, _ := recipe.NewCounter(in.node, at)
	_, err := counter.Add(ctx, 1)
	return err
}

// queue acknowledges one task, and fails two, which later instances find delayed or dead.
func (in instance) queue(ctx context.Context, at tree.Path) error {
	queue, _ := recipe.NewQueue(in.node, at, queueConfig)
	for i := range 3 {
		task, err := queue.Take(ctx)
		if err != nil {
			return err
		}
		if err = task.Extend(ctx); i == 0 {
			err = errors.Join(err, task.Ack(ctx))
		} else {
			err = errors.Join(err, task.Fail(ctx, errors.New("the mail server is down")))
		}
		if err != nil {
			return err
		}
	}
	return nil
}
