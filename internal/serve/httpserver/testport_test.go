package httpserver

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/internal/descriptors"
)

// testPort is an API port in virtual time. It is its own listener, with a backlog that holds every client of a test.
type testPort struct {
	t       *testing.T
	backlog chan net.Conn
	// accept, if not nil, wraps each connection when the server accepts it.
	accept func(net.Conn) net.Conn
	// waits and watches count the requests for /wait and /watch that are waiting.
	waits, watches atomic.Int32
}

// newTestPorts starts a port for each limit, all in one process.
func newTestPorts(t *testing.T, accept func(net.Conn) net.Conn, limits ...int) (started []*testPort) {
	var ports Ports
	var servers sync.WaitGroup
	t.Cleanup(func() {
		servers.Wait()
		time.Sleep(time.Minute) // slow handlers finish
	})
	for _, limit := range limits {
		p := &testPort{t: t, backlog: make(chan net.Conn, 5000), accept: accept}
		server, middleware := ports.NewAPI(limit, hclog.NewNullLogger())
		server.Handler = middleware(p)
		servers.Go(func() { _ = server.Serve(p) })
		t.Cleanup(func() { close(p.backlog) })
		started = append(started, p)
	}
	return started
}

func (p *testPort) Accept() (net.Conn, error) {
	c, ok := <-p.backlog
	if !ok {
		return nil, net.ErrClosed
	}
	if p.accept != nil {
		c = p.accept(c)
	}
	return c, nil
}

func (p *testPort) Close() error   { return nil }
func (p *testPort) Addr() net.Addr { return &net.TCPAddr{} }

func (p *testPort) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/slow" {
		time.Sleep(2 * time.Second)
	}
	kind := map[string]*atomic.Int32{"/wait": &p.waits, "/watch": &p.watches}[r.URL.Path]
	if kind == nil {
		return
	}
	defer kind.Add(-1)
	if descriptors.MayWait(r.Context(), int(kind.Add(1))-1) {
		<-r.Context().Done()
	}
	w.Header().Set("Connection", "close")
	w.WriteHeader(http.StatusTooManyRequests)
}

func (p *testPort) dial() net.Conn {
	client, server := net.Pipe()
	p.t.Cleanup(func() { client.Close() })
	p.backlog <- server
	return client
}

// send makes a request on a new connection, and returns when the server has responded or is waiting.
func (p *testPort) send(request string) {
	go statusOf(p.dial(), request)
	synctest.Wait()
}

// expect makes a request on a new connection, which stays open. The response must come without delay.
func (p *testPort) expect(request string, want int) {
	p.t.Helper()
	began := time.Now()
	if got := statusOf(p.dial(), request); got != want || time.Since(began) != 0 {
		p.t.Errorf("%s has status %d after %v, want %d at once", request, got, time.Since(began), want)
	}
	synctest.Wait()
}

// statusOf returns 0 if there is no response.
func statusOf(c net.Conn, request string) int {
	io.WriteString(c, request+" HTTP/1.1\r\nHost: s\r\n\r\n")
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return 0
	}
	io.Copy(io.Discard, response.Body)
	return response.StatusCode
}
