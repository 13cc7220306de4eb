package web_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// revocable is a handler whose only caller has full access until it is revoked.
type revocable struct {
	http.Handler
	// status is the status that the caller has earned: 0 for full access, 401 or 403.
	status atomic.Int32
	// calls counts the calls of Authorize.
	calls atomic.Int32
}

func newRevocable(node web.Backend) *revocable {
	h := new(revocable)
	h.Handler = web.Handler(node, web.Config{MaxWatches: 1, Authorize: func(*http.Request) (web.Rights, error) {
		h.calls.Add(1)
		status := h.status.Load()
		if status == http.StatusUnauthorized {
			return nil, web.ErrUnauthenticated
		}
		return func(web.Right, tree.Path) bool { return status == 0 }, nil
	}})
	return h
}

// forEachRevocation runs test for a caller that keeps its access, one that loses its token, and one that loses its permissions.
func forEachRevocation(t *testing.T, name string, nodes int, test func(t *testing.T, c *clustertest.Cluster, status int32)) {
	for _, status := range []int32{0, http.StatusUnauthorized, http.StatusForbidden} {
		t.Run(fmt.Sprint(name, "/", status), func(t *testing.T) {
			clustertest.Run(t, nodes, func(t *testing.T, c *clustertest.Cluster) { test(t, c, status) })
		})
	}
}

// startRequest sends a request and returns once it has blocked. The result waits for the response. A body that is
// not nil replaces the one in the text of the request.
func startRequest(t *testing.T, handler http.Handler, request string, body io.Reader, header ...string) func() *httptest.ResponseRecorder {
	t.Helper()
	method, rest, _ := strings.Cut(request, " ")
	target, text, _ := strings.Cut(rest, " ")
	if body == nil {
		body = strings.NewReader(text)
	}
	r, w, done := httptest.NewRequestWithContext(t.Context(), method, target, body), httptest.NewRecorder(), make(chan struct{})
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	go func() {
		defer close(done)
		handler.ServeHTTP(w, r)
	}()
	synctest.Wait()
	select {
	case <-done:
		t.Fatalf("%s did not wait: %d %s", request, w.Code, w.Body)
	default:
	}
	return func() *httptest.ResponseRecorder {
		<-done
		return w
	}
}

// expectRevoked checks that a response is a refusal with the status and nothing else, or no refusal if status is 0.
func expectRevoked(t *testing.T, w *httptest.ResponseRecorder, status int32) {
	t.Helper()
	if status == 0 {
		if w.Code == http.StatusUnauthorized || w.Code == http.StatusForbidden || w.Code >= 500 {
			t.Errorf("a caller that kept its access got %d %s", w.Code, w.Body)
		}
		return
	}
	if w.Code != int(status) {
		t.Fatalf("got %d %.300q, want status %d", w.Code, w.Body, status)
	}
	if p := decode[problem](t, w.Body.String()); p.Revision != 0 || w.Header().Get("ETag") != "" {
		t.Errorf("the refusal describes the state: %v %s", w.Header(), w.Body)
	}
}

var password = tree.Path{"config", "password"}

func TestReadOfAFutureRevisionIsAuthorizedAgain(t *testing.T) {
	for _, request := range []string{
		"GET /v1/state/config?revision=2&timeout=25s",
		"HEAD /v1/state/config?revision=2",
		"GET /v1/state/config?rev=2",
		"GET /v1/state/missing?revision=2",
		"GET /v1/children?path=config&revision=2",
		"GET /v1/history?path=config&revision=2",
		"GET /v1/history?path=config&before=3",
		"GET /v1/search?path=config&text=s&revision=2",
		"GET /v1/sizes?path=config&revision=2",
		`POST /v1/query?revision=2 {"path":"config"}`,
		"GET /v1/lock?path=lock&revision=2",
		"GET /v1/recipes?path=config&revision=2",
		"GET /v1/backup?revision=2",
		"HEAD /v1/watch?path=config&since=2",
	} {
		forEachRevocation(t, request, 1, func(t *testing.T, c *clustertest.Cluster, status int32) {
			node := c.Node("a")
			apply(t, node, cluster.Set(password, "old"))
			h := newRevocable(node)
			response := startRequest(t, h, request, nil)
			h.status.Store(status)
			apply(t, node, cluster.Set(password, "secret"))
			expectRevoked(t, response(), status)
		})
	}
}

