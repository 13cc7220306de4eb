package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// inspected returns the state of the recipe at path, which must have the given summary.
func inspected(t *testing.T, node *cluster.Node, path tree.Path, summary string) recipe.State {
	t.Helper()
	must(node.Read(t.Context()))(t)
	in := recipe.NewInspector(node, nil)
	state := in.State(must(in.Find(path))(t), 10)
	if state.Summary != summary {
		t.Fatalf("%v is %q, want %q", path, state.Summary, summary)
	}
	if state.Lock != nil {
		in.Attribute(t.Context(), state.Lock)
	}
	return state
}

func expectAudited(t *testing.T, node *cluster.Node, want ...string) {
	t.Helper()
	var got []string
	for record := range must(node.Audit(0))(t) {
		if kind, _, _ := strings.Cut(record.Action, "."); kind == "lock" || kind == "queue" || kind == "schedule" {
			got = slices.Insert(got, 0, record.Action)
		}
	}
	if !slices.Equal(got, want) {
		t.Errorf("the audit trail has %v, want %v", got, want)
	}
}

func TestBreakFencesTheHoldersAndNotTheNext(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		node, ctx := c.Node("a"), within(t, time.Hour)
		rw, permits := must(recipe.NewRWMutex(node, lockPath, time.Hour))(t), must(recipe.NewSemaphore(node, lockPath, 2, time.Hour))(t)
		campaign := func(ctx context.Context) (*recipe.Held, error) {
			return must(must(recipe.NewElection(node, lockPath, time.Hour))(t).Campaign(ctx, "x"))(t).Held, nil
		}
		for _, test := range []struct {
			holders       int
			first, next   func(context.Context) (*recipe.Held, error)
			before, after string
		}{
			{1, must(recipe.NewMutex(node, lockPath, time.Hour))(t).TryLock, rw.RLock, "held, 1 waiting", "held"},
			{1, campaign, campaign, "held, 1 waiting", "held"},
			{2, rw.RLock, rw.Lock, "held by 2 readers, 1 waiting", "held"},
			{2, permits.Acquire, permits.Acquire, "2 of 2 held, 1 waiting", "1 of 2 held"},
		} {
			var held *recipe.Held
			for range test.holders {
				held = must(test.first(cluster.WithAuthor(ctx, "anna")))(t)
			}
			next := make(chan *recipe.Held)
			go func() { next <- must(test.next(cluster.WithAuthor(ctx, "ben")))(t) }()
			time.Sleep(5 * time.Second)
			expect := func(e recipe.LockEntry, owner string, age time.Duration) {
				if e.Owner != owner || time.Since(e.Since).Round(time.Second) != age || e.TTL < time.Minute {
					t.Errorf("%s: %+v, want %s for %v", test.before, e, owner, age)
				}
			}
			entries := inspected(t, node, lockPath, test.before).Lock.Entries
			expect(entries[test.holders-1], "anna", 5*time.Second)
			expect(entries[test.holders], "ben", 5*time.Second)
			o := recipe.NewOperator(node, nil)
			_, waiter := o.BreakLock(ctx, lockPath, entries[test.holders].Token)
			pinned := o.UpTo(must(o.Cutoff(ctx, lockPath))(t))
			broken := must(pinned.BreakLock(ctx, lockPath, 0))(t)
			_, again := pinned.BreakLock(ctx, lockPath, 0)
			_, byToken := o.BreakLock(ctx, lockPath, held.Token())
			_, fenced := node.Apply(ctx, cluster.Set(tree.Path{"x"}, 1).If(held.Condition()))
			for i, err := range []error{waiter, again, byToken, fenced} {
				if !errors.Is(err, cluster.ErrNotFound) {
					t.Errorf("%s: call %d: %v", test.before, i, err)
				}
			}
			if time.Sleep(100 * time.Millisecond); broken != test.holders || !errors.Is(context.Cause(held.Context()), recipe.ErrLost) {
				t.Errorf("%s: broke %d, and the context has %v", test.before, broken, context.Cause(held.Context()))
			}
			expect(inspected(t, node, lockPath, test.after).Lock.Entries[0], "ben", 0)
			noError(t, (<-next).Unlock(ctx))
		}
		expectAudited(t, node, slices.Repeat([]string{"lock.break"}, 4)...)
	})
}

