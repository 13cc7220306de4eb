package policy_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/tree"
)

// limitedNode serves both APIs to the callers "batch", which has a rate limit, and "ops".
type limitedNode struct {
	*http.ServeMux
	t    *testing.T
	node *cluster.Node
	file string
}

func withLimit(t *testing.T, limit string, test func(*testing.T, limitedNode), tune ...func(*cluster.Config)) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		n := limitedNode{http.NewServeMux(), t, c.Node("a"), filepath.Join(t.TempDir(), "policy.yaml")}
		n.setLimit(limit)
		file, err := policy.OpenFile(n.file, func(err error) { t.Error(err) })
		n.check(err)
		n.Handle("/", web.Handler(n.node, web.Config{Authorize: file.Authorize, Batches: true}))
		n.Handle("/couch/", http.StripPrefix("/couch", couch.Handler(n.node, couch.Config{Authorize: file.Authorize})))
		test(t, n)
	}, tune...)
}

func (n limitedNode) check(err error) {
	if n.t.Helper(); err != nil {
		n.t.Fatal(err)
	}
}

func (n limitedNode) setLimit(limit string) {
	const format = "batch: {token: '%v', may: {app: write}, %s}\nops: {token: '%v', may: {'': admin}}\n"
	n.check(os.WriteFile(n.file, fmt.Appendf(nil, format, policy.SumOf("batch"), limit, policy.SumOf("ops")), 0o600))
}

func (n limitedNode) expect(status int, token, request string) *httptest.ResponseRecorder {
	n.t.Helper()
	method, rest, _ := strings.Cut(request, " ")
	target, body, _ := strings.Cut(rest, " ")
	w, r := httptest.NewRecorder(), httptest.NewRequest(method, target, strings.NewReader(body))
	r.Header.Set("Authorization", "Bearer "+token)
	if n.ServeHTTP(w, r); w.Code != status {
		n.t.Errorf("%.200s: got %d %s, want %d", request, w.Code, w.Body, status)
	}
	return w
}

func (n limitedNode) client(token string, addresses ...string) *client.Client {
	c, err := client.New(client.Config{Addresses: addresses, Token: token, Timeout: 10 * time.Second, Transport: fakehttp.Handler(n.ServeHTTP)})
	n.check(err)
	return c
}

func TestRateLimitCoversBothAPIsAndSurvivesAReload(t *testing.T) {
	withLimit(t, "rate: 2/m", func(t *testing.T, n limitedNode) {
		n.expect(200, "batch", "PUT /v1/state/app/a 1")
		n.expect(404, "batch", "GET /couch/app/b")
		n.setLimit("rate: 2/m, burst: 2")
		for _, request := range []string{"PUT /v1/state/app/a 2", "GET /v1/state/app/a", "PUT /couch/app/b {}"} {
			if got := n.expect(429, "batch", request).Header().Get("Retry-After"); got != "30" {
				t.Errorf("%s: Retry-After is %q", request, got)
			}
		}
		n.expect(200, "ops", "GET /v1/state/app/a")
		time.Sleep(2 * time.Second)
		const want = `"callers":[{"name":"batch","writes":0.1,"reads":0.1,"events":0,"limited":0.3,"watches":0},{"name":"ops","writes":0,"reads":0.1,`
		if got := n.expect(200, "ops", "GET /v1/load").Body.String(); !strings.Contains(got, want) {
			t.Error(got)
		}
		time.Sleep(28 * time.Second)
		n.expect(200, "batch", "GET /v1/state/app/a")
		n.expect(429, "batch", "GET /v1/state/app/a")
		n.setLimit("")
		n.expect(200, "batch", "GET /v1/state/app/a")
	})
}

