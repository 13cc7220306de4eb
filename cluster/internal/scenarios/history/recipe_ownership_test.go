package history

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// recipeUser uses recipes on one node, with paths as text.
type recipeUser struct {
	*cluster.Node
	t   *testing.T
	ctx context.Context
}

func asRecipeUser(t *testing.T, test func(u recipeUser, v *testcluster.Virtual)) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.MustBeAt(uint64(protocol.KnownLevel))
		test(recipeUser{v.Nodes["a"], t, testcluster.Within(t, time.Hour)}, v)
	})
}

func dotted(text string) tree.Path { return scenarios.Must(tree.ParsePath(text)) }

func (u recipeUser) queue(at, dead string, tasks ...string) *recipe.Queue {
	q := scenarios.Must(recipe.NewQueue(u.Node, dotted(at), recipe.QueueConfig{DeadLetters: dotted(dead)}))
	for _, task := range tasks {
		scenarios.Must(q.Put(u.ctx, task))
	}
	return q
}

func (u recipeUser) mutex(at string) *recipe.Mutex {
	return scenarios.Must(recipe.NewMutex(u.Node, dotted(at), 0))
}

func (u recipeUser) set(at string, value any) uint64 {
	scenarios.Must(u.Set(u.ctx, dotted(at), value))
	return u.Tree().Revision()
}

func (u recipeUser) ack(q *recipe.Queue) { scenarios.Must(0, scenarios.Must(q.Take(u.ctx)).Ack(u.ctx)) }

func (u recipeUser) bury(q *recipe.Queue) string {
	task := scenarios.Must(q.Take(u.ctx))
	return scenarios.Must(task.Key(), task.GiveUp(u.ctx, errors.New("bad")))
}

func (u recipeUser) expect(at, want string) {
	u.t.Helper()
	if item, _ := u.Tree().Get(dotted(at)); item.Value().String() != want {
		u.t.Errorf("%s is %v, want %s", at, item.Value(), want)
	}
}

func (u recipeUser) expectTasks(at, want string) {
	u.t.Helper()
	var values []string
	tasks, _ := u.Tree().Get(dotted(at))
	for _, task := range tasks.Children() {
		value, _ := task.Child("value")
		values = append(values, value.Value().Str())
	}
	if got := strings.Join(values, " "); got != want {
		u.t.Errorf("%s has %q, want %q in %v", at, got, want, u.Tree().Root().Value())
	}
}

func TestRecipesNestAtEachLevel(t *testing.T) {
	for _, level := range []protocol.Level{protocol.MinLevel, protocol.KnownLevel} {
		testcluster.Run(t, 0, nil, func(t *testing.T, v *testcluster.Virtual) {
			v.StartAt(level)
			v.Upgrade("a")
			u := recipeUser{v.Nodes["a"], t, testcluster.Within(t, time.Minute)}
			lock := func(at string) {
				scenarios.Must(0, scenarios.Must(u.mutex(at).TryLock(u.ctx)).Unlock(u.ctx))
				scenarios.Must(u.mutex(at).Lock(u.ctx))
				if _, err := u.mutex(at).TryLock(u.ctx); !errors.Is(err, recipe.ErrLocked) {
					t.Errorf("level %d: the second lock on %s: %v", level, at, err)
				}
			}
			queue := func(at string) { u.ack(u.queue(at, "", "A", "B")) }
			count := func(at string) { scenarios.Must(scenarios.Must(recipe.NewCounter(u.Node, dotted(at))).Add(u.ctx, 1)) }
			schedule := func(at string) { scenarios.Must(0, scenarios.Must(recipe.ScheduleAt(u.Node, dotted(at))).Pause(u.ctx)) }
			for i, pair := range [][2]func(string){{lock, lock}, {queue, queue}, {queue, count}, {schedule, lock}, {lock, queue}} {
				pair[0](fmt.Sprint("x", i))
				pair[1](fmt.Sprint("x", i, ".inner"))
				pair[1](fmt.Sprint("y", i, ".inner"))
				pair[0](fmt.Sprint("y", i))
			}
			scenarios.Must(0, u.SetQuota(u.ctx, dotted("x1"), cluster.Quota{Items: 1}))
			u.ack(u.queue("x1.inner", ""))
			v.Upgrade("b")
			v.Upgrade("c")
			v.MustBeAt(uint64(protocol.KnownLevel))
			u.ack(u.queue("y1", ""))
			u.ack(u.queue("y1.inner", ""))
		})
	}
}

