package web_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// ask sends a request with the given pairs of header names and values, and returns "STATUS BODY".
func ask(t *testing.T, node *cluster.Node, request string, pairs ...string) string {
	t.Helper()
	header := http.Header{}
	for i := 0; i < len(pairs); i += 2 {
		header.Set(pairs[i], pairs[i+1])
	}
	response := exchange{request: request, header: header}.perform(t, web.Handler(node, web.Config{Authorize: policy.Everyone}))
	return fmt.Sprint(response.StatusCode, " ", readAll(t, response.Body))
}

// expect checks that a result of ask has the status, and returns its body.
func expect(t *testing.T, status int, response string) string {
	t.Helper()
	body, ok := strings.CutPrefix(response, fmt.Sprint(status, " "))
	if !ok {
		t.Fatalf("got %.300s, want status %d", response, status)
	}
	return body
}

const (
	keyHeader = "Idempotency-Key"
	addOne    = `POST /v1/transaction {"then": [{"add": "n", "value": 1}, {"create": "jobs", "value": 1}]}`
)

func TestRepeatedWriteGetsTheFirstResponse(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		a := c.Node("a")
		expect(t, 200, ask(t, a, `PUT /v1/state/ {"doc": {"list": [1]}, "gone": 1}`))
		backup := expect(t, 200, ask(t, a, "GET /v1/backup"))
		requests := []struct {
			status  int
			request string
			header  []string
		}{
			{200, "POST /v1/restore " + backup, nil},
			{200, addOne, nil},
			{201, "POST /v1/state/new 1", nil},
			{200, "PUT /v1/state/new?merge=false {}", nil},
			{200, "PATCH /v1/item?path=new 3", nil},
			{200, "DELETE /v1/state/gone", nil},
			{404, "DELETE /v1/state/later", nil},
			{200, `PATCH /v1/state/doc {"list": {"a": 1}}`, []string{"Content-Type", mergePatchType}},
			{404, `PATCH /v1/state/later {"a": 1}`, []string{"Content-Type", mergePatchType, "If-Match", "*"}},
			{200, `PUT /v1/quotas {"path": "q", "items": 5}`, nil},
			{200, `PUT /v1/settings {"watches": 200}`, nil},
			{200, `POST /v1/lock/acquire {"path": "lock", "ttl": "1h"}`, nil},
		}
		send := func(node *cluster.Node, i int) string {
			return ask(t, node, requests[i].request, append(requests[i].header, keyHeader, fmt.Sprint("key", i))...)
		}
		var first []string
		for i, r := range requests {
			first = append(first, send(a, i))
			expect(t, r.status, first[i])
		}
		expect(t, 200, ask(t, a, `PUT /v1/state/?merge=true {"later": {}, "gone": 2, "new": 4, "doc": {"list": [2]}}`))
		expect(t, 200, ask(t, a, `PUT /v1/settings {"watches": 100}`))
		revision := a.Tree().Revision()
		for _, id := range c.IDs() {
			c.Kill(id)
		}
		for _, id := range c.IDs() {
			c.Restart(id)
		}
		c.Converged()
		for _, id := range []string{"a", "b", c.AddMirror()} {
			for i := range requests {
				if got := send(c.Node(id), i); got != first[i] {
					t.Errorf("%.40q at %s: %s, but first %s", requests[i].request, id, got, first[i])
				}
			}
		}
		if got := c.Converged().Revision(); got != revision || c.Node("a").Settings().Watches != 100 {
			t.Errorf("revision %d became %d, or a setting was changed again", revision, got)
		}
	})
}

func TestConcurrentDuplicatesAreAppliedOnce(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ids := append(c.IDs(), c.AddMirror())
		var clients sync.WaitGroup
		responses := make([]string, 100)
		for i := range responses {
			clients.Go(func() { responses[i] = ask(t, c.Node(ids[i%len(ids)]), addOne, keyHeader, fmt.Sprint(i/20)) })
		}
		clients.Wait()
		for i, response := range responses {
			expect(t, 200, response)
			if response != responses[i/20*20] {
				t.Errorf("%s differs from %s", response, responses[i/20*20])
			}
		}
		if n, _ := c.Converged().Get(tree.Path{"n"}); n.Value().Int() != 5 {
			t.Errorf("5 keys have added %v", n.Value())
		}
	})
}

