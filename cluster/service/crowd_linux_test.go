package service_test

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/service"
	"example.com/gstate/internal/descriptors"
	"example.com/gstate/internal/testkit/descriptorstest"
)

// gatedListener accepts one connection for each value from gate, and all once gate is closed.
type gatedListener struct {
	net.Listener
	gate chan struct{}
}

func (l gatedListener) Accept() (net.Conn, error) {
	<-l.gate
	return l.Listener.Accept()
}

func TestOwnRouteServesABurstWithFewDescriptors(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	clients := make([]net.Conn, 200) // they connect first, because they share the descriptors of the service
	for i := range clients {
		if clients[i], err = net.Dial("tcp", listener.Addr().String()); err != nil {
			t.Fatal(err)
		}
		defer clients[i].Close()
	}
	ctx, stop := context.WithCancel(t.Context())
	gate, ready, done := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	go func() {
		done <- service.Run(ctx, cluster.Config{Dev: true, Logger: hclog.NewNullLogger()}, service.Options{Listener: gatedListener{listener, gate}}, func(s *service.Service) error {
			s.Mux.HandleFunc("POST /own", func(http.ResponseWriter, *http.Request) {})
			close(ready)
			return nil
		})
	}()
	select {
	case <-ready:
	case err := <-done:
		t.Fatal(err)
	}
	defer func() { close(gate); stop(); <-done }()
	descriptorstest.Leave(t, 1024-780)
	for range clients {
		gate <- struct{}{}
	}
	failed, kept := 0, 0
	for i := range clients {
		conn := clients[len(clients)-1-i]
		io.WriteString(conn, "POST /own HTTP/1.1\r\nHost: localhost\r\n\r\n")
		if response, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil || response.StatusCode != http.StatusOK {
			failed++
		} else if !response.Close {
			kept++
		}
	}
	if failed != 0 || kept == 0 || kept > 2*descriptors.Step() {
		t.Errorf("%d requests have failed, and %d connections stay open; want none, and about %d", failed, kept, descriptors.Step())
	}
}
