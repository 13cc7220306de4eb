package service_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/service"
	"example.com/gstate/internal/serve/httpserver"
	"example.com/gstate/transport/memnet"
)

// laggingPort takes 10 ms to stop accepting requests, as a server in a busy process does.
type laggingPort struct{ *httpserver.Port }

func (p laggingPort) GracefulStop() {
	time.Sleep(10 * time.Millisecond)
	p.Port.GracefulStop()
}

func TestShutdownDrainsARequestThatArrivesAsThePortCloses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		listener, err := network.Host("app").Listen(t.Context(), "app:80")
		if err != nil {
			t.Fatal(err)
		}
		r := run(t, cluster.Config{Dev: true}, service.Options{}, func(s *service.Service) error {
			s.Mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "done") })
			s.Serve(listener, laggingPort{httpserver.NewPort(&http.Server{Handler: s})})
			return nil
		})
		r.client.Transport = &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return network.Host("user").Dial(ctx, address)
		}}
		r.expect("/", "200 done<nil>")
		r.stop()
		time.Sleep(time.Millisecond)
		r.expect("/", "200 done<nil>")
		if err := <-r.done; err != nil {
			t.Error(err)
		}
	})
}
