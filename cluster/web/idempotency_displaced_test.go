package web_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func smallestBudget(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget }

// displacingWrites is more keyed writes than the smallest budget has room for.
const displacingWrites = 600

func writeWithNewKeys(t *testing.T, node *cluster.Node, n int) {
	for i := range n {
		expect(t, 200, ask(t, node, fmt.Sprint("PUT /v1/state/other ", i), keyHeader, fmt.Sprint("other", i)))
	}
}

func TestRepetitionWithADisplacedKeyHasAnUnknownOutcome(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		a := c.Node(c.Leader())
		expect(t, 200, ask(t, a, `PUT /v1/state/ {"doc": {"a": 1}, "gone": 1, "from": 1}`))
		requests := []string{
			"POST /v1/restore " + expect(t, 200, ask(t, a, "GET /v1/backup")),
			addOne,
			"POST /v1/state/new 1",
			`PUT /v1/state/doc {"a": 2}`,
			"DELETE /v1/state/gone",
			`POST /v1/move {"from": "from", "to": "to"}`,
			fmt.Sprint("POST /v1/history/revert?path=doc&rev=", a.Tree().Revision()),
			`PUT /v1/settings {"watches": 200}`,
			`POST /v1/lock/acquire {"path": "lock", "ttl": "1h"}`,
			`POST /v1/queue/put {"path": "queue", "value": 1}`,
		}
		for i, request := range requests {
			got := ask(t, a, request, keyHeader, fmt.Sprint("key", i))
			if got[0] != '2' {
				t.Fatalf("%.40q: %s", request, got)
			}
		}
		writeWithNewKeys(t, a, displacingWrites)
		expect(t, 200, ask(t, a, "DELETE /v1/state/lock"))
		revision := a.Tree().Revision()
		expect(t, 200, ask(t, a, fmt.Sprintf(`POST /v1/history/compact {"revision": %d}`, revision))) // the revert cannot be planned again
		repeat := func(id string) {
			start := time.Now()
			for i, request := range requests {
				got := ask(t, c.Node(id), request, keyHeader, fmt.Sprint("key", i))
				if !strings.HasPrefix(got, "504 ") || !strings.Contains(got, `"outcome_unknown"`) || !strings.Contains(got, keyHeader) {
					t.Errorf("%.40q at %s: %s", request, id, got)
				}
			}
			if time.Since(start) > time.Second {
				t.Errorf("the responses of %s took %v", id, time.Since(start))
			}
		}
		repeat(c.Leader())
		for _, id := range c.IDs() {
			c.Kill(id)
		}
		for _, id := range c.IDs() {
			c.Restart(id)
		}
		c.Converged()
		repeat(c.Followers()[0])
		repeat(c.AddMirror())
		if c.Converged().Revision() != revision {
			t.Errorf("the repetitions have changed the state to %v", c.Converged().Root().Value())
		}
	}, smallestBudget)
}

func TestRepetitionIsNotAppliedAfter40000Writes(t *testing.T) {
	tier.Slow(t)
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		a := c.Node("a")
		expect(t, 200, ask(t, a, addOne, keyHeader, "k"))
		writeWithNewKeys(t, a, 40_000)
		expect(t, 504, ask(t, a, addOne, keyHeader, "k"))
	})
}

// A rejection at the memory limit would claim that the write was not applied.
func TestDisplacedKeyIsRecognizedAtTheMemoryLimit(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		a, large := c.Node("a"), `POST /v1/transaction {"then": [{"create": "jobs", "value": "`+strings.Repeat("x", 200_000)+`"}]}`
		expect(t, 200, ask(t, a, large, keyHeader, "k"))
		writeWithNewKeys(t, a, displacingWrites)
		for strings.HasPrefix(ask(t, a, large), "200 ") {
		}
		expect(t, 507, ask(t, a, large, keyHeader, "new"))
		expect(t, 504, ask(t, a, large, keyHeader, "k"))
	}, smallestBudget)
}

func TestGoClientDoesNotRepeatAWriteWhoseOwnKeyIsDisplaced(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		a, counter := c.Node("a"), tree.Path{"n"}
		nodes, err := client.New(client.Config{Addresses: []string{"first", "second"}, Transport: fakehttp.Handler(web.Handler(a, web.Config{Authorize: policy.Everyone}).ServeHTTP)})
		if err != nil {
			t.Fatal(err)
		}
		increment := func() error {
			_, err := nodes.Transact(t.Context(), client.Transaction{Then: []client.Op{client.Add(counter, 1)}}, client.IdempotencyKey("k"))
			return err
		}
		first := increment()
		writeWithNewKeys(t, a, displacingWrites)
		again := increment()
		n, _ := a.Tree().Get(counter)
		if first != nil || !errors.Is(again, client.ErrOutcomeUnknown) || n.Value().Int() != 1 {
			t.Errorf("the counter is %v after the results %v and %v", n.Value(), first, again)
		}
	}, smallestBudget)
}