func TestConditionalReadRevealsNothingAfterARevocation(t *testing.T) {
	for _, target := range []string{"/v1/state/config?revision=1", "/v1/children?path=config&revision=1"} {
		forEachRevocation(t, target, 1, func(t *testing.T, c *clustertest.Cluster, status int32) {
			h := newRevocable(c.Node("a"))
			response := startRequest(t, h, "GET "+target, nil, "If-None-Match", "*")
			h.status.Store(status)
			apply(t, c.Node("a"), cluster.Set(password, "secret"))
			expectRevoked(t, response(), status)
		})
	}
}

func TestWaitingQueryNeedsOnlyThePathsThatItReads(t *testing.T) {
	for query, status := range map[string]int32{`{"path":"config"}`: 0, `{"path":"config","query":{"#":{"other":1}}}`: http.StatusForbidden} {
		clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
			var granted atomic.Pointer[tree.Path]
			granted.Store(&tree.Path{})
			handler := web.Handler(c.Node("a"), web.Config{Authorize: func(*http.Request) (web.Rights, error) {
				subtree := *granted.Load()
				return func(_ web.Right, path tree.Path) bool { return path.HasPrefix(subtree) }, nil
			}})
			response := startRequest(t, handler, "POST /v1/query?revision=1 "+query, nil)
			granted.Store(&tree.Path{"config"})
			apply(t, c.Node("a"), cluster.Set(password, "secret"))
			expectRevoked(t, response(), status)
		})
	}
}

func TestFormerOwnerDoesNotReadTheNextOwnersRecord(t *testing.T) {
	for _, request := range []string{
		"GET /v1/state/record?read=linearizable",
		`POST /v1/query?read=linearizable {"path":"record"}`,
		`POST /v1/copy {"from":"record","to":"mine"}`,
	} {
		clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
			leader, lagging := c.Node(c.Leader()), c.Followers()[0]
			apply(t, leader, cluster.Set(tree.Path{"record"}, map[string]any{"owner": "anna"}))
			c.Converged()
			node := c.Node(lagging)
			handler := web.Handler(node, web.Config{Authorize: func(*http.Request) (web.Rights, error) {
				owner, _ := node.Tree().Get(tree.Path{"record", "owner"})
				return func(_ web.Right, path tree.Path) bool {
					return path.HasPrefix(tree.Path{"mine"}) || len(path) > 0 && owner.Value().Str() == "anna"
				}, nil
			}})
			c.Lag(lagging, 200*time.Millisecond)
			apply(t, leader, cluster.Set(tree.Path{"record"}, map[string]any{"owner": "bert", "note": "secret"}))
			expectRevoked(t, startRequest(t, handler, request, nil)(), http.StatusForbidden)
		})
	}
}

// Authorize finds that the caller may read, and then takes a moment, as for the check of a signature.
func TestDataWrittenWhileAuthorizeRunsIsWithheld(t *testing.T) {
	for _, request := range []string{
		"GET /v1/state/record", "GET /v1/state/record?revision=2", "GET /v1/history?path=record", `POST /v1/query {"path":"record"}`,
	} {
		for owner, status := range map[string]int32{"anna": 0, "bert": http.StatusForbidden} {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				node, proceed := c.Node("a"), make(chan struct{})
				apply(t, node, cluster.Set(tree.Path{"record", "owner"}, "anna"))
				handler := web.Handler(node, web.Config{Authorize: func(*http.Request) (web.Rights, error) {
					found, _ := node.Tree().Get(tree.Path{"record", "owner"})
					<-proceed
					return func(web.Right, tree.Path) bool { return found.Value().Str() == "anna" }, nil
				}})
				response := startRequest(t, handler, request, nil)
				apply(t, node, cluster.Set(tree.Path{"record"}, map[string]any{"owner": owner, "note": "secret"}))
				close(proceed)
				expectRevoked(t, response(), status)
			})
		}
	}
}

