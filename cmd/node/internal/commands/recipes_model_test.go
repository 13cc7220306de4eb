package commands_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

var (
	// modelQueues has the path of each queue and of its dead letters.
	modelQueues = [][2]string{{"app.mail", "app.mail.failed"}, {"app.mail.urgent", "app.failed"}, {"app.db.jobs", "app.db.jobs.dead"}}
	modelLocks  = []string{"app.db", "app.db.users", "app.mail.lock"}
	modelData   = []string{"app.n", "app.mail.sent", "app.mail.urgent.note", "app.db.name", "app.db.users.name", "app.failed.note"}
)

// ownership is the model: the number at each path of data, and the path of the parent of each unfinished task.
type ownership struct {
	data  map[string]int64
	tasks map[int64]string
}

func (o ownership) clone() ownership { return ownership{maps.Clone(o.data), maps.Clone(o.tasks)} }

// modelRun applies random steps to a node and to the model.
type modelRun struct {
	appNode
	ownership
	random *rand.Rand
	// pasts has the data at the revisions to which a revert may go.
	pasts map[uint64]map[string]int64
	// rollBack restores an earlier backup, or imports an earlier export.
	rollBack func()
}

func keysOf(text string) tree.Path { return strings.Split(text, ".") }

func TestToolsLoseNoDataAndNoTaskAmongNestedRecipes(t *testing.T) {
	tier.Long(t)
	for seed := range uint64(tier.Pick(3, 100)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			m := &modelRun{
				Node: clitest.OpenNode(t), t: t, ownership: ownership{map[string]int64{}, map[int64]string{}},
				random: rand.New(rand.NewPCG(seed, 1)), pasts: map[uint64]map[string]int64{}, rollBack: func() {},
			}
			t.Setenv("GSTATE_ADDR", m.URL)
			var steps []string
			for n := range int64(150) {
				m.pasts[m.Tree().Revision()] = maps.Clone(m.data)
				step := []func(int64) string{m.write, m.work, m.work, m.work, m.lock, m.undo}[m.random.IntN(6)]
				steps = append(steps, fmt.Sprint(step(n), " @", m.Tree().Revision()))
				if got := m.stored(); t.Failed() || !maps.Equal(got.data, m.data) || !maps.Equal(got.tasks, m.tasks) {
					t.Fatalf("after %q\ngot  %v\nwant %v", steps, got, m.ownership)
				}
			}
		})
	}
}

func (m *modelRun) stored() ownership {
	got := ownership{map[string]int64{}, map[int64]string{}}
	for _, at := range modelData {
		if item, ok := m.Tree().Get(keysOf(at)); ok {
			got.data[at] = item.Value().Int()
		}
	}
	for _, q := range modelQueues {
		for _, at := range []string{q[0] + ".tasks", q[1]} {
			parent, _ := m.Tree().Get(keysOf(at))
			for _, task := range parent.Children() {
				if value, ok := task.Child("value"); ok {
					got.tasks[value.Value().Int()] += at
				}
			}
		}
	}
	return got
}

func (m *modelRun) write(n int64) string {
	at := modelData[m.random.IntN(len(modelData))]
	if _, exists := m.data[at]; exists && m.random.IntN(4) > 0 {
		delete(m.data, at)
		m.succeeds(m.Remove(m.t.Context(), keysOf(at)))
		return "remove " + at
	}
	m.data[at] = n
	m.succeeds(m.Set(m.t.Context(), keysOf(at), n))
	return "set " + at
}

func (m *modelRun) work(n int64) string {
	paths, ctx, operator := modelQueues[m.random.IntN(len(modelQueues))], m.t.Context(), recipe.NewOperator(m.Node.Node, nil)
	at, waiting, dead := keysOf(paths[0]), paths[0]+".tasks", paths[1]
	q, _ := recipe.NewQueue(m.Node.Node, at, recipe.QueueConfig{DeadLetters: keysOf(dead)})
	places := slices.Collect(maps.Values(m.tasks))
	switch choice := m.random.IntN(7); {
	case choice == 0 && slices.Contains(places, dead):
		m.succeeds(operator.PurgeQueue(ctx, at, recipe.TaskDead))
		maps.DeleteFunc(m.tasks, func(_ int64, place string) bool { return place == dead })
		return "purge " + dead
	case choice == 1 && slices.Contains(places, dead):
		m.succeeds(operator.RetryDeadLetters(ctx, at))
		for task, place := range m.tasks {
			if place == dead {
				m.tasks[task] = waiting
			}
		}
		return "retry " + dead
	case choice > 2 && slices.Contains(places, waiting):
		task, err := q.Take(ctx)
		if err != nil {
			m.t.Fatal(err)
		}
		if m.tasks[task.Value().Int()] = dead; choice == 3 {
			m.succeeds(nil, task.GiveUp(ctx, errors.New("bad")))
			return fmt.Sprint("bury ", task.Value())
		}
		delete(m.tasks, task.Value().Int())
		m.succeeds(nil, task.Ack(ctx))
		return fmt.Sprint("ack ", task.Value())
	}
	m.tasks[n] = waiting
	m.succeeds(q.Put(ctx, n))
	return fmt.Sprint("put ", n, " ", at)
}

// lock takes a lock, or else breaks it. A lock may refuse a path with data, but must not change it.
func (m *modelRun) lock(int64) string {
	at, ctx := keysOf(modelLocks[m.random.IntN(len(modelLocks))]), m.t.Context()
	mutex, _ := recipe.NewMutex(m.Node.Node, at, 0)
	if _, err := mutex.TryLock(ctx); err == nil {
		return fmt.Sprint("lock ", at)
	}
	_, _ = recipe.NewOperator(m.Node.Node, nil).BreakLock(ctx, at, 0)
	return fmt.Sprint("break ", at)
}

func (m *modelRun) undo(int64) string {
	ctx, app, saved := m.t.Context(), tree.Path{"app"}, m.clone()
	// A revert across a rollback brings back the tasks of both sides, which the model does not follow.
	rolledBack := func() { m.ownership = saved.clone(); clear(m.pasts) }
	choice := m.random.IntN(8)
	switch choice {
	case 0:
		backup, err := m.Backup(ctx, new(bytes.Buffer))
		m.succeeds(nil, err)
		m.rollBack = func() { m.succeeds(m.Restore(ctx, backup, nil)); rolledBack() }
		return "backup"
	case 1:
		exported := clitest.Run(ctx, "", "export", "-", "--list-recipes").Stdout
		m.rollBack = func() {
			if r := clitest.Run(ctx, exported, "import", "-"); r.Stdout == "" {
				m.t.Error(r.Stderr)
			}
			rolledBack()
		}
		return "export"
	case 2, 3:
		m.rollBack()
		return "roll back"
	case 4:
		m.succeeds(m.Apply(ctx, cluster.Delete(app)))
	}
	past := slices.Sorted(maps.Keys(m.pasts))[m.random.IntN(len(m.pasts))]
	_, err := m.Revert(ctx, app, past)
	if errors.Is(err, cluster.ErrWrongKind) && strings.Contains(err.Error(), "leased or ephemeral") {
		return "refused revert" // a lock has taken the place of a past record
	}
	m.succeeds(nil, err)
	m.data = maps.Clone(m.pasts[past])
	return fmt.Sprint("revert to ", past, ", removed: ", choice == 4)
}
