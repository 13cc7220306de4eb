package commands_test

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/tree"
)

const hostileText = "\x1b[2J\u009b\u202e'\t\r\nforged"

// recipeConsole runs commands against one node.
type recipeConsole struct {
	*clitest.Node
	t *testing.T
}

func openRecipeConsole(t *testing.T) recipeConsole {
	t.Parallel()
	c := recipeConsole{clitest.OpenNode(t), t}
	c.await("no recipes are in use", "recipes") // the feature level is raised
	return c
}

// run returns the status and all output, with single spaces between cells. It fails if hostileText is not escaped.
func (c recipeConsole) run(args ...string) (int, string) {
	c.t.Helper()
	r := clitest.Run(c.t.Context(), "", append(args, "--addr", c.URL)...)
	text := r.Stdout + r.Stderr
	if strings.ContainsAny(text, "\x1b\u009b\u202e\r\t") || strings.Contains(text, "\nforged") {
		c.t.Errorf("%q printed %q", args, text)
	}
	return r.Code, strings.Join(clitest.Fields(text), "\n")
}

// expect returns the groups of a pattern that the output must match.
func (c recipeConsole) expect(code int, pattern string, args ...string) []string {
	c.t.Helper()
	got, text := c.run(args...)
	groups := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if got != code || groups == nil {
		c.t.Fatalf("%q: want status %d and %s, got %d and\n%s", args, code, pattern, got, text)
	}
	return groups
}

func (c recipeConsole) await(part string, args ...string) {
	c.t.Helper()
	for ctx := clitest.Context(c.t); ; time.Sleep(10 * time.Millisecond) {
		if _, text := c.run(args...); strings.Contains(text, part) {
			return
		} else if ctx.Err() != nil {
			c.t.Fatalf("%q: want %q in\n%s", args, part, text)
		}
	}
}

