package web_test

import (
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
)

func TestRevertAndReadsByTime(t *testing.T) {
	rules, err := policy.Parse(fmt.Appendf(nil, `{"anna":{"token":%q,"may":{"users":["write","history"]}},"guest":{"token":%q,"may":{"":["read","history"]}}}`, policy.SumOf("anna"), policy.SumOf("guest")))
	if err != nil {
		t.Fatal(err)
	}
	onReal(t, func(t *testing.T, node web.Backend) {
		time.Sleep(time.Minute)
		earlier := time.Now().In(time.FixedZone("", 3600)).Format(time.RFC3339)
		time.Sleep(time.Minute)
		apply(t, node, cluster.Set(age, 0))
		anna := http.Header{"Authorization": {"Bearer anna"}, "Author": {"someone else"}}
		keyed := http.Header{"Authorization": {"Bearer anna"}, api.KeyHeader: {"k"}}
		guest := http.Header{"Authorization": {"Bearer guest"}}
		const revert, changes = "POST /v1/history/revert?path=users.anna", `"target":3,"changes":[{"path":"users.anna.age","old":0,"new":41}]}`
		handler := web.Handler(node, web.Config{Authorize: rules.Authorize})
		for _, e := range []exchange{
			{request: "GET /v1/state/users/anna/age?at=30s", header: anna, status: 200, want: `{"revision":3,"value":41,"modified":1,"version":1}`},
			{request: "GET /v1/state/users/anna/age?at=" + earlier, header: anna, status: 200, want: `{"revision":3,"value":41,"modified":1,"version":1}`},
			{request: "GET /v1/state/users?at=10", header: anna, status: 400, code: "invalid", says: "such as 10m"},
			{request: "GET /v1/state/users?at=9999-01-01T00:00:00Z", header: anna, status: 400, code: "invalid", says: "future"},
			{request: "GET /v1/state/users?at=1m&rev=1", header: anna, status: 400, code: "invalid", says: "conflicts"},
			{request: revert, header: anna, status: 400, code: "invalid", says: "rev or at"},
			{request: "POST /v1/history/revert?rev=3", header: anna, status: 400, code: "invalid", says: "parameter path"},
			{request: "POST /v1/history/revert?rev=3&path=&dry-run=true", header: anna, status: 403, code: "forbidden"},
			{request: revert + "&rev=3", header: guest, status: 403, code: "forbidden"},
			{request: revert + "&at=30s&dry-run=true", header: guest, status: 200, want: `{"revision":4,` + changes},
			{request: revert + "&rev=3&if-unmodified=3", header: anna, status: 412, code: "conflict", path: "users.anna"},
			{request: revert + "&rev=3&if-unmodified=4", header: keyed, status: 200, want: `{"revision":5,` + changes},
			{request: revert + "&rev=3&if-unmodified=4", header: keyed, status: 200, want: `{"revision":5,` + changes},
		} {
			e.name = e.request
			e.check(t, handler)
		}
		page := decode[api.History](t, readAll(t, exchange{request: "GET /v1/history?path=users.anna", header: guest}.perform(t, handler).Body))
		if got := page.Changes; got[0].Author != "anna" || got[1].Author != node.Status().ID || !got[0].Time.Equal(time.Now()) {
			t.Errorf("%+v", got)
		}
	})
}

func TestRepeatedRevertGetsTheFirstResponse(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		a := c.Node("a")
		expect(t, 200, ask(t, a, `PUT /v1/state/small {"kept": 1, "leased": 1}`))
		apply(t, a, cluster.Expire([]string{"small", "leased"}, time.Hour))
		for i := range 3 { // more than one command holds
			apply(t, a, cluster.Put([]string{"large", fmt.Sprint("k", i)}, strings.Repeat("x", 600<<10)))
		}
		c.Advance(time.Minute)
		apply(t, a, cluster.Remove([]string{"large"}))
		apply(t, a, cluster.Put([]string{"small"}, map[string]int{"kept": 2}))
		// The second changes nothing, and so has the revision of the first.
		queries := []string{"path=small&at=30s&temporary=skip", "path=small&rev=4&temporary=skip", "path=large&rev=4"}
		send := func(id string, i int) string {
			return expect(t, 200, ask(t, c.Node(id), "POST /v1/history/revert?"+queries[i], keyHeader, fmt.Sprint("key", i)))
		}
		first := []string{send("a", 0), send("a", 1), send("a", 2)}
		apply(t, a, cluster.Remove([]string{"large"}))
		apply(t, a, cluster.Put([]string{"small"}, 3))
		c.Advance(time.Minute)
		revision := a.Tree().Revision()
		for _, id := range []string{"b", c.AddMirror()} {
			for i, want := range first {
				if got := send(id, i); got != want {
					t.Errorf("%s at %s: %s, but first %s", queries[i], id, got, want)
				}
			}
		}
		if err := a.CompactHistory(t.Context(), revision); err != nil {
			t.Fatal(err)
		}
		const want = `{"revision":7,"target":4,"changes":[],"omitted":1,"skipped":1}`
		if got := send("a", 0); strings.TrimSpace(got) != want || a.Tree().Revision() != revision {
			t.Errorf("without the history: %s at revision %d, want %s", got, a.Tree().Revision(), want)
		}
	})
}

func TestRevertRewindsOnlyTheLettersThatTheCallerMayWrite(t *testing.T) {
	for right, want := range map[string]int{"read": 1, "write": 0} {
		onReal(t, func(t *testing.T, node web.Backend) {
			rules, parseErr := policy.Parse(fmt.Appendf(nil, `{"anna":{"token":%q,"may":{"mail":["write","history"],"failed":[%q,"history"]}}}`, policy.SumOf("anna"), right))
			queue, _ := recipe.NewQueue(node.(*cluster.Node), []string{"mail"}, recipe.QueueConfig{DeadLetters: []string{"failed"}})
			_, putErr := queue.Put(t.Context(), "A")
			revert := exchange{request: fmt.Sprint("POST /v1/history/revert?path=mail&rev=", node.(*cluster.Node).Tree().Revision()), header: http.Header{"Authorization": {"Bearer anna"}}}
			task, err := queue.Take(t.Context())
			err = errors.Join(parseErr, putErr, err, task.GiveUp(t.Context(), nil))
			if err != nil {
				t.Fatal(err)
			}
			response := readAll(t, revert.perform(t, web.Handler(node, web.Config{Authorize: rules.Authorize})).Body)
			if stats, err := queue.Stats(t.Context()); stats.Waiting != 1 || stats.Dead != want {
				t.Errorf("with the right to %s: %+v, %v after %s", right, stats, err, response)
			}
		})
	}
}