func TestRecipesOfOldLevelsSurviveAnUpgrade(t *testing.T) {
	tier.Long(t)
	for _, name := range []string{"4-recipes", "5-recipes"} {
		testcluster.RunStored(t, name, nil, func(t *testing.T, v *testcluster.Virtual) {
			v.StartAll()
			u := recipeUser{v.Nodes["a"], t, testcluster.Within(t, time.Hour)}
			scenarios.Must(0, u.WaitReady(u.ctx))
			idle := u.queue("mail", "mail.failed")
			if stats := scenarios.Must(idle.Stats(u.ctx)); stats.Dead != 1 {
				t.Errorf("%s: %+v", name, stats)
			}
			scenarios.Must(0, idle.Requeue(u.ctx, "0000000000000001-0000"))
			u.expectTasks("mail.tasks", "A")

			u.ack(u.queue("x", ""))
			u.ack(u.queue("x.inner", ""))
			u.expectTasks("x.tasks", "B")
			u.expectTasks("x.inner.tasks", "D")
			scenarios.Must(scenarios.Must(recipe.NewCounter(u.Node, dotted("visits"))).Add(u.ctx, 1))
			u.expect("visits", "2")
		})
	}
}

func TestDataBelowAFormerLockIsOrdinary(t *testing.T) {
	tier.Long(t)
	expectOrdinary := func(u recipeUser, backup cluster.Backup, revert func()) {
		for range 2 {
			if left := slices.Collect(u.Declarations(cluster.DeclarationFilter{})); len(left) > 0 {
				u.t.Errorf("the lock has left %v", left)
			}
			scenarios.Must(u.Remove(u.ctx, dotted("orders")))
			revert()
			u.expect("orders", `{"x":{"name":"anna"}}`)
			scenarios.Must(u.Restore(u.ctx, backup, nil))
		}
	}
	asRecipeUser(t, func(u recipeUser, _ *testcluster.Virtual) {
		held := scenarios.Must(u.mutex("orders.x").Lock(u.ctx))
		past := u.set("orders.x.name", "anna")
		u.set("orders.x.name", "held")
		scenarios.Must(u.Revert(u.ctx, dotted("orders"), past))
		u.expect("orders.x.name", `"anna"`)
		scenarios.Must(0, held.Unlock(u.ctx))
		if n, err := recipe.NewOperator(u.Node, nil).BreakLock(u.ctx, dotted("orders.x"), 0); err == nil {
			u.t.Errorf("%d items were taken for holders", n)
		}
		expectOrdinary(u, scenarios.Must(u.Backup(u.ctx, new(bytes.Buffer))), func() { scenarios.Must(u.Revert(u.ctx, nil, past)) })
	})
	testcluster.RunStored(t, "5-former-lock", nil, func(t *testing.T, v *testcluster.Virtual) {
		const past = 2
		v.StartAll()
		v.MustBeAt(uint64(protocol.KnownLevel))
		u := recipeUser{v.Nodes["a"], t, testcluster.Within(t, time.Hour)}
		backup := scenarios.Must(cluster.ReadBackup(bytes.NewReader(scenarios.MustReadFile(t, "../../../testdata/levels/5-former-lock.gstate"))))
		// The history of level 5 does not say that the path was a lock.
		expectOrdinary(u, backup, func() { scenarios.Must(revertSkipping(u.ctx, u.Node, nil, past)) })
	})
}

func TestRevertKeepsDeadLettersAtAnotherPath(t *testing.T) {
	for _, at := range []string{"app.mail", "mail"} {
		asRecipeUser(t, func(u recipeUser, v *testcluster.Virtual) {
			q := u.queue(at, "app.failed", "A", "B")
			retried := u.bury(q)
			past := u.set("app.n", 1)
			scenarios.Must(0, q.Requeue(u.ctx, retried))
			u.ack(q)
			u.bury(q)
			scenarios.Must(u.Revert(u.ctx, dotted("app"), past))
			u.expectTasks("app.failed", "B")
			scenarios.Must(u.Remove(u.ctx, dotted("app")))
			v.Upgrade("a") // after a restart, the history comes from the disk
			u.Node = v.Nodes["a"]
			scenarios.Must(u.Revert(u.ctx, dotted("app"), past))
			u.expectTasks("app.failed", "B")
			u.expectTasks(at+".tasks", "")
		})
	}
}

