package service_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/service"
	"example.com/gstate/transport/memnet"
)

func TestOwnProbesAreRespected(t *testing.T) {
	for _, c := range []struct {
		pattern      string
		status       int
		ready, alive string
	}{
		{"GET /readyz", 503, "503 own", "200 ok"},
		{"/readyz", 500, "500 own", "200 ok"},
		{"/readyz", 200, "200", "200 ok"},
		{"/healthz", 503, "200 ready", "503 own"},
		{"/", 503, "503 own", "200 ok"},
		{"/", 502, "200 ready", "200 ok"},
		{"/", 401, "200 ready", "200 ok"},
	} {
		for _, inMux := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				router := http.NewServeMux()
				r := run(t, cluster.Config{Dev: true}, service.Options{Server: &http.Server{Handler: router}}, func(s *service.Service) error {
					if inMux {
						router = s.Mux
					}
					router.HandleFunc(c.pattern, func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "own", c.status) })
					return nil
				})
				time.Sleep(time.Second)
				r.expect("/readyz", c.ready)
				r.expect("/healthz", c.alive)
				r.stopWithin(time.Second)
			})
		}
	}
}

func TestServeWithoutQuorum(t *testing.T) {
	for _, c := range []struct {
		cfg           cluster.Config
		node, ofSetup string
	}{
		{cluster.Config{Dev: true}, "200 ready", "200 v1"},
		{cluster.Config{Mirror: true, Join: []string{"nobody:7000"}, MirrorToken: "secret"}, "503 not_ready", "503 starting"},
		{cluster.Config{ID: "app", Dir: t.TempDir(), Peers: []cluster.Peer{{ID: "app", Address: "app:7000"}, {ID: "b", Address: "b:7000"}}}, "503 not_ready", "200 v1"},
	} {
		synctest.Test(t, func(t *testing.T) {
			route := func(pattern string) func(*service.Service) error {
				return func(s *service.Service) error {
					s.Mux.HandleFunc(pattern, func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "v1") })
					return nil
				}
			}
			database, fail := context.WithCancelCause(t.Context())
			ping := func(context.Context) error { return context.Cause(database) }
			r := run(t, c.cfg, service.Options{ServeWithoutQuorum: true, Starting: route("/version"), Ready: ping, DrainDelay: time.Second}, route("/orders"))
			r.expect("/version", "200 v1")
			time.Sleep(4 * time.Second)
			r.expect("/readyz", "200 ready")
			r.expect("/orders", c.ofSetup)
			fail(errors.New("the database is down"))
			r.expect("/readyz", "503 the database is down")
			r.expect("/readyz/node", c.node)
			r.stop()
			time.Sleep(time.Second / 2)
			r.expect("/readyz", "503 shutting down")
			r.expect("/version", "200 v1")
			r.stopWithin(time.Second)
		})
	}
}

// busyServer has one request, which ends a second after Stop.
type busyServer struct {
	step    func(string)
	stopped chan struct{}
}

func (b busyServer) Serve(l net.Listener) error { <-b.stopped; return l.Close() }
func (b busyServer) Stop()                      { b.step("stop"); close(b.stopped) }

func (b busyServer) GracefulStop() {
	b.step("drain")
	<-b.stopped
	time.Sleep(time.Second)
	b.step("drained")
}

func TestOtherServerGetsTheSameReadinessAndOrder(t *testing.T) {
	t.Setenv("GSTATE_HTTP", "not an address")
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		began, steps := time.Now(), make(chan string, 10)
		options := service.Options{NoHTTP: true, DrainDelay: 2 * time.Second, ShutdownTimeout: 10 * time.Second}
		err := service.Run(ctx, cluster.Config{Dev: true, Logger: hclog.NewNullLogger()}, options, func(s *service.Service) error {
			step := func(name string) {
				if _, err := s.Node.Read(t.Context()); err != nil {
					t.Errorf("%s: %v", name, err)
				}
				steps <- fmt.Sprint(name, " ", time.Since(began).Truncate(time.Second), ", ")
			}
			s.OnReady(func(ready bool) { step(fmt.Sprint(ready)) })
			listener, err := memnet.New().Host("app").Listen(ctx, "app:90")
			if err == nil {
				s.Serve(listener, busyServer{step, make(chan struct{})})
			}
			return err
		})
		var got string
		for len(steps) > 0 {
			got += <-steps
		}
		if want := "false 0s, true 0s, false 10s, drain 12s, stop 16s, drained 17s, "; got != want || err != nil {
			t.Errorf("%s%v; want %s", got, err, want)
		}
	})
}
