package frameworks

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"
	"github.com/go-chi/chi/v5/middleware"
	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/service"
	"example.com/gstate/transport/memnet"
)

// routers builds each router with one route for GET, whose path may be that of a parameter, "/{code}".
var routers = map[string]func(path string, handler http.HandlerFunc) http.Handler{
	"chi": func(path string, handler http.HandlerFunc) http.Handler {
		router := chi.NewRouter()
		router.Use(middleware.Recoverer, middleware.Timeout(time.Minute))
		router.Get(path, handler)
		return router
	},
	"Gin": func(path string, handler http.HandlerFunc) http.Handler {
		gin.SetMode(gin.ReleaseMode)
		router := gin.New()
		router.Use(gin.Recovery())
		router.GET(strings.Replace(path, "{code}", ":code", 1), gin.WrapF(handler))
		return router
	},
}

// routed is a service in virtual time.
type routed struct {
	t      *testing.T
	client http.Client
	stop   context.CancelFunc
}

// withEachRouter runs test against a service whose router has only the handler that newHandler returns.
func withEachRouter(t *testing.T, path string, newHandler func() http.HandlerFunc, test func(*routed)) {
	for name, newRouter := range routers {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := memnet.New()
				listener, err := network.Host("app").Listen(t.Context(), "app:80")
				if err != nil {
					t.Fatal(err)
				}
				ctx, stop := context.WithCancel(t.Context())
				r, done := &routed{t: t, stop: stop}, make(chan error)
				r.client.Transport = &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
					return network.Host("user").Dial(ctx, address)
				}}
				options := service.Options{Server: &http.Server{Handler: newRouter(path, newHandler())}, Listener: listener}
				go func() {
					done <- service.Run(ctx, cluster.Config{Dev: true, Logger: hclog.NewNullLogger()}, options, nil)
				}()
				time.Sleep(time.Second)
				test(r)
				if stop(); <-done != nil {
					t.Error("Run has failed")
				}
			})
		})
	}
}

// expect checks the start of the response's status and body, which are separated by a space.
func (r *routed) expect(method, path, want string) {
	r.t.Helper()
	request, _ := http.NewRequest(method, "http://app"+path, nil)
	response, err := r.client.Do(request)
	if err != nil {
		r.t.Errorf("%s %s: %v", method, path, err)
		return
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if got := fmt.Sprint(response.StatusCode, " ", string(body)); err != nil || !strings.HasPrefix(got, want) {
		r.t.Errorf("%s %s: got %q and the error %v, want %q", method, path, got, err, want)
	}
}

func TestOwnProbeFailsOnlyItsPath(t *testing.T) {
	withEachRouter(t, "/healthz", func() http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "own", 500) }
	}, func(r *routed) {
		r.expect("HEAD", "/healthz", "200") // Gin responds with 404
		r.expect("GET", "/readyz", "200")
		r.expect("GET", "/healthz", "500 own")
		r.expect("GET", "/healthz/node", "200")
		r.expect("GET", "/readyz/node", "200")
	})
}

func TestRouteWithAParameterGetsOneProbe(t *testing.T) {
	for _, first := range []http.Handler{http.NotFoundHandler(), http.RedirectHandler("/login", http.StatusFound)} {
		var calls atomic.Int32
		withEachRouter(t, "/{code}", func() http.HandlerFunc {
			calls.Store(0)
			return func(w http.ResponseWriter, r *http.Request) {
				if calls.Add(1) > 1 {
					http.Error(w, "no quorum", 500)
					return
				}
				first.ServeHTTP(w, r)
			}
		}, func(r *routed) {
			for range 5 {
				r.expect("GET", "/healthz", "200")
			}
			if calls.Load() != 1 {
				r.t.Errorf("the route got %d requests, want 1", calls.Load())
			}
		})
	}
}

func TestCanceledLongPollCanRespondWithNoContent(t *testing.T) {
	withEachRouter(t, "/poll", func() http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			<-r.Context().Done()
			w.WriteHeader(http.StatusNoContent)
		}
	}, func(r *routed) {
		time.AfterFunc(time.Second, r.stop)
		r.expect("GET", "/poll", "204")
	})
}