func TestRestoreKeepsPauses(t *testing.T) {
	asRecipeUser(t, func(u recipeUser, _ *testcluster.Virtual) {
		q, s := u.queue("mail", "", "A"), scenarios.Must(recipe.ScheduleAt(u.Node, dotted("report")))
		backup := scenarios.Must(u.Backup(u.ctx, new(bytes.Buffer)))
		u.ack(q)
		scenarios.Must(0, errors.Join(q.Pause(u.ctx), s.Pause(u.ctx)))
		scenarios.Must(u.Restore(u.ctx, backup, nil))
		if stats, status := scenarios.Must(q.Stats(u.ctx)), scenarios.Must(s.Status()); !stats.Paused || stats.Waiting != 1 || !status.Paused {
			u.t.Errorf("%+v, %+v", stats, status)
		}
		scenarios.Must(0, errors.Join(q.Resume(u.ctx), recipe.NewOperator(u.Node, nil).ResumeSchedule(u.ctx, dotted("report"))))
		u.ack(q)
	})
}

func TestRevertBringsBackARemovedQueueAsItWasLast(t *testing.T) {
	asRecipeUser(t, func(u recipeUser, _ *testcluster.Virtual) {
		q, past := u.queue("app.mail", "", "A", "B"), u.Tree().Revision()
		u.ack(q)
		scenarios.Must(q.Put(u.ctx, "C"))
		scenarios.Must(u.Remove(u.ctx, dotted("app")))
		for _, want := range []string{"B C", "C"} {
			scenarios.Must(u.Revert(u.ctx, dotted("app"), past))
			u.expectTasks("app.mail.tasks", want)
			u.ack(q)
		}
	})
}

func TestRevertConflictsWithDataButNotWithABusyQueue(t *testing.T) {
	asRecipeUser(t, func(u recipeUser, _ *testcluster.Virtual) {
		q, past := u.queue("app.queues.mail", "app.failed", "A"), u.set("app.n", 1)
		put, ack := func() { scenarios.Must(q.Put(u.ctx, "B")) }, func() { u.ack(q) }
		for i, meanwhile := range []func(){ack, put, put, ack, func() { u.bury(q) }, put, func() { scenarios.Must(q.Take(u.ctx)) }} {
			u.set("app.n", 2)
			plan := scenarios.Must(u.PlanRevert(u.ctx, dotted("app"), past))
			meanwhile()
			if _, err := plan.Apply(u.ctx); err != nil {
				u.t.Errorf("step %d: %v", i, err)
			}
			u.expect("app.n", "1")
		}
		u.expectTasks("app.queues.mail.tasks", "B")
		for _, at := range []string{"app.n", "app.other", "app.queues.mail.note"} {
			plan := scenarios.Must(u.PlanRevert(u.ctx, dotted("app"), past))
			u.set(at, 3)
			if _, err := plan.Apply(u.ctx); !errors.Is(err, cluster.ErrConflict) {
				u.t.Errorf("after a write to %s: %v", at, err)
			}
		}
	})
}

func TestRevertBesideAQueueConflictsWithAWriteThatItsNodeHasNotSeen(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.MustBeAt(uint64(protocol.KnownLevel))
		v.DelayAll(2 * time.Millisecond)
		writer := recipeUser{v.Nodes[v.Leader()], t, testcluster.Within(t, time.Hour)}
		writer.queue("app.queues.mail", "", "A")
		for _, at := range []string{"app.other", "app.users.anna.age", "app.queues.mail.note"} {
			writer.set(at, 1)
			past := writer.set("app.n", 1)
			writer.set("app.n", 2)
			plan := scenarios.Must(v.Nodes[v.Follower()].PlanRevert(writer.ctx, dotted("app"), past))
			writer.set(at, 2)
			if _, err := plan.Apply(writer.ctx); !errors.Is(err, cluster.ErrConflict) {
				t.Errorf("after a write to %s: %v", at, err)
			}
		}
	})
}

func TestRevertSucceedsBesideRunningWorkers(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.MustBeAt(uint64(protocol.KnownLevel))
		v.DelayAll(2 * time.Millisecond)
		worker := recipeUser{v.Nodes[v.Leader()], t, testcluster.Within(t, time.Hour)}
		u, done := recipeUser{v.Nodes[v.Follower()], t, worker.ctx}, make(chan struct{})
		q := worker.queue("app.mail", "")
		go func() {
			defer close(done)
			for range 60 {
				scenarios.Must(q.Put(u.ctx, "A"))
				worker.ack(q)
			}
		}()
		for range 20 {
			past := u.set("app.n", 1)
			u.set("app.n", 2)
			if _, err := u.Revert(u.ctx, dotted("app"), past); err != nil {
				t.Error(err)
			}
		}
		<-done
		scenarios.Must(u.Read(u.ctx))
		u.expect("app", `{"n":1}`)
	})
}

