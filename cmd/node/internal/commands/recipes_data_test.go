package commands_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// appNode is a node that has a held lock, a held semaphore, IDs up to 10, a queue with a task and the
// number n, all below "app".
type appNode struct {
	*clitest.Node
	t *testing.T
	// before is the revision at which only n existed.
	before uint64
}

func openAppNode(t *testing.T) appNode {
	n := appNode{Node: clitest.OpenNode(t), t: t}
	t.Setenv("GSTATE_ADDR", n.URL)
	clitest.MustRun(t, "", "set", "app.n", "1")
	n.before = n.Tree().Revision()
	n.hold("lock")
	semaphore, _ := recipe.NewSemaphore(n.Node.Node, tree.Path{"app", "permits"}, 2, 0)
	permit, err := semaphore.Acquire(t.Context())
	n.succeeds(nil, err)
	t.Cleanup(func() { _ = permit.Unlock(t.Context()) })
	n.reserveIDs()
	queue, _ := recipe.NewQueue(n.Node.Node, tree.Path{"app", "jobs"}, recipe.QueueConfig{})
	n.succeeds(queue.Put(t.Context(), "task"))
	return n
}

func (n appNode) succeeds(_ any, err error) {
	if err != nil {
		n.t.Error(err)
	}
}

func (n appNode) reserveIDs() {
	ids, _ := recipe.NewIDs(n.Node.Node, tree.Path{"app", "ids"}, 10)
	n.succeeds(ids.Next(n.t.Context()))
}

func (n appNode) hold(name string) {
	mutex, _ := recipe.NewMutex(n.Node.Node, tree.Path{"app", name}, 0)
	held, err := mutex.Lock(n.t.Context())
	n.succeeds(nil, err)
	n.t.Cleanup(func() { _ = held.Unlock(n.t.Context()) })
}

func (n appNode) value(name string) string {
	item, exists := n.Tree().Get(tree.Path{"app", name})
	if !exists {
		return "missing"
	}
	return item.Value().String()
}

// live describes the lock and the semaphore, with their tokens, leases and declarations.
func (n appNode) live() (text string) {
	for _, path := range []tree.Path{{"app", "lock"}, {"app", "permits", "line"}} {
		d, _ := n.Declared(path)
		text += d.Kind + n.value(path[1])
		entries, _ := n.Tree().Get(path)
		for key, entry := range entries.Children() {
			_, leased := n.Lease(path.Child(key))
			text += fmt.Sprint(entry.Created(), leased)
		}
	}
	return text
}

// onTransaction calls change before the node serves each transaction.
func (n appNode) onTransaction(change func()) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/transaction" {
			change()
		}
		n.Handler.ServeHTTP(w, r)
	}))
	n.t.Cleanup(server.Close)
	n.t.Setenv("GSTATE_ADDR", server.URL)
}

func TestExportLeavesOutLiveRecipes(t *testing.T) {
	openAppNode(t)
	for flag, want := range map[string]struct{ keys, note string }{
		"--include-temporary=false": {"ids jobs n", "left out 2 recipes of running processes: app.lock (lock), app.permits (semaphore)"},
		"--include-temporary":       {"ids jobs lock n permits", "included 2 leased"},
	} {
		r := clitest.Run(t.Context(), "", "export", "-", flag)
		r.Check(t, cli.ExitOK, r.Stdout, want.note)
		exported, _ := tree.ParseJSON([]byte(r.Stdout))
		edit := tree.New().Edit()
		_ = edit.Set(nil, exported)
		app, _ := edit.Get(tree.Path{"app"})
		var keys []string
		for key := range app.Children() {
			keys = append(keys, key)
		}
		if strings.Join(keys, " ") != want.keys || strings.Count(r.Stderr, "\n") != 1 {
			t.Errorf("%s exports %s, and says %s", flag, r.Stdout, r.Stderr)
		}
	}
}

