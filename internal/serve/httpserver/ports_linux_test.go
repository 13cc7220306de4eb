package httpserver

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/internal/shares"
	"example.com/gstate/internal/testkit/descriptorstest"
)

// fileTable simulates the descriptors of a process that may open 1,024 files.
type fileTable struct {
	t     *testing.T
	mu    sync.Mutex
	taken [1024]bool
}

// open takes the lowest free descriptor for c.
func (f *fileTable) open(c net.Conn) net.Conn {
	f.mu.Lock()
	defer f.mu.Unlock()
	number := slices.Index(f.taken[:1008], false)
	if number < 0 {
		f.t.Error("the ports have taken the descriptors of the peers")
		return c
	}
	f.taken[number] = true
	return &numberedConn{Conn: c, number: uintptr(number), release: sync.OnceFunc(func() { f.set(number, number+1, false) })}
}

// set takes or frees a range of descriptors.
func (f *fileTable) set(from, to int, taken bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for number := from; number < to; number++ {
		f.taken[number] = taken
	}
}

type numberedConn struct {
	net.Conn
	number  uintptr
	release func()
}

func (c *numberedConn) Close() error { c.release(); return c.Conn.Close() }

func (c *numberedConn) SyscallConn() (syscall.RawConn, error) {
	return descriptor{number: c.number}, nil
}

type descriptor struct {
	syscall.RawConn
	number uintptr
}

func (d descriptor) Control(f func(uintptr)) error { f(d.number); return nil }

// withFewFiles runs a test on two ports of a process in which mirrors and files hold the lowest of 1,024 descriptors.
func withFewFiles(t *testing.T, held int, test func(t *testing.T, files *fileTable, api, couch *testPort)) {
	defer descriptorstest.Leave(t, 100)()
	synctest.Test(t, func(t *testing.T) {
		files := &fileTable{t: t}
		files.set(0, held, true)
		ports := newTestPorts(t, files.open, shares.MaxConnections, shares.MaxConnections)
		test(t, files, ports[0], ports[1])
	})
}

func TestWaitersOfBothPortsLeaveDescriptorsForOthers(t *testing.T) {
	for held, waits := range map[int]int32{12: 832, 32: 832, 600: 264} {
		withFewFiles(t, held, func(t *testing.T, _ *fileTable, api, couch *testPort) {
			for range 900 {
				api.send("GET /wait")
			}
			for range 100 {
				api.send("GET /watch")
				couch.send("GET /watch")
			}
			if got, want := []int32{api.waits.Load(), api.watches.Load(), couch.watches.Load()}, []int32{waits, 16, 16}; !slices.Equal(got, want) {
				t.Errorf("beside %d files, %v requests wait, want %v", held, got, want)
			}
			for _, p := range []*testPort{api, couch} {
				p.expect("GET /", http.StatusOK)
				p.expect("PUT /", http.StatusOK)
			}
		})
	}
}

func TestIdleConnectionsOfOnePortYieldToWaitersOfAnother(t *testing.T) {
	withFewFiles(t, 12, func(t *testing.T, _ *fileTable, api, couch *testPort) {
		for range 1000 {
			api.expect("PUT /", http.StatusOK) // the client abandons the connection
			time.Sleep(10 * time.Millisecond)
		}
		for range 800 {
			couch.send("GET /wait")
			time.Sleep(10 * time.Millisecond)
		}
		if got := couch.waits.Load(); got != 800 {
			t.Errorf("%d requests wait, want 800", got)
		}
		api.expect("PUT /", http.StatusOK)
	})
}

func TestWaitsOnOldConnectionsLeaveDescriptorsForOthers(t *testing.T) {
	withFewFiles(t, 12, func(t *testing.T, _ *fileTable, api, _ *testPort) {
		var workers []net.Conn
		for range 940 {
			workers = append(workers, api.dial())
		}
		// The last connection before the waits reuses a low descriptor.
		time.Sleep(2 * capacityLifetime)
		workers[0].Close()
		synctest.Wait()
		api.expect("GET /healthz", http.StatusOK)
		for _, c := range workers[1:] {
			go statusOf(c, "GET /wait")
			synctest.Wait()
		}
		api.expect("GET /", http.StatusOK)
		api.expect("PUT /", http.StatusOK)
	})
}

func TestPortsGetTheDescriptorsThatOthersRelease(t *testing.T) {
	withFewFiles(t, 800, func(t *testing.T, files *fileTable, api, _ *testPort) {
		for range 100 {
			api.send("GET /wait")
		}
		files.set(12, 800, false)
		time.Sleep(2 * capacityLifetime)
		for range 100 {
			api.send("GET /wait")
		}
		if got := api.waits.Load(); got != 64+100 {
			t.Errorf("%d requests wait, want 64 old and 100 new ones", got)
		}
	})
}

