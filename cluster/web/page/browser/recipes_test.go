//go:build unix

package browser

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/page"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// hostile has markup, a right-to-left override and the special characters of paths and URLs. The page must show hostileShown.
const (
	hostile      = "<img src=x onerror=document.title=1>\u202e.\"\n&kind=#%41+"
	hostileShown = `<img src=x onerror=document.title=1>\u202e`
)

// notFound is what the console says when the page asks for a recipe that is not in use.
const notFound = "status of 404"

// checkHarmless fails if stored text has become markup, can reorder other text, or makes the page wider than a phone.
func (v *view) checkHarmless() {
	v.Helper()
	v.awaitCount("main img, dialog img", 0)
	v.await(`!document.body.textContent.includes('\u202e')`)
	v.do(chromedp.EmulateViewport(390, 844))
	v.await(`document.documentElement.scrollWidth <= 390`)
	v.do(chromedp.EmulateViewport(1440, 1000))
}

// confirm accepts the open confirmation, and waits for the outcome.
func (v *view) confirm(outcome string) {
	v.Helper()
	v.click(`#confirm [value="yes"]`)
	v.see(".outcome", outcome)
}

func TestBreakReachesOnlyTheHolderThatWasShown(t *testing.T) {
	browser := openBrowser(t)
	node, mirror := embedMirrored(t)
	election := must(recipe.NewElection(node, tree.Path{"leaders", hostile}, time.Minute))
	first := must(election.Campaign(t.Context(), hostile))
	must(must(recipe.NewSemaphore(node, tree.Path{"exports"}, 3, time.Minute)).Acquire(t.Context()))

	v := openWindow(t, browser, serveWritable(t, mirror))
	v.push("header", "Recipes")
	v.push("#recipes", "Semaphores")
	v.see("#listing tr", "exports", "1 of 3")
	v.push("#recipes", "Locks")
	v.see(`#listing [data-name="Holder"]`, hostileShown)
	v.push("#listing", hostileShown)
	v.do(chromedp.Reload())
	v.see("#recipe tr", "holding", hostileShown)

	v.run(`window.button = ` + having("#recipe button", "Break") + `; button.focus(); getSelection().selectAllChildren(document.querySelector('#recipe [data-name="Value"]'))`)
	elected := make(chan *recipe.Leadership, 1)
	background(t, func(ctx context.Context) {
		second, _ := election.Campaign(ctx, "10.0.0.2:8080")
		elected <- second
	})
	v.see("#recipe tr", "waiting", "10.0.0.2")
	v.await(`document.activeElement === button && String(getSelection()).includes('<img')`)
	picture(t, v, "lock")

	v.push("#recipe", "Break")
	v.see("#confirm", hostileShown, fmt.Sprint("token ", first.Token()))
	v.checkHarmless()
	picture(t, v, "lock-confirm")
	check(first.Resign(t.Context()))
	second := <-elected
	v.see("#recipe tr", "holding", "10.0.0.2")
	v.confirm("no holder with token")

	v.push("#recipe", "Break")
	v.press(kb.Escape) // must not repeat the previous answer
	v.await(`!document.querySelector('#confirm').open && document.activeElement.textContent === 'Break…'`)
	v.push("#recipe", "Break")
	// A dialog's close event is asynchronous, so it can arrive while the next confirmation is open.
	v.run(`window.dialog = document.querySelector('#confirm'); dialog.addEventListener('close', () => { window.lateClose = dialog.open; }); dialog.close(); ` +
		having("#recipe button", "Break") + `.click()`)
	v.await(`window.lateClose`)
	v.confirm(fmt.Sprint("Removed the holder with token ", second.Token()))
	<-second.Context().Done()
	v.see("#recipe", "free", "no holders or waiters")
	v.await(`!!document.activeElement.closest('#recipe')`)
	v.said.check(t, notFound)
}

func TestQueueIsInspectedAndDrained(t *testing.T) {
	browser, ctx := openBrowser(t), t.Context()
	node, mirror := embedMirrored(t)
	queue := must(recipe.NewQueue(node, tree.Path{"jobs", hostile}, recipe.QueueConfig{TTL: time.Hour}))
	for n := range 16 {
		must(queue.Put(ctx, map[string]any{"n": n, "to": hostile}))
	}
	for n := range 4 {
		check(must(queue.Take(ctx)).GiveUp(ctx, errors.New(hostile+strings.Repeat("W", 60*n))))
	}
	must(queue.PutWith(ctx, "later", recipe.PutOptions{Delay: time.Hour}))

	v := openWindow(t, browser, serveWritable(t, mirror)+"#view=recipes&kind=queue")
	v.see(`#listing [data-name="Waiting"]`, "12")
	v.push("#listing", hostileShown)
	v.awaitCount("#recipe tbody tr", 10)
	v.push("#recipe", "Next")
	v.awaitCount("#recipe tbody tr", 7)
	v.see(`#recipe [data-name="Last failure"]`, hostileShown)
	v.push("#recipe", "Pause")
	v.see("#listing tr", "paused")
	v.checkHarmless()
	picture(t, v, "queue")
	v.push("#recipe", "Resume")
	v.see(".outcome", "Resumed")

	v.push("#recipe", "Run now")
	v.see("#recipe .choices", "Waiting 13", "Delayed 0")
	v.push("#recipe", "Dead letters 4")
	v.push("#recipe tbody", "Retry")
	v.see("#recipe .choices", "Waiting 14", "Dead letters 3")
	v.push("#recipe tbody", "Delete")
	v.confirm("Deleted task")
	v.push("#recipe", "Retry all")
	v.confirm("Retried 2 dead letters")
	v.push("#recipe", "Waiting 16")
	v.see(`#recipe [aria-pressed="true"]`, "Waiting")
	v.push("#recipe", "Purge")
	v.confirm("Deleted 16 waiting tasks")

	v.see("#recipe .plot", "Depth", "0 waiting")
	v.await(`/^M[\d.]+ 25.6h0.*L240.0 64.0$/.test(document.querySelector('#listing .spark path').getAttribute('d'))`) // from 12 of 20 down to 0
	v.said.check(t, notFound)
}

