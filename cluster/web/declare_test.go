package web_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// onOneNode runs a test on a cluster of one member, whose state has the item "data".
func onOneNode(t *testing.T, test func(t *testing.T, node *cluster.Node)) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		applyAll(t, c.Node("a"), cluster.Set(tree.Path{"data"}, 1))
		test(t, c.Node("a"))
	})
}

func applyAll(t *testing.T, node *cluster.Node, ops ...cluster.Op) {
	t.Helper()
	if _, err := node.Apply(t.Context(), ops...); err != nil {
		t.Fatal(err)
	}
}

func exhaustQuota(t *testing.T, node *cluster.Node) {
	if err := node.SetQuota(t.Context(), nil, cluster.Quota{Items: 1}); err != nil {
		t.Fatal(err)
	}
}

// withPolicy returns a handler whose callers each have one grant, such as "write a.b", which is also their token.
func withPolicy(t *testing.T, node *cluster.Node, grants ...string) http.Handler {
	var callers []string
	for _, grant := range grants {
		right, path, _ := strings.Cut(grant, " ")
		callers = append(callers, fmt.Sprintf(`%q: {"token": %q, "may": {%q: %q}}`, grant, policy.SumOf(grant), path, right))
	}
	rules, err := policy.Parse([]byte("{" + strings.Join(callers, ",") + "}"))
	if err != nil {
		t.Fatal(err)
	}
	return web.Handler(node, web.Config{Authorize: rules.Authorize})
}

func askAs(t *testing.T, handler http.Handler, token, request string) string {
	response := exchange{request: request, header: http.Header{"Authorization": {"Bearer " + token}}}.perform(t, handler)
	return fmt.Sprint(response.StatusCode, " ", readAll(t, response.Body))
}

func TestOnlyTheInsertOfTheLockProtocolGetsRoom(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *cluster.Node) {
		exhaustQuota(t, node)
		const marked = "?ttl=15s&delete-empty-parent=true "
		for i, c := range []struct {
			rest   string
			status int
		}{
			{"worker-1" + marked + "true", 201},
			{"RANDOM" + marked + `"host, process 7: sh"`, 507},
			{"RANDOM" + marked + "7", 507},
			{`RANDOM?ttl=15s "host, process 7: sh"`, 507},
			{"RANDOM" + marked + `{"user": "anna"}`, 507},
			{`RANDOM?ttl=24h {"user": "anna"}`, 507},
			{`RANDOM?ttl=24h "anna"`, 507},
			{"RANDOM?ttl=24h true", 507},
			{"anna" + marked + `"text"`, 507},
			{"anna" + marked + "false", 507},
			{"RANDOM?delete-empty-parent=true true", 507},
		} {
			for _, suffix := range []string{"", "2"} { // the holder, and a waiter
				rest := strings.NewReplacer("RANDOM", rand.Text(), "worker-1", "worker-1"+suffix).Replace(c.rest)
				expect(t, c.status, ask(t, node, fmt.Sprintf("POST /v1/state/p%d/%s", i, rest)))
			}
			if d, _ := node.Declared(tree.Path{fmt.Sprint("p", i)}); (d.Kind == recipe.KindLock) != (c.status == 201) {
				t.Errorf("%s declares %+v", c.rest, d)
			}
		}
	})
}

func TestHandWrittenLockWorksAtTheMemoryLimit(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		for _, size := range []int{200_000, 10_000, 1} {
			var err error
			for err == nil {
				_, err = node.Apply(t.Context(), cluster.Create(tree.Path{"data"}, strings.Repeat("x", size)))
			}
			if !errors.Is(err, cluster.ErrQuota) {
				t.Fatal(err)
			}
		}
		expect(t, 507, ask(t, node, "POST /v1/state/sessions/"+rand.Text()+"?ttl=24h true"))
		expect(t, 201, ask(t, node, "POST /v1/state/lock/mine?ttl=15s&delete-empty-parent=true true"))
	}, func(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget })
}

func TestInsertThatLooksLikeALockNeverFailsForIt(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *cluster.Node) {
		applyAll(t, node, cluster.Set(tree.Path{"user", "name"}, "anna"))
		expect(t, 201, ask(t, node, "POST /v1/state/user/online?ttl=15s&delete-empty-parent=true true"))
		key := rand.Text()
		expect(t, 403, askAs(t, withPolicy(t, node, "write lock."+key), "write lock."+key, "POST /v1/state/lock/"+key+"?ttl=15s&delete-empty-parent=true true"))
		for d := range node.Declarations(cluster.DeclarationFilter{}) {
			t.Errorf("%v is declared", d.Path)
		}
	})
}

