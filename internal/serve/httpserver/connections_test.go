package httpserver

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/internal/descriptors"
	"example.com/gstate/internal/shares"
	"example.com/gstate/transport/memnet"
)

// TestNoClientKeepsTheHealthProbeOut opens far more connections than the server allows,
// in each way that can hold a connection, and then calls the server.
func TestNoClientKeepsTheHealthProbeOut(t *testing.T) {
	const stalled = " HTTP/1.1\r\nHost: s\r\nContent-Length: 9\r\n"
	for name, test := range map[string]struct {
		sent string
		// other is the expected status of an ordinary request while those connections are open.
		other int
	}{
		"idle":                   {"", 200},
		"stalled header":         {"GET / HTTP/1.1\r\n", 200},
		"stalled body":           {"PUT /read" + stalled + "\r\n{", 200},
		"stalled unread body":    {"PUT /" + stalled + "\r\n{", 200},
		"stalled before handler": {"OPTIONS *" + stalled + "\r\n", 200},
		"slow requests":          {"GET /slow HTTP/1.1\r\nHost: s\r\n\r\n", 429},
		"slow writes":            {"PUT /slow" + stalled + "\r\n123456789", 429},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { probeBeside(t, test.sent, test.other) })
		})
	}
}

func probeBeside(t *testing.T, sent string, other int) {
	network := memnet.New()
	listener, err := network.Host("server").Listen(t.Context(), "server:80")
	if err != nil {
		t.Fatal(err)
	}
	release := make(chan struct{})
	server := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/" {
			_, _ = io.Copy(io.Discard, r.Body)
		}
		if r.URL.Path == "/slow" {
			<-release
		}
	})}
	limiter := new(Ports).limitConnections(server, 16)
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return network.Host("client").Dial(ctx, "server:80")
	}
	client := &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	get := func(path string, want int) {
		if response, err := client.Get("http://server" + path); err != nil || response.StatusCode != want {
			t.Errorf("GET %s: %v, %v, want status %d", path, response, err, want)
		} else {
			response.Body.Close()
		}
	}
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(listener) })
	running.Go(func() { get("/slow", 200) }) // a request in progress is never displaced
	for range 50 {
		time.Sleep(time.Millisecond)
		c, err := dial(t.Context(), "", "")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_, _ = io.WriteString(c, sent)
	}
	time.Sleep(time.Millisecond)
	for _, probe := range []string{"/healthz", "/healthz/node", "/readyz", "/readyz/node"} {
		get(probe, 200)
	}
	get("/", other)
	if strings.HasPrefix(sent, "GET") {
		synctest.Wait() // the last probe counts as busy until the server has closed its connection
		response, err := client.Post("http://server/v1/batch", "", nil)
		if err != nil || response.StatusCode != other {
			t.Errorf("a batch, which may consist of reads: %v, %v, want status %d", response, err, other)
		} else {
			response.Body.Close()
		}
		synctest.Wait()
		if response, err := client.Post("http://server/", "", nil); err != nil || response.StatusCode != http.StatusOK {
			t.Errorf("a write beside the reads: %v, %v", response, err)
		} else {
			response.Body.Close()
		}
	}
	close(release)
	time.Sleep(time.Second)
	_ = server.Close()
	running.Wait()
	time.Sleep(time.Second) // a server lingers on connections that it has closed
	limiter.ports.mu.Lock()
	defer limiter.ports.mu.Unlock()
	if open, waiting := len(limiter.open), len(limiter.waiting); open != 0 || waiting != 0 {
		t.Errorf("%d connections are counted after the end, %d of them waiting", open, waiting)
	}
}

// sendRaw sends request headers to a node's HTTP server, and reads until the connection closes or a
// minute has passed.
func sendRaw(t *testing.T, handler http.HandlerFunc, head string) (answer []byte, err error) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		listener, failed := network.Host("server").Listen(t.Context(), "server:80")
		if failed != nil {
			t.Fatal(failed)
		}
		server := serverFor(handler)
		go server.Serve(listener)
		defer time.Sleep(time.Second) // a server lingers on connections that it has closed
		defer server.Close()
		c, failed := network.Host("client").Dial(t.Context(), "server:80")
		if failed != nil {
			t.Fatal(failed)
		}
		defer c.Close()
		c.SetDeadline(time.Now().Add(time.Minute))
		io.WriteString(c, head+"\r\nHost: server\r\n\r\n")
		answer, err = io.ReadAll(c)
	})
	return answer, err
}

func TestStalledBodyClosesConnection(t *testing.T) {
	for _, head := range []string{
		"PUT /x HTTP/1.1\r\nContent-Length: 1",
		"PUT /x HTTP/1.1\r\nTransfer-Encoding: chunked",
		"PUT /x HTTP/1.1\r\nContent-Length: 1\r\nExpect: nonsense",
		"OPTIONS * HTTP/1.1\r\nContent-Length: 1",
	} {
		if _, err := sendRaw(t, http.NotFound, head); err != nil {
			t.Errorf("%q: %v", head, err)
		}
	}
}

func TestWatchOutlastsBodyTimeout(t *testing.T) {
	answer, err := sendRaw(t, func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(3 * bodyTimeout)
		if r.Context().Err() == nil {
			io.WriteString(w, "event")
		}
	}, "GET /watch HTTP/1.1\r\nConnection: close")
	if !bytes.HasSuffix(answer, []byte("event")) {
		t.Errorf("%q, %v", answer, err)
	}
}