func TestOnlyLeasesAreExemptFromARateLimit(t *testing.T) {
	withLimit(t, "rate: 1/h", func(t *testing.T, n limitedNode) {
		n.expect(200, "ops", "PUT /v1/state/app/plain 1")
		n.expect(200, "ops", `PUT /v1/state/app/sessions/s?ttl=1m {"user":"anna"}`)
		for _, lock := range []string{"l3", "l4", "l5", "l6"} { // named for their tokens
			n.expect(200, "ops", `POST /v1/lock/acquire {"entry":"app.`+lock+`.e","ttl":"1m"}`)
		}
		const transact, renew = "POST /v1/transaction ", `{"expire":"app.sessions.s","ttl":"1m"}`
		n.expect(200, "batch", transact+`{"then":[`+renew+`]}`) // leaves the only token
		n.expect(200, "batch", "GET /v1/state/app")
		for _, request := range []string{
			transact + `{"then":[` + renew + `,{"set":"app.x","value":1}]}`,
			transact + `{"then":[` + renew + `,{"delete":"app.plain"}]}`,
			transact + `{"then":[` + renew + `],"else":[{"set":"app.x","value":1}]}`,
			transact + `{"if":[{"equals":"app.plain","value":1}],"then":[` + renew + `]}`,
			transact + `{"then":[{"expire":"app.plain","ttl":"1s"}]}`,
			transact + `{"then":[]}`,
			transact + `{"then":[` + renew + `]}` + strings.Repeat(" ", 64<<10),
			`PUT /v1/state/app/sessions/s?ttl=1m 2`,
			`DELETE /v1/state/app/sessions/s`,
			`POST /v1/query {"path":"app.sessions"}`,
			`GET /v1/watch?path=app.sessions.s`,
			`GET /v1/watch?path=app.l3`,
			`POST /v1/lock/refresh {"entry":"app.plain","token":1,"ttl":"1s"}`,
			`POST /v1/lock/release {"entry":"app.plain","token":1}`,
			`POST /v1/lock/release {"entry":"app.sessions.s","token":2}`,
			`POST /v1/lock/acquire {"entry":"app.new.e","token":0,"ttl":"1m"}`,
		} {
			n.expect(429, "batch", request)
		}
		for _, request := range []string{
			transact + `{"if":[{"held":"app.l3.e","token":3}],"then":[{"expire":"app.l3.e","ttl":"1m"},` + renew + `]}`,
			`POST /v1/lock/refresh {"entry":"app.l3.e","token":3,"ttl":"1m"}`,
			`POST /v1/lock/acquire {"entry":"app.l3.e","token":3,"ttl":"1m"}`,
			`POST /v1/lock/release {"entry":"app.l3.e","token":3}`,
			transact + `{"then":[{"delete":"app.l4.e"}]}`,
			`DELETE /v1/state/app/l5/e`,
			`DELETE /v1/item?path=app.l6.e`,
		} {
			n.expect(200, "batch", request)
		}
		n.expect(404, "batch", `POST /v1/lock/refresh {"entry":"app.l3.e","token":3,"ttl":"1m"}`)
		n.expect(404, "batch", `POST /v1/lock/release {"entry":"app.l3.e","token":3}`)
	})
}

func TestLimitedWorkerFinishesItsTask(t *testing.T) {
	for _, finish := range []string{"ack", "fail"} {
		withLimit(t, "rate: 1/h", func(t *testing.T, n limitedNode) {
			n.expect(200, "ops", `POST /v1/queue/put {"path":"app.q","value":1}`)
			var taken struct{ Task map[string]json.RawMessage }
			n.check(json.Unmarshal(n.expect(200, "batch", `POST /v1/queue/take {"path":"app.q"}`).Body.Bytes(), &taken))
			task := fmt.Sprintf(` {"path":"app.q","key":%s,"token":%s`, taken.Task["key"], taken.Task["token"])
			n.expect(429, "batch", `POST /v1/queue/put {"path":"app.q","value":1}`)
			n.expect(403, "batch", "POST /v1/queue/ack"+task+`,"then":[{"set":"secret","value":1}]}`)
			n.expect(400, "batch", "POST /v1/queue/ack"+task+`,"then":[{"set":"app.x","value":1}],"then":[]}`)
			n.expect(200, "batch", "POST /v1/queue/extend"+task+`,"ttl":"1m"}`)
			n.expect(200, "batch", "POST /v1/queue/"+finish+task+"}")
			// A finished delivery admits no further write.
			n.expect(404, "batch", "POST /v1/queue/ack"+task+`,"then":[{"set":"app.x","value":1}]}`)
			n.expect(404, "ops", "GET /v1/state/app/x")
		})
	}
}

