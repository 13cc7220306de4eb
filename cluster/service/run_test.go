package service_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/service"
	"example.com/gstate/cluster/web"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

// running is a call of Run in virtual time, with a client for its server.
type running struct {
	t      *testing.T
	client *http.Client
	stop   context.CancelFunc
	done   chan error
}

func run(t *testing.T, cfg cluster.Config, options service.Options, setup func(*service.Service) error) *running {
	network := memnet.New()
	listener, err := network.Host("app").Listen(t.Context(), "app:80")
	if err != nil {
		t.Fatal(err)
	}
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		return network.Host("user").Dial(ctx, address)
	}
	r := &running{t: t, client: &http.Client{Transport: &http.Transport{DialContext: dial}}, done: make(chan error, 1)}
	t.Cleanup(r.client.CloseIdleConnections)
	options.Listener, cfg.Logger = listener, cmp.Or(cfg.Logger, hclog.NewNullLogger())
	if !cfg.Dev && cfg.Network == nil {
		cfg.Network = network.Host("app")
	}
	var ctx context.Context
	ctx, r.stop = context.WithCancel(t.Context())
	go func() { r.done <- service.Run(ctx, cfg, options, setup) }()
	return r
}

// get returns the status and the body of a response, which ends with the error if the body breaks off.
func (r *running) get(path string) string {
	response, err := r.client.Get("http://app" + path)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return fmt.Sprint(response.StatusCode, " ", string(body), err)
}

func (r *running) expect(path, want string) {
	r.t.Helper()
	status, text, _ := strings.Cut(want, " ")
	if got := r.get(path); !strings.HasPrefix(got, status) || !strings.Contains(got, text) {
		r.t.Errorf("GET %s: %.300s, want %s", path, got, want)
	}
}

var anybody = service.Admin{Authorize: func(*http.Request) (web.Rights, error) { return service.FullAccess, nil }}

func TestProbesAreServedFromTheFirstMoment(t *testing.T) {
	for reason, cfg := range map[string]cluster.Config{
		"the mirror is starting": {Mirror: true, Join: []string{"nobody:7000"}, MirrorToken: "secret"},
		"not_ready":              {ID: "app", Dir: t.TempDir(), Peers: []cluster.Peer{{ID: "app", Address: "app:7000"}, {ID: "b", Address: "b:7000"}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			mount := func(s *service.Service) error { return s.MountAdmin("/admin", anybody) }
			r := run(t, cfg, service.Options{Opened: mount}, func(*service.Service) error { return errors.New("setup was called") })
			r.expect("/healthz", "200 ok")
			r.expect("/readyz", "503 not_ready")
			r.expect("/orders", "503 "+reason)
			if time.Sleep(time.Minute); !cfg.Mirror {
				r.expect("/admin/v1/status", "200 ")
			}
			r.expect("/healthz", "200 ok")
			if r.stop(); <-r.done != nil {
				t.Error("Run has failed")
			}
		})
	}
}

func TestRoutesWaitForTheSetup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "other") })
		r := run(t, cluster.Config{Dev: true}, service.Options{Server: &http.Server{Handler: other}}, func(s *service.Service) error {
			s.Mux.HandleFunc("/orders", func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "orders") })
			time.Sleep(3500 * time.Millisecond)
			return s.MountAdmin("/admin/", anybody)
		})
		r.expect("/orders", "503 the service is starting")
		r.expect("/readyz", "503 the service is starting")
		r.expect("/admin/v1/state/?timeout=10s", "200 {}") // it waits for the rest of the setup
		for path, want := range map[string]string{"/readyz": "200 ready", "/orders": "200 orders", "/administrator": "200 other", "/admin": "200 <html"} {
			r.expect(path, want)
		}
		r.stop()
		<-r.done
	})
}