func TestImportKeepsLiveRecipesAndSequences(t *testing.T) {
	tier.Long(t)
	for _, flags := range [][]string{nil, {"--prefix", "app"}} {
		t.Run(fmt.Sprint(flags), func(t *testing.T) {
			n := openAppNode(t)
			live := n.live()
			run := func(app string, more ...string) clitest.Result {
				if flags == nil {
					app = `{"app": ` + app + `}`
				}
				return clitest.Run(t.Context(), app, slices.Concat([]string{"import", "-"}, flags, more)...)
			}
			for _, c := range []struct{ app, ids string }{
				{`{"n": 2}`, "10"},
				{`{"n": 2, "ids": 3, "lock": ` + n.value("lock") + `, "permits": {"limit": 9}}`, "10"},
				{`{"n": 2, "ids": "text", "lock": 1, "permits": null}`, "10"},
				{`{"n": 2, "ids": 50, "lock": {"ABCDEFGHIJKLMNOPQRSTUVWXYZ": true}}`, "50"},
			} {
				for _, mode := range []string{"--dry-run", "--yes"} {
					r := run(c.app, mode)
					r.Check(t, cli.ExitOK, r.Stdout, "left alone 2 recipes of running processes: app.lock (lock), app.permits (semaphore)")
					if strings.Contains(r.Stderr, "must not decrease: app.ids (ids)") != (c.ids == "10") || strings.Contains(r.Stdout, "app.lock") || strings.Contains(r.Stdout, "app.permits") {
						t.Errorf("%s %s: %s%s", c.app, mode, r.Stdout, r.Stderr)
					}
				}
				if d, _ := n.Declared(tree.Path{"app", "ids"}); n.live() != live || n.value("ids") != c.ids || d.Kind != recipe.KindIDs || n.value("n") != "2" || n.value("jobs") != "missing" {
					t.Errorf("after %s the state is %v with %s, want %s", c.app, n.Tree().Root().Value(), n.live(), live)
				}
			}
			run("7").Check(t, cli.ExitWrongKind, "", "the imported app is not an object")
			clitest.Run(t.Context(), "9", "import", "-", "--prefix", "app.permits.limit").Check(t, cli.ExitWrongKind, "", "within the recipe at app.permits")
			r := clitest.Run(t.Context(), "1", "import", "-", "--prefix", "app.ids")
			if r.Check(t, cli.ExitOK, r.Stdout, "must not decrease"); n.live() != live || n.value("ids") != "50" {
				t.Errorf("the state is %v", n.Tree().Root().Value())
			}
		})
	}
}

func TestExportAndImportTreatPermanentItemsBesideALockAsData(t *testing.T) {
	n := openAppNode(t)
	live := n.live()
	for prefix, file := range map[string]string{"": `{"app": {"lock": {"name": "anna"}}}`, "app": `{"lock": {"name": "anna"}}`, "app.lock.name": `"anna"`} {
		clitest.MustRun(t, "", "set", "app.lock.name", "1")
		args := []string{"import", "-"}
		if prefix != "" {
			args = append(args, "--prefix", prefix)
		}
		r := clitest.Run(t.Context(), file, args...)
		if exported := clitest.Run(t.Context(), "", "export", "-").Stdout; !strings.Contains(strings.Join(strings.Fields(exported), ""), `"lock":{"name":"anna"}`) {
			t.Errorf("prefix %q: %s; the export is %s", prefix, r.Stderr, exported)
		}
		if clitest.MustRun(t, "", "remove", "app.lock.name"); n.live() != live {
			t.Errorf("prefix %q: %s became %s", prefix, live, n.live())
		}
	}
}

func TestPresenceFlagDoesNotHideARecord(t *testing.T) {
	n := clitest.OpenNode(t)
	t.Setenv("GSTATE_ADDR", n.URL)
	response, err := http.Post(n.URL+"/v1/state/users/x/online?ttl=1h&delete-empty-parent=true", "application/json", strings.NewReader("true"))
	if err != nil || response.Body.Close() != nil || response.StatusCode >= 300 {
		t.Fatal(response, err)
	}
	clitest.MustRun(t, "", "set", "users.x.name", `"anna"`)
	for range 3 {
		if exported := clitest.Run(t.Context(), "", "export", "-").Stdout; strings.Join(strings.Fields(exported), "") != `{"users":{"x":{"name":"anna"}}}` {
			t.Errorf("the export is %s", exported)
		}
		_, _ = recipe.NewOperator(n.Node, nil).BreakLock(t.Context(), tree.Path{"users", "x"}, 0) // only the first finds the flag
	}
}

func TestImportUnderAPrefixNoticesConcurrentRecipes(t *testing.T) {
	tier.Long(t)
	n, first := openAppNode(t), true
	n.onTransaction(func() {
		if first {
			first = false
			n.hold("late")
			n.reserveIDs()
		}
	})
	r := clitest.Run(t.Context(), `{"ids": 15}`, "import", "-", "--prefix", "app")
	if r.Check(t, cli.ExitOK, r.Stdout, "app.late (lock)"); n.value("late") == "missing" || n.value("ids") != "20" || n.value("n") != "missing" {
		t.Errorf("the state is %v", n.Tree().Root().Value())
	}

	n.onTransaction(n.reserveIDs)
	clitest.Run(t.Context(), `{}`, "import", "-", "--prefix", "app").Check(t, cli.ExitConflict, "", "has changed during each of 16 attempts")

	hot := func() { n.succeeds(n.Apply(t.Context(), cluster.Add(tree.Path{"app", "hot", "n"}, 1))) }
	hot()
	attempts := 0
	n.onTransaction(func() {
		attempts++
		if attempts < 16 {
			hot()
		} else {
			n.succeeds(n.Apply(t.Context(), cluster.Put(tree.Path{"app", "hot", "last"}, true)))
		}
	})
	clitest.Run(t.Context(), `{"a": 1}`, "import", "-", "--prefix", "app.hot").Check(t, cli.ExitConflict, "", "stop its writers")
	if n.value("hot") != `{"last":true,"n":16}` {
		t.Errorf("the data is %s", n.value("hot"))
	}
}

