package web_test

import (
	"net/http"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/web"
	"example.com/gstate/tree"
)

var notes = tree.Path{"files", "notes"}

func expectNotes(t *testing.T, current *tree.Tree, after string) {
	t.Helper()
	item, _ := current.Get(notes)
	if item.Value().Str() != "precious" {
		t.Errorf("after %s, the leaf is %v", after, item.Value())
	}
}

func TestWriteBelowALeafNeedsPermissionOnTheLeaf(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *cluster.Node) {
		apply(t, node, cluster.Put(notes, "precious"))
		authorize := granting(t, `{"files.notes.bak":"write","q":"write"}`)
		handler := http.NewServeMux()
		handler.Handle("/v1/", web.Handler(node, web.Config{Authorize: authorize}))
		handler.Handle("/", couch.Handler(node, couch.Config{Authorize: authorize, Root: notes}))
		expectAs(t, handler, "caller", `POST /v1/queue/put {"path":"q","value":1}`, `0003-0000`, `POST /v1/queue/take {"path":"q"}`, `"token":4`)
		for request, status := range map[string]int{
			`PUT /v1/state/files/notes/bak?merge=true 1`:                                                                           403,
			`PUT /v1/state/files/notes/bak/deep/er?merge=true&ttl=1m {"a":1}`:                                                      403,
			`POST /v1/transaction {"then":[{"set":"files.notes.bak","value":1}]}`:                                                  403,
			`POST /v1/transaction {"if":[{"missing":"q"}],"else":[{"set":"files.notes.bak","value":1}]}`:                           403,
			`POST /v1/queue/ack {"path":"q","key":"0000000000000003-0000","token":4,"then":[{"set":"files.notes.bak","value":1}]}`: 403,
			`PUT /bak/doc {}`: 403,
			// These are refused for every caller.
			`PUT /v1/state/files/notes/bak?merge=false 1`:                         409,
			`PUT /v1/state/files/notes/bak 1`:                                     409,
			`POST /v1/transaction {"then":[{"put":"files.notes.bak","value":1}]}`: 409,
			`POST /v1/state/files/notes/bak 1`:                                    409,
			`POST /v1/transaction {"then":[{"add":"files.notes.bak","value":1}]}`: 409,
			`POST /v1/queue/put {"path":"files.notes.bak","value":1}`:             409,
			`POST /v1/queue/pause {"path":"files.notes.bak"}`:                     409,
			`POST /v1/lock/acquire {"path":"files.notes.bak","ttl":"1m"}`:         409,
		} {
			response := exchange{request: request, header: asCaller}.perform(t, handler)
			if response.StatusCode != status {
				t.Errorf("%s: status %d, want %d: %s", request, response.StatusCode, status, readAll(t, response.Body))
			}
			expectNotes(t, node.Tree(), request)
		}
		exchange{request: `POST /v1/schedule/pause {"path":"files.notes.bak"}`, header: asCaller}.perform(t, handler)
		exchange{request: `POST /v1/schedule/run {"path":"files.notes.bak"}`, header: asCaller}.perform(t, handler)
		expectNotes(t, node.Tree(), "the controls of a schedule")
	})
}

func TestWritesThatDestroyNothingOfOthersSucceed(t *testing.T) {
	for _, test := range []struct {
		may   string
		notes any
	}{
		{`{"files.notes.bak":"write"}`, nil},
		{`{"files.notes.bak":"write"}`, map[string]any{"other": 1}},
		{`{"files.notes.bak":"write"}`, map[string]any{"bak": "the caller's own leaf"}},
		{`{"files.notes":"write"}`, "the caller's own leaf"},
		{`{"":"write"}`, "the caller's own leaf"},
	} {
		onOneNode(t, func(t *testing.T, node *cluster.Node) {
			apply(t, node, cluster.Put(notes, test.notes))
			expectAs(t, web.Handler(node, web.Config{Authorize: granting(t, test.may)}), "caller", "PUT /v1/state/files/notes/bak/x?merge=true 1", "200 ")
		})
	}
}

func TestLeafIsProtectedFromANodeThatLagsAndFromLaterOperations(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		leader, lagging := c.Node(c.Leader()), c.Followers()[0]
		handler := web.Handler(c.Node(lagging), web.Config{Authorize: granting(t, `{"files.notes.bak":"write"}`)})
		expectAs(t, handler, "caller", `POST /v1/transaction {"then":[{"set":"files.notes.bak.session","value":1},`+
			`{"on-leave":"files.notes.bak.session","make":[{"set":"files.notes.bak.left","value":true}]}]}`, "200 ")
		c.Lag(lagging, 40*time.Millisecond)
		apply(t, leader, cluster.Put(notes, "precious"))
		expectNotes(t, leader.Tree(), "the removal of the session")
		expectAs(t, handler, "caller", "PUT /v1/state/files/notes/bak?merge=true 1", "forbidden")
		expectNotes(t, c.Converged(), "a write through a node that lags")
	})
}
