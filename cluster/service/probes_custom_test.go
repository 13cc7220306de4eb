package service_test

import (
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/service"
)

// runRouter runs a service whose router is opaque to Run, with a client that has the default timeout of a Kubernetes probe.
func runRouter(t *testing.T, router http.HandlerFunc) *running {
	r := run(t, cluster.Config{Dev: true}, service.Options{Server: &http.Server{Handler: router}}, nil)
	r.client.Timeout = time.Second
	time.Sleep(time.Second)
	return r
}

func respondAfter(delay time.Duration, status int) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-time.After(delay):
			http.Error(w, "own", status)
		case <-r.Context().Done():
		}
	}
}

func TestSlowCatchAllFailsNoProbe(t *testing.T) {
	for _, delay := range []time.Duration{200, 400, 600, 900, 60_000} {
		synctest.Test(t, func(t *testing.T) {
			r := runRouter(t, respondAfter(delay*time.Millisecond, 502))
			r.expect("/healthz", "200 ok")
			r.expect("/readyz", "200 ready")
			r.stopWithin(time.Second)
		})
	}
}

func TestOwnProbeIsToldFromACatchAllByItsDelay(t *testing.T) {
	for _, c := range []struct{ own, others time.Duration }{{0, time.Hour}, {3 * time.Second, 0}} {
		synctest.Test(t, func(t *testing.T) {
			router := http.NewServeMux()
			router.Handle("/healthz", respondAfter(c.own, 500))
			router.Handle("/", respondAfter(c.others, 404))
			r := runRouter(t, router.ServeHTTP)
			r.client.Timeout += c.own
			for range 20 {
				r.expect("/healthz", "500 own")
			}
			r.stopWithin(time.Second)
		})
	}
}

func TestProbesDoNotPileUpInACatchAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		r := runRouter(t, func(http.ResponseWriter, *http.Request) { calls.Add(1); <-t.Context().Done() })
		for range 50 {
			r.expect("/healthz", "200 ok")
		}
		if r.stopWithin(time.Second); calls.Load() > 16 {
			t.Errorf("%d handlers are blocked", calls.Load())
		}
	})
}

func TestProbeIsNoParameterOfARoute(t *testing.T) {
	for _, inMux := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			router := http.NewServeMux()
			r := run(t, cluster.Config{Dev: true}, service.Options{Server: &http.Server{Handler: router}}, func(s *service.Service) error {
				if inMux {
					router = s.Mux
				}
				router.HandleFunc("GET /{page}", func(_ http.ResponseWriter, r *http.Request) { t.Errorf("counted a visit to %s", r.PathValue("page")) })
				return nil
			})
			time.Sleep(time.Second)
			r.expect("/healthz", "200 ok")
			r.expect("/readyz", "200 ready")
			r.stopWithin(time.Second)
		})
	}
}

func TestRouteCanPassAProbeBackToTheService(t *testing.T) {
	for _, pattern := range []string{"/", "/readyz"} {
		synctest.Test(t, func(t *testing.T) {
			var calls atomic.Int32
			r := run(t, cluster.Config{Dev: true}, service.Options{}, func(s *service.Service) error {
				s.Mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
					if calls.Add(1) > 1 {
						t.Errorf("%s: the probe recurses", pattern)
						return
					}
					s.ServeHTTP(w, r)
				})
				return nil
			})
			time.Sleep(time.Second)
			r.expect("/readyz", "200 ready")
			r.stopWithin(time.Second)
		})
	}
}

