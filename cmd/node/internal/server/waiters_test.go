package server

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/errtext"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

// crowd is the number of waiters, which is more than a port with the default limit lets become busy.
const crowd = 3700

// batch is how many clients of a crowd send at the same instant.
const batch = 100

// virtualPort is a port of gstate run in virtual time.
type virtualPort struct {
	t       *testing.T
	network *memnet.Network
}

// serveVirtually serves handler with the limits of config.
func serveVirtually(t *testing.T, config *runConfig, handler http.Handler) virtualPort {
	network := memnet.New()
	listener, err := network.Host("localhost").Listen(t.Context(), "localhost:80")
	if err != nil {
		t.Fatal(err)
	}
	server := serverFor(handler, securityConfig{}, config.limits.connectionLimit(config.Config), hclog.NewNullLogger())
	go server.Serve(listener)
	t.Cleanup(func() {
		server.Close()
		time.Sleep(time.Minute) // the handlers end
	})
	return virtualPort{t, network}
}

// begin opens a connection, and sends a request without its body.
func (p virtualPort) begin(request, body string) net.Conn {
	conn, err := p.network.Host("client").Dial(p.t.Context(), "localhost:80")
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { conn.Close() })
	fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n", request, len(body))
	return conn
}

// call makes a request on a new connection, and returns the body of the response.
func (p virtualPort) call(request, body string, want int) string {
	p.t.Helper()
	// net/http reports a connection as idle only after it has sent the response, so earlier calls may still count as busy.
	synctest.Wait()
	conn := p.begin(request, body)
	defer conn.Close()
	io.WriteString(conn, body)
	conn.SetReadDeadline(time.Now().Add(time.Second))
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		p.t.Fatalf("%s: %v", request, err)
	}
	text, _ := io.ReadAll(response.Body)
	if response.StatusCode != want {
		p.t.Fatalf("%s: status %d, want %d: %.200s", request, response.StatusCode, want, text)
	}
	return string(text)
}

// fill sends a request from each client of a crowd, and returns their connections. All headers arrive before any body.
func (p virtualPort) fill(request func(i int) (line, body string)) (conns []net.Conn) {
	for i := range crowd {
		conns = append(conns, p.begin(request(i)))
		if i%batch == 0 {
			time.Sleep(time.Millisecond)
		}
	}
	for i, conn := range conns {
		_, body := request(i)
		io.WriteString(conn, body)
		if i%batch == 0 {
			time.Sleep(time.Millisecond)
		}
	}
	time.Sleep(time.Second)
	return conns
}

// received returns how many of conns have received text, and how many a refusal after which clients ask again.
func received(conns []net.Conn, text string) (served, refused int) {
	responses := make(chan string)
	for _, conn := range conns {
		conn.SetReadDeadline(time.Now().Add(time.Second))
		go func() {
			response, _ := io.ReadAll(conn)
			responses <- string(response)
		}()
	}
	for range conns {
		response := <-responses
		if strings.HasPrefix(response, "HTTP/1.1 429") && strings.Contains(response, errtext.Descriptors) {
			refused++
		} else if strings.HasPrefix(response, "HTTP/1.1 200") && strings.Contains(response, text) {
			served++
		}
	}
	return served, refused
}

// waiting is how many of a crowd may wait on 4,096 connections.
const waiting = 3072

func TestCrowdOfWaitersLeavesConnectionsToEndTheirWait(t *testing.T) {
	tier.Long(t)
	for name, test := range map[string]struct {
		flags string
		// wait is the request of each waiter, and end the write that serves one or all of them with "released".
		wait, waitBody, end, endBody string
		servesOne                    bool
	}{
		"task": {
			wait: "POST /v1/queue/take", waitBody: `{"path":"jobs","wait":"1m"}`,
			end: "POST /v1/queue/put", endBody: `{"path":"jobs","value":"released"}`, servesOne: true,
		},
		"revision": {
			wait: "GET /v1/state/n?revision=2&timeout=1m",
			end:  "PUT /v1/state/n", endBody: `"released"`,
		},
		"watch": {
			flags: "--max-watches=4096 --max-connections=4096", wait: "GET /v1/watch?path=n",
			end: "PUT /v1/state/n", endBody: `"released"`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			withAPI(t, test.flags, func(t *testing.T, p virtualPort, refresh string) {
				conns := p.fill(func(int) (string, string) { return test.wait, test.waitBody })
				p.call("GET /metrics", "", http.StatusOK)
				p.call("GET /v1/state/held?revision=1", "", http.StatusOK)
				p.call(test.end, test.endBody, http.StatusOK)
				p.call("POST /v1/lock/refresh", refresh, http.StatusOK)
				served, refused := received(conns, "released")
				want := crowd - refused
				if test.servesOne {
					want = 1
				}
				if waited := crowd - refused; waited != waiting || served != want {
					t.Errorf("%d requests have waited, want %d; %d are served, want %d", waited, waiting, served, want)
				}
			})
		})
	}
}