func TestWriteWhoseBodyArrivesAfterARevocationIsRefused(t *testing.T) {
	for _, request := range []string{
		`PUT /v1/state/config/password "new"`,
		`PATCH /v1/state/config {"password":"new"}`,
		`POST /v1/transaction {"then":[{"delete":"config"}]}`,
		`POST /v1/move {"from":"config","to":"other"}`,
		`POST /v1/lock/acquire {"path":"lock","ttl":"1m"}`,
		`POST /v1/queue/put {"path":"jobs","value":1}`,
		`POST /v1/queue/pause {"path":"queue"}`,
		`PUT /v1/quotas {"path":"config","items":5}`,
		"POST /v1/restore",
	} {
		forEachRevocation(t, request, 1, func(t *testing.T, c *clustertest.Cluster, status int32) {
			node := c.Node("a")
			var body bytes.Buffer
			if parts := strings.SplitN(request, " ", 3); len(parts) == 3 {
				body.WriteString(parts[2])
			} else if _, err := node.Backup(t.Context(), &body); err != nil {
				t.Fatal(err)
			}
			apply(t, node, cluster.Set(password, "old"))
			expect(t, 200, ask(t, node, `POST /v1/queue/put {"path":"queue","value":1}`))
			state := func() string { return fmt.Sprint(node.Tree().Revision(), node.Quotas()) }
			before, h := state(), newRevocable(node)
			slow, sender := io.Pipe()
			response := startRequest(t, h, request, slow)
			h.status.Store(status)
			c.Advance(100 * time.Millisecond)
			_, err := body.WriteTo(sender)
			sender.CloseWithError(err)
			expectRevoked(t, response(), status)
			if applied := state() != before; applied != (status == 0) {
				t.Errorf("applied: %v; response: %s", applied, response().Body)
			}
		})
	}
}

func TestWriteThatFirstWaitsForAReadIsAuthorizedAgain(t *testing.T) {
	tier.Long(t)
	for name, request := range map[string][]string{
		"several tags": {`PUT /v1/state/config/password "new"`, "If-Match", `"1", "2"`},
		"revert":       {"POST /v1/history/revert?path=config&rev=0"},
		"preview":      {"POST /v1/history/revert?path=config&rev=0&dry-run=true"},
		"pause":        {`POST /v1/queue/pause {"path":"queue"}`},
		"keyed purge":  {`POST /v1/queue/purge {"path":"queue","state":"waiting"}`, keyHeader, "purge"},
		"ack":          {`POST /v1/queue/ack {"path":"queue","key":"unknown","token":9}`},
	} {
		forEachRevocation(t, name, 3, func(t *testing.T, c *clustertest.Cluster, status int32) {
			node := c.Node(c.Followers()[0])
			apply(t, node, cluster.Set(password, "old"))
			expect(t, 200, ask(t, node, `POST /v1/queue/put {"path":"queue","value":1}`))
			before, h := c.Converged().Revision(), newRevocable(node)
			c.Lag(c.Followers()[0], 100*time.Millisecond)
			response := startRequest(t, h, request[0], nil, request[1:]...)
			h.status.Store(status)
			expectRevoked(t, response(), status)
			if status != 0 && c.Converged().Revision() != before {
				t.Error("the refused write was applied")
			}
		})
	}
}

func TestSubmittedWriteIsReportedAfterARevocation(t *testing.T) {
	for _, request := range []string{
		"PUT /v1/state/n 1",
		`POST /v1/transaction {"then":[{"add":"n","value":1}]}`,
		`POST /v1/queue/put {"path":"jobs","value":1}`,
		`POST /v1/lock/acquire {"entry":"lock.mine","ttl":"1m"}`,
	} {
		clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
			c.SetLatency(20*time.Millisecond, 0)
			h := newRevocable(c.Node("a"))
			response := startRequest(t, h, request, nil)
			for h.calls.Load() < 2 { // the node catches up before it submits the write
				c.Advance(time.Millisecond)
			}
			h.status.Store(http.StatusUnauthorized)
			if w := response(); w.Code != http.StatusOK || c.Converged().Revision() != 1 {
				t.Errorf("%s: %d %s at revision %d", request, w.Code, w.Body, c.Converged().Revision())
			}
		})
	}
}

