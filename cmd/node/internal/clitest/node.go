package clitest

import (
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/transport/memnet"
)

// Node is a one-node cluster in the test process.
type Node struct {
	*cluster.Node
	// Handler is its HTTP API, which is served at URL.
	Handler http.Handler
	URL     string
}

// OpenNode opens a node that is ready, and closes it at the end of the test.
func OpenNode(t *testing.T, changes ...func(*cluster.Config)) *Node {
	t.Helper()
	RealTime(t)
	cfg := cluster.Config{
		ID: "a", Dir: t.TempDir(), Network: memnet.New().Host("a"),
		Peers:            []cluster.Peer{{ID: "a", Address: "a:7000"}},
		HeartbeatTimeout: 100 * time.Millisecond, ElectionTimeout: 100 * time.Millisecond,
		Logger: hclog.New(&hclog.LoggerOptions{Output: t.Output(), Level: hclog.Error}),
	}
	for _, change := range changes {
		change(&cfg)
	}
	node, err := cluster.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close() })
	if err := node.WaitReady(Context(t)); err != nil {
		t.Fatal(err)
	}
	handler := web.Handler(node, web.Config{Authorize: policy.Everyone, Batches: true})
	return &Node{Node: node, Handler: handler, URL: serve(t, func(w http.ResponseWriter, r *http.Request) {
		if !RejectsProbe(w, BodyOf(r)) {
			handler.ServeHTTP(w, r)
		}
	})}
}

// serve runs an HTTP server until the end of the test, and returns its URL.
func serve(t *testing.T, handle http.HandlerFunc) string {
	RealTime(t)
	server := httptest.NewServer(handle)
	t.Cleanup(server.Close)
	return server.URL
}

// RealTime keeps the tests that run in real time out of the repetitions of their package by .ci/repeat.
func RealTime(t *testing.T) {
	if os.Getenv("SKIP_REAL_TIME") != "" {
		t.Skip("runs in real time")
	}
}