func TestInterventionsRefuseOtherPaths(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx := c.Node("a"), t.Context()
		must(must(recipe.NewIDs(node, tree.Path{"n"}, 7))(t).Next(ctx))(t)
		must(node.Set(ctx, tree.Path{"todo"}, map[string]any{"tasks": map[string]any{"k": map[string]any{"value": 1}}, "empty": map[string]any{}}))(t)
		inspected(t, node, tree.Path{"n"}, "reserved up to 7")
		o, before := recipe.NewOperator(node, nil), node.Tree().Revision()
		failure := func(_ int, err error) error { return err }
		for _, p := range []tree.Path{{"n"}, {"n", "below"}, {"todo"}, {"todo", "empty"}} {
			for i, err := range []error{
				failure(o.BreakLock(ctx, p, 0)), failure(o.PurgeQueue(ctx, p, recipe.TaskWaiting)), failure(o.RetryDeadLetters(ctx, p)), o.RetryTask(ctx, p, "k"),
				o.CancelTask(ctx, p, "k"), o.PauseQueue(ctx, p), o.ResumeQueue(ctx, p), o.PauseSchedule(ctx, p), o.ResumeSchedule(ctx, p), o.RunSchedule(ctx, p),
			} {
				if !errors.Is(err, cluster.ErrWrongKind) {
					t.Errorf("action %d on %v: %v", i, p, err)
				}
			}
		}
		if err := o.RunSchedule(ctx, jobPath); !errors.Is(err, cluster.ErrNotFound) || node.Tree().Revision() != before {
			t.Errorf("running a missing schedule: %v, at revision %d", err, node.Tree().Revision())
		}
		noError(t, o.PauseQueue(ctx, queuePath))
		must(node.Set(ctx, queuePath.Child("dead-at-1"), "todo"))(t)
		if n := must(o.PurgeQueue(ctx, queuePath, recipe.TaskDead))(t); n != 0 {
			t.Errorf("a wrong pointer has cost %d unrelated items", n)
		}
		noError(t, must(recipe.ScheduleAt(node, jobPath))(t).Pause(ctx))
		noError(t, errors.Join(o.RunSchedule(ctx, jobPath), o.ResumeSchedule(ctx, jobPath)))
		inspected(t, node, jobPath, "run requested")
		expectAudited(t, node, "queue.pause", "schedule.run", "schedule.resume")
	})
}

func TestTasksArePagedAndPurgedByState(t *testing.T) {
	onBoth(t, 1, func(t *testing.T, c *testCluster) {
		node, ctx, shared := c.Node("a"), within(t, time.Hour), recipe.QueueConfig{DeadLetters: tree.Path{"dead"}}
		q, other := queueOn(t, node, shared), must(recipe.NewQueue(node, tree.Path{"other"}, shared))(t)
		for i, from := range []*recipe.Queue{other, queueOn(t, node, recipe.QueueConfig{}), q} {
			must(from.Put(ctx, i))(t)
			noError(t, must(from.Take(ctx))(t).GiveUp(ctx, errors.New("no")))
		}
		for i, delay := range []time.Duration{0, 0, -time.Second, time.Hour, 2 * time.Hour} {
			must(q.PutWith(ctx, 3+i, recipe.PutOptions{Delay: delay, Unique: fmt.Sprint(i)}))(t)
		}
		running := must(q.Take(ctx))(t)
		inspected(t, node, queuePath, "2 waiting, 1 running, 2 delayed, 2 dead")
		for state, want := range map[recipe.TaskState]string{"": "3456712", "running": "3", "waiting": "45", "delayed": "67", "dead": "12"} {
			got := ""
			for after, more := "", true; more; more = after != "" {
				tasks, next, err := recipe.NewInspector(node, nil).Tasks(queuePath, state, after, 1)
				noError(t, err)
				got, after = got+tasks[0].Value.Value().String(), next
			}
			if got != want {
				t.Errorf("the %q tasks are %s, want %s", state, got, want)
			}
		}
		o := recipe.NewOperator(node, nil)
		for _, state := range []recipe.TaskState{"waiting", "delayed", "dead"} {
			if old, all := must(o.UpTo(1).PurgeQueue(ctx, queuePath, state))(t), must(o.PurgeQueue(ctx, queuePath, state))(t); old != 0 || all != 2 {
				t.Errorf("purged %d and %d %s tasks", old, all, state)
			}
		}
		noError(t, o.CancelTask(ctx, queuePath, running.Key()))
		if item, left := node.Tree().Get(queuePath); left || !errors.Is(running.Ack(ctx), recipe.ErrLost) {
			t.Errorf("the queue has %v, or the worker is not fenced", item.Value())
		}
		inspected(t, node, tree.Path{"other"}, "1 dead")
		expectAudited(t, node, "queue.purge", "queue.purge", "queue.purge", "queue.cancel")
	})
}