func TestLockRoutesRefuseAPathWithAnotherUse(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *cluster.Node) {
		session := tree.Path{"sessions", rand.Text()}
		applyAll(t, node, cluster.Set(tree.Path{"user", "name"}, "anna"), cluster.Set(tree.Path{"none"}, nil),
			cluster.Set(session, map[string]string{"user": "anna"}), cluster.Expire(session, time.Hour),
			cluster.Set(tree.Path{"jobs", "tasks", "1"}, "anna"), cluster.Declare(cluster.Recipe{Path: tree.Path{"jobs"}, Kind: recipe.KindQueue}))
		before, began := node.Tree(), time.Now()
		name, _ := before.Get(tree.Path{"user", "name"})
		requests := []string{fmt.Sprintf(`POST /v1/lock/acquire {"entry": "user.name", "token": %d, "ttl": "5s"}`, name.Created())}
		for _, path := range []string{"user", "none", "data", "data.below", "sessions", "jobs", "jobs.tasks.below"} {
			requests = append(requests, "GET /v1/lock?path="+path,
				`POST /v1/lock/acquire {"ttl": "5s", "path": "`+path+`"}`, `POST /v1/lock/acquire {"ttl": "5s", "entry": "`+path+`.name"}`)
		}
		for _, request := range requests {
			for _, header := range [][]string{nil, {keyHeader, rand.Text()}} {
				body := expect(t, 409, ask(t, node, request, header...))
				if p := decode[problem](t, body); p.Code != "wrong_kind" || !strings.Contains(p.Detail, "choose another path") || strings.Contains(body, "anna") {
					t.Errorf("%s: %s", request, body)
				}
			}
		}
		if _, leased := node.Lease(tree.Path{"user", "name"}); leased || node.Tree().Revision() != before.Revision() || time.Since(began) > time.Second {
			t.Errorf("after %v the state is %v", time.Since(began), node.Tree().Root().Value())
		}

		handler := withPolicy(t, node, "write jobs.tasks.below", "write data.below")
		for _, path := range []string{"jobs.tasks.below", "data.below"} {
			for _, request := range []string{"GET /v1/lock?path=" + path, `POST /v1/lock/acquire {"ttl": "5s", "path": "` + path + `"}`} {
				body := expect(t, 409, askAs(t, handler, "write "+path, request))
				if !strings.Contains(body, "wrong_kind") || strings.Contains(body, "queue") || strings.Contains(body, "(int") {
					t.Errorf("%s: %s", request, body)
				}
			}
		}
	})
}

func TestThePolicyDecidesWhoMayDeclare(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *cluster.Node) {
		exhaustQuota(t, node)
		handler := withPolicy(t, node, "write own", "declare own", "admin own", "declare other")
		write := func(operation string) string {
			return `POST /v1/transaction {"then": [{"create": "own", "value": 1}, {"` + operation + `": "own", "kind": "mine", "class": "progress"}]}`
		}
		for _, token := range []string{"write own", "declare other"} {
			for _, request := range []string{write("declare"), write("consume"), `POST /v1/transaction {"then": [], "else": [{"declare": "own", "kind": "k"}]}`} {
				if body := expect(t, 403, askAs(t, handler, token, request)); !strings.Contains(body, "needs declare permission") {
					t.Error(body)
				}
			}
		}
		expect(t, 507, askAs(t, handler, "declare own", write("declare")))
		expect(t, 200, askAs(t, handler, "declare own", write("consume")))
		expect(t, 200, askAs(t, handler, "admin own", write("consume")))
		expect(t, 200, askAs(t, handler, "declare own", "GET /v1/state/own"))
		expect(t, 403, askAs(t, withPolicy(t, node, "declare"), "declare", "GET /v1/backup"))
		if d, _ := node.Declared(tree.Path{"own"}); d.Kind != "mine" || d.Class != cluster.ClassProgress {
			t.Errorf("the declaration is %+v", d)
		}
		expect(t, 200, askAs(t, withPolicy(t, node, "write lock"), "write lock", `POST /v1/lock/acquire {"path": "lock", "ttl": "5s"}`))
	})
}

