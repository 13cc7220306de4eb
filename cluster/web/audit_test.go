package web_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

func TestAuditNamesTheCallerAndRecordsARetryOnce(t *testing.T) {
	rules, err := policy.Parse(fmt.Appendf(nil, `{"admin":{"token":%q,"may":{"":"admin"}},"guest":{"token":%q,"may":{"":"read","mine":"write"}}}`,
		policy.SumOf("admin"), policy.SumOf("guest")))
	if err != nil {
		t.Fatal(err)
	}
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		send := func(id, caller, request string, status int) []byte {
			t.Helper()
			header := http.Header{"Authorization": {"Bearer " + caller}, api.KeyHeader: {fmt.Sprint(policy.SumOf(request))}, api.ImportHeader: {"a%20b"}}
			response := exchange{request: request, header: header}.perform(t, web.Handler(c.Node(id), web.Config{Authorize: rules.Authorize}))
			body := readAll(t, response.Body)
			if response.StatusCode != status {
				t.Errorf("%s: status %d, want %d: %s", request, response.StatusCode, status, body)
			}
			return []byte(body)
		}
		for _, id := range c.IDs() {
			send(id, "admin", `PUT /v1/settings {"watches":7}`, 200)
			send(id, "guest", `PUT /v1/settings {"watches":8}`, 403)
			send(id, "guest", `POST /v1/transaction {"then":[{"set":"mine.a","value":1},{"set":"mine.b","value":1}]}`, 200)
			send(id, "guest", `POST /v1/transaction {"then":[{"set":"theirs","value":1}]}`, 403)
			send(id, "guest", `POST /v1/transaction {"if":[{"exists":"mine"}]}`, 200)
			send(id, "admin", `POST /v1/members {"id":"z","address":"z:1"}`, 200)
		}
		c.Advance(time.Minute)
		mirror := c.AddMirror()
		send(mirror, "admin", "HEAD /v1/backup", 200)
		send(mirror, "admin", "GET /v1/backup", 200)
		send(mirror, "guest", "GET /v1/audit", 403)
		for _, query := range []string{"since=17", "author=", "limit=0", "before=x"} {
			send(mirror, "admin", "GET /v1/audit?"+query, 400)
		}
		for query, want := range map[string]string{
			"limit=2":          "4 admin backup.download;3 admin member.add;3",
			"limit=2&before=3": "2 guest data.import of mine from a b;1 admin settings.set;0",
			"since=30s":        "4 admin backup.download;0",
			"author=guest":     "2 guest data.import of mine from a b;0",
		} {
			var page api.Audit
			err, got := json.Unmarshal(send(mirror, "admin", "GET /v1/audit?"+query, 200), &page), ""
			for _, r := range page.Records {
				got += fmt.Sprint(r.Sequence, " ", r.Author, " ", r.Action)
				if r.Action == "data.import" {
					got += " of " + r.Arguments["path"] + " from " + r.Arguments["source"]
				}
				got += ";"
			}
			got += fmt.Sprint(page.Next)
			if err != nil || got != want {
				t.Errorf("%s: got %q, %v; want %q", query, got, err, want)
			}
		}
	})
}

func TestHistoryFiltersExamineABoundedNumberOfChanges(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node(c.Leader())
		add := func(author string) {
			if _, err := node.Apply(cluster.WithAuthor(t.Context(), author), cluster.Add(tree.Path{"n"}, 1)); err != nil {
				t.Error(err)
			}
		}
		add("anna")
		var writers sync.WaitGroup
		for range 2000 {
			writers.Go(func() { add("bert") })
		}
		writers.Wait()
		c.Advance(time.Minute)
		add("anna")
		for query, want := range map[string]string{
			"author=anna": "[2002] 3", "author=anna&before=3": "[1] 0", "author=carl": "[] 3", "since=30s": "[2002] 0", "since=30s&author=bert": "[] 0",
		} {
			var page api.History
			response := exchange{request: "GET /v1/history?path=n&" + query}.perform(t, web.Handler(node, web.Config{Authorize: policy.Everyone}))
			err, revisions := json.NewDecoder(response.Body).Decode(&page), []uint64{}
			for _, change := range page.Changes {
				revisions = append(revisions, change.Revision)
			}
			if got := fmt.Sprint(revisions, page.Next); err != nil || got != want {
				t.Errorf("%s: got %s, %v; want %s", query, got, err, want)
			}
		}
	})
}