func TestRevokedWaiterDoesNotGetTheLock(t *testing.T) {
	for name, waiter := range map[string]struct {
		field  string
		header []string
		// stays is how long the entry of a revoked waiter may outlast the request.
		stays time.Duration
	}{
		"plain": {field: `"path":"lock"`},
		"keyed": {field: `"path":"lock"`, header: []string{keyHeader, "key"}, stays: 6 * time.Second},
		"named": {field: `"entry":"lock.mine"`, stays: 21 * time.Second},
	} {
		forEachRevocation(t, name, 1, func(t *testing.T, c *clustertest.Cluster, status int32) {
			node := c.Node("a")
			held := acquired(t, ask(t, node, `POST /v1/lock/acquire {"path":"lock","ttl":"1m"}`))
			h := newRevocable(node)
			response := startRequest(t, h, `POST /v1/lock/acquire {"ttl":"20s","wait":"1m",`+waiter.field+`}`, nil, waiter.header...)
			c.Advance(time.Second)
			h.status.Store(status)
			expect(t, 200, ask(t, node, `POST /v1/lock/release {`+held+`}`))
			expectRevoked(t, response(), status)
			if status == 0 {
				expect(t, 200, ask(t, node, "GET /v1/lock?path=lock"))
				return
			}
			c.Advance(waiter.stays)
			expect(t, 404, ask(t, node, "GET /v1/lock?path=lock"))
		})
	}
}

func TestRevokedWaiterDoesNotKeepItsPlace(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		acquired(t, ask(t, node, `POST /v1/lock/acquire {"path":"lock","ttl":"1h"}`))
		h, began := newRevocable(node), time.Now()
		response := startRequest(t, h, `POST /v1/lock/acquire {"path":"lock","ttl":"6s","wait":"1m"}`, nil)
		c.Advance(time.Second)
		h.status.Store(http.StatusUnauthorized)
		expectRevoked(t, response(), http.StatusUnauthorized)
		if lock, _ := node.Tree().Get(tree.Path{"lock"}); lock.Len() != 1 || time.Since(began) > 6*time.Second {
			t.Errorf("after %v the queue is %v", time.Since(began), lock.Value())
		}
	})
}

func TestWaitingClientOutlastsARotation(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		var token atomic.Value
		token.Store("old")
		server := serve(t, &http.Server{Handler: web.Handler(node, web.Config{Authorize: func(r *http.Request) (web.Rights, error) {
			if r.Header.Get("Authorization") != fmt.Sprint("Bearer ", token.Load()) {
				return nil, web.ErrUnauthenticated
			}
			return func(web.Right, tree.Path) bool { return true }, nil
		}})})
		remote, err := client.New(client.Config{
			Addresses: []string{"server"}, Transport: server.Transport, Timeout: time.Minute,
			TokenFunc: func() (string, error) { return token.Load().(string), nil },
		})
		if err != nil {
			t.Fatal(err)
		}
		held := acquired(t, ask(t, node, `POST /v1/lock/acquire {"path":"lock","ttl":"1h"}`))
		var waiters sync.WaitGroup
		waiters.Go(func() {
			// The token is the revision of the entry, so it shows that the waiter has kept its place.
			if lock, err := remote.Acquire(t.Context(), tree.Path{"lock"}, time.Minute, true); err != nil || lock.Token != 2 {
				t.Errorf("lock %+v, error %v", lock, err)
			}
		})
		waiters.Go(func() {
			if _, err := remote.Get(t.Context(), password, client.AtRevision(3)); err != nil {
				t.Error(err)
			}
		})
		waiters.Go(func() {
			for event, err := range remote.Watch(t.Context(), tree.Path{"late"}) {
				if err != nil {
					t.Error(err)
				}
				if err != nil || event.Exists {
					return
				}
			}
		})
		c.Advance(time.Second)
		token.Store("new")
		apply(t, node, cluster.Set(password, "secret"))
		expect(t, 200, ask(t, node, `POST /v1/lock/release {`+held+`}`))
		c.Advance(2 * web.DefaultKeepAlive)
		apply(t, node, cluster.Set(tree.Path{"late"}, 1))
		waiters.Wait()
	})
}

