package recipes

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/jepsen-like/internal/sim/ownership"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/jepsen-like/overlay/skew"
	"example.com/gstate/tree"
)

const (
	taskDeliveries = 4
	// The backoff doubles once, and is then limited.
	taskBackoff, taskMaxBackoff = 200 * time.Millisecond, 500 * time.Millisecond
	// taskDelayMax is the longest delay of a task.
	taskDelayMax = 2 * time.Second
	// indexedTasks is enough for a node to keep and update a queue's index. That of a small queue is rebuilt for each use.
	indexedTasks = 64

	neverEarly  = "a delayed task is never early, and delays no other"
	tasksFinish = "a task is delivered until it is acknowledged once or becomes a dead letter"
)

// Tasks is the workload of recipe.Queue. Clients put tasks, half of them delayed, and take them.
// They acknowledge, fail, extend or abandon what they take. Some steps run recipe.Jobs instead, or intervene.
type Tasks struct {
	ownership.Checker
	jobs jobs
	puts struct {
		sync.Mutex
		all []*task
		// deleted counts the tasks that an operator has deleted. inDoubt bounds those of writes with an unknown outcome.
		deleted, inDoubt int
	}
}

// task is a task that may have been put. Its value is its number.
type task struct {
	number int
	due    time.Time
	// put and acked are set once those calls have succeeded.
	put, acked bool
	// retried and deletable are set before an operator may retry or delete the task.
	retried, deletable bool
	// deliveries is that of the last delivery.
	deliveries int
}

// mark returns the path of a counter that the write named call increments.
func (t *task) mark(call string) tree.Path { return tree.Path{call, fmt.Sprint(t.number)} }

// queueOn returns the queue. A wrong clock could delay a retry by hours, so such runs have no backoff.
func queueOn(c *world.Client, n world.Node) *recipe.Queue {
	cfg := recipe.QueueConfig{TTL: ownership.TTL, Deliveries: taskDeliveries}
	if c.HasTrueClocks() || c.Recovered {
		cfg.Backoff, cfg.MaxBackoff = taskBackoff, taskMaxBackoff
	}
	queue, err := recipe.NewQueue(n.Recipes(), tasksPath, cfg)
	if err != nil {
		panic(err) // the arguments are constant
	}
	return queue
}

// Step implements world.Workload.
func (q *Tasks) Step(c *world.Client, n world.Node) {
	if c.Choose("jobs", 1, 7) == 0 {
		q.jobs.step(c, n, &q.Checker)
		return
	}
	ctx, cancel := c.Timeout()
	defer cancel()
	var err error
	if _, paused := n.Tree().Get(tasksPath.Child("paused")); paused && c.Random.IntN(2) == 0 {
		err = queueOn(c, n).Resume(ctx) // the operator's call may have failed
	} else if c.Choose("intervene", 1, 9) == 0 {
		err = q.intervene(ctx, c)
	} else if c.Choose("put", 2, 3) == 0 {
		_, err = q.put(ctx, c, n, time.Duration(c.Pick("delay", 2))*c.UpTo(taskDelayMax))
		time.Sleep(c.UpTo(500 * time.Millisecond))
	} else if d, failed := q.take(ctx, c, n); failed == nil {
		err = q.work(c, n, d)
	} else {
		err = failed
	}
	if err != nil && !world.Expected(err) && !errors.Is(err, recipe.ErrLost) {
		c.Find("a call of the queue failed unexpectedly: %v", err)
	}
}

func (q *Tasks) put(ctx context.Context, c *world.Client, n world.Node, delay time.Duration) (*task, error) {
	q.puts.Lock()
	t := &task{number: len(q.puts.all), due: skew.SystemNow().Round(0).Add(delay)}
	q.puts.all = append(q.puts.all, t)
	q.puts.Unlock()
	_, err := queueOn(c, n).PutAt(ctx, t.due, t.number, cluster.Add(t.mark("put"), 1))
	t.put = err == nil
	return t, err
}

// takenTask is a task that a client has taken.
type takenTask struct {
	*recipe.Task
	of   *task
	hold *ownership.Hold
}