func TestRetryAndPurgeWorkAtALimit(t *testing.T) {
	for name, quota := range map[string]cluster.Quota{"quota": {Items: 2400}, "memory": {}} {
		t.Run(name, func(t *testing.T) {
			if name == "memory" {
				tier.Slow(t)
			}
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node, ctx, o := c.Node("a"), t.Context(), recipe.NewOperator(c.Node("a"), nil)
				q, n := queueOn(t, node, recipe.QueueConfig{}), 0
				noError(t, errors.Join(q.Pause(ctx), node.SetQuota(ctx, queuePath, quota)))
				must(q.PutWith(ctx, 1, recipe.PutOptions{Delay: time.Hour}))(t)
				letter := []cluster.Op{cluster.Create(queuePath.Child("dead"), map[string]any{"value": 1, "deliveries": 10})}
				for size := 256; size > 0; {
					if _, err := node.Apply(ctx, slices.Repeat(letter, size)...); errors.Is(err, cluster.ErrQuota) {
						size /= 2
					} else {
						noError(t, err)
						n += size
					}
				}
				before := node.Tree().Revision()
				retried, delayed := must(o.RetryDeadLetters(ctx, queuePath))(t), must(o.PurgeQueue(ctx, queuePath, recipe.TaskDelayed))(t)
				purged := must(o.PurgeQueue(ctx, queuePath, recipe.TaskWaiting))(t)
				noError(t, o.ResumeQueue(ctx, queuePath))
				if writes := int(node.Tree().Revision() - before); retried != n || purged != n || delayed != 1 || writes < 6 || writes > n/50 || children(node, queuePath) != 0 {
					t.Errorf("retried %d and purged %d of %d in %d writes; %d items are left", retried, purged, n, writes, node.Tree().Len())
				}
				expectAudited(t, node, "queue.retry", "queue.purge", "queue.purge", "queue.resume")
			}, func(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget })
		})
	}
}

// overtakenNode calls before ahead of each write.
type overtakenNode struct {
	*cluster.Node
	before func()
}

func (n overtakenNode) Apply(ctx context.Context, ops ...cluster.Op) (cluster.Result, error) {
	n.before()
	return n.Node.Apply(ctx, ops...)
}

func TestPurgeEndsBesideWorkersAndSparesTheirTasks(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx := c.Node("a"), t.Context()
		q := queueOn(t, node, recipe.QueueConfig{})
		for i := range 100 {
			must(q.Put(ctx, i))(t)
		}
		var taken []*recipe.Task
		purged := must(recipe.NewOperator(overtakenNode{node, func() {
			must(q.Put(ctx, "new"))(t)
			taken = append(taken, must(q.Take(ctx))(t))
		}}, nil).PurgeQueue(ctx, queuePath, recipe.TaskWaiting))(t)
		if inspected(t, node, queuePath, fmt.Sprintf("%d waiting, %d running", 100-purged, len(taken))); purged < 50 {
			t.Errorf("purged only %d tasks", purged)
		}
	})
}

func TestHolderIsKnownAsLongAsTheHistoryLasts(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		held := must(mutexOn(t, c.Node("a")).Lock(cluster.WithAuthor(t.Context(), "anna")))(t)
		c.Kill("a")
		node := c.Restart("a")
		if e := inspected(t, node, lockPath, "held").Lock.Entries[0]; e.Owner != "anna" || e.Since.IsZero() {
			t.Errorf("after a restart: %+v", e)
		}
		noError(t, node.CompactHistory(t.Context(), held.Token()))
		if e := inspected(t, node, lockPath, "held").Lock.Entries[0]; e.Owner != "" || !e.Since.IsZero() || e.Token != held.Token() {
			t.Errorf("after a compaction: %+v", e)
		}
	})
}
