package web_test

import (
	"context"
	"fmt"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/httpapi/lockqueue"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// acquired returns the fields that identify the lock in a response to an acquisition.
func acquired(t *testing.T, response string) string {
	t.Helper()
	lock := decode[api.Lock](t, expect(t, 200, response))
	return fmt.Sprintf(`"entry": %q, "token": %d`, lock.Entry, lock.Token)
}

func TestLockRoutesTakeTurnsWithAMutex(t *testing.T) {
	if lockqueue.MinTTL != recipe.MinTTL || lockqueue.RefreshesPerTTL != recipe.RefreshesPerTTL {
		t.Error("package lockqueue differs from package recipe")
	}
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ids := append(c.IDs(), c.AddMirror())
		mutex, _ := recipe.NewMutex(c.Node("a"), tree.Path{"locks", "a"}, 0)
		var waiters sync.WaitGroup
		var mu sync.Mutex
		turns := ""
		work := func(i int) { // longer than a TTL for those who wait
			for _, mark := range []string{"(", ")"} {
				mu.Lock()
				turns += fmt.Sprint(mark, i)
				mu.Unlock()
				time.Sleep(700 * time.Millisecond)
			}
		}
		want := ""
		for i := range 8 {
			want += fmt.Sprintf("(%d)%[1]d", i)
			waiters.Go(func() {
				if i%3 == 0 {
					held, err := mutex.Lock(t.Context())
					work(i)
					if err != nil || held.Unlock(t.Context()) != nil {
						t.Errorf("mutex %d: %v", i, err)
					}
					return
				}
				held := acquired(t, ask(t, c.Node(ids[i%4]), `POST /v1/lock/acquire {"path": "locks.a", "ttl": "2s", "wait": "1m"}`))
				work(i)
				expect(t, 200, ask(t, c.Node(ids[(i+1)%4]), `POST /v1/lock/release {`+held+`}`))
			})
			c.Advance(100 * time.Millisecond)
		}
		waiters.Wait()
		if turns != want || c.Converged().Len() != 0 {
			t.Errorf("the turns are %s, and the state is %v", turns, c.Converged().Root().Value())
		}
	})
}

func TestElectionOverTheLockRoutes(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		a, b := c.Node("a"), c.Node("b")
		election, _ := recipe.NewElection(b, tree.Path{"e"}, 0)
		expect(t, 404, ask(t, b, "GET /v1/lock?path=e"))
		held := acquired(t, ask(t, a, `POST /v1/lock/acquire {"path": "e", "ttl": "5s", "value": "anna"}`))
		if leader, _, err := election.Leader(t.Context()); err != nil || leader.Value.Str() != "anna" {
			t.Errorf("leader %v, error %v", leader, err)
		}

		// A request that names the lock leaves the queue when it fails, or when its client does.
		if body := expect(t, 409, ask(t, b, `POST /v1/lock/acquire {"path": "e", "ttl": "5s", "wait": "0s"}`)); !strings.Contains(body, `"locked","detail":"held by anna"`) {
			t.Error(body)
		}
		expect(t, 409, ask(t, b, `POST /v1/lock/acquire {"path": "e", "ttl": "5s", "wait": "0s"}`, keyHeader, "try"))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		web.Handler(b, web.Config{Authorize: policy.Everyone}).ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "POST", "/v1/lock/acquire", strings.NewReader(`{"path": "e", "ttl": "1h"}`)))
		if queue, _ := b.Tree().Get(tree.Path{"e"}); queue.Len() != 1 {
			t.Errorf("the queue is %v", queue.Value())
		}

		// One that names an entry keeps its place, on any node.
		place := decode[problem](t, expect(t, 409, ask(t, b, `POST /v1/lock/acquire {"entry": "e.r4nd0m", "ttl": "5s", "wait": "1s", "value": {"name": "bert"}}`)))
		next := fmt.Sprintf(`POST /v1/lock/acquire {"entry": %q, "token": %d, "ttl": "5s"}`, place.Path, place.Revision)
		expect(t, 200, ask(t, b, `POST /v1/lock/refresh {"ttl": "5s", `+held+`}`))
		began := time.Now()
		second := acquired(t, ask(t, a, next))
		if waited := time.Since(began); waited < 5*time.Second || waited > 6*time.Second {
			t.Errorf("the leader's lease of 5s took %v", waited)
		}
		want := fmt.Sprintf(`{"entry":"e.r4nd0m","token":%d,"value":{"name":"bert"}}`+"\n", place.Revision)
		if got := expect(t, 200, ask(t, b, "GET /v1/lock?path=e&read=linearizable")); got != want {
			t.Errorf("the holder is %s, want %s", got, want)
		}
		expect(t, 404, ask(t, b, `POST /v1/lock/refresh {"ttl": "5s", `+held+`}`))
		expect(t, 412, ask(t, b, `POST /v1/lock/release {"entry": "e.r4nd0m", "token": 1}`))
		for range 2 {
			expect(t, 200, ask(t, b, `POST /v1/lock/release {`+second+`}`, keyHeader, "release"))
		}
		expect(t, 404, ask(t, a, next))
	})
}