func TestDeclareOperationChecksItsFields(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *cluster.Node) {
		for clause, want := range map[string]string{
			`"declare": "a"`:                          `requires the field \"kind\"`,
			`"declare": "", "kind": "k"`:              "the root cannot be a recipe",
			`"declare": "a", "kind": 1`:               "kind 1 is not a string",
			`"consume": "a", "kind": "K"`:             "lowercase letters",
			`"declare": "a", "kind": "k", "class": 1`: "class 1 is not one of",
			`"declare": "a", "kind": "k", "adopt": 1`: "adopt 1 is neither",
			`"declare": "data", "kind": "k"`:          "data holds other data",
		} {
			if got := ask(t, node, `POST /v1/transaction {"then": [{`+clause+`}]}`); got[0] != '4' || !strings.Contains(got, want) {
				t.Errorf("%s: %s", clause, got)
			}
		}
		expect(t, 200, ask(t, node, `POST /v1/transaction {"then": [{"declare": "data", "kind": "k", "adopt": true}]}`))
		expect(t, 409, ask(t, node, `POST /v1/transaction {"then": [{"declare": "data", "kind": "other", "adopt": true}]}`))
	})
}

func declareAt(t *testing.T, node *cluster.Node, kind string, class cluster.Class, path ...string) {
	applyAll(t, node, cluster.Set(tree.Path(path).Child("item"), 1), cluster.Declare(cluster.Recipe{Path: path, Kind: kind, Class: class}))
}

func TestRecipesAreListedInPages(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *cluster.Node) {
		declareAt(t, node, "queue", cluster.ClassProgress, "app", "jobs")
		declareAt(t, node, "lock", cluster.ClassLive, "app", "z")
		declareAt(t, node, "lock", cluster.ClassLive, "secret")
		handler := withPolicy(t, node, "read app", "read secret.item")
		const lock, queue = `{"path":"app.z","kind":"lock","class":"live"}`, `{"path":"app.jobs","kind":"queue","class":"progress"}`
		for parameters, want := range map[string]string{
			"path=app":                          `[` + lock + `,` + queue + `]}`,
			"path=app&kind=queue":               `[` + queue + `]}`,
			"path=app&limit=1":                  `[` + lock + `],"next":"lock:app.z"}`,
			"path=app&limit=1&after=lock:app.z": `[` + queue + `]}`,
			"path=app.z.item":                   `[],"within":` + lock + `}`,
		} {
			if got := expect(t, 200, askAs(t, handler, "read app", "GET /v1/recipes?"+parameters)); !strings.HasSuffix(got, `"recipes":`+want+"\n") {
				t.Errorf("%s: %s", parameters, got)
			}
		}
		if got := expect(t, 200, askAs(t, handler, "read secret.item", "GET /v1/recipes?path=secret.item")); strings.Contains(got, "lock") {
			t.Error(got)
		}
		expect(t, 403, askAs(t, handler, "read app", "GET /v1/recipes"))
		expect(t, 400, ask(t, node, "GET /v1/recipes?after=app"))
		expect(t, 400, ask(t, node, "GET /v1/recipes?limit=0"))
	})
}

func TestRevertReportsTheRecipesThatItLeavesAlone(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *cluster.Node) {
		applyAll(t, node, cluster.Set(tree.Path{"app", "n"}, 1))
		revert := fmt.Sprint("POST /v1/history/revert?path=app&rev=", node.Tree().Revision())
		applyAll(t, node, cluster.Set(tree.Path{"app", "n"}, 2))
		for i := range 102 {
			declareAt(t, node, "outbox", cluster.ClassProgress, "app", fmt.Sprint(i))
		}
		for _, response := range []string{ask(t, node, revert+"&dry-run=true"), ask(t, node, revert, keyHeader, "k"), ask(t, node, revert, keyHeader, "k")} {
			r := decode[api.Revert](t, expect(t, 200, response))
			if len(r.Changes) != 1 || len(r.Kept) != 100 || r.KeptOmitted != 2 || r.Kept[0].Path != "app.0" || !strings.Contains(r.Kept[0].Reason, "its own path takes it back") {
				t.Errorf("%.400s", response)
			}
		}
	})
}

func TestRevertAfterAPreviewIgnoresTheWorkOfRecipes(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *cluster.Node) {
		for status, changed := range map[int]tree.Path{200: {"200", "outbox", "next"}, 412: {"412", "n"}} {
			app, past := changed[0], node.Tree().Revision()
			declareAt(t, node, "outbox", cluster.ClassProgress, app, "outbox")
			applyAll(t, node, cluster.Set(tree.Path{app, "n"}, 1))
			revert := fmt.Sprint("POST /v1/history/revert?path=", app, "&rev=", past, "&if-unmodified=", node.Tree().Revision())
			applyAll(t, node, cluster.Set(changed, 2))
			expect(t, status, ask(t, node, revert))
		}
	})
}