func TestRevertListsTheRecipesThatItLeavesAlone(t *testing.T) {
	n := openAppNode(t)
	for _, mode := range []string{"--dry-run", "--yes"} {
		output := clitest.MustRun(t, "", "revert", "app", "--rev", fmt.Sprint(n.before), mode)
		for _, want := range []string{"left alone: app.jobs (queue): it records finished work; reverting its own path takes it back\n", "left alone: app.ids (ids)", "left alone: app.lock (lock)"} {
			if !strings.Contains(output, want) {
				t.Errorf("%s lacks %q:\n%s", mode, want, output)
			}
		}
	}
	if clitest.MustRun(t, "", "revert", "app.jobs", "--rev", fmt.Sprint(n.before)); n.value("jobs") != "missing" {
		t.Errorf("the queue is %s", n.value("jobs"))
	}
}

func TestLockRefusesAPathWithAnotherUse(t *testing.T) {
	n := openAppNode(t)
	clitest.MustRun(t, "", "set", "", `{"user": {"name": "anna"}, "none": null}`)
	clitest.MustRun(t, "", "insert", "sessions.ABCDEFGHIJKLMNOPQRSTUVWXYZ", `{"user": "anna"}`, "--ttl", "1h")
	before := n.Tree().Root().Value()
	for _, path := range []string{"user", "none", "app.n", "sessions", "app.jobs"} {
		clitest.Run(clitest.Context(t), "", "lock", path, "--", os.Args[0], "-test.list=none").Check(t, cli.ExitWrongKind, "", "a lock needs a path of its own")
	}
	if after := n.Tree().Root().Value(); !after.Equal(before) {
		t.Errorf("%v became %v", before, after)
	}
}

// durable lists the declared recipes that are not live.
func (n appNode) durable() (text string) {
	for d := range n.Declarations(cluster.DeclarationFilter{}) {
		if d.Class != cluster.ClassLive {
			text += fmt.Sprintf("%v %s %v;", d.Path, d.Kind, d.Class)
		}
	}
	return text
}

func TestImportDeclaresTheExportedRecipes(t *testing.T) {
	source := openAppNode(t)
	want, exported := source.durable(), clitest.Run(t.Context(), "", "export", "-", "--list-recipes").Stdout
	n := appNode{Node: clitest.OpenNode(t), t: t}
	if clitest.MustRun(t, exported, "import", "-", "--addr", n.URL, "--dry-run"); n.durable() != "" {
		t.Errorf("a dry run has declared %q", n.durable())
	}
	if clitest.MustRun(t, exported, "import", "-", "--addr", n.URL); n.durable() != want || n.Tree().Root().Len() != 1 || n.value("ids") != "10" {
		t.Errorf("%q are declared in %v, want %q", n.durable(), n.Tree().Root().Value(), want)
	}
	clitest.MustRun(t, "", "remove", "app", "--addr", n.URL)
	if clitest.MustRun(t, exported, "import", "-", "--addr", n.URL, "--prefix", "copy"); n.durable() != strings.ReplaceAll(want, "app.", "copy.app.") {
		t.Errorf("%q are declared under a prefix", n.durable())
	}

	plain := clitest.Run(t.Context(), "", "export", "-").Stdout
	if r := clitest.Run(t.Context(), plain, "import", "-"); r.Stdout == "" || source.durable() != want || strings.Contains(plain, "$recipes") {
		t.Errorf("%q are still declared after the import of %s: %s", source.durable(), plain, r.Stderr)
	}
}