func TestQueueShowsItsWorkersAndWhereTasksRun(t *testing.T) {
	browser, node := openBrowser(t), embed(t, cluster.Config{Dev: true})
	jobs := must(recipe.NewJobs[int](node, tree.Path{"mail"}, recipe.QueueConfig{}))
	background(t, func(ctx context.Context) {
		_ = jobs.Work(ctx, 7, func(_ context.Context, job *recipe.Job[int]) error { <-job.Stopping(); return nil })
	})
	v := openWindow(t, browser, serveWritable(t, node)+"#view=recipes&kind=queue")
	v.see(`#listing [data-name="Workers"]`, "7")
	v.push("#listing", "mail")
	v.see(`#recipe [aria-label="Workers"] tr`, node.Status().ID, "7")
	must(jobs.PutWith(t.Context(), 1, recipe.PutOptions{Sequence: hostile}))
	v.see(`#recipe [data-name="State"]`, "running on "+node.Status().ID+" since ", "in sequence "+hostileShown)
	v.checkHarmless()
	picture(t, v, "queue-workers")
	v.said.check(t)
}

// TestUnmeasuredQueueKeepsItsRow removes empty queues from the responses, as a node does that has not measured them.
func TestUnmeasuredQueueKeepsItsRow(t *testing.T) {
	browser, node := openBrowser(t), embed(t, cluster.Config{Dev: true})
	put := func(name string) (drain func()) {
		queue := must(recipe.NewQueue(node, tree.Path{name}, recipe.QueueConfig{}))
		key := must(queue.Put(t.Context(), 1))
		return func() { check(queue.Cancel(t.Context(), key)) }
	}
	drain := put("draining")
	for n := range 14 {
		put(fmt.Sprintf("q%02d", n))
	}
	v := openWindow(t, browser, serveWritable(t, node)+"#view=recipes&kind=queue")
	v.see("#listing tr", "q13")
	v.run(`const real = fetch; window.fetch = async (url, options) => {
		if (!url.startsWith('v1/recipes')) return real(url, options);
		const page = await (await real(url, options)).json();
		return Response.json({ ...page, recipes: page.recipes.filter(({ queue }) => queue?.waiting !== 0) });
	}; undefined`)
	drain()
	put("a")
	put("b")
	v.see("#listing tr", "draining", "idle")
	v.await("!" + having("#listing tr", "q13")) // it has moved to the next page, and has not drained
	v.said.check(t)
}

func TestStuckEntriesAreShownAsText(t *testing.T) {
	browser, node := openBrowser(t), embed(t, cluster.Config{Dev: true})
	apps := cluster.NewMap[string](node, tree.Path{"apps"})
	must(apps.Put(t.Context(), hostile, "invalid"))
	must(apps.Put(t.Context(), "shop", ""))
	reconciler := must(recipe.NewReconciler(node, tree.Path{"deployer"}, apps, recipe.ReconcilerConfig{}))
	background(t, func(ctx context.Context) {
		_ = reconciler.Run(ctx, "w", func(_ context.Context, app *recipe.Reconciliation[string]) error {
			if app.Value == "invalid" {
				return recipe.GiveUp(nil)
			}
			return errors.New("refused")
		})
	})
	v := openWindow(t, browser, serveWritable(t, node)+"#view=recipes")
	v.push("#listing", "deployer")
	v.see("#recipe tr", hostileShown, "given up")
	v.see("#recipe tr", "shop", "failing")
	v.checkHarmless()
}