func TestLockRoutesCheckTheirInputAndTheCaller(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		handler := web.Handler(c.Node("a"), web.Config{Authorize: guest})
		for request, status := range map[string]int{
			`POST /v1/lock/acquire {"path": "mine.box.lock", "ttl": "1s"}`:                200,
			`POST /v1/lock/acquire {"path": "mine", "ttl": "1s"}`:                         403,
			`POST /v1/lock/acquire {"entry": "mine.box", "token": 1, "ttl": "1s"}`:        403,
			`POST /v1/lock/refresh {"entry": "secret.k", "token": 1, "ttl": "1s"}`:        403,
			`POST /v1/lock/release {"entry": "secret.k", "token": 1}`:                     403,
			`GET /v1/lock?path=secret`:                                                    403,
			`GET /v1/lock`:                                                                400,
			`POST /v1/lock/acquire {"path": "mine.box"}`:                                  400,
			`POST /v1/lock/acquire {"ttl": "1s"}`:                                         400,
			`POST /v1/lock/acquire {"path": "", "ttl": "1s"}`:                             400,
			`POST /v1/lock/acquire {"path": "mine.box", "ttl": "999ms"}`:                  400,
			`POST /v1/lock/acquire {"path": "mine.box", "ttl": "1s", "wait": "2m"}`:       400,
			`POST /v1/lock/acquire {"path": "mine.box", "ttl": "1s", "wait": 5}`:          400,
			`POST /v1/lock/acquire {"path": "mine.box", "ttl": "1s", "token": 5}`:         400,
			`POST /v1/lock/acquire {"path": "mine.box", "entry": "a.b", "ttl": "1s"}`:     400,
			`POST /v1/lock/release {"entry": "mine.box.k"}`:                               400,
			`POST /v1/lock/refresh {"entry": "mine.box.k", "token": "five", "ttl": "1s"}`: 400,
		} {
			if response := (exchange{request: request, header: asGuest}).perform(t, handler); response.StatusCode != status {
				t.Errorf("%s: status %d, want %d: %s", request, response.StatusCode, status, readAll(t, response.Body))
			}
		}
	})
}

// A client counts the TTL from its last request, which may be a repetition.
func TestRepeatedAcquisitionRestartsTheLease(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		const acquire = `POST /v1/lock/acquire {"path": "l", "ttl": "10s", "wait": "0s"}`
		first := acquired(t, ask(t, c.Node("a"), acquire, keyHeader, "k"))
		c.Advance(8 * time.Second)
		if again := acquired(t, ask(t, c.Node("b"), acquire, keyHeader, "k")); again != first {
			t.Errorf("%s, but first %s", again, first)
		}
		c.Advance(8 * time.Second)
		expect(t, 409, ask(t, c.Node("c"), acquire))
	})
}