// take takes a task, and compares the delivery with the earlier ones.
func (q *Tasks) take(ctx context.Context, c *world.Client, n world.Node) (takenTask, error) {
	taken, err := queueOn(c, n).Take(ctx)
	if err != nil {
		return takenTask{}, err
	}
	q.puts.Lock()
	defer q.puts.Unlock()
	number := -1
	if err := taken.Decode(&number); err != nil || number < 0 || number >= len(q.puts.all) {
		return takenTask{}, fmt.Errorf("a task has the value %v, which was not put (error: %v)", taken.Value(), err)
	}
	t := q.puts.all[number]
	h := q.Grant(c, n, &ownership.Hold{Resource: fmt.Sprint("task ", number), Token: taken.Token(), Condition: taken.Condition(), Ctx: taken.Context()})
	if early := time.Until(t.due); early > 0 && c.HasTrueClocks() && !t.retried {
		c.Violate(neverEarly, "task %d was taken %v before its time; want it to wait", number, early)
	}
	if h.Ended() {
		return takenTask{taken, t, h}, nil // later deliveries may have overtaken this one
	}
	if t.acked || taken.Deliveries() <= t.deliveries && !t.retried || taken.Deliveries() > taskDeliveries {
		c.Violate(tasksFinish, "task %d has delivery %d after delivery %d (acknowledged: %v); want increasing ones up to %d, and none after that",
			number, taken.Deliveries(), t.deliveries, t.acked, taskDeliveries)
	}
	t.deliveries = taken.Deliveries()
	return takenTask{taken, t, h}, nil
}

// work finishes a delivery, sometimes only after its lease has expired.
func (q *Tasks) work(c *world.Client, n world.Node, d takenTask) error {
	switch c.Choose("work", 1, 1, 6) {
	case 0:
		time.Sleep(ownership.TTL + c.UpTo(ownership.TTL))
	case 1:
		for range 3 {
			time.Sleep(ownership.TTL / 2)
			ctx, cancel := context.WithTimeout(context.Background(), ownership.TTL)
			_ = d.Extend(ctx) // the write below shows whether the lease and its context agree
			cancel()
		}
	}
	q.Try(c, n, d.hold)
	ctx, cancel := c.Timeout()
	defer cancel()
	if c.Choose("fail", 1, 2) == 0 {
		return d.Fail(ctx, errInjected)
	}
	return q.ack(ctx, d)
}

func (q *Tasks) ack(ctx context.Context, d takenTask) error {
	err := d.Ack(ctx, cluster.Add(d.of.mark("acked"), 1))
	q.puts.Lock()
	defer q.puts.Unlock()
	d.of.acked = d.of.acked || err == nil
	return err
}

// ReadBack drains the queue, and then follows one task through its whole life.
func (q *Tasks) ReadBack(c *world.Client, n world.Node) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	if c.Home == c.Peers[0].ID {
		time.Sleep(taskDelayMax)
	}
	if err := errors.Join(queueOn(c, n).Resume(ctx), q.drain(ctx, c, n)); err != nil {
		c.Violate(tasksFinish, "draining the queue on %s failed: %v; want no error without faults", c.Home, err)
	} else if err := q.follow(ctx, c, n); err != nil {
		c.Violate(tasksFinish, "a task on %s did not complete: %v; want no error without faults", c.Home, err)
	}
	if c.IsLast() {
		q.jobs.readBack(ctx, c, n, &q.Checker)
		if err := abandonSequence(ctx, n); err != nil {
			c.Violate("a sequence continues when its claim expires", "on %s, %v; want the abandoned task again", c.Home, err)
		}
	}
	q.ReadEnd(ctx, c, n)
}

// drain acknowledges all tasks, including the dead letters.
func (q *Tasks) drain(ctx context.Context, c *world.Client, n world.Node) error {
	for range 2 {
		for {
			waiting, cancel := context.WithTimeout(ctx, promptMax)
			d, err := q.take(waiting, c, n)
			if cancel(); errors.Is(err, context.DeadlineExceeded) {
				break
			}
			if err == nil {
				err = q.ack(ctx, d)
			}
			if err != nil {
				return err
			}
		}
		if err := q.requeue(ctx, c, n); err != nil {
			return err
		}
	}
	return nil
}

// requeue puts all dead letters back.
func (q *Tasks) requeue(ctx context.Context, c *world.Client, n world.Node) error {
	letters, err := queueOn(c, n).DeadLetters(ctx)
	for _, letter := range letters {
		if letter.Deliveries != taskDeliveries {
			c.Violate(tasksFinish, "task %v is a dead letter after %d deliveries; want %d", letter.Value, letter.Deliveries, taskDeliveries)
		}
		q.puts.all[letter.Value.Int()].deliveries = 0
		err = errors.Join(err, queueOn(c, n).Requeue(ctx, letter.Key))
	}
	return err
}

