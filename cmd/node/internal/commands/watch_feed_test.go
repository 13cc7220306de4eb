package commands_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/tree"
)

// cutWriter ends its request once an event has been sent.
type cutWriter struct {
	http.ResponseWriter
	cut context.CancelFunc
}

func (w cutWriter) Flush() {
	http.NewResponseController(w.ResponseWriter).Flush()
	w.cut()
}

// The server has no other route, and each of its streams breaks after one event and belongs to another user.
func TestWatchResumesAFeed(t *testing.T) {
	node, err := cluster.Open(t.Context(), cluster.Config{Dev: true})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	if _, err := node.Put(t.Context(), tree.Path{"inbox"}, map[string]int{"anna": 1, "bob": 2}); err != nil {
		t.Fatal(err)
	}
	feed := web.Feed(node, web.FeedConfig{Select: func(r *http.Request, path tree.Path) (string, tree.Query, error) {
		return r.Header.Get("User"), tree.Subtree(path.Child(r.Header.Get("User"))), nil
	}})
	var streams atomic.Int64
	mux := http.NewServeMux()
	mux.HandleFunc("GET /app/v1/watch", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		r = r.Clone(ctx)
		r.Header.Set("User", []string{"bob", "anna"}[streams.Add(1)%2])
		feed.ServeHTTP(cutWriter{w, cancel}, r)
	})
	server := httptest.NewServer(mux)
	defer server.Close()

	const want = "revision 1: 1 (changes may have been missed)\nrevision 1: 2 (changes may have been missed)\n"
	address := server.URL + "/app"
	for _, flags := range [][]string{{"--addr", address}, {"--addr", address + "," + address, "--changes", "--since", "1"}} {
		clitest.Run(t.Context(), "", append([]string{"watch", "inbox", "--count", "2"}, flags...)...).Check(t, cli.ExitOK, want, "")
	}
}