func TestSchedulesAndPartitionsAreShown(t *testing.T) {
	browser, node := openBrowser(t), embed(t, cluster.Config{Dev: true})
	job := must(recipe.NewSchedule(node, tree.Path{"jobs", "report"}, recipe.ScheduleConfig{When: recipe.Every(1000 * time.Hour)}))
	background(t, func(ctx context.Context) {
		_ = job.Run(ctx, func(context.Context, recipe.Firing) error { return errors.New(hostile) })
	})
	shards := must(recipe.NewPartitions(node, tree.Path{"shards"}, recipe.PartitionsConfig{Count: 16}))
	background(t, func(ctx context.Context) {
		_ = shards.Run(ctx, hostile, func(ctx context.Context, _ recipe.Partition) error { <-ctx.Done(); return nil })
	})
	custom := cluster.Recipe{Path: tree.Path{"__proto__"}, Kind: "constructor"}
	must(node.Apply(t.Context(), cluster.Set(custom.Path, 1), cluster.Declare(custom)))

	v := openWindow(t, browser, serveWritable(t, node)+"#view=recipes")
	v.push("#listing", "__proto__")
	v.see("#recipe", "constructor · 1 item")
	v.push("#listing", "shards")
	v.see("#recipe tr", hostileShown, "0–15")
	v.checkHarmless()
	picture(t, v, "partitions")
	v.push("#recipes", "Partitions")
	v.see(`#listing [data-name="Partitions"]`, "16")

	v.push("#recipes", "Schedules")
	v.push("#listing", "jobs.report")
	v.push("#recipe", "Run now")
	v.confirm("Requested a run")
	v.see("#recipe tr", "Last, manual", hostileShown)
	v.push("#recipe", "Pause")
	v.see("#listing tr", "paused", hostileShown)
	v.checkHarmless()
	picture(t, v, "schedule")
	v.push("#recipe", "Resume")
	v.see("#listing tr", "scheduled")

	v.push("#recipe", "Show in tree")
	v.see("#tree [aria-selected]", "report")
	v.run(`history.back()`)
	v.see("#recipe h2", "jobs.report")
	v.said.check(t)
}

func TestGuestPagesThroughManyRecipesWithoutActions(t *testing.T) {
	browser, node := openBrowser(t), embed(t, cluster.Config{Dev: true})
	for batch := range 250 {
		var ops []cluster.Op
		for n := range 400 {
			counter := cluster.Recipe{Path: tree.Path{"guests", fmt.Sprintf("c%06d", 400*batch+n)}, Kind: recipe.KindCounter}
			ops = append(ops, cluster.Set(counter.Path, n), cluster.Declare(counter))
		}
		must(node.Apply(t.Context(), ops...))
	}
	for _, path := range []tree.Path{{"guests", "mail"}, {"secret"}} {
		must(must(recipe.NewQueue(node, path, recipe.QueueConfig{})).Put(t.Context(), "welcome"))
	}
	callers := must(policy.Parse(must(os.ReadFile(guarded(t)))))
	v := openWindow(t, browser, serve(t, node, web.Config{Authorize: page.ReadOnly(callers.Authorize)}, page.Config{})+"#view=recipes")
	v.see("#token")
	v.fill("#token input", "some\n")
	v.see("#listing", "may not read the whole tree")
	v.see("#connection", "no permission")
	v.fill("#below input", "guests\n")
	v.awaitLive()
	v.push("#listing", "Next")
	v.see("#listing", "c000015", "Page 2")
	v.awaitCount("#listing tbody tr", 15)
	v.push("#listing", "Previous")
	v.see("#listing", "c000000", "Page 1")

	v.push("#recipes", "Queues")
	v.push("#listing", "guests.mail")
	v.do(chromedp.Reload())
	v.see("#token")
	v.fill("#token input", "some\n")
	v.awaitLive()
	v.see("#recipe tr", "welcome")
	v.await(`!/secret|Pause|Cancel/.test(document.body.textContent)`)
}

func TestStacksAreFoldedAndTimesHaveAZone(t *testing.T) {
	browser, node, ctx := openBrowser(t), embed(t, cluster.Config{Dev: true}), t.Context()
	queue := must(recipe.NewQueue(node, tree.Path{"mail"}, recipe.QueueConfig{}))
	must(queue.Put(ctx, "now"))
	check(must(queue.Take(ctx)).GiveUp(ctx, fmt.Errorf("panic: no mailbox\n%s", debug.Stack())))
	job := must(recipe.NewSchedule(node, tree.Path{"report"}, recipe.ScheduleConfig{When: recipe.Every(time.Second), Failed: func(time.Time, error) {}}))
	background(t, func(ctx context.Context) {
		_ = job.Run(ctx, func(context.Context, recipe.Firing) error { panic("no printer") })
	})
	const folded = `!/goroutine|u000[9a]/.test(document.body.innerText)`

	v := openWindow(t, browser, serveWritable(t, node)+"#view=recipes")
	must(chromedp.Call(v.tab, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: "Asia/Kathmandu"}))
	v.do(chromedp.Reload())
	v.push("#listing", "mail")
	v.see("#recipe summary", "panic: no mailbox")
	v.await(folded)
	v.click("#recipe summary")
	must(queue.PutWith(ctx, "later", recipe.PutOptions{Delay: time.Hour}))
	v.see("#recipe td", "due", "+5:45")
	v.see("#recipe details[open] pre", "\ngoroutine")
	v.see("#listing tr", "next at", "+5:45")
	v.checkHarmless()
	picture(t, v, "stack")

	v.push("#recipes", "Schedules")
	v.push("#listing", "report")
	v.see("#listing tr", "panic: no printer", "+5:45")
	v.see("#recipe summary", "panic: no printer")
	v.await(folded)
	v.said.check(t)
}
