package service

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
)

func TestDevModeListensOnLoopback(t *testing.T) {
	t.Setenv("GSTATE_HTTP", "0")
	options, err := Options{}.withDefaults(cluster.Config{Dev: true, Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	defer options.Listener.Close()
	if address := options.Listener.Addr().String(); !strings.HasPrefix(address, "127.0.0.1:") {
		t.Errorf("the address is %s", address)
	}
}

func TestSignalEndsAStartThatCannotBeInterrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		reading := make(chan struct{})
		defer close(reading)
		node, err := openUntil(ctx, time.Second, func(context.Context) (*cluster.Node, error) {
			<-reading
			return nil, io.ErrUnexpectedEOF
		})
		if node != nil || err != nil {
			t.Errorf("openUntil = %v, %v; want neither", node, err)
		}
	})
}