func TestProbesArePromptBehindSlowClients(t *testing.T) {
	for name, client := range map[string]func(net.Conn){
		"silent":      func(net.Conn) {},
		"slow header": func(c net.Conn) { io.WriteString(c, "PUT"); time.Sleep(300 * time.Millisecond); statusOf(c, " /") },
		"slow write":  func(c net.Conn) { statusOf(c, "PUT /slow") },
	} {
		t.Run(name, func(t *testing.T) {
			withFewFiles(t, 780, func(t *testing.T, _ *fileTable, api, couch *testPort) {
				for range 3 {
					for range 300 {
						go client(api.dial())
						go client(couch.dial())
					}
					time.Sleep(time.Millisecond)
					api.expect("GET /healthz", http.StatusOK)
					time.Sleep(500 * time.Millisecond)
				}
			})
		})
	}
}

func TestBurstsWithinTheCapacityAreNotDisplaced(t *testing.T) {
	withFewFiles(t, 760, func(t *testing.T, _ *fileTable, api, _ *testPort) {
		var failed atomic.Int32
		for range 3 { // each burst leaves its connections open
			var clients sync.WaitGroup
			for range 150 {
				clients.Go(func() {
					c := api.dial()
					time.Sleep(400 * time.Millisecond)
					if statusOf(c, "PUT /slow") != http.StatusOK {
						failed.Add(1)
					}
				})
			}
			clients.Wait()
			time.Sleep(time.Second)
		}
		if failed.Load() != 0 {
			t.Errorf("%d writes have failed", failed.Load())
		}
	})
}

func TestServerForAnyHandlerClosesNoConnectionForItsDescriptor(t *testing.T) {
	descriptorstest.Leave(t, 100)
	synctest.Test(t, func(t *testing.T) {
		p := &testPort{t: t, backlog: make(chan net.Conn, 1000), accept: (&fileTable{t: t}).open}
		defer close(p.backlog)
		server := New(shares.MinConnections, hclog.NewNullLogger())
		server.Handler = p
		go server.Serve(p)
		var clients []net.Conn
		for range 1000 {
			clients = append(clients, p.dial())
		}
		synctest.Wait()
		for i, c := range clients {
			if status := statusOf(c, "GET /"); status != http.StatusOK {
				t.Fatalf("request %d has status %d", i, status)
			}
		}
	})
}

func TestBurstLeavesNoIdleConnectionOnTheLastDescriptors(t *testing.T) {
	descriptorstest.Leave(t, 100)
	synctest.Test(t, func(t *testing.T) {
		files := &fileTable{t: t}
		files.set(0, 832, true)
		p := &testPort{t: t, backlog: make(chan net.Conn, 1000), accept: files.open}
		defer close(p.backlog)
		server := New(shares.MinConnections, hclog.NewNullLogger())
		server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			LimitKeepAlive(w, r)
			p.ServeHTTP(w, r)
		})
		go server.Serve(p)
		for range 170 { // no connection is idle when the next request arrives
			p.send("GET /slow")
		}
		time.Sleep(3 * time.Second)
		files.mu.Lock()
		defer files.mu.Unlock()
		if kept := slices.Index(files.taken[:], false) - 832; kept != 96 {
			t.Errorf("idle connections keep %d of the last 192 descriptors, want 96", kept)
		}
	})
}

func TestLastDescriptorsServeOnlyProbes(t *testing.T) {
	for _, c := range []struct{ free, other int }{{80, 200}, {50, 429}, {20, 429}} {
		server := httptest.NewUnstartedServer(nil)
		server.Config, server.Listener = serverFor(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})), LimitHeaders(server.Listener)
		server.StartTLS()
		release := descriptorstest.Leave(t, c.free)
		for _, r := range []struct {
			method, path string
			want         int
		}{{"GET", "/metrics", c.other}, {"PUT", "/v1/state", c.other}, {"GET", "/healthz", 200}} {
			request, _ := http.NewRequestWithContext(t.Context(), r.method, server.URL+r.path, nil)
			response, err := server.Client().Do(request)
			if err != nil {
				t.Fatal(err)
			}
			response.Body.Close()
			if response.StatusCode != r.want || response.Close != (r.want == 429) {
				t.Errorf("with %d free descriptors, %s %s has status %d, want %d; closed: %v", c.free, r.method, r.path, response.StatusCode, r.want, response.Close)
			}
		}
		server.Close()
		release()
	}
}
