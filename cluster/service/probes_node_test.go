package service_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/service"
)

// switchable is a router with only a route for /healthz. It counts the probes, and responds with the stored status.
type switchable struct{ status, calls atomic.Int32 }

func newSwitchable(status int32) *switchable {
	router := new(switchable)
	router.status.Store(status)
	return router
}

func (s *switchable) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path != "/healthz" {
		http.NotFound(w, r)
		return
	}
	s.calls.Add(1)
	http.Error(w, "own", int(s.status.Load()))
}

// handlerTransport is a backend without a network.
type handlerTransport struct{ http.Handler }

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Result(), nil
}

func TestOnlyTheNodeDecidesItsProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "backend"})
		proxy.Transport = handlerTransport{newSwitchable(503)}
		r := runRouter(t, proxy.ServeHTTP)
		r.expect("/healthz", "503 own")
		r.expect("/healthz/node", "200 ok")
		r.expect("/readyz/node", "200 ready")
		r.stopWithin(time.Second)
	})
	for _, cfg := range []cluster.Config{
		{Mirror: true, Join: []string{"nobody:7000"}, MirrorToken: "secret"},
		{ID: "app", Dir: t.TempDir(), Peers: []cluster.Peer{{ID: "app", Address: "app:7000"}, {ID: "b", Address: "b:7000"}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := run(t, cfg, service.Options{Server: &http.Server{Handler: respondAfter(0, 500)}}, nil)
			for range 2 {
				r.expect("/healthz/node", "200 ok")
				r.expect("/readyz/node", "503 not_ready")
				time.Sleep(time.Minute)
			}
			r.stopWithin(time.Minute)
		})
	}
}

func probeStatus(s *service.Service, path string) int {
	w := httptest.NewRecorder()
	s.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
	return w.Code
}

func TestRouteThatReadsFailsNoLivenessProbeWithoutAQuorum(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		s, stop, err := service.Start(node, func(s *service.Service) error {
			s.Mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
				if regexp.MustCompile(`^/\w+$`).MatchString(r.URL.Path) { // as /{code:\w+} in chi
					ctx, cancel := context.WithTimeout(r.Context(), 2*time.Second)
					defer cancel()
					if _, err := node.Read(ctx); err != nil {
						http.Error(w, err.Error(), http.StatusInternalServerError)
						return
					}
				}
				http.NotFound(w, r)
			})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		defer stop()
		expect := func(when string, want int) {
			for _, path := range []string{"/healthz", "/healthz/node"} {
				if got := probeStatus(s, path); got != want {
					t.Errorf("%s %s: status %d, want %d", path, when, got, want)
				}
			}
		}
		expect("with a quorum", 200)
		c.Partition("a")
		time.Sleep(10 * time.Second)
		expect("without a quorum", 200)
		node.Close()
		expect("after the node has stopped", 503)
	})
}

func TestRouterWithoutTheRouteGetsOneProbe(t *testing.T) {
	for status, want := range map[int32]int32{404: 1, 301: 1, 302: 1, 303: 1, 307: 1, 308: 1, 200: 5, 304: 5, 401: 5, 429: 5} {
		synctest.Test(t, func(t *testing.T) {
			router := newSwitchable(status)
			r := runRouter(t, router.ServeHTTP)
			for range 5 {
				r.expect("/healthz", "200 ok")
			}
			if r.stopWithin(time.Second); router.calls.Load() != want {
				t.Errorf("a router that responds with %d got %d probes, want %d", status, router.calls.Load(), want)
			}
		})
	}
}

func TestOwnProbeOutlastsA404ForAnotherRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := runRouter(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == "GET" && r.Host == "app" && r.RequestURI == "/healthz" {
				http.Error(w, "own", 500)
			} else {
				http.NotFound(w, r) // as Gin does for another method
			}
		})
		others := []string{"HEAD app /healthz", "GET public /healthz", "GET app /readyz"}
		for i := range 200 { // more than the service remembers
			others = append(others, fmt.Sprint("GET app /healthz?check=", i))
		}
		for _, line := range others {
			parts := strings.Fields(line)
			request, _ := http.NewRequest(parts[0], "http://app"+parts[2], nil)
			request.Host = parts[1]
			response, err := r.client.Do(request)
			if err != nil {
				t.Fatal(err)
			}
			io.Copy(io.Discard, response.Body)
			response.Body.Close()
			r.expect("/healthz", "500 own")
		}
		r.stopWithin(time.Second)
	})
}

func TestOwnProbeThatHasPassedOutlastsARedirect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		router := newSwitchable(200)
		r := runRouter(t, router.ServeHTTP)
		r.expect("/healthz", "200 ok")
		router.status.Store(302) // to a maintenance page
		r.expect("/healthz", "200 ok")
		router.status.Store(500)
		r.expect("/healthz", "500 own")
		r.stopWithin(time.Second)
	})
}