func TestHTTP2RequestsCountLikeConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		server := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-release })}
		new(Ports).limitConnections(server, 16)
		conn, _ := net.Pipe()
		var rejected atomic.Int32
		for range 20 {
			go func() {
				r, w := httptest.NewRequestWithContext(server.ConnContext(t.Context(), conn), "GET", "/", nil), httptest.NewRecorder()
				r.ProtoMajor = 2
				server.Handler.ServeHTTP(w, r)
				if w.Code == http.StatusTooManyRequests {
					rejected.Add(1)
				}
			}()
			synctest.Wait()
		}
		close(release)
		if rejected.Load() != 7 {
			t.Errorf("%d of 20 requests were rejected, want 7", rejected.Load())
		}
	})
}

func TestWaitsAreRefusedBeforeReadsAtEveryLimit(t *testing.T) {
	for limit, want := range map[int]int{8: 5, 16: 12, 100: 75, shares.MinConnections: 1152} {
		synctest.Test(t, func(t *testing.T) {
			p := newTestPorts(t, nil, limit)[0]
			for range limit {
				p.send("GET /wait")
			}
			if got := int(p.waits.Load()); got != want {
				t.Errorf("%d requests wait on %d connections, want %d", got, limit, want)
			}
			p.expect("GET /", http.StatusOK)
			p.expect("PUT /", http.StatusOK)
		})
	}
}

func TestOnlyRequestsThatStillWaitCountAsWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestPorts(t, nil, 32)[0]
		for range 50 {
			c := p.dial()
			go statusOf(c, "GET /wait")
			synctest.Wait()
			c.Close()
			synctest.Wait()
		}
		p.send("PUT /slow")
		p.send("PUT /slow")
		for range 30 {
			p.send("GET /wait")
		}
		if got := p.waits.Load(); got != 24 {
			t.Errorf("%d requests wait, want 24", got)
		}
	})
}

func TestHTTP2WaitersCountLikeConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &testPort{t: t, backlog: make(chan net.Conn, 100)}
		defer close(p.backlog)
		var protocols http.Protocols
		protocols.SetUnencryptedHTTP2(true)
		server := &http.Server{Handler: p, Protocols: &protocols}
		limiter := new(Ports).limitConnections(server, 16)
		go server.Serve(p)
		transport := &http.Transport{Protocols: &protocols, DialContext: func(context.Context, string, string) (net.Conn, error) { return p.dial(), nil }}
		status := func(ctx context.Context, path string) int {
			request, _ := http.NewRequestWithContext(ctx, "GET", "http://server"+path, nil)
			response, err := transport.RoundTrip(request)
			if err != nil {
				return 0
			}
			response.Body.Close()
			return response.StatusCode
		}
		ctx, cancel := context.WithCancel(t.Context())
		for range 20 {
			go status(ctx, "/wait")
			synctest.Wait()
		}
		if waits, read := p.waits.Load(), status(ctx, "/"); waits != 12 || read != http.StatusOK {
			t.Errorf("%d requests wait, want 12; a read has status %d", waits, read)
		}
		cancel()
		synctest.Wait()
		limiter.ports.mu.Lock()
		defer limiter.ports.mu.Unlock()
		if limiter.waiters != 0 || len(limiter.waitersOn) != 0 {
			t.Errorf("%d waiters on %d connections are counted after the end", limiter.waiters, len(limiter.waitersOn))
		}
	})
}

func TestOneKindOfWaiterLeavesAFewPlacesToAnother(t *testing.T) {
	for limit, want := range map[int]int{16: 0, 256: 4, shares.MinConnections: 16} {
		synctest.Test(t, func(t *testing.T) {
			p := newTestPorts(t, nil, limit)[0]
			for range limit * 3 / 4 {
				p.send("GET /wait")
			}
			for range 20 {
				p.send("GET /watch")
			}
			if got := int(p.watches.Load()); got != min(want, descriptors.Few()) {
				t.Errorf("%d watches are open on %d connections, want %d", got, limit, want)
			}
			p.expect("GET /", http.StatusOK)
		})
	}
}

func serverFor(handler http.Handler) *http.Server {
	server, middleware := NewAPI(shares.MaxConnections, hclog.NewNullLogger())
	server.Handler = middleware(handler)
	return server
}

func TestServerForAnyHandlerLimitsOnlyIdleConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		listener, err := network.Host("server").Listen(t.Context(), "server:80")
		if err != nil {
			t.Fatal(err)
		}
		server := New(4, hclog.NewNullLogger())
		server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.Copy(w, r.Body) })
		go server.Serve(LimitHeaders(listener))
		defer server.Close()
		var open atomic.Int32
		for range 20 {
			c, err := network.Host("client").Dial(t.Context(), "server:80")
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			open.Add(1)
			go func() {
				defer open.Add(-1)
				io.WriteString(c, "PUT / HTTP/1.1\r\nHost: s\r\nContent-Length: 4\r\n\r\n")
				time.Sleep(time.Hour)
				io.WriteString(c, "slow")
				if got, _ := io.ReadAll(c); !bytes.HasSuffix(got, []byte("slow")) {
					t.Errorf("a slow upload got %q", got)
				}
			}()
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Hour + time.Second)
		if open.Load() != 4 {
			t.Errorf("%d idle connections are open, want 4", open.Load())
		}
		time.Sleep(idleTimeout)
		if open.Load() != 0 {
			t.Errorf("%d connections have outlasted the timeout", open.Load())
		}
	})
}
