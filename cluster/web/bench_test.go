package web_test

import (
	"context"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

// bench runs a test in virtual time on a populated node. Goroutines that the test starts must exit with
// it, or synctest fails the test.
type bench func(t *testing.T, test func(t *testing.T, node web.Backend))

// onFake is a bench that uses a fake node.
func onFake(t *testing.T, test func(t *testing.T, node web.Backend)) {
	withFake(t, func(t *testing.T, node *fakeNode) { test(t, node) })
}

// withFake is like onFake, for tests that inject faults.
func withFake(t *testing.T, test func(t *testing.T, node *fakeNode)) {
	synctest.Test(t, func(t *testing.T) { test(t, populated(t)) })
}

// onReal is a bench that uses a single-node cluster.
func onReal(t *testing.T, test func(t *testing.T, node web.Backend)) {
	withCluster(t, 1, func(t *testing.T, nodes []*cluster.Node) {
		populate(t, nodes[0])
		test(t, nodes[0])
	})
}

// withCluster runs a test in virtual time on a cluster of n nodes, all ready.
func withCluster(t *testing.T, n int, test func(t *testing.T, nodes []*cluster.Node)) {
	clustertest.Run(t, n, func(t *testing.T, c *clustertest.Cluster) {
		var nodes []*cluster.Node
		for _, id := range c.IDs() {
			nodes = append(nodes, c.Node(id))
		}
		test(t, nodes)
	})
}

// populate writes the tests' initial state, as revisions 1 to 3.
func populate(t testing.TB, node web.Backend) {
	t.Helper()
	for _, op := range []cluster.Op{
		cluster.Set(nil, map[string]any{"users": map[string]any{"anna": map[string]any{"age": 41}}, "a/b": map[string]any{"c+d": true}}),
		cluster.Insert(tree.Path{"users", "bert"}, map[string]any{"age": 7.0, "key": []byte("\x00\xff")}),
		cluster.Set(tree.Path{"none"}, nil),
	} {
		apply(t, node, op)
	}
}

// serve runs the server on an in-memory network until the test ends, and
// returns a client that reaches it as http://server.
func serve(t *testing.T, server *http.Server) *http.Client {
	t.Helper()
	network := memnet.New()
	listener, err := network.Host("server").Listen(t.Context(), "server:80")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(listener) })
	transport := &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return network.Host("client").Dial(ctx, address)
		},
		Protocols: server.Protocols,
	}
	t.Cleanup(func() {
		transport.CloseIdleConnections()
		_ = server.Close()
		running.Wait()
		time.Sleep(time.Second) // net/http lingers for 500 ms on a connection that it closes
	})
	return &http.Client{Transport: transport}
}