func TestImportChecksTheListOfRecipes(t *testing.T) {
	n := appNode{Node: clitest.OpenNode(t), t: t}
	t.Setenv("GSTATE_ADDR", n.URL)
	n.reserveIDs()
	run := func(list string) clitest.Result {
		return clitest.Run(t.Context(), `{"ids": 20, "q": {"paused": 1}, "$recipes": {"gstate": 1, "declared": `+list+`}}`, "import", "-", "--prefix", "app")
	}
	for list, want := range map[string]string{
		`7`: "$recipes",
		`[{"path": "q", "kind": "Q", "class": "data"}]`: "lowercase",
		`[{"path": "q", "kind": "q", "class": "live"}]`: `class "live"`,
		`[{"kind": "q", "class": "data"}]`:              "path",
	} {
		run(list).Check(t, cli.ExitUsage, "", want)
	}
	r := run(`[{"path": "ids", "kind": "counter", "class": "data"}, {"path": "gone", "kind": "queue", "class": "progress"}, {"path": "q", "kind": "queue", "class": "progress"}]`)
	if r.Check(t, cli.ExitOK, r.Stdout, "could not declare 1 recipe (app.ids (counter))"); n.durable() != "app.ids ids sequence;app.q queue progress;" {
		t.Errorf("%q are declared", n.durable())
	}
	if clitest.MustRun(t, `{"$recipes": ["soup"]}`, "import", "-", "--prefix", "app.book"); n.value("book") != `{"$recipes":["soup"]}` {
		t.Errorf("the data is %s", n.value("book"))
	}
}

func TestImportUnderAPrefixMovesDeadLettersWithTheirQueue(t *testing.T) {
	n := openAppNode(t)
	queue, _ := recipe.NewQueue(n.Node.Node, tree.Path{"app", "jobs"}, recipe.QueueConfig{DeadLetters: tree.Path{"failed"}})
	task, err := queue.Take(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	n.succeeds(nil, task.GiveUp(t.Context(), nil))
	clitest.MustRun(t, clitest.Run(t.Context(), "", "export", "-", "--list-recipes").Stdout, "import", "-", "--prefix", "copy")
	for _, at := range []tree.Path{{"copy", "app", "jobs"}, {"app", "jobs"}} {
		if retried, err := recipe.NewOperator(n.Node.Node, nil).RetryDeadLetters(t.Context(), at); retried != 1 {
			t.Errorf("%v has %d letters: %v", at, retried, err)
		}
	}
}

func TestImportUnderAPrefixKeepsPausesAndTheLettersOfOtherQueues(t *testing.T) {
	n := openAppNode(t)
	jobs, _ := recipe.NewQueue(n.Node.Node, tree.Path{"app", "jobs"}, recipe.QueueConfig{})
	mail, _ := recipe.NewQueue(n.Node.Node, tree.Path{"mail"}, recipe.QueueConfig{DeadLetters: tree.Path{"app", "failed"}})
	n.succeeds(mail.Put(t.Context(), []any{[]byte("bytes"), 1.0, int64(1) << 60}))
	task, err := mail.Take(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	n.succeeds(nil, task.GiveUp(t.Context(), nil))
	file := `{"jobs": ` + n.value("jobs") + `}`
	n.succeeds(nil, jobs.Pause(t.Context()))
	for _, file := range []string{`{}`, file} {
		r := clitest.Run(t.Context(), file, "import", "-", "--prefix", "app")
		if r.Check(t, cli.ExitOK, r.Stdout, "left alone"); !strings.Contains(n.value("jobs"), "paused") || !strings.Contains(n.durable(), "app.jobs queue") {
			t.Errorf("after %s the queue is %s", file, n.value("jobs"))
		}
	}
	if letters, err := mail.DeadLetters(t.Context()); len(letters) != 1 || !letters[0].Value.Equal(task.Value()) || !strings.Contains(n.durable(), "mail queue") {
		t.Errorf("the letters are %v, %v, and %q are declared", letters, err, n.durable())
	}
	if clitest.MustRun(t, `{}`, "import", "-", "--prefix", "app.failed"); n.value("failed") != "missing" && n.value("failed") != "{}" {
		t.Errorf("an import at the letters' own path has left %s", n.value("failed"))
	}
}

func TestImportKeepsTheHoldersOfAUsersRecipeWithABuiltInName(t *testing.T) {
	n := openAppNode(t)
	for _, kind := range []string{recipe.KindSemaphore, recipe.KindQueue, recipe.KindLock, recipe.KindMembers} {
		entry := tree.Path{"app", "own-" + kind, "holders", "a"}
		n.succeeds(n.Apply(t.Context(), cluster.Insert(entry, true), cluster.Expire(entry, time.Hour),
			cluster.Declare(cluster.Recipe{Path: entry[:2], Kind: kind, Class: cluster.ClassLive})))
		clitest.MustRun(t, "", "set", "app.n", "1")
		r := clitest.Run(t.Context(), `{}`, "import", "-", "--prefix", "app")
		if _, leased := n.Lease(entry); !leased || n.value("n") != "missing" {
			t.Errorf("%s is %s: %s", kind, n.value(entry[1]), r.Stderr)
		}
	}
}
