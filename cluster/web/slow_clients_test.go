package web_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// smallServer serves both HTTP APIs of a node that has 3 MiB for its work, and returns a function
// that connects to it.
func smallServer(t *testing.T, test func(t *testing.T, node *cluster.Node, dial func() net.Conn)) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, mux := c.Node("a"), http.NewServeMux()
		mux.Handle("/v1/", web.Handler(node, web.Config{Authorize: policy.Everyone}))
		mux.Handle("/", couch.Handler(node, couch.Config{Authorize: policy.Everyone}))
		listener, err := c.Network().Host("server").Listen(t.Context(), "server:80")
		if err != nil {
			t.Fatal(err)
		}
		server := &http.Server{Handler: mux}
		go server.Serve(listener)
		defer server.Close()
		test(t, node, func() net.Conn {
			conn, err := c.Network().Host("client").Dial(t.Context(), "server:80")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { conn.Close() })
			return conn
		})
		server.Close()
		c.Advance(10 * time.Minute)
		if node.WorkMemory().Used != 0 {
			t.Errorf("after all clients have left: %+v", node.WorkMemory())
		}
	}, func(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget })
}

// TestStalledReadersDoNotKeepOldTrees rewrites the whole state after each client has asked for it.
func TestStalledReadersDoNotKeepOldTrees(t *testing.T) {
	tier.Slow(t)
	for _, request := range []string{
		"GET /v1/state/db", "GET /v1/backup", "GET /v1/watch?path=db", "POST /v1/query",
		"GET /db/_all_docs?include_docs=true", "GET /db/_changes?feed=continuous&include_docs=true",
	} {
		t.Run(request, func(t *testing.T) {
			smallServer(t, func(t *testing.T, node *cluster.Node, dial func() net.Conn) {
				var peak int64
				for round := range 12 {
					for doc := range 16 {
						text := strings.Repeat(strconv.Itoa(round%10), 100<<10)
						if _, err := node.Set(t.Context(), tree.Path{"db", strconv.Itoa(doc), "v"}, text); err != nil {
							t.Fatal(err)
						}
					}
					time.Sleep(500 * time.Millisecond)
					work := node.WorkMemory()
					peak = max(peak, work.OldTrees)
					if work.OldTrees > work.Limit*9/8 {
						t.Fatalf("round %d: %+v", round, work)
					}
					fmt.Fprintf(dial(), "%s HTTP/1.1\r\nHost: server\r\nContent-Length: %d\r\n\r\n%s", request, len(bodyOf(request)), bodyOf(request))
					time.Sleep(500 * time.Millisecond)
				}
				if peak < 1<<20 {
					t.Errorf("old trees were charged at most %d bytes", peak)
				}
			})
		})
	}
}

func bodyOf(request string) string {
	if strings.HasPrefix(request, "POST") {
		return `{"path":"db"}`
	}
	return ""
}

func TestStalledUploadsDoNotStarveOtherRequests(t *testing.T) {
	for _, request := range []string{"PUT /v1/state/a", "POST /v1/restore", "PUT /db/a"} {
		t.Run(request, func(t *testing.T) {
			smallServer(t, func(t *testing.T, node *cluster.Node, dial func() net.Conn) {
				for _, request := range []string{request, "PUT /v1/state/b"} {
					start := `["` + strings.Repeat("x", 600<<10)
					if strings.HasSuffix(request, "restore") {
						start = ""
					}
					go fmt.Fprintf(dial(), "%s?timeout=1m HTTP/1.1\r\nHost: server\r\nContent-Length: %d\r\n\r\n%s", request, 3<<20, start)
				}
				time.Sleep(3 * time.Second)
				if work := node.WorkMemory(); work.Bodies+work.Snapshots <= work.Limit {
					t.Fatalf("the uploads hold %+v", work)
				}
				client := &http.Client{Transport: &http.Transport{
					DialContext: func(context.Context, string, string) (net.Conn, error) { return dial(), nil }, DisableKeepAlives: true,
				}}
				for _, put := range []struct {
					bytes  int
					within time.Duration
				}{{100, time.Second}, {200 << 10, 8 * time.Second}} {
					began := time.Now()
					response, err := client.Post("http://server/v1/state/"+strconv.Itoa(put.bytes), "application/json", strings.NewReader(`"`+strings.Repeat("x", put.bytes)+`"`))
					if err != nil {
						t.Fatal(err)
					}
					text, _ := io.ReadAll(response.Body)
					response.Body.Close()
					if response.StatusCode != http.StatusCreated || time.Since(began) > put.within {
						t.Errorf("%d bytes: status %d after %v: %s", put.bytes, response.StatusCode, time.Since(began), text)
					}
				}
			})
		})
	}
}

func TestWatchesWithLongHeadersAreCharged(t *testing.T) {
	for _, target := range []string{"/v1/watch?path=a", "/db/_changes?feed=continuous"} {
		smallServer(t, func(t *testing.T, _ *cluster.Node, dial func() net.Conn) {
			statuses := map[int]int{}
			for range 10 {
				conn := dial()
				fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: server\r\n%s\r\n", target, strings.Repeat("A: "+strings.Repeat("b", 1171)+"\r\n", 400))
				response, err := http.ReadResponse(bufio.NewReader(conn), nil)
				if err != nil {
					t.Fatal(err)
				}
				statuses[response.StatusCode]++
			}
			if statuses[http.StatusOK] != 4 || statuses[http.StatusTooManyRequests] != 6 {
				t.Errorf("%s: the responses by status are %v", target, statuses)
			}
		})
	}
}

func TestBuffersOfStalledReadersAreCharged(t *testing.T) {
	for _, target := range []string{"/v1/state/a", "/v1/watch?path=a"} {
		smallServer(t, func(t *testing.T, node *cluster.Node, dial func() net.Conn) {
			if _, err := node.Set(t.Context(), tree.Path{"a"}, strings.Repeat("x", 1<<20)); err != nil {
				t.Fatal(err)
			}
			for range 10 {
				fmt.Fprintf(dial(), "GET %s HTTP/1.1\r\nHost: server\r\n\r\n", target)
			}
			time.Sleep(time.Second)
			if node.WorkMemory().Queries < 10*64<<10 {
				t.Errorf("%s: %+v", target, node.WorkMemory())
			}
		})
	}
}
