package web_test

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

func TestRequestsThatDoNotFitInMemoryAreRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, err := cluster.Open(t.Context(), cluster.Config{
			ID: "a", Peers: []cluster.Peer{{ID: "a", Address: "a:7000"}}, Network: memnet.New().Host("a"),
			MemoryBudget: cluster.MinMemoryBudget,
			Tune: func(e *cluster.Engine) {
				store := raft.NewInmemStore()
				e.Logs, e.Stable, e.Snapshots = store, store, raft.NewInmemSnapshotStore()
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		defer node.Close()
		edit := tree.New().Edit()
		if err := edit.Set(tree.Path{"a"}, tree.ArrayValue(make([]tree.Value, 20_000)...)); err != nil {
			t.Fatal(err)
		}
		var backup bytes.Buffer
		if _, err := (cluster.Backup{Tree: edit.Tree()}).WriteTo(&backup); err != nil {
			t.Fatal(err)
		}
		objects := func(n int) string { return "[" + strings.Repeat("{},", n) + "{}]" }
		handler := web.Handler(node, web.Config{Authorize: policy.Everyone})
		for _, c := range []struct {
			path, body string
			status     int
		}{
			{"/v1/state/a", objects(30_000), http.StatusRequestEntityTooLarge},
			{"/v1/state/a", objects(15_000), http.StatusInsufficientStorage},
			{"/v1/restore", backup.String(), http.StatusInsufficientStorage},
			{"/v1/state/a", objects(100), http.StatusCreated},
		} {
			response, body := httptest.NewRecorder(), strings.NewReader(c.body)
			handler.ServeHTTP(response, httptest.NewRequest(http.MethodPost, c.path, body))
			if response.Code != c.status || c.status > 400 && !strings.Contains(response.Body.String(), "memory") || body.Len() > 0 {
				t.Errorf("%s with %d bytes: %d unread, status %d, want %d: %s", c.path, len(c.body), body.Len(), response.Code, c.status, response.Body)
			}
		}
	})
}