func TestOwnProbeCanBeAddedAfterA404(t *testing.T) {
	// The setup completes a router that is already being served.
	synctest.Test(t, func(t *testing.T) {
		router := newSwitchable(404)
		options := service.Options{ServeWithoutQuorum: true, Server: &http.Server{Handler: router}}
		r := run(t, cluster.Config{Dev: true}, options, func(*service.Service) error {
			time.Sleep(10 * time.Second)
			router.status.Store(500)
			return nil
		})
		time.Sleep(5 * time.Second)
		if r.expect("/healthz", "200 ok"); router.calls.Load() != 1 {
			t.Errorf("the router got %d probes during the setup, want 1", router.calls.Load())
		}
		time.Sleep(10 * time.Second)
		r.expect("/healthz", "500 own")
		r.stopWithin(time.Second)
	})
	// A ServeMux can get a route at any time.
	for _, c := range [][2]string{{"/", "/healthz"}, {"/orders", "/healthz"}, {"/orders", "/"}} {
		synctest.Test(t, func(t *testing.T) {
			mux := http.NewServeMux()
			mux.Handle(c[0], http.NotFoundHandler())
			r := run(t, cluster.Config{Dev: true}, service.Options{Server: &http.Server{Handler: mux}}, nil)
			time.Sleep(time.Second)
			r.expect("/healthz", "200 ok")
			mux.Handle(c[1], newSwitchable(500))
			r.expect("/healthz", "500 own")
			r.stopWithin(time.Second)
		})
	}
}

func TestExactPatternDecidesBesideAFailingCatchAll(t *testing.T) {
	for _, c := range []struct {
		own, others http.HandlerFunc
		want        string
	}{
		{respondAfter(0, 500), respondAfter(0, 500), "500 own"},
		{respondAfter(2*time.Second, 500), respondAfter(time.Hour, 500), "500 own"},
		{respondAfter(0, 200), respondAfter(0, 500), "200 ok"},
		{respondAfter(0, 401), respondAfter(0, 500), "200 ok"},
	} {
		for _, nested := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				mux, options := http.NewServeMux(), service.Options{}
				mux.Handle("GET /healthz", c.own)
				mux.Handle("/", c.others)
				if !nested {
					options.Server = &http.Server{Handler: mux}
				}
				r := run(t, cluster.Config{Dev: true}, options, func(s *service.Service) error {
					if nested {
						s.Mux.Handle("/", mux)
					}
					return nil
				})
				time.Sleep(time.Second)
				r.expect("/healthz", c.want)
				r.stopWithin(time.Second)
			})
		}
	}
}

func TestEmptyRoutesKeepProbesFromTheRouter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		router := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { t.Errorf("the router got %s", r.URL) })
		r := run(t, cluster.Config{Dev: true}, service.Options{Server: &http.Server{Handler: router}, DrainDelay: time.Second}, func(s *service.Service) error {
			pass := func(http.ResponseWriter, *http.Request) {}
			s.Mux.HandleFunc("/healthz", pass)
			s.Mux.HandleFunc("/readyz", pass)
			return nil
		})
		time.Sleep(time.Second)
		r.expect("/healthz", "200")
		r.expect("/readyz", "200")
		r.stop()
		time.Sleep(time.Second / 2)
		r.expect("/readyz", "503 shutting down")
		r.stopWithin(time.Second)
	})
}

func TestShippedManifestsLetOnlyTheNodeDecideLiveness(t *testing.T) {
	for name, want := range map[string]int{"kubernetes.yaml": 2, "kubernetes-mirrors.yaml": 1} {
		manifest, err := os.ReadFile("../../cmd/node/deploy/" + name)
		probes := regexp.MustCompile(`(liveness|startup)Probe:\s+httpGet: { path: /healthz/node,`).FindAll(manifest, -1)
		if len(probes) != want {
			t.Errorf("%s has %d liveness and startup probes of /healthz/node, want %d; error: %v", name, len(probes), want, err)
		}
	}
}

// A probe waits for the run queue twice, and the node survives a queue of 2.5 s.
func TestShippedProbesOutlastALongRunQueue(t *testing.T) {
	for name, want := range map[string]int{"kubernetes.yaml": 3, "kubernetes-mirrors.yaml": 2} {
		manifest, err := os.ReadFile("../../cmd/node/deploy/" + name)
		probes := regexp.MustCompile(`Probe:\s+httpGet: .*\s+periodSeconds: \d+\s+timeoutSeconds: ([6-9]|\d\d)\s`).FindAll(manifest, -1)
		if len(probes) != want {
			t.Errorf("%s has %d probes with a timeout above 5 s, want %d; error: %v", name, len(probes), want, err)
		}
	}
}