func TestManyLimitedWorkersStoreEveryResult(t *testing.T) {
	withLimit(t, "rate: 5/s", func(t *testing.T, n limitedNode) {
		began := time.Now()
		var workers sync.WaitGroup
		for i := range 60 {
			n.expect(200, "ops", `POST /v1/queue/put {"path":"app.q","value":1}`)
			workers.Go(func() {
				var taken struct{ Task map[string]json.RawMessage }
				for ; taken.Task == nil && time.Since(began) < time.Minute; time.Sleep(time.Second) {
					w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "/v1/queue/take", strings.NewReader(`{"path":"app.q"}`))
					r.Header.Set("Authorization", "Bearer batch")
					n.ServeHTTP(w, r)
					_ = json.Unmarshal(w.Body.Bytes(), &taken) // a rejection has no task
				}
				n.expect(200, "batch", fmt.Sprintf(`POST /v1/queue/ack {"path":"app.q","key":%s,"token":%s,"then":[{"set":"app.done.w%d","value":1}]}`,
					taken.Task["key"], taken.Task["token"], i))
			})
		}
		workers.Wait()
		if done, _ := n.node.Tree().Get(tree.Path{"app", "done"}); done.Len() != 60 || time.Since(began) < 11*time.Second {
			t.Errorf("%d results after %v, want 60 at 5 a second", done.Len(), time.Since(began))
		}
	})
}

func TestLimitedClientWaitsForALockAndKeepsIt(t *testing.T) {
	withLimit(t, "rate: 1/h", func(t *testing.T, n limitedNode) {
		n.expect(200, "ops", `POST /v1/lock/acquire {"path":"app.lock","ttl":"10s"}`)
		c := n.client("batch", "localhost:1", "localhost:2") // with two addresses, it probes
		lock, err := c.Acquire(t.Context(), tree.Path{"app", "lock"}, 3*time.Second, map[string]string{"host": "h"})
		n.check(err)
		n.check(c.Refresh(t.Context(), lock))
		n.check(c.Release(t.Context(), lock))
		if got := n.expect(200, "ops", "GET /metrics").Body.String(); !strings.Contains(got, `{status="403"} 0`) || !strings.Contains(got, `{status="429"} 0`) {
			t.Error("a request was counted as refused")
		}
		began := time.Now()
		if _, err := c.Set(t.Context(), tree.Path{"app", "x"}, 1); !errors.Is(err, client.ErrBusy) || time.Since(began) > time.Second {
			t.Errorf("a wait beyond the timeout: %v after %v", err, time.Since(began))
		}
	})
}

func TestLimitedHolderNoticesABreakAtOnce(t *testing.T) {
	withLimit(t, "rate: 1/h", func(t *testing.T, n limitedNode) {
		c := n.client("batch", "localhost:1")
		lock, err := c.Acquire(t.Context(), tree.Path{"app", "lock"}, time.Minute, "host")
		n.check(err)
		var operator sync.WaitGroup
		defer operator.Wait()
		operator.Go(func() {
			time.Sleep(time.Second)
			n.expect(200, "ops", `POST /v1/lock/break {"path":"app.lock"}`)
		})
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		n.check(c.AwaitLoss(ctx, lock))
	})
}

