package web_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/page"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

var owner = tree.Path{"room", "owner"}

// ifAnnaOwns gives each caller the room, as long as the local tree says that anna owns it.
func ifAnnaOwns(node *cluster.Node) func(*http.Request) (web.Rights, error) {
	return func(*http.Request) (web.Rights, error) {
		name, _ := node.Tree().Get(owner)
		return func(_ web.Right, path tree.Path) bool {
			return name.Value().Str() == "anna" && path.HasPrefix(owner[:1])
		}, nil
	}
}

func TestFormerOwnerCannotWriteThroughANodeThatLags(t *testing.T) {
	tier.Long(t)
	const task = `"path":"room.q","key":"0000000000000002-0000","token":3`
	for _, request := range []string{
		`PUT /v1/state/room/owner "anna"`, `DELETE /v1/state/room`, `POST /v1/transaction {"then":[{"put":"room.owner","value":"anna"}]}`,
		`POST /v1/move {"from":"room.owner","to":"room.former"}`, `POST /v1/history/revert?path=room&rev=1`, `POST /v1/lock/acquire {"path":"room.lock","ttl":"1m"}`,
		`POST /v1/queue/put {"path":"room.q","value":2}`, `POST /v1/queue/pause {"path":"room.q"}`, `POST /v1/queue/purge {"path":"room.q","state":"waiting"}`,
		`POST /v1/queue/ack {` + task + `,"then":[{"put":"room.owner","value":"anna"}]}`, `POST /v1/schedule/pause {"path":"room.schedule"}`,
		`PUT /room/doc {}`, `PUT /room`, `PUT /room/_local/checkpoint {}`,
	} {
		clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
			leader, lagging := c.Node(c.Leader()), c.Followers()[0]
			apply(t, leader, cluster.Put(owner, "anna"))
			queue, _ := recipe.NewQueue(leader, tree.Path{"room", "q"}, recipe.QueueConfig{})
			queue.Put(t.Context(), 1)
			taken, err := queue.Take(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			taken.Detach()
			c.Converged()
			c.Lag(lagging, 40*time.Millisecond)
			apply(t, leader, cluster.Put(owner, "bert"))
			node, before := c.Node(lagging), leader.Tree()
			mux := http.NewServeMux()
			mux.Handle("/v1/", web.Handler(node, web.Config{Authorize: ifAnnaOwns(node)}))
			mux.Handle("/", couch.Handler(node, couch.Config{Authorize: ifAnnaOwns(node)}))
			if node.Tree().Revision() == before.Revision() {
				t.Fatal("the node does not lag")
			}
			response := exchange{request: request}.perform(t, mux)
			if response.StatusCode != http.StatusForbidden || c.Converged().Revision() != before.Revision() {
				t.Errorf("%s: %s, and revision %d became %d", request, response.Status, before.Revision(), leader.Tree().Revision())
			}
		})
	}
}

// readCounter counts the linearizable reads of a handler.
type readCounter struct {
	*cluster.Node
	reads int
}

func (n *readCounter) Read(ctx context.Context) (*tree.Tree, error) {
	n.reads++
	return n.Node.Read(ctx)
}

func TestOnlyWritesUnderAServicesOwnAuthorizeCatchUp(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *cluster.Node) {
		rules := granting(t, `{"":"admin"}`)
		own := func(r *http.Request) (web.Rights, error) { return rules(r) }
		const write = "PUT /v1/state/n 1"
		for _, test := range []struct {
			name, request string
			authorize     func(*http.Request) (web.Rights, error)
			status, reads int
		}{
			{"a policy", write, rules, 200, 0},
			{"Everyone", write, policy.Everyone, 200, 0},
			{"a policy behind ReadOnly", write, page.ReadOnly(rules), 200, 0},
			{"a function that calls a policy", write, own, 200, 1},
			{"that behind ReadOnly", write, page.ReadOnly(own), 200, 1},
			{"a lock", `POST /v1/lock/acquire {"path":"lock","ttl":"1m"}`, own, 200, 1},
			{"a read", "GET /v1/state/n", own, 200, 0},
			{"a refusal", write, ifAnnaOwns(node), 403, 0},
			{"administration", `POST /v1/history/compact {"revision":1}`, own, 200, 0},
		} {
			counter := &readCounter{Node: node}
			response := exchange{request: test.request, header: asCaller}.perform(t, web.Handler(counter, web.Config{Authorize: test.authorize}))
			if response.StatusCode != test.status || counter.reads != test.reads {
				t.Errorf("%s: %s after %d reads", test.name, response.Status, counter.reads)
			}
		}
	})
}

func TestCatchingUpWithoutAQuorumFailsAsTheWriteWould(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		apply(t, c.Node("a"), cluster.Put(owner, "anna"))
		c.Converged()
		cutOff := c.Followers()[0]
		c.Partition(cutOff)
		c.Advance(5 * time.Second)
		node := c.Node(cutOff)
		for _, request := range []string{"PUT /v1/state/room/n 1", "PUT /v1/state/room/n?timeout=100ms 1"} {
			fail := func(authorize func(*http.Request) (web.Rights, error)) problem {
				return decode[problem](t, readAll(t, exchange{request: request}.perform(t, web.Handler(node, web.Config{Authorize: authorize})).Body))
			}
			got, want := fail(ifAnnaOwns(node)), fail(policy.Everyone)
			if got.Status != want.Status || got.Code != want.Code || got.Status < 500 {
				t.Errorf("%s: got %+v, want %+v", request, got, want)
			}
		}
	})
}