func (c recipeConsole) check(_ any, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func TestLocksAreListedInPagesAndBroken(t *testing.T) {
	c := openRecipeConsole(t)
	election, _ := recipe.NewElection(c.Node.Node, tree.Path{"l", hostileText}, time.Hour)
	c.check(election.Campaign(cluster.WithAuthor(t.Context(), hostileText), hostileText))
	permits, _ := recipe.NewSemaphore(c.Node.Node, tree.Path{"a"}, 3, time.Hour)
	c.check(permits.Acquire(t.Context()))
	c.check(permits.Acquire(t.Context()))

	first := c.expect(0, `HOLDER\n(l\.\S+) lock 1 0 .*\nthere are more.* --after '([^']*)'$`, "locks", "--limit", "1")
	c.expect(0, `HOLDER\na semaphore 2 of 3 0 .*$`, "locks", "--limit", "1", "--after", first[2])
	c.expect(0, `STATE\na semaphore .*$`, "recipes", "--kind", "semaphore")
	c.expect(0, `part of the semaphore at a`, "recipes", "a.line")
	c.expect(0, `\nholds \d+ .*forged`, "locks", first[1])
	c.expect(0, `removed 1 holder`, "locks", "break", first[1], "--yes")
	c.expect(cli.ExitNotFound, `check with`, "locks", "break", first[1], "--yes")

	token := c.expect(0, `\nholds (\d+)`, "locks", "a")[1]
	c.expect(cli.ExitUsage, `--yes`, "locks", "break", "a")
	c.expect(cli.ExitUsage, `--token 0`, "locks", "break", "a", "--yes", "--token", "0")
	c.expect(cli.ExitUsage, `did you mean break`, "locks", "brake", "a")
	c.expect(cli.ExitUsage, `--limit -1`, "locks", "--limit", "-1")
	c.expect(cli.ExitWrongKind, `semaphore`, "queues", "pause", "a")
	c.expect(0, `"affected":1`, "locks", "break", "a", "--yes", "--token", token, "--json")
	c.expect(0, `"holding":1`, "locks", "a", "--json")
}

func TestQueueShowsItsWorkersAndWhereTasksRun(t *testing.T) {
	c := openRecipeConsole(t)
	jobs, _ := recipe.NewJobs[int](c.Node.Node, tree.Path{"jobs", "mail"}, recipe.QueueConfig{})
	var working sync.WaitGroup
	defer working.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	working.Go(func() {
		_ = jobs.Work(ctx, 7, func(_ context.Context, job *recipe.Job[int]) error { <-job.Stopping(); return nil })
	})
	c.await("7 workers on 1 node", "queues")
	node := c.expect(0, `NODE WORKERS\n(\S+) 7$`, "queues", "jobs.mail")[1]
	c.expect(0, `(?s)^paused jobs\n.*queues below it are not paused`, "queues", "pause", "jobs")
	c.check(jobs.PutWith(ctx, 1, recipe.PutOptions{Sequence: hostileText}))
	c.await("running on "+node, "queues", "tasks", "jobs.mail")
	c.expect(0, `since \d.* in sequence .*forged`, "queues", "tasks", "jobs.mail")
	c.expect(0, `resumed jobs`, "queues", "resume", "jobs")
	c.expect(0, `STATE\njobs.mail 0 1 .*$`, "queues")
}

func TestQueuesAreShownAndControlled(t *testing.T) {
	c := openRecipeConsole(t)
	q, _ := recipe.NewQueue(c.Node.Node, tree.Path{"q"}, recipe.QueueConfig{})
	for range 3 {
		c.check(q.Put(t.Context(), hostileText))
		task, err := q.Take(t.Context())
		c.check(task, err)
		c.check(nil, task.GiveUp(t.Context(), errors.New(hostileText)))
	}
	c.check(c.Put(t.Context(), tree.Path{"q", "tasks", hostileText, "value"}, 1))
	odd := c.expect(0, `\n(\S+) waiting`, "queues", "tasks", "q", "--state", "waiting")[1]
	c.expect(0, `canceled 1 task`, "queues", "cancel", "q", odd)
	c.expect(cli.ExitNotFound, `queues tasks`, "queues", "cancel", "q", odd)
	key := c.expect(0, `\nq 0 0 0 3 .* active\n\nKEY.*\n(\S+) dead 1 .*forged`, "queues", "q")[1]
	next := c.expect(0, `--after '(.*)'`, "queues", "tasks", "q", "--limit", "2")[1]
	c.expect(0, `REASON\n.*$`, "queues", "tasks", "q", "--after", next)
	c.expect(cli.ExitUsage, `KEY or --all`, "queues", "retry", "q")
	c.expect(0, `queued 1 task`, "queues", "retry", "q", key)
	c.expect(0, `queued 2 tasks`, "queues", "retry", "q", "--all")
	c.expect(0, `paused q`, "queues", "pause", "q")
	c.expect(0, `\nq 3 0 0 0 .* paused$`, "queues", "ls")
	c.expect(0, `resumed q`, "queues", "resume", "q")
	c.expect(cli.ExitUsage, `--state is required`, "queues", "purge", "q", "--yes")
	c.expect(cli.ExitUsage, `--yes`, "queues", "purge", "q", "--state", "waiting")
	c.expect(0, `deleted 3 waiting tasks`, "queues", "purge", "q", "--state", "waiting", "--yes")
	c.expect(0, `\nq 0 0 0 0 .* active$`, "queues", "q")
}

func TestListingsOfRecipesAndTasksJoinPages(t *testing.T) {
	c := openRecipeConsole(t)
	const n = api.MaxListed + 50
	var ops []cluster.Op
	for i := range n {
		path := tree.Path{"q", fmt.Sprint(i)}
		ops = append(ops, cluster.Put(path.Child("paused"), 1), cluster.Declare(cluster.Recipe{Path: path, Kind: recipe.KindQueue}),
			cluster.Create(tree.Path{"q", "0", "tasks"}, map[string]int{"value": i}))
		if len(ops) == 150 {
			c.check(c.Apply(t.Context(), ops...))
			ops = nil
		}
	}
	for limit, want := range map[int]int{0: n, n - 1: n - 1} {
		for _, args := range [][]string{{"queues"}, {"queues", "tasks", "q.0"}} {
			var list struct {
				Recipes, Tasks []struct{}
				Next           string
			}
			_, text := c.run(append(args, "--json", "--limit", fmt.Sprint(limit))...)
			c.check(nil, json.Unmarshal([]byte(text), &list))
			if got := len(list.Recipes) + len(list.Tasks); got != want || (list.Next == "") != (want == n) {
				t.Errorf("%v with limit %d: %d rows, next %q", args, limit, got, list.Next)
			}
		}
	}
}

func TestSchedulesAndPartitionsAreShown(t *testing.T) {
	c := openRecipeConsole(t)
	var workers sync.WaitGroup
	t.Cleanup(workers.Wait)
	schedule, _ := recipe.NewSchedule(c.Node.Node, tree.Path{"s"}, recipe.ScheduleConfig{When: recipe.Every(1e6 * time.Hour), Failed: func(time.Time, error) {}})
	workers.Go(func() {
		_ = schedule.Run(t.Context(), func(context.Context, recipe.Firing) error { return errors.New(hostileText) })
	})
	c.await("s idle", "schedules")
	c.expect(0, `paused s`, "schedules", "pause", "s")
	c.expect(0, `requested`, "schedules", "run", "s")
	c.await("failed:\n", "schedules", "s")
	c.expect(0, `\ns paused .*\(manual\) failed`, "schedules")
	c.expect(0, `resumed s`, "schedules", "resume", "s")
	c.expect(cli.ExitNotFound, `schedules`, "schedules", "run", "typo")

	c.check(c.Apply(t.Context(), cluster.Declare(cluster.Recipe{Path: tree.Path{"p"}, Kind: recipe.KindPartitions}),
		cluster.Put(tree.Path{"p", "instances", hostileText, "count"}, 8), cluster.Put(tree.Path{"p", "owners", "1"}, hostileText)))
	c.expect(0, `\np 8 1 7\n\n.*\n.*forged" 1 1\n\(no owner\) 7 0,2-7$`, "partitions", "p")
}

func TestStuckEntriesAreShownAsText(t *testing.T) {
	c := openRecipeConsole(t)
	digest := fmt.Sprintf("%.12x", sha256.Sum256([]byte(hostileText)))
	entries := map[string]any{digest: map[string]any{"since": 2000, "hung": true}, "gone": map[string]any{"since": 1000}}
	instance := tree.Path{"p", "instances", "w"}
	c.check(c.Apply(t.Context(), cluster.Declare(cluster.Recipe{Path: tree.Path{"p"}, Kind: recipe.KindPartitions}),
		cluster.Put(tree.Path{"apps", hostileText}, 1), cluster.Put(instance.Child("count"), 1),
		cluster.Put(instance.Child("backlog").Child("stuck"), map[string]any{"collection": "apps", "map": true, "entries": entries})))
	c.expect(0, `\n\nENTRY STATE SINCE INSTANCE\n".*forged" hung .* w\n\(deleted or not readable\) failing .* w$`, "partitions", "p")
}

func TestGivenUpEntriesFollowTheFailingOnes(t *testing.T) {
	c := openRecipeConsole(t)
	list := func(key string, since int) map[string]any {
		return map[string]any{fmt.Sprintf("%.12x", sha256.Sum256([]byte(key))): map[string]any{"since": since}}
	}
	instance := tree.Path{"p", "instances", "w"}
	stuck := instance.Child("backlog").Child("stuck")
	c.check(c.Apply(t.Context(), cluster.Declare(cluster.Recipe{Path: tree.Path{"p"}, Kind: recipe.KindPartitions}),
		cluster.Put(tree.Path{"apps"}, map[string]int{hostileText: 1, "shop": 1}), cluster.Put(instance.Child("count"), 1),
		cluster.Put(stuck, map[string]any{"collection": "apps", "map": true, "given-up": list(hostileText, 1000)})))
	c.expect(0, `\n\nENTRY STATE SINCE INSTANCE\n".*forged" given-up .* w$`, "partitions", "p")
	c.check(c.Apply(t.Context(), cluster.Put(stuck.Child("entries"), list("shop", 2000))))
	c.expect(0, `\n\nENTRY STATE SINCE INSTANCE\nshop failing .* w\n".*forged" given-up .* w$`, "partitions", "p")
}

func TestRecipesPrintsAllCountsOfAReconciler(t *testing.T) {
	c := openRecipeConsole(t)
	backlog := map[string]int{"waiting": 1_000_000, "failing": 2_000_000, "given-up": 3_000_000}
	c.check(c.Apply(t.Context(), cluster.Declare(cluster.Recipe{Path: tree.Path{"p"}, Kind: recipe.KindPartitions}),
		cluster.Put(tree.Path{"p", "instances", "w"}, map[string]any{"count": 256, "backlog": backlog})))
	c.expect(0, `\np partitions reconciler with .* 256 unowned, 1000000 waiting, 2000000 failing, 3000000 given up$`, "recipes")
}

func TestUnusedRecipePathsAreExplained(t *testing.T) {
	c := openRecipeConsole(t)
	c.expect(0, `no queue has been in use at mial`, "queues", "pause", "mial")
	c.expect(0, `^paused mial\s*$`, "queues", "pause", "mial")
	c.expect(0, `^nothing was paused at mails\s*$`, "queues", "resume", "mails")
	c.expect(0, `none of its instances is running`, "partitions", "shards")
}