func TestTaskOfARevokedWorkerGoesToTheNext(t *testing.T) {
	forEachRevocation(t, "take", 1, func(t *testing.T, c *clustertest.Cluster, status int32) {
		node := c.Node("a")
		h := newRevocable(node)
		response := startRequest(t, h, `POST /v1/queue/take {"path":"jobs","ttl":"1h","wait":"1m","max_deliveries":1}`, nil)
		h.status.Store(status)
		expect(t, 200, ask(t, node, `POST /v1/queue/put {"path":"jobs","value":"secret"}`))
		expectRevoked(t, response(), status)
		next := decode[api.TaskTaken](t, expect(t, 200, ask(t, node, `POST /v1/queue/take {"path":"jobs","wait":"1s","max_deliveries":1}`)))
		if (next.Task != nil) != (status != 0) || next.Task != nil && next.Task.Deliveries != 1 {
			t.Errorf("the next worker got %+v", next.Task)
		}
	})
	forEachRevocation(t, "empty queue", 1, func(t *testing.T, c *clustertest.Cluster, status int32) {
		h := newRevocable(c.Node("a"))
		response := startRequest(t, h, `POST /v1/queue/take {"path":"jobs","wait":"5s"}`, nil)
		h.status.Store(status)
		expectRevoked(t, response(), status)
	})
}

func TestIdleWatchOfARevokedCallerEndsAtTheNextKeepAlive(t *testing.T) {
	for _, parameters := range []string{"", "&pace=1m"} {
		forEachRevocation(t, "watch"+parameters, 1, func(t *testing.T, c *clustertest.Cluster, status int32) {
			h := newRevocable(c.Node("a"))
			client := serve(t, &http.Server{Handler: h})
			w, began := watch(t, client, "/v1/watch?path=config"+parameters, nil), time.Now()
			w.frame()
			h.status.Store(status)
			if status == 0 {
				w.expect(": keep-alive\n", ": keep-alive\n")
				return
			}
			frame := w.frame()
			if !strings.HasPrefix(frame, "event: error\n") || !strings.Contains(frame, fmt.Sprintf(`"status":%d`, status)) || time.Since(began) > web.DefaultKeepAlive {
				t.Fatalf("after %v: %q", time.Since(began), frame)
			}
			w.expect("EOF")
			h.status.Store(0)
			if next := watch(t, client, "/v1/watch?path=config", nil); next.response.StatusCode != http.StatusOK {
				t.Errorf("the only slot is not free: %s", next.response.Status)
			}
		})
	}
}

func TestPanicOfAuthorizeAtAKeepAliveReachesTheServer(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		began := time.Now()
		handler := web.Handler(node, web.Config{Authorize: func(*http.Request) (web.Rights, error) {
			if time.Since(began) >= web.DefaultKeepAlive {
				panic("broken")
			}
			return func(web.Right, tree.Path) bool { return true }, nil
		}})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		defer func() {
			if got := recover(); got != "broken" {
				t.Errorf("recovered %v", got)
			}
		}()
		handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "GET", "/v1/watch?path=users", nil))
	})
}

func TestReadThatDoesNotWaitIsAuthorizedOnce(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		h := newRevocable(node)
		for _, request := range []string{
			"GET /v1/state/users", "GET /v1/state/users?revision=3", "GET /v1/history?path=users", "GET /v1/status", "GET /metrics",
			`POST /v1/query {"path":"users"}`,
		} {
			h.calls.Store(0)
			if response := (exchange{request: request}).perform(t, h); response.StatusCode != http.StatusOK || h.calls.Load() != 1 {
				t.Errorf("%s: %s after %d calls of Authorize", request, response.Status, h.calls.Load())
			}
		}
	})
}