func TestShutdownDrainsRequestsThenStreamsThenWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var began time.Time
		steps := make(chan string, 10)
		step := func(name string, err error) {
			steps <- fmt.Sprint(name, " ", time.Since(began).Round(time.Second), " ", err)
		}
		r := run(t, cluster.Config{Dev: true}, service.Options{DrainDelay: 2 * time.Second}, func(s *service.Service) error {
			s.Mux.HandleFunc("/slow", func(_ http.ResponseWriter, r *http.Request) {
				time.Sleep(4 * time.Second)
				_, err := s.Node.Set(r.Context(), tree.Path{"request"}, 1)
				step("request", err)
			})
			s.Mux.HandleFunc("/events", func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Content-Type", "text/event-stream")
				w.(http.Flusher).Flush()
				<-r.Context().Done()
				step("stream", nil)
			})
			s.Go(func(ctx context.Context) error {
				<-ctx.Done()
				time.Sleep(time.Second)
				_, err := s.Node.Set(context.WithoutCancel(ctx), tree.Path{"worker"}, 1)
				step("worker", err)
				return ctx.Err()
			})
			return s.MountAdmin("/admin", anybody)
		})
		time.Sleep(time.Second)
		watch := make(chan string)
		go r.get("/events")
		go func() { watch <- r.get("/admin/v1/watch?path=x") }()
		time.Sleep(time.Second)
		began = time.Now()
		r.stop()
		time.Sleep(time.Second)
		r.expect("/readyz", "503 shutting down")
		r.expect("/healthz", "200 ok")
		r.expect("/slow", "200 ")
		if got := <-watch; !strings.HasSuffix(got, "\n\n<nil>") || time.Since(began).Round(time.Second) != 5*time.Second {
			t.Errorf("after %v, the admin watch has ended with %s", time.Since(began), got)
		}
		err := <-r.done
		if got, want := fmt.Sprint(<-steps, ", ", <-steps, ", ", <-steps), "request 5s <nil>, stream 5s <nil>, worker 6s <nil>"; got != want || err != nil || time.Since(began) > 7*time.Second {
			t.Errorf("%s; Run has returned %v after %v; want %s", got, err, time.Since(began), want)
		}
	})
}

func TestStalledWatchDoesNotDelayTheShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := make(chan *cluster.Node, 1)
		r := run(t, cluster.Config{Dev: true}, service.Options{}, func(s *service.Service) error {
			nodes <- s.Node
			return s.MountAdmin("/admin", anybody)
		})
		response, err := r.client.Get("http://app/admin/v1/watch?path=v")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		for i, node := 0, <-nodes; i < 8; i++ {
			node.Set(t.Context(), tree.Path{"v"}, strings.Repeat(fmt.Sprint(i), 900_000))
			time.Sleep(time.Millisecond)
		}
		began := time.Now()
		r.stop()
		if err := <-r.done; err != nil || time.Since(began) < time.Second || time.Since(began) > 3*time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestShutdownIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var node *cluster.Node
		release := make(chan struct{})
		defer close(release)
		r := run(t, cluster.Config{Dev: true}, service.Options{ShutdownTimeout: 10 * time.Second}, func(s *service.Service) error {
			node = s.Node
			s.Mux.HandleFunc("/", func(http.ResponseWriter, *http.Request) { <-release })
			s.Go(func(context.Context) error { <-release; return nil })
			return nil
		})
		go r.get("/")
		time.Sleep(time.Second)
		began := time.Now()
		r.stop()
		if err := <-r.done; !strings.Contains(fmt.Sprint(err), "a worker did not return") || time.Since(began) != 10*time.Second {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		<-node.Done()
	})
}

