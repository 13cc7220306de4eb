package couch_test

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/web"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func readOnly(*http.Request) (web.Rights, error) {
	return func(right web.Right, _ tree.Path) bool { return right == web.Read }, nil
}

func TestFeedEndsForAgeAndItsClientMissesNothing(t *testing.T) {
	tier.Long(t)
	for kind, age := range map[string]time.Duration{"longpoll": 0, "continuous": time.Minute} {
		clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
			apply := func(ops ...cluster.Op) {
				_, err := c.Node("a").Apply(t.Context(), ops...)
				if err != nil {
					t.Fatal(err)
				}
			}
			apply(cluster.Put(tree.Path{"db", "kept", "v"}, 1), cluster.Put(tree.Path{"db", "gone", "v"}, 1))
			client := serve(t, c, couch.Config{Authorize: readOnly, MaxStreamAge: age})
			request := "/db/_changes?heartbeat=10000&since=1&feed="
			began, limit := time.Now(), cmp.Or(age, 5*time.Minute)
			got := client.call("GET a" + request + kind)
			if open := time.Since(began); open < limit*8/10 || open > limit+time.Second || !strings.HasSuffix(got, `"last_seq":"1","pending":0}`) {
				t.Fatalf("%s: the feed ends after %v with %s", kind, open, got)
			}
			// No feed is open now, and the next one is on another node.
			apply(cluster.Put(tree.Path{"db", "kept", "v"}, 2), cluster.Delete(tree.Path{"db", "gone"}))
			time.Sleep(5 * time.Second)
			next := client.follow("GET b" + request + "continuous")
			for _, want := range []string{
				`{"seq":"3-kept","id":"kept","changes":[{"rev":"1-#"}]}`, `{"seq":"4-gone","id":"gone","changes":[{"rev":"2-#"}],"deleted":true}`,
			} {
				if got := next(); got != want {
					t.Fatalf("%s: the next feed says %s\nwant %s", kind, got, want)
				}
			}
		})
	}
}

func TestFeedWithAnUnsentBodyFreesItsPlace(t *testing.T) {
	for _, method := range []string{"GET", "POST"} {
		clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
			client := serve(t, c, couch.Config{Authorize: readOnly, MaxFeeds: 1, MaxStreamAge: 10 * time.Second})
			conn, err := c.Network().Host("client").Dial(t.Context(), "a:5984")
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			fmt.Fprint(conn, method, " /db/_changes?feed=continuous&heartbeat=1000 HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n")
			_ = conn.SetReadDeadline(time.Now().Add(time.Minute))
			response, err := io.ReadAll(conn)
			if err != nil || !strings.Contains(string(response), "last_seq") {
				t.Errorf("%s: the response is %q, error %v", method, response, err)
			}
			client.play(`GET a/db/_changes?feed=continuous&timeout=1
				200 {"last_seq":...`)
			time.Sleep(time.Second) // net/http lingers on a connection that it closes
		})
	}
}

func TestNextFeedDoesNotReplaceALeafWithTombstones(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, db := c.Node("a"), tree.Path{"db"}
		_, err := node.Apply(t.Context(), cluster.Put(db.Child("doc", "v"), 1))
		if err != nil {
			t.Fatal(err)
		}
		client := serve(t, c, couch.Config{Authorize: readOnly, MaxStreamAge: time.Second})
		client.call("GET a/db/_changes?heartbeat=1000&since=1&feed=longpoll")
		_, err = node.Apply(t.Context(), cluster.Put(db, "archived"))
		if err != nil {
			t.Fatal(err)
		}
		client.call("GET a/db/_changes?since=1")
		item, _ := node.Tree().Get(db)
		if item.Value().Str() != "archived" {
			t.Errorf("the leaf has become %v", item.Value())
		}
	})
}

func TestFeedsForbidCompressionOnTheWay(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		_, err := node.Apply(t.Context(), cluster.Put(tree.Path{"db", "doc", "v"}, 1))
		if err != nil {
			t.Fatal(err)
		}
		handler := couch.Handler(node, couch.Config{Authorize: readOnly})
		for _, kind := range []string{"longpoll", "continuous"} {
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), "GET", "/db/_changes?timeout=1&feed="+kind, nil))
			got := w.Result().Header.Get("Cache-Control")
			if w.Code != http.StatusOK || got != "must-revalidate, no-transform" {
				t.Errorf("%s: status %d with Cache-Control %q", kind, w.Code, got)
			}
		}
	})
}