func TestSlowAuthorizeIsNotRepeatedForItsOwnDelay(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		calls := 0
		handler := web.Handler(node, web.Config{Authorize: func(*http.Request) (web.Rights, error) {
			calls++
			time.Sleep(time.Second)
			return func(web.Right, tree.Path) bool { return true }, nil
		}})
		for i, request := range []string{"GET /v1/state/users", "PUT /v1/state/n 1"} {
			if response := (exchange{request: request}).perform(t, handler); response.StatusCode != http.StatusOK || calls != []int{1, 3}[i] {
				t.Errorf("%s: %s after %d calls of Authorize in all", request, response.Status, calls)
			}
		}
	})
}

func TestSlowAuthorizeEndsAlthoughTheStateKeepsChanging(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		calls := 0
		handler := web.Handler(node, web.Config{Authorize: func(*http.Request) (web.Rights, error) {
			calls++
			apply(t, node, cluster.Add(tree.Path{"other"}, 1))
			return func(web.Right, tree.Path) bool { return true }, nil
		}})
		for request, most := range map[string]int{"GET /v1/state/users": 2, "PUT /v1/state/n 1": 3} {
			calls = 0
			if response := (exchange{request: request}).perform(t, handler); response.StatusCode != http.StatusOK || calls > most {
				t.Errorf("%s: %s after %d calls of Authorize", request, response.Status, calls)
			}
		}
	})
}

// Other clients' writes cause no further calls of Authorize: a read makes one, and a write another after it has caught up.
func TestOrdinaryRequestOnABusyNodeNeedsNoFurtherAuthorization(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection may take the tree of the request's arrival
	runtime.GC()                                     // completes one that is in progress
	onReal(t, func(t *testing.T, node web.Backend) {
		calls := 0
		handler := web.Handler(node, web.Config{Authorize: func(*http.Request) (web.Rights, error) {
			calls++
			apply(t, node, cluster.Add(tree.Path{"other"}, 1))
			return func(web.Right, tree.Path) bool { return true }, nil
		}})
		for want, requests := range map[int][]string{
			1: {"GET /v1/state/users", "GET /v1/state/users?revision=3", "GET /v1/children?path=users", `POST /v1/query {"path":"users"}`, "GET /v1/status", "GET /metrics"},
			2: {"PUT /v1/state/n 1", "DELETE /v1/state/n", addOne, `POST /v1/queue/put {"path":"queue","value":1}`, `POST /v1/lock/acquire {"path":"lock","ttl":"1m"}`},
		} {
			for _, request := range requests {
				calls = 0
				response := exchange{request: request}.perform(t, handler)
				if response.StatusCode != http.StatusOK || calls != want {
					t.Errorf("%s: %s after %d calls of Authorize", request, response.Status, calls)
				}
			}
		}
	})
}

// An Authorize may create its caller's record at the first request.
func TestReadSeesWhatAuthorizeHasWritten(t *testing.T) {
	for _, request := range []string{
		"GET /v1/state/profile",
		`POST /v1/query {"path":"session","query":{"user":{"name":1}}}`,
		`POST /v1/query {"path":"other","query":{"#":{"profile":{"name":1}}}}`,
	} {
		clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
			node := c.Node("a")
			apply(t, node, cluster.Set(tree.Path{"other", "n"}, 1))
			if strings.Contains(request, "session") {
				apply(t, node, cluster.Set(tree.Path{"session", "user"}, tree.LinkValue(tree.Path{"profile"})))
			}
			for _, name := range []string{"created", "changed"} {
				handler := web.Handler(node, web.Config{Authorize: func(*http.Request) (web.Rights, error) {
					apply(t, node, cluster.Set(tree.Path{"profile", "name"}, name))
					return func(web.Right, tree.Path) bool { return true }, nil
				}})
				response := exchange{request: request}.perform(t, handler)
				body, _ := io.ReadAll(response.Body)
				if response.StatusCode != http.StatusOK || !strings.Contains(string(body), name) {
					t.Errorf("%s: the profile was %s, but the response is %s %s", request, name, response.Status, body)
				}
			}
		})
	}
}