func TestKeyBelongsToOneRequestOfOneCaller(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		a := c.Node("a")
		first := ask(t, a, "PUT /v1/state/x/y 1", keyHeader, "k")
		for _, other := range []string{"PUT /v1/state/x/y 2", "PUT /v1/state/x%2Fy 1", "PATCH /v1/state/x/y 1", "PUT /v1/state/x/y?ttl=1s 1", addOne, "DELETE /v1/members/z"} {
			expect(t, 422, ask(t, a, other, keyHeader, "k"))
		}
		expect(t, 422, ask(t, a, "PUT /v1/state/x/y 1", keyHeader, "k", "If-Match", "1"))
		expect(t, 200, ask(t, a, "PUT /v1/state/x/y 3", keyHeader, "k", "Authorization", "Bearer other"))
		if got := ask(t, a, "PUT /v1/state/x/y?timeout=1s&retry-since=0 1", keyHeader, `"k"`); got != first {
			t.Errorf("%s, but first %s", got, first)
		}
		for _, key := range []string{"", `""`, strings.Repeat("k", 256)} {
			expect(t, 400, ask(t, a, addOne, keyHeader, key))
		}
		expect(t, 400, ask(t, a, "PUT /v1/state/x?retry-since=0 1"))
	})
}

func TestKeyExpiresInAnIdleCluster(t *testing.T) {
	tier.Slow(t)
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		a := c.Node("a")
		expect(t, 200, ask(t, a, "PUT /v1/state/x/y 1", keyHeader, "k"))
		c.Advance(49 * time.Hour)
		expect(t, 504, ask(t, a, "PUT /v1/state/x/y?retry-since=0 1", keyHeader, "k"))
		expect(t, 200, ask(t, a, addOne, keyHeader, "k"))
	}, func(cfg *cluster.Config) { cfg.HeartbeatTimeout, cfg.ElectionTimeout = time.Minute, time.Minute })
}

func TestKeyFollowsItsAuthorToANewToken(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		for i, step := range []struct{ author, token, sum string }{{"anna", "old", "[1,"}, {"anna", "new", "[1,"}, {"bert", "new", "[2,"}} {
			handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				web.Handler(c.Node("a"), web.Config{Authorize: policy.Everyone}).ServeHTTP(w, r.WithContext(cluster.WithAuthor(r.Context(), step.author)))
			})
			response := exchange{request: addOne, header: http.Header{keyHeader: {"k"}, "Authorization": {step.token}}}.perform(t, handler)
			if body := readAll(t, response.Body); !strings.Contains(body, step.sum) {
				t.Errorf("request %d: %s", i, body)
			}
		}
	})
}

func TestRepeatedMembershipChangeIsNotMadeAgain(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		transfer := func(to string, header ...string) {
			expect(t, 200, ask(t, c.Node("c"), "PATCH /v1/members/"+to+` {"leader": true}`, header...))
		}
		c.Leader()
		transfer("a", keyHeader, "k")
		transfer("b")
		transfer("a", keyHeader, "k")
		if leader := c.Leader(); leader != "b" {
			t.Errorf("%s leads", leader)
		}
	})
}

func TestKeysAndLocksWorkAtTheMemoryLimit(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		a, written := c.Node("a"), 0
		first := ask(t, a, addOne, keyHeader, "early")
		for _, size := range []int{200_000, 10_000, 1} {
			var err error
			for ; err == nil; written++ {
				_, err = a.Insert(t.Context(), tree.Path{"data", fmt.Sprint(written)}, strings.Repeat("x", size))
			}
			if !errors.Is(err, cluster.ErrQuota) {
				t.Fatal(err)
			}
		}
		if got := ask(t, a, addOne, keyHeader, "early"); got != first {
			t.Errorf("%s, but first %s", got, first)
		}
		expect(t, 507, ask(t, a, addOne, keyHeader, "late"))
		for _, header := range [][]string{nil, {keyHeader, "lock"}} {
			held := acquired(t, ask(t, a, `POST /v1/lock/acquire {"path": "locks.a", "ttl": "1m", "value": "me"}`, header...))
			expect(t, 200, ask(t, a, `POST /v1/lock/refresh {"ttl": "1m", `+held+`}`))
			expect(t, 200, ask(t, a, `POST /v1/lock/release {`+held+`}`))
		}
		expect(t, 200, ask(t, a, "DELETE /v1/state/data/0", keyHeader, "delete"))
		expect(t, 200, ask(t, a, addOne, keyHeader, "late"))
	}, func(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget })
}

func TestEphemeralItemOutlivesAShorterOneOfItsNode(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		leader, id := c.Node(c.Leader()), c.Followers()[0]
		expect(t, 200, ask(t, c.Node(id), "PUT /v1/state/long?ephemeral=1m 1"))
		expect(t, 200, ask(t, c.Node(id), "PUT /v1/state/short?ephemeral=1s 1"))
		check := func(after time.Duration, want string) {
			t.Helper()
			c.Advance(after)
			if leader.Tree().Root().Value().String() != want {
				t.Fatalf("the state is %v, want %s", leader.Tree().Root().Value(), want)
			}
		}
		check(5*time.Second, `{"long":1,"short":1}`)
		c.Pause(id)
		check(2*time.Second, `{"long":1}`)
		check(3*time.Second, `{"long":1}`)
		c.Resume(id)
		check(70*time.Second, `{"long":1}`)
		c.Kill(id)
		check(62*time.Second, `{}`)
	})
}
