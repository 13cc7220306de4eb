package scenarios

import (
	"context"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
)

// OpenReal opens n nodes on loopback with real files, which close with the
// test, and waits until all are ready.
func OpenReal(tb testing.TB, n int, tune func(*cluster.Config)) []*cluster.Node {
	tb.Helper()
	var peers []cluster.Peer
	for i := range n {
		peers = append(peers, cluster.Peer{ID: string(rune('a' + i)), Address: FreeAddress(tb)})
	}
	var nodes []*cluster.Node
	for _, peer := range peers {
		cfg := cluster.Config{
			ID:               peer.ID,
			Peers:            peers,
			Dir:              tb.TempDir(),
			HeartbeatTimeout: 300 * time.Millisecond,
			ElectionTimeout:  300 * time.Millisecond,
		}
		if tune != nil {
			tune(&cfg)
		}
		node, err := cluster.Open(tb.Context(), cfg)
		if err != nil {
			tb.Fatal(err)
		}
		tb.Cleanup(func() { node.Close() })
		nodes = append(nodes, node)
	}
	ctx, cancel := context.WithTimeout(tb.Context(), 30*time.Second)
	defer cancel()
	for _, node := range nodes {
		if err := node.WaitReady(ctx); err != nil {
			tb.Fatal(err)
		}
	}
	return nodes
}

// Test ports lie below the ephemeral range, so that an outgoing connection cannot take the port of
// a node that is about to restart. They do not overlap the ranges of other packages' tests, which
// run concurrently.
const (
	firstPort = 10_000
	ports     = 5_000
)

// nextPort starts at an offset that differs between processes.
var nextPort = atomic.Int64{}

func init() { nextPort.Store(int64(os.Getpid() * 61 % ports)) }

// FreeAddress returns an unused loopback address with an odd port. The scenario packages run
// concurrently, so it reserves that port by listening on the preceding one until the test ends.
func FreeAddress(tb testing.TB) string {
	tb.Helper()
	for range ports / 2 {
		port := firstPort + 2*nextPort.Add(1)%ports
		reservation, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err != nil {
			continue
		}
		tb.Cleanup(func() { reservation.Close() })
		address := fmt.Sprintf("127.0.0.1:%d", port+1)
		if listener, err := net.Listen("tcp", address); err == nil {
			listener.Close()
			return address
		}
	}
	tb.Fatal("no free port")
	return ""
}