func TestFailureStopsTheService(t *testing.T) {
	failure := errors.New("failure")
	for name, c := range map[string]struct {
		setup func(*service.Service) error
		want  error
	}{
		"setup":  {func(*service.Service) error { return failure }, failure},
		"worker": {func(s *service.Service) error { s.Go(func(context.Context) error { return failure }); return nil }, failure},
		"node":   {func(s *service.Service) error { return s.Node.Close() }, cluster.ErrClosed},
	} {
		synctest.Test(t, func(t *testing.T) {
			if err := <-run(t, cluster.Config{Dev: true}, service.Options{}, c.setup).done; !errors.Is(err, c.want) {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestAdminIsBehindTheServicesAuthentication(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		nobody := service.Admin{Authorize: func(*http.Request) (web.Rights, error) { return nil, web.ErrUnauthenticated }}
		s, stop, err := service.Start(c.Node("a"), func(s *service.Service) error { return s.MountAdmin("/admin", nobody) })
		if err != nil {
			t.Fatal(err)
		}
		defer stop()
		for path, want := range map[string]int{"/admin/v1/state/": 401, "/admin/metrics": 401, "/v1/state/": 404, "/metrics": 404, "/readyz": 200} {
			response := httptest.NewRecorder()
			if s.ServeHTTP(response, httptest.NewRequest("GET", path, nil)); response.Code != want {
				t.Errorf("%s has status %d, want %d", path, response.Code, want)
			}
		}
		for prefix, admin := range map[string]service.Admin{"/admin/": nobody, "admin": nobody, "": nobody, "/a//b": nobody, "/a b": nobody, "/open": {},
			"/cors": {Authorize: nobody.Authorize, CORSOrigins: []string{"app.example"}}} {
			if err := s.MountAdmin(prefix, admin); !errors.Is(err, cluster.ErrInvalid) {
				t.Errorf("%q: %v", prefix, err)
			}
		}
	})
}

func TestShutdownWaitsForRequestsInMiddleware(t *testing.T) {
	for _, path := range []string{"/read", "/admin/v1/state/"} {
		synctest.Test(t, func(t *testing.T) {
			slow := func(next http.Handler) http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					time.Sleep(3 * time.Second)
					next.ServeHTTP(w, r)
				})
			}
			r := run(t, cluster.Config{Dev: true}, service.Options{Middleware: slow}, func(s *service.Service) error {
				s.Mux.HandleFunc("/read", func(w http.ResponseWriter, r *http.Request) {
					if _, err := s.Node.Read(r.Context()); err != nil {
						http.Error(w, err.Error(), http.StatusServiceUnavailable)
					}
				})
				return s.MountAdmin("/admin", anybody)
			})
			time.AfterFunc(time.Second, r.stop)
			r.expect(path, "200 ")
			<-r.done
		})
	}
}

func TestShutdownWaitsForAnAdminUpload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := run(t, cluster.Config{Dev: true}, service.Options{}, func(s *service.Service) error { return s.MountAdmin("/admin", anybody) })
		defer func() { <-r.done }()
		body, upload := io.Pipe()
		time.AfterFunc(time.Second, r.stop)
		time.AfterFunc(3*time.Second, func() { io.WriteString(upload, "1"); upload.Close() })
		request, _ := http.NewRequest("PUT", "http://app/admin/v1/state/a", body)
		response, err := r.client.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		if response.Body.Close(); response.StatusCode != http.StatusOK {
			t.Error(response.Status)
		}
	})
}

func TestPanicAndShutdownAreLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		cfg := cluster.Config{Dev: true, Logger: hclog.New(&hclog.LoggerOptions{Output: &log})}
		r := run(t, cfg, service.Options{DrainDelay: time.Second}, func(s *service.Service) error {
			s.Mux.HandleFunc("/", func(http.ResponseWriter, *http.Request) { panic("bug") })
			return nil
		})
		r.get("/")
		r.stop()
		<-r.done
		for _, want := range []string{"[WARN]  http: http: panic", "shutting down"} {
			if !strings.Contains(log.String(), want) {
				t.Errorf("the log lacks %q:\n%s", want, &log)
			}
		}
	})
}

func TestNilRightsPermitNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		admin := service.Admin{Authorize: func(*http.Request) (web.Rights, error) { return nil, nil }}
		r := run(t, cluster.Config{Dev: true}, service.Options{}, func(s *service.Service) error { return s.MountAdmin("/admin", admin) })
		r.expect("/admin/v1/state/", "401 ")
		r.expect("/admin/metrics", "401 ")
		r.stop()
		<-r.done
	})
}

func TestDefaultShutdownFitsInTheShippedManifests(t *testing.T) {
	for _, name := range []string{"kubernetes.yaml", "kubernetes-mirrors.yaml"} {
		manifest, err := os.ReadFile("../../cmd/node/deploy/" + name)
		found := regexp.MustCompile(`(?s)terminationGracePeriodSeconds: (\d+).*sleep: { seconds: (\d+)`).FindStringSubmatch(string(manifest))
		if found == nil {
			t.Fatalf("%s has no grace period or no preStop sleep: %v", name, err)
		}
		grace, _ := time.ParseDuration(found[1] + "s")
		preStop, _ := time.ParseDuration(found[2] + "s")
		if needed := preStop + service.DefaultDrainDelay + service.DefaultShutdownTimeout; needed >= grace {
			t.Errorf("%s allows %v for a stop of up to %v", name, grace, needed)
		}
	}
}