// follow puts a delayed task before an immediate one. It fails the delayed one until that is a dead
// letter, and requires each delivery on time.
func (q *Tasks) follow(ctx context.Context, c *world.Client, n world.Node) error {
	const delay, slack = 600 * time.Millisecond, 150 * time.Millisecond
	// expect takes a task, which must be due at the given time.
	expect := func(want *task, due time.Time, guarantee string) (takenTask, error) {
		waiting, cancel := context.WithDeadline(ctx, due.Add(slack))
		defer cancel()
		d, err := q.take(waiting, c, n)
		if early := time.Until(due); err != nil || d.of != want || early > 0 {
			c.Violate(guarantee, "Take returned %v before task %d was due, with %+v (error: %v); want that task within %v after", early, want.number, d.of, err, slack)
		}
		return d, err
	}
	delayed, err := q.put(ctx, c, n, delay)
	immediate, failed := q.put(ctx, c, n, 0)
	if err := errors.Join(err, failed); err != nil {
		return err
	}
	d, err := expect(immediate, time.Now(), neverEarly)
	if err != nil {
		return err
	}
	if err := q.ack(ctx, d); err != nil {
		return err
	}
	due, guarantee := delayed.due, neverEarly
	for i := range taskDeliveries {
		if d, err = expect(delayed, due, guarantee); err != nil {
			return err
		}
		due, guarantee = time.Now().Add(min(taskBackoff<<i, taskMaxBackoff)), "a failed task waits for a backoff that doubles up to its limit"
		if err := d.Fail(ctx, errInjected); err != nil {
			return err
		}
	}
	if letters, err := queueOn(c, n).DeadLetters(ctx); err != nil || len(letters) != 1 || letters[0].Reason != errInjected.Error() {
		c.Violate(tasksFinish, "the dead letters are %v (error: %v); want task %d with its reason", letters, err, delayed.number)
	}
	if err := q.requeue(ctx, c, n); err != nil {
		return err
	}
	if d, err = expect(delayed, time.Now(), "Requeue makes a dead letter available"); err != nil {
		return err
	}
	return q.ack(ctx, d)
}

// abandonSequence lets the claim of a sequence expire while Take waits. Unlike Ack and Fail, the expiry leaves the task
// unchanged, so the node's index must notice the removal of the claim itself.
func abandonSequence(ctx context.Context, n world.Node) error {
	queue, err := recipe.NewQueue(n.Recipes(), tree.Path{"abandoned"}, recipe.QueueConfig{TTL: ownership.TTL, Deliveries: taskDeliveries})
	if err != nil {
		return err
	}
	for range indexedTasks {
		if _, err := queue.PutWith(ctx, true, recipe.PutOptions{Sequence: "s"}); err != nil {
			return err
		}
	}
	waiting, cancel := context.WithTimeout(ctx, takeoverMax)
	defer cancel()
	var taken *recipe.Task
	for i := range 2 {
		if taken, err = queue.Take(waiting); err != nil {
			return fmt.Errorf("delivery %d failed: %w", i+1, err)
		}
	}
	return taken.Ack(ctx)
}

// Check requires that each task that was put has been acknowledged once, or deleted by an operator.
func (q *Tasks) Check() (findings []string, done int) {
	if findings, done = q.Checker.Check(); q.End == nil {
		return findings, done
	}
	missing := 0
	for _, t := range q.puts.all {
		put, _ := q.End.Get(t.mark("put"))
		acked, _ := q.End.Get(t.mark("acked"))
		if puts, acks := put.Value().Int(), acked.Value().Int(); t.deletable && puts == 1 && acks == 0 {
			missing++
		} else if puts != acks || puts > 1 || t.put && puts == 0 {
			findings = append(findings, world.Violation(tasksFinish, "task %d was put %d times and acknowledged %d times; want both once", t.number, puts, acks))
		}
	}
	if missing < q.puts.deleted || missing > q.puts.deleted+q.puts.inDoubt {
		findings = append(findings, world.Violation(tasksFinish, "%d tasks have vanished; want the %d that operators have deleted", missing, q.puts.deleted))
	}
	return append(findings, q.jobs.check(q.End)...), done
}