// withAPI serves the HTTP API of a node whose lock "held" is held. refresh is the body that refreshes that lock.
func withAPI(t *testing.T, flags string, test func(t *testing.T, p virtualPort, refresh string)) {
	config := defaultLimits(t, flags)
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		p := serveVirtually(t, config, config.admin(policy.Everyone).Handler(c.Node("a")))
		held := p.call("POST /v1/lock/acquire", `{"path":"held","ttl":"10m"}`, http.StatusOK)
		test(t, p, strings.Replace(held, "{", `{"ttl":"10m",`, 1))
	})
}

// defaultLimits returns the configuration of a node with enough memory for the usual 4,096 connections.
func defaultLimits(t *testing.T, flags string) *runConfig {
	config, err := parseRunConfig(t, strings.Fields("--dev --memory-budget=1000000000 "+flags)...)
	if err != nil {
		t.Fatal(err)
	}
	return config
}

func TestCrowdOfLockWaitersLeavesConnectionsForTheHolder(t *testing.T) {
	tier.Long(t)
	withAPI(t, "", func(t *testing.T, p virtualPort, refresh string) {
		locks := []string{"held"} // one long queue would make the test slow
		for i := range 100 {
			locks = append(locks, fmt.Sprint("other", i))
			p.call("POST /v1/lock/acquire", fmt.Sprintf(`{"path":"other%d","ttl":"10m"}`, i), http.StatusOK)
		}
		conns := p.fill(func(i int) (string, string) {
			return "POST /v1/lock/acquire", fmt.Sprintf(`{"path":%q,"ttl":"10m","wait":"1m"}`, locks[i%len(locks)])
		})
		p.call("GET /metrics", "", http.StatusOK)
		p.call("POST /v1/lock/refresh", refresh, http.StatusOK)
		p.call("POST /v1/lock/release", strings.Replace(refresh, `"ttl":"10m",`, "", 1), http.StatusOK)
		if served, refused := received(conns, "token"); served != 1 || crowd-refused != waiting {
			t.Errorf("%d requests have waited, want %d; %d have the lock", crowd-refused, waiting, served)
		}
	})
}

func TestCrowdOfFeedsLeavesConnectionsToEndTheirWait(t *testing.T) {
	tier.Long(t)
	config := defaultLimits(t, "")
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		p := serveVirtually(t, config, couch.Handler(c.Node("a"), couch.Config{Authorize: policy.Everyone, MaxFeeds: crowd}))
		p.call("PUT /db/old", "{}", http.StatusCreated)
		conns := p.fill(func(i int) (string, string) {
			return "GET /db/_changes?since=now&feed=" + []string{"longpoll", "continuous"}[i%2], ""
		})
		p.call("GET /db/_changes?feed=longpoll", "", http.StatusOK) // it need not wait
		p.call("PUT /db/released", "{}", http.StatusCreated)
		if served, refused := received(conns, "released"); served != crowd-refused || served != waiting {
			t.Errorf("%d feeds are served, want %d; %d are refused", served, waiting, refused)
		}
	})
}

func TestRefusedLockWaiterKeepsItsPlace(t *testing.T) {
	withAPI(t, "--max-connections=16", func(t *testing.T, p virtualPort, refresh string) {
		var queued api.Problem
		text := p.call("POST /v1/lock/acquire", `{"entry":"held.next","ttl":"3s","wait":"0s"}`, http.StatusConflict)
		if err := json.Unmarshal([]byte(text), &queued); err != nil {
			t.Fatal(err)
		}
		for range 12 {
			const take = `{"path":"jobs","wait":"1m"}`
			io.WriteString(p.begin("POST /v1/queue/take", take), take)
		}
		again := fmt.Sprintf(`{"entry":"held.next","token":%d,"ttl":"3s","wait":"1s"}`, queued.Revision)
		for range 10 { // several TTLs
			time.Sleep(time.Second)
			p.call("POST /v1/lock/acquire", again, http.StatusTooManyRequests)
		}
		p.call("POST /v1/lock/release", strings.Replace(refresh, `"ttl":"10m",`, "", 1), http.StatusOK)
		p.call("POST /v1/lock/acquire", again, http.StatusOK)
	})
}

func TestRevokedWatchesFreeTheirPlaces(t *testing.T) {
	config := defaultLimits(t, "--max-connections=16")
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		var revoked atomic.Bool
		p := serveVirtually(t, config, config.admin(func(*http.Request) (web.Rights, error) {
			if revoked.Load() {
				return nil, web.ErrUnauthenticated
			}
			return func(web.Right, tree.Path) bool { return true }, nil
		}).Handler(c.Node("a")))
		for round := range 2 {
			revoked.Store(false)
			var conns []net.Conn
			for range 14 {
				conns = append(conns, p.begin("GET /v1/watch?path=n", ""))
				time.Sleep(time.Millisecond)
			}
			if served, refused := received(conns, ""); served != 12 || refused != 2 {
				t.Errorf("in round %d, %d watches are served and %d refused, want 12 and 2", round, served, refused)
			}
			revoked.Store(true)
			time.Sleep(time.Minute) // past a keep-alive
		}
	})
}
