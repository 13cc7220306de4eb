package service_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/service"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// stopWithin stops the service, which must succeed within limit.
func (r *running) stopWithin(limit time.Duration) {
	r.t.Helper()
	began := time.Now()
	r.stop()
	if err := <-r.done; err != nil || time.Since(began) > limit {
		r.t.Errorf("Run has returned %v after %v, want nil within %v", err, time.Since(began), limit)
	}
}

func (r *running) post(path, body string) string {
	response, err := r.client.Post("http://app"+path, "application/json", strings.NewReader(body))
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return fmt.Sprint(response.StatusCode, " ", string(text))
}

func beginEvents(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "text/event-stream")
	w.(http.Flusher).Flush()
}

func TestEndedHandlersCanStillUseTheNode(t *testing.T) {
	for name, wait := range map[string]func(*service.Service, http.ResponseWriter, *http.Request){
		"events": func(_ *service.Service, w http.ResponseWriter, r *http.Request) { beginEvents(w); <-r.Context().Done() },
		"CloseNotify": func(_ *service.Service, w http.ResponseWriter, _ *http.Request) {
			beginEvents(w)
			<-w.(closeNotifier).CloseNotify()
		},
		"the workers' context": func(s *service.Service, w http.ResponseWriter, _ *http.Request) { beginEvents(w); <-s.Context().Done() },
		"hijacked": func(_ *service.Service, w http.ResponseWriter, r *http.Request) {
			conn, _, _ := w.(http.Hijacker).Hijack()
			<-r.Context().Done()
			conn.Close()
		},
		"hijacked and reading": func(_ *service.Service, w http.ResponseWriter, _ *http.Request) {
			conn, _, _ := w.(http.Hijacker).Hijack()
			io.Copy(io.Discard, conn)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			saved := make(chan error, 1)
			r := run(t, cluster.Config{Dev: true}, service.Options{}, func(s *service.Service) error {
				s.Mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
					wait(s, w, r)
					time.Sleep(1500 * time.Millisecond)
					_, err := s.Node.Put(context.WithoutCancel(r.Context()), tree.Path{"saved"}, true)
					saved <- err
				})
				return nil
			})
			go r.get("/")
			time.Sleep(3 * time.Second)
			r.stopWithin(3 * time.Second)
			if err := <-saved; err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestStreamEndsBehindMiddlewareWithItsOwnTimeout(t *testing.T) {
	detach := func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), time.Hour)
			defer cancel()
			next.ServeHTTP(w, r.WithContext(ctx))
		})
	}
	synctest.Test(t, func(t *testing.T) {
		events := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { beginEvents(w); <-r.Context().Done() })
		r := run(t, cluster.Config{Dev: true}, service.Options{Server: &http.Server{Handler: events}, Middleware: detach}, nil)
		go r.get("/")
		time.Sleep(3 * time.Second)
		r.stopWithin(time.Second)
	})
}

func TestResponseIsCompleteOrVisiblyCut(t *testing.T) {
	for _, c := range []struct {
		kind, disposition string
		rows              int
		complete          bool
		stop              time.Duration
	}{
		{"application/x-ndjson", "", 50, true, 2 * time.Second},
		{"text/event-stream", "", 50, true, 2 * time.Second},
		{"application/x-ndjson", "", 1e6, false, 3 * time.Second},
		{"application/x-ndjson", "attachment", 400, true, 7 * time.Second},
		{"text/csv", "", 400, true, 7 * time.Second},
		{"text/csv", "", 1e6, false, 8 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, body := make(chan struct{}), make(chan string, 1)
			export := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				close(began)
				w.Header().Set("Content-Type", c.kind)
				w.Header().Set("Content-Disposition", c.disposition)
				for i := 0; i < c.rows && r.Context().Err() == nil; i++ {
					fmt.Fprintln(w, i)
					w.(http.Flusher).Flush()
					time.Sleep(15 * time.Millisecond)
				}
			})
			r := run(t, cluster.Config{Dev: true}, service.Options{Server: &http.Server{Handler: export}}, nil)
			go func() { body <- r.get("/") }()
			<-began
			r.stopWithin(c.stop)
			got := <-body
			if rows, clean := strings.Count(got, "\n"), strings.HasSuffix(got, "<nil>"); clean != c.complete || clean != (rows == c.rows) {
				t.Errorf("%+v: %d rows, clean end: %t", c, rows, clean)
			}
		})
	}
}

func TestCanceledHandlerCanReportAnErrorButNoSuccess(t *testing.T) {
	for status, want := range map[int]string{0: "Get", 200: "Get", 503: "503"} {
		synctest.Test(t, func(t *testing.T) {
			poll := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if <-r.Context().Done(); status != 0 {
					w.WriteHeader(status)
				}
			})
			r := run(t, cluster.Config{Dev: true}, service.Options{Server: &http.Server{Handler: poll}}, nil)
			time.AfterFunc(time.Second, r.stop)
			r.expect("/", want)
			<-r.done
		})
	}
}

func TestAdminLongPolls(t *testing.T) {
	buffer := func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			r.Body = io.NopCloser(bytes.NewReader(body))
			next.ServeHTTP(w, r)
		})
	}
	for route, c := range map[string]struct{ body, afterWait string }{
		"/admin/v1/queue/take":   {`{"path":"q","wait":"20s"}`, "200"},
		"/admin/v1/lock/acquire": {`{"path":"l","ttl":"10m","wait":"20s"}`, "409"},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := run(t, cluster.Config{Dev: true}, service.Options{Middleware: buffer}, func(s *service.Service) error { return s.MountAdmin("/admin", anybody) })
			for _, want := range []string{"200", c.afterWait} {
				if got := r.post(route, c.body); !strings.HasPrefix(got, want) {
					t.Errorf("%s behind middleware that reads the body: %s", route, got)
				}
			}
			idle := make(chan string, 1)
			go func() { idle <- r.post(route, c.body) }()
			time.Sleep(2 * time.Second)
			r.stopWithin(100 * time.Millisecond)
			if got := <-idle; !strings.Contains(got, `"code":"closed"`) {
				t.Errorf("%s at the shutdown: %s", route, got)
			}
		})
	}
}

// An HTTP/1.0 client, such as nginx by default, can notice only a reset, so this test needs real TCP.
func TestCutIsVisibleInEachProtocol(t *testing.T) {
	tier.Long(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var both, http2 http.Protocols
	both.SetHTTP1(true)
	both.SetUnencryptedHTTP2(true)
	http2.SetUnencryptedHTTP2(true)
	server := &http.Server{Protocols: &both, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { beginEvents(w); <-r.Context().Done() })}
	ctx, stop := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	defer serving.Wait()
	defer stop()
	opened := make(chan struct{})
	options := service.Options{Server: server, Listener: listener, Opened: func(*service.Service) error { close(opened); return nil }}
	serving.Go(func() { service.Run(ctx, cluster.Config{Dev: true, Logger: hclog.NewNullLogger()}, options, nil) })
	<-opened
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n")
	first, firstErr := http.ReadResponse(bufio.NewReader(conn), nil)
	client := http.Client{Transport: &http.Transport{Protocols: &http2}}
	defer client.CloseIdleConnections()
	second, secondErr := client.Get("http://" + listener.Addr().String())
	if err := errors.Join(firstErr, secondErr); err != nil {
		t.Fatal(err)
	}
	stop()
	for _, response := range []*http.Response{first, second} {
		if _, err := io.ReadAll(response.Body); err == nil {
			t.Errorf("%s: the response looks complete", response.Proto)
		}
		response.Body.Close()
	}
}