func TestProbeTakesTheMethodsAndParametersOfTheOwnRoute(t *testing.T) {
	expect := func(r *running, want int, requests ...string) {
		for _, line := range requests {
			method, path, _ := strings.Cut(line, " ")
			request, _ := http.NewRequest(method, "http://app"+path, nil)
			request.Header.Set("Origin", "https://dashboard.example")
			response, err := r.client.Do(request)
			if err != nil {
				r.t.Fatal(err)
			}
			// An unread body can make the client dial a connection that it never
			// uses, and http.Server.Shutdown waits 5 s for such a connection.
			io.Copy(io.Discard, response.Body)
			if response.Body.Close(); response.StatusCode != want {
				r.t.Errorf("%s: status %d, want %d", line, response.StatusCode, want)
			}
		}
	}
	readiness := []string{"GET /readyz?verbose", "HEAD /readyz?timeout=5", "OPTIONS /readyz", "POST /readyz?a;b"}
	for _, status := range []int{200, 500} {
		synctest.Test(t, func(t *testing.T) {
			router := http.NewServeMux()
			router.Handle("/healthz", respondAfter(0, status))
			router.Handle("/readyz", respondAfter(300*time.Millisecond, status))
			r := runRouter(t, router.ServeHTTP)
			expect(r, status, readiness...)
			expect(r, status, "GET /healthz?full=1", "OPTIONS /healthz", "POST /healthz")
			r.stopWithin(time.Second)
		})
	}
	// A method that the route rejects must not hide its failure.
	synctest.Test(t, func(t *testing.T) {
		router := http.NewServeMux()
		router.Handle("GET /readyz", respondAfter(0, 503))
		r := runRouter(t, router.ServeHTTP)
		expect(r, 405, "OPTIONS /readyz", "POST /healthz")
		expect(r, 200, "GET /healthz?full=1")
		r.stopWithin(time.Second)
	})
	synctest.Test(t, func(t *testing.T) {
		noQuorum := cluster.Config{ID: "app", Dir: t.TempDir(), Peers: []cluster.Peer{{ID: "app", Address: "app:7000"}, {ID: "b", Address: "b:7000"}}}
		r := run(t, noQuorum, service.Options{Server: &http.Server{Handler: respondAfter(0, 200)}}, nil)
		time.Sleep(time.Minute)
		expect(r, 503, readiness...)
		r.stopWithin(time.Minute)
	})
	// The routes are not asked during the setup, in which the service must stay alive.
	synctest.Test(t, func(t *testing.T) {
		r := run(t, cluster.Config{Dev: true}, service.Options{}, func(s *service.Service) error { <-s.Context().Done(); return nil })
		time.Sleep(time.Second)
		expect(r, 200, "OPTIONS /healthz")
		r.stopWithin(time.Minute)
	})
}

func TestAdmitAsMiddlewareLetsProbesPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		overloaded := func(next http.Handler) http.Handler {
			admit := service.Admit(next, 0)
			service.Overload(admit)
			return admit
		}
		r := run(t, cluster.Config{Dev: true}, service.Options{Middleware: overloaded}, nil)
		time.Sleep(time.Second)
		for _, path := range []string{"/healthz", "/healthz/node", "/readyz", "/readyz/node"} {
			r.expect(path, "200")
		}
		r.expect("/healthz/other", "503 short of CPU time")
		r.stopWithin(time.Second)
	})
}

// Run passes probes to a catch-all route, which is where the manual puts Admit.
func TestAdmitNeitherRefusesNorDelaysAProbe(t *testing.T) {
	for _, maxWait := range []time.Duration{0, 500 * time.Millisecond, time.Second} {
		for status, want := range map[int]string{200: "200", 401: "200", 404: "200", 502: "200", 503: "503 own"} {
			synctest.Test(t, func(t *testing.T) {
				admit := service.Admit(respondAfter(0, status), maxWait)
				service.Overload(admit)
				r := run(t, cluster.Config{Dev: true}, service.Options{}, func(s *service.Service) error {
					s.Mux.Handle("/", admit)
					return nil
				})
				time.Sleep(time.Second)
				began := time.Now()
				r.expect("/healthz", "200 ok")
				r.expect("/readyz", want)
				took := time.Since(began)
				if took >= 100*time.Millisecond {
					t.Errorf("with a wait of %v and status %d, the probes take %v", maxWait, status, took)
				}
				r.expect("/other", "503 short of CPU time")
				r.stopWithin(time.Second)
			})
		}
	}
}
