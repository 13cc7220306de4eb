package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
)

func TestReplicationStreamIsOpenOnlyToAHeededPeer(t *testing.T) {
	inTestNetwork(t, func(w *testNetwork) {
		var removed atomic.Bool
		a, b := w.open("a"), w.open("b", func(c *Config) { c.Heeded = func(string) bool { return !removed.Load() } })
		if _, err := a.DialReplication(context.Background(), "b"); !errors.Is(err, ErrBusy) {
			t.Errorf("without a handler: %v", err)
		}
		b.HandleReplication(func(_ context.Context, from string, c net.Conn) {
			io.WriteString(c, from)
			io.Copy(c, c)
		})
		c, err := a.DialReplication(context.Background(), "b")
		if err != nil {
			t.Error(err)
			return
		}
		io.WriteString(c, "1")
		got := make([]byte, 2)
		io.ReadFull(c, got)
		removed.Store(true)
		io.WriteString(c, "2")
		if rest, _ := io.ReadAll(c); string(got) != "a1" || len(rest) > 0 {
			t.Errorf("read %q, and %q after the removal", got, rest)
		}
		if _, err := a.DialReplication(context.Background(), "b"); !errors.Is(err, ErrUnknownPeer) {
			t.Errorf("after the removal: %v", err)
		}
	})
}
