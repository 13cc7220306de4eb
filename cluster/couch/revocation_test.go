package couch_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/web"
	"example.com/gstate/tree"
)

// revocable serves one caller, which has full access until it is revoked.
type revocable struct {
	http.Handler
	// status is the status that the caller has earned: 0 for full access, 401 or 403.
	status atomic.Int32
	// calls counts the calls of Authorize.
	calls atomic.Int32
}

func newRevocable(node couch.Backend) *revocable {
	h := new(revocable)
	h.Handler = couch.Handler(node, couch.Config{Authorize: func(*http.Request) (web.Rights, error) {
		h.calls.Add(1)
		status := h.status.Load()
		if status == http.StatusUnauthorized {
			return nil, web.ErrUnauthenticated
		}
		return func(web.Right, tree.Path) bool { return status == 0 }, nil
	}})
	return h
}

// start sends a request and returns once it has blocked or ended. The result waits for the response.
func (h *revocable) start(t *testing.T, method, target string, body io.Reader) func() *httptest.ResponseRecorder {
	w, done := httptest.NewRecorder(), make(chan struct{})
	go func() {
		defer close(done)
		h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, target, body))
	}()
	synctest.Wait()
	return func() *httptest.ResponseRecorder {
		<-done
		return w
	}
}

func (h *revocable) mustPut(t *testing.T, target string) {
	t.Helper()
	if w := h.start(t, "PUT", target, strings.NewReader("{}"))(); w.Code != http.StatusCreated {
		t.Fatalf("PUT %s: %d %s", target, w.Code, w.Body)
	}
}

// forEachRevocation runs test for a caller that keeps its access, one that loses its token, and one that loses its permissions.
func forEachRevocation(t *testing.T, name string, nodes int, test func(t *testing.T, c *clustertest.Cluster, status int32)) {
	for _, status := range []int32{0, http.StatusUnauthorized, http.StatusForbidden} {
		t.Run(fmt.Sprint(name, "/", status), func(t *testing.T) {
			clustertest.Run(t, nodes, func(t *testing.T, c *clustertest.Cluster) { test(t, c, status) })
		})
	}
}

func TestRequestWhoseBodyArrivesAfterARevocationIsRefused(t *testing.T) {
	for _, request := range []string{
		`PUT /db/doc {}`,
		`PUT /db/_local/doc {}`,
		`POST /db/_bulk_docs {"docs":[{"_id":"doc","_rev":"1-a"}],"new_edits":false}`,
		`POST /db/_all_docs {}`,
		`POST /db/_bulk_get {"docs":[{"id":"secret"}]}`,
		`POST /db/_revs_diff {"secret":["1-a"]}`,
		`POST /db/_changes?feed=continuous&timeout=1000&filter=_doc_ids {"doc_ids":["secret"]}`,
	} {
		forEachRevocation(t, request, 1, func(t *testing.T, c *clustertest.Cluster, status int32) {
			h, parts := newRevocable(c.Node("a")), strings.SplitN(request, " ", 3)
			slow, sender := io.Pipe()
			response := h.start(t, parts[0], parts[1], slow)
			h.status.Store(status)
			newRevocable(c.Node("a")).mustPut(t, "/db/secret")
			c.Advance(100 * time.Millisecond)
			_, err := io.WriteString(sender, parts[2])
			sender.CloseWithError(err)
			w := response()
			// As on arrival, a batch without the permission reports each document as forbidden.
			refused := w.Code == int(status) || status == http.StatusForbidden && strings.Contains(w.Body.String(), `"error":"forbidden"`)
			if status == 0 && w.Code >= 300 || status != 0 && (!refused || c.Converged().Revision() != 1) {
				t.Errorf("%d %s at revision %d", w.Code, w.Body, c.Converged().Revision())
			}
		})
	}
}

// TestRequestThatWaitsForALaggingNodeIsAuthorizedAgain sends requests that need a document which their node lacks.
func TestRequestThatWaitsForALaggingNodeIsAuthorizedAgain(t *testing.T) {
	for _, request := range []string{
		"GET /db/_changes?since=2 ",
		"GET /db/_changes?since=2&feed=longpoll&timeout=1000 ",
		"GET /db/_changes?since=2&feed=continuous&timeout=1000 ",
		"PUT /db/_local/doc {}",
		`PUT /db/secret {"_rev":"REV"}`,
		`POST /db/_bulk_docs {"docs":[{"_id":"secret","_rev":"REV"}]}`,
	} {
		forEachRevocation(t, request, 3, func(t *testing.T, c *clustertest.Cluster, status int32) {
			leader, lagging := newRevocable(c.Node(c.Leader())), c.Followers()[0]
			c.Lag(lagging, 200*time.Millisecond)
			leader.mustPut(t, "/db/first")
			leader.mustPut(t, "/db/secret")
			rev := strings.Trim(leader.start(t, "GET", "/db/secret", nil)().Header().Get("ETag"), `"`)
			h, parts := newRevocable(c.Node(lagging)), strings.SplitN(strings.ReplaceAll(request, "REV", rev), " ", 3)
			response := h.start(t, parts[0], parts[1], strings.NewReader(parts[2]))
			h.status.Store(status)
			if w := response(); status == 0 && w.Code >= 300 || status != 0 && (w.Code != int(status) || c.Converged().Revision() != 2) {
				t.Errorf("%d %s at revision %d", w.Code, w.Body, c.Converged().Revision())
			}
		})
	}
}