func TestCounterCostsNoMoreThanANumber(t *testing.T) {
	var used []cluster.Memory
	for _, add := range []func(recipeUser, tree.Path){
		func(u recipeUser, at tree.Path) { scenarios.Must(u.Apply(u.ctx, cluster.Add(at, 1))) },
		func(u recipeUser, at tree.Path) {
			scenarios.Must(scenarios.Must(recipe.NewCounter(u.Node, at)).Add(u.ctx, 1))
		},
	} {
		asRecipeUser(t, func(u recipeUser, _ *testcluster.Virtual) {
			for i := range 20 {
				add(u, tree.Path{"users", fmt.Sprint(i), "visits"})
			}
			used = append(used, u.Memory())
		})
	}
	if used[0].State != used[1].State {
		t.Errorf("numbers take %+v, and counters %+v", used[0], used[1])
	}
}

func (u recipeUser) expectRetried(queue string, want int) {
	u.t.Helper()
	if retried, err := recipe.NewOperator(u.Node, nil).RetryDeadLetters(u.ctx, dotted(queue)); retried != want || err != nil {
		u.t.Errorf("an operator retried %d letters of %s, want %d: %v", retried, queue, want, err)
	}
}

func TestRevertOfAQueueRewindsItsLettersWhereverTheyAre(t *testing.T) {
	for _, dead := range []string{"mail.dead", "mail.failed", "failed"} {
		asRecipeUser(t, func(u recipeUser, _ *testcluster.Virtual) {
			q := u.queue("mail", dead, "A", "B")
			start, retried := u.set("n", 1), u.bury(q)
			past := u.Tree().Revision()
			scenarios.Must(0, q.Requeue(u.ctx, retried))
			u.ack(q)
			u.bury(q)
			scenarios.Must(u.Revert(u.ctx, dotted("mail"), past))
			u.expectTasks("mail.tasks", "B")
			u.expectTasks(dead, "A")
			u.expectRetried("mail", 1)
			u.bury(q)
			u.bury(u.queue("other", "failed", "X"))
			scenarios.Must(u.Revert(u.ctx, dotted("mail"), start))
			u.expectTasks("mail.tasks", "A B")
			u.expectTasks("failed", "X")
		})
	}
}

func TestOperatorsSeeTheLettersThatARevertBringsBack(t *testing.T) {
	for _, waiting := range [][]string{nil, {"B"}} {
		for _, path := range []string{"app", "app.failed"} {
			asRecipeUser(t, func(u recipeUser, _ *testcluster.Virtual) {
				u.bury(u.queue("mail", "app.failed", append(waiting, "A")...))
				past := u.set("app.failed.lookalike", map[string]any{"queue": "data", "value": 1, "deliveries": 1})
				scenarios.Must(u.Remove(u.ctx, dotted("app")))
				scenarios.Must(u.Revert(u.ctx, dotted(path), past))
				u.expectRetried("mail", 1)
				u.expect("data", "null")
			})
		}
	}
}

func TestRevertKeepsAUsersProgressUnderTheNameOfALiveKind(t *testing.T) {
	asRecipeUser(t, func(u recipeUser, _ *testcluster.Virtual) {
		own := cluster.Recipe{Path: dotted("app.offsets"), Kind: recipe.KindPartitions, Class: cluster.ClassProgress}
		past := scenarios.Must(u.Apply(u.ctx, cluster.Put(dotted("app.offsets.p"), 1), cluster.Declare(own))).Revision
		u.set("app.offsets.p", 2)
		scenarios.Must(u.Revert(u.ctx, dotted("app"), past))
		u.expect("app.offsets.p", "2")
	})
}

func TestLargeRevertKeepsAQueueWithItsLetters(t *testing.T) {
	asRecipeUser(t, func(u recipeUser, _ *testcluster.Virtual) {
		u.bury(u.queue("mail", "app.failed", "A"))
		const prepared = 23000
		past := u.set("app.many", make([]int, prepared))
		u.set("app.many", slices.Repeat([]int{1}, prepared))
		scenarios.Must(u.Remove(u.ctx, dotted("app.failed")))
		before := u.Tree().Revision()
		if after := scenarios.Must(u.Revert(u.ctx, dotted("app"), past)); after != before+2 {
			u.t.Errorf("the revert made %d writes, want a prepared one and one for the queue", after-before)
		}
		u.expectRetried("mail", 1)
	})
}
