package transport

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/transport/memnet"
)

// slowLookups resolves every name to the host b, after more than a dial's timeout.
type slowLookups struct{ Network }

func (slowLookups) LookupHost(ctx context.Context, _ string) ([]string, error) {
	select {
	case <-time.After(2*DefaultHandshakeTimeout + time.Second):
	case <-ctx.Done():
	}
	return []string{"b"}, ctx.Err()
}

// mustReachByName calls a node that listens at one address through a name.
func mustReachByName(t *testing.T, network Network, listen, name string) {
	t.Helper()
	open := func(id, peer string) *Transport {
		opened, err := Open(t.Context(), Config{
			Network: network, Listen: listen, Cluster: "test", ID: id, Resolve: func(string) (string, bool) { return peer, true },
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { opened.Close() })
		return opened
	}
	_, port, _ := net.SplitHostPort(open("b", "").Addr().String())
	if _, err := open("a", net.JoinHostPort(name, port)).Call(t.Context(), "b", 1, nil); !errors.Is(err, ErrNoHandler) {
		t.Errorf("got %v, want the node's response", err)
	}
}

func TestCallWaitsForASlowLookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { mustReachByName(t, slowLookups{memnet.New().Host("b")}, "b:0", "name") })
}

func TestLoopbackResolvesNames(t *testing.T) {
	mustReachByName(t, Loopback, "127.0.0.1:0", "localhost")
}