func TestClientsRespectRetryAfter(t *testing.T) {
	withLimit(t, "rate: 25/s", func(t *testing.T, n limitedNode) {
		c, began := n.client("batch", "localhost:1"), time.Now()
		var writers sync.WaitGroup
		for i := range 100 {
			writers.Go(func() {
				if _, err := c.Insert(t.Context(), tree.Path{"app", fmt.Sprint(i)}, 1); err != nil {
					t.Error(err)
				}
			})
		}
		writers.Wait()
		if took := time.Since(began); took < 3*time.Second || took > 5*time.Second {
			t.Errorf("100 writes took %v", took)
		}
		n.setLimit("rate: 20/m, burst: 1")
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		if _, err := c.Set(ctx, tree.Path{"app", "x"}, 1); !errors.Is(err, context.Canceled) || errors.Is(err, client.ErrOutcomeUnknown) {
			t.Errorf("cancelled while waiting: %v", err)
		}
		for _, err := range c.Watch(t.Context(), tree.Path{"app", "x"}) {
			n.check(err)
			break
		}
	})
}

func TestClientRespectsTheRetryAfterOfAProxy(t *testing.T) {
	withLimit(t, "", func(t *testing.T, n limitedNode) {
		var times []time.Time
		n.HandleFunc("/v1/load", func(w http.ResponseWriter, _ *http.Request) {
			times = append(times, time.Now())
			w.Header().Set("Retry-After", "4")
			w.WriteHeader(http.StatusTooManyRequests)
		})
		if _, err := n.client("ops", "localhost:1").Load(t.Context()); !errors.Is(err, client.ErrBusy) || len(times) != 3 || times[1].Sub(times[0]) < 4*time.Second {
			t.Errorf("%v after requests at %v", err, times)
		}
	})
}

func TestRefusalsAreCountedAndLoggedWithoutSecrets(t *testing.T) {
	var log strings.Builder
	withLimit(t, "", func(t *testing.T, n limitedNode) {
		for range 10 {
			n.expect(401, "secret", "GET /v1/state/secret?token=secret")
			n.expect(401, "secret", "GET /couch/secret")
		}
		n.expect(403, "batch", `PUT /v1/state/secret "secret"`)
		n.expect(403, "batch", "GET /couch/secret")
		n.expect(403, "batch", "GET /v1/load")
		time.Sleep(10 * time.Second)
		n.expect(401, "secret", "DELETE /v1/members/secret")
		got := n.expect(200, "ops", "GET /metrics").Body.String()
		if want := "gstate_http_refused_total{status=\"401\"} 21\ngstate_http_refused_total{status=\"403\"} 3\n"; !strings.Contains(got, want) {
			t.Errorf("the metrics lack %s", want)
		}
	}, func(cfg *cluster.Config) { cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: &log}) })
	if got := log.String(); strings.Contains(got, "secret") || strings.Count(got, "status=401") != 6 || !strings.Contains(got, "suppressed=15") ||
		!strings.Contains(got, `status=403 caller=batch route="PUT /v1/state"`) {
		t.Error(got)
	}
}

func TestBadRatesNameTheirField(t *testing.T) {
	for _, field := range []string{`"rate":100`, `"rate":"0/s"`, `"rate":"1.5/s"`, `"rate":"1/d"`, `"rate":{}`, `"rate":null`, `"burst":5`, `"burst":-1,"rate":"1/s"`} {
		name, _, _ := strings.Cut(field, ":")
		if _, err := policy.Parse([]byte(`{"a":{"certificate":"a",` + field + `}}`)); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s: %v", field, err)
		}
	}
}

func TestEachCallOfABatchCountsOnce(t *testing.T) {
	withLimit(t, "rate: 1/m, burst: 3", func(t *testing.T, n limitedNode) {
		const call = `{"method":"PUT","url":"/v1/state/app/a","body":"1"}`
		for _, admitted := range []int{3, 0} {
			results := n.expect(200, "batch", `POST /v1/batch {"calls":[`+strings.Repeat(call+",", 4)+call+"]}").Body.String()
			if strings.Count(results, `"status":200,"body"`) != admitted || strings.Count(results, `"status":429,"body"`) != 5-admitted {
				t.Errorf("results %s, want %d of 5 admitted", results, admitted)
			}
		}
	})
}