func TestRejectedKeyedTryLockHoldsNothing(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		leader, slow := c.Node(c.Leader()), c.Followers()[0]
		c.Lag(slow, 4*time.Millisecond)
		for _, ttl := range []string{"3s", "10m"} {
			acquire, statuses := `POST /v1/lock/acquire {"path": "l", "ttl": "`+ttl+`", "wait": "0s"}`, map[string]bool{}
			for delay := time.Duration(0); delay < 60*time.Millisecond; delay += 2 * time.Millisecond {
				holder := acquired(t, ask(t, leader, acquire))
				var response string
				var trying sync.WaitGroup
				trying.Go(func() { response = ask(t, c.Node(slow), acquire, keyHeader, fmt.Sprint(ttl, delay)) })
				time.Sleep(delay)
				expect(t, 200, ask(t, leader, `POST /v1/lock/release {`+holder+`}`))
				trying.Wait()
				statuses[response[:3]] = true
				if response[:3] == "200" {
					expect(t, 200, ask(t, leader, `POST /v1/lock/release {`+acquired(t, response)+`}`))
				}
				if left := ask(t, leader, "GET /v1/lock?path=l&read=linearizable"); left[:3] != "404" {
					t.Fatalf("with a release after %v, the response is %s, and the holder is %s", delay, response, left)
				}
			}
			if len(statuses) != 2 || !statuses["200"] || !statuses["409"] {
				t.Errorf("the statuses are %v, want 200 and 409", statuses)
			}
		}
	})
}

// disconnectAfter sends a keyed request for a lock, and breaks the connection after d.
func disconnectAfter(t *testing.T, node *cluster.Node, body string, d time.Duration) {
	ctx, cancel := context.WithCancel(t.Context())
	defer time.AfterFunc(d, cancel).Stop()
	request := httptest.NewRequestWithContext(ctx, "POST", "/v1/lock/acquire", strings.NewReader(body))
	request.Header.Set(keyHeader, "k")
	web.Handler(node, web.Config{Authorize: policy.Everyone}).ServeHTTP(httptest.NewRecorder(), request)
}

func TestKeyedWaiterThatDisconnected(t *testing.T) {
	const body = `{"path": "l", "ttl": "10m", "wait": "30s"}`
	const acquire, try = "POST /v1/lock/acquire " + body, `POST /v1/lock/acquire {"path": "l", "ttl": "10m", "wait": "0s"}`
	t.Run("does not get the lock", func(t *testing.T) {
		clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
			holder := acquired(t, ask(t, c.Node("a"), try))
			disconnectAfter(t, c.Node("b"), body, 2*time.Second)
			c.Advance(8 * time.Second)
			expect(t, 200, ask(t, c.Node("a"), `POST /v1/lock/release {`+holder+`}`))
			expect(t, 200, ask(t, c.Node("c"), try))
		})
	})
	t.Run("keeps its place by a prompt repetition", func(t *testing.T) {
		clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
			holder := acquired(t, ask(t, c.Node("a"), try))
			disconnectAfter(t, c.Node("b"), body, 3*time.Second)
			var later, repeated string
			var waiters sync.WaitGroup
			waiters.Go(func() { later = ask(t, c.Node("a"), acquire) })
			c.Advance(3 * time.Second)
			waiters.Go(func() { repeated = ask(t, c.Node("c"), acquire, keyHeader, "k") })
			c.Advance(20 * time.Second)
			expect(t, 200, ask(t, c.Node("a"), `POST /v1/lock/release {`+holder+`}`))
			waiters.Wait()
			expect(t, 409, later)
			// The holder has its whole TTL, also after another repetition.
			if again := ask(t, c.Node("b"), acquire, keyHeader, "k"); acquired(t, again) != acquired(t, repeated) {
				t.Errorf("%s, but first %s", again, repeated)
			}
			c.Advance(time.Minute)
			expect(t, 409, ask(t, c.Node("a"), try))
		})
	})
}
