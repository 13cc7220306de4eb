package history

import (
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/fsm/protocol"
)

func TestRevertAsksAboutItemsThatHadAnOwnerOrOnLeaveOperations(t *testing.T) {
	app, user, key := dotted("app"), dotted("app.user"), dotted("app.key")
	owned, leaving := cluster.KeepWhile(key, user), cluster.OnLeave(key, cluster.Add(dotted("left"), 1))
	remove := func(at string) func(recipeUser, cluster.Backup) {
		return func(u recipeUser, _ cluster.Backup) { scenarios.Must(u.Delete(u.ctx, dotted(at))) }
	}
	for name, test := range map[string]struct {
		rule    cluster.Op
		mistake func(u recipeUser, empty cluster.Backup)
	}{
		"removed with its owner": {owned, remove("app.user")},
		"removed alone":          {owned, remove("app.key")},
		"removed with a parent":  {owned, remove("app")},
		"on-leave":               {leaving, remove("app.key")},
		"on-leave, overwritten":  {leaving, func(u recipeUser, _ cluster.Backup) { u.set("app", 1) }},
		"removed by a restore":   {owned, func(u recipeUser, empty cluster.Backup) { scenarios.Must(u.Restore(u.ctx, empty, nil)) }},
	} {
		for keep, want := range map[bool]string{false: `{"user":"anna"}`, true: `{"key":"secret","user":"anna"}`} {
			t.Run(fmt.Sprint(name, " ", keep), func(t *testing.T) {
				asRecipeUser(t, func(u recipeUser, _ *testcluster.Virtual) {
					empty := scenarios.Must(u.Backup(u.ctx, io.Discard))
					past := scenarios.Must(u.Apply(u.ctx, cluster.Put(user, "anna"), cluster.Put(key, "secret"), test.rule)).Revision
					test.mistake(u, empty)
					_, err := u.Revert(u.ctx, app, past)
					plan := scenarios.Must(u.PlanRevert(u.ctx, app, past))
					if !errors.Is(err, cluster.ErrWrongKind) || fmt.Sprint(plan.Temporary) != "[app.key]" || plan.Skipped != 1 {
						u.t.Fatalf("Revert: %v; Temporary: %v; Skipped: %d", err, plan.Temporary, plan.Skipped)
					}
					if keep {
						scenarios.Must(0, plan.KeepTemporary(u.ctx))
					} else {
						plan.SkipTemporary()
					}
					scenarios.Must(plan.Apply(u.ctx))
					u.expect("app", want)
				})
			})
		}
	}
}

func TestRevertNeedsNoChoiceUnlessAnItemLosesItsOwner(t *testing.T) {
	app, user, key := dotted("app"), dotted("user"), dotted("app.key")
	create := func(u recipeUser, at, value string) uint64 {
		return scenarios.Must(u.Apply(u.ctx, cluster.Put(dotted(at), value), cluster.KeepWhile(cluster.Written, user))).Revision
	}
	for name, test := range map[string]struct {
		// run returns the target of the revert.
		run      func(u recipeUser) uint64
		at, want string
	}{
		"the item is newer": {func(u recipeUser) uint64 {
			past := u.set("app.n", 1)
			create(u, "app.key", "stays until the revert")
			create(u, "app.gone", "removed before it")
			scenarios.Must(u.Delete(u.ctx, dotted("app.gone")))
			return past
		}, "app", `{"n":1}`},
		"the item has an owner again": {func(u recipeUser) uint64 {
			past := create(u, "app.key", "old")
			scenarios.Must(u.Delete(u.ctx, key))
			create(u, "app.key", "new")
			return past
		}, "app", `{"key":"old"}`},
		"the item had no owner yet": {func(u recipeUser) uint64 {
			past := u.set("app.key", "old")
			create(u, "app.key", "new")
			scenarios.Must(u.Delete(u.ctx, user))
			return past
		}, "app", `{"key":"old"}`},
		"the local documents of a CouchDB database": {func(u recipeUser) uint64 {
			create(u, "app._local.db", "documents")
			past := create(u, "app._local._known.db", "copies")
			scenarios.Must(u.Delete(u.ctx, app))
			return past
		}, "app", `{"_local":{"_known":{"db":"copies"},"db":"documents"}}`},
		"a queue's times and its pointer to dead letters": {func(u recipeUser) uint64 {
			q := u.queue("app.mail", "app.failed", "A", "B")
			u.bury(q)
			time.Sleep(time.Minute)
			past := u.set("app.n", 1)
			scenarios.Must(u.Delete(u.ctx, app))
			return past
		}, "app.n", `1`},
		"a semaphore's limit": {func(u recipeUser) uint64 {
			held := scenarios.Must(scenarios.Must(recipe.NewSemaphore(u.Node, dotted("app.slots"), 2, 0)).Acquire(u.ctx))
			past := u.set("app.n", 1)
			scenarios.Must(0, held.Unlock(u.ctx))
			return past
		}, "app", `{"n":1}`},
	} {
		t.Run(name, func(t *testing.T) {
			asRecipeUser(t, func(u recipeUser, _ *testcluster.Virtual) {
				u.set("user", "anna")
				scenarios.Must(u.Revert(u.ctx, app, test.run(u)))
				u.expect(test.at, test.want)
			})
		})
	}
}

func TestRevertAsksAboutOwnedItemsAcrossTheUpgradeAndARestart(t *testing.T) {
	testcluster.Run(t, 0, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.StartAt(protocol.KnownLevel - 1)
		v.Upgrade("a")
		u := recipeUser{v.Nodes["a"], t, testcluster.Within(t, time.Hour)}
		u.set("", map[string]any{"anna": 1, "bert": 1, "keys": map[string]int{"cascade": 1, "early": 1, "late": 1}})
		past := scenarios.Must(u.Apply(u.ctx, cluster.KeepWhile(dotted("keys.cascade"), dotted("anna")),
			cluster.KeepWhile(dotted("keys.early"), dotted("bert")), cluster.KeepWhile(dotted("keys.late"), dotted("bert")))).Revision
		scenarios.Must(u.Apply(u.ctx, cluster.Delete(dotted("anna")), cluster.Delete(dotted("keys.early"))))
		v.Upgrade("b")
		v.Upgrade("c")
		v.MustBeAt(uint64(protocol.KnownLevel))
		scenarios.Must(u.Delete(u.ctx, dotted("keys.late")))
		for _, id := range []string{"a", "b", "c"} {
			v.Stop(id)
		}
		v.StartAll()
		plan := scenarios.Must(v.Nodes["b"].PlanRevert(u.ctx, dotted("keys"), past))
		got := fmt.Sprint(plan.Temporary)
		if got != "[keys.cascade keys.late]" { // the previous release does not record the owner of keys.early
			t.Errorf("Temporary is %s", got)
		}
	})
}