// The lagging node plans each write for an outdated document. It then waits until it has caught up, and plans again.
func TestWriteThatIsPlannedAgainIsAuthorizedAgain(t *testing.T) {
	for _, request := range []string{
		`PUT /db/secret {}`,
		`PUT /db/secret {"_rev":"1-a"}`,
		`PUT /db/secret?new_edits=false {"_rev":"9-a"}`,
		`POST /db/_bulk_docs {"docs":[{"_id":"secret","_rev":"9-a"}],"new_edits":false}`,
	} {
		forEachRevocation(t, request, 3, func(t *testing.T, c *clustertest.Cluster, status int32) {
			leader, lagging := newRevocable(c.Node(c.Leader())), c.Followers()[0]
			leader.mustPut(t, "/db/first")
			c.Converged()
			c.Lag(lagging, 200*time.Millisecond)
			leader.mustPut(t, "/db/secret")
			h, parts := newRevocable(c.Node(lagging)), strings.SplitN(request, " ", 3)
			response := h.start(t, parts[0], parts[1], strings.NewReader(parts[2]))
			h.status.Store(status)
			w := response()
			served := w.Code == http.StatusCreated || w.Code == http.StatusConflict
			if status == 0 && !served || status != 0 && (w.Code != int(status) || c.Converged().Revision() != 2) {
				t.Errorf("%d %s at revision %d", w.Code, w.Body, c.Converged().Revision())
			}
		})
	}
}

func TestFeedOfARevokedCallerEnds(t *testing.T) {
	for _, feed := range []string{"longpoll", "continuous"} {
		forEachRevocation(t, feed, 1, func(t *testing.T, c *clustertest.Cluster, status int32) {
			h := newRevocable(c.Node("a"))
			response := h.start(t, "GET", "/db/_changes?feed="+feed, nil)
			h.status.Store(status)
			newRevocable(c.Node("a")).mustPut(t, "/db/secret")
			if body := response().Body.String(); strings.Contains(body, "secret") != (status == 0) {
				t.Errorf("the feed is %s", body)
			}
		})
		clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
			h, began := newRevocable(c.Node("a")), time.Now()
			response := h.start(t, "GET", "/db/_changes?heartbeat=5000&feed="+feed, nil)
			h.status.Store(http.StatusUnauthorized)
			response()
			if waited := time.Since(began); waited > 6*time.Second {
				t.Errorf("an idle %s feed ended after %v", feed, waited)
			}
		})
	}
}

// A replicator skips a document for good if it is refused on its own, so a batch is all or nothing for a revocation.
func TestBatchThatHasBegunIsCompletedAfterARevocation(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		c.SetLatency(20*time.Millisecond, 0)
		h := newRevocable(c.Node("a"))
		const n = 1100 // more than one write holds
		response := h.start(t, "POST", "/db/_bulk_docs", strings.NewReader(`{"docs":[{}`+strings.Repeat(",{}", n-1)+`]}`))
		for h.calls.Load() < 2 { // the node catches up and authorizes again before the first write
			time.Sleep(time.Millisecond)
		}
		synctest.Wait()
		h.status.Store(http.StatusUnauthorized)
		if w := response(); w.Code != http.StatusCreated || strings.Count(w.Body.String(), `"ok":true`) != n || c.Converged().Revision() != 2 {
			t.Errorf("%d %.300s at revision %d", w.Code, w.Body, c.Converged().Revision())
		}
	})
}

func TestReadIsAuthorizedOnceAndWriteTwice(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		h := newRevocable(c.Node("a"))
		for i, request := range []string{"PUT /db/doc", "GET /db/_changes", "GET /db/doc", "POST /db/_all_docs", "GET /db/_changes"} {
			h.calls.Store(0)
			method, target, _ := strings.Cut(request, " ")
			want := int32(1)
			if i < 2 { // the first feed of a database writes too
				want = 2
			}
			w := h.start(t, method, target, strings.NewReader("{}"))()
			if w.Code >= 300 || h.calls.Load() != want {
				t.Errorf("%s: %d after %d calls of Authorize", request, w.Code, h.calls.Load())
			}
		}
	})
}
