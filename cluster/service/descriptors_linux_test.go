package service_test

import (
	"context"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/service"
	"example.com/gstate/internal/testkit/descriptorstest"
)

func TestLastDescriptorsServeTheServiceAndOnlyAFewWatches(t *testing.T) {
	for name, server := range map[string]*http.Server{"default": nil, "own": {}} {
		t.Run(name, func(t *testing.T) {
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			ctx, stop := context.WithCancel(t.Context())
			ready, done := make(chan struct{}), make(chan error, 1)
			go func() {
				done <- service.Run(ctx, cluster.Config{Dev: true, Logger: hclog.NewNullLogger()}, service.Options{Listener: listener, Server: server}, func(s *service.Service) error {
					defer close(ready)
					s.Mux.HandleFunc("/own", func(http.ResponseWriter, *http.Request) {})
					return s.MountAdmin("/admin", anybody)
				})
			}()
			defer func() { stop(); <-done }()
			select {
			case <-ready:
			case err := <-done:
				done <- err
				t.Fatal(err)
			}
			expect := func(method, path, body string, want int) {
				t.Helper()
				request, _ := http.NewRequestWithContext(ctx, method, "http://"+listener.Addr().String()+path, strings.NewReader(body))
				request.Header.Set("Content-Type", "application/json")
				response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { response.Body.Close() }) // a watch stays open
				if response.StatusCode != want {
					t.Errorf("%s has status %d, want %d", path, response.StatusCode, want)
				}
			}
			release := descriptorstest.Leave(t, 80)
			expect("GET", "/own", "", 200)
			expect("GET", "/healthz", "", 200)
			for range 16 {
				expect("GET", "/admin/v1/watch?path=", "", 200)
			}
			expect("GET", "/admin/v1/watch?path=", "", 429)
			expect("GET", "/admin/metrics", "", 200)
			expect("POST", "/admin/v1/queue/put", `{"path":"jobs","value":1}`, 200)
			expect("POST", "/admin/v1/queue/take", `{"path":"jobs"}`, 200) // it need not wait
			expect("GET", "/own", "", 200)
			release()
			expect("GET", "/admin/v1/watch?path=", "", 200)
		})
	}
}
