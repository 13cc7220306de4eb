package web_test

import (
	"net/http/httptest"
	"regexp"
	"strconv"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
)

// TestItemExpiresWithItsLease covers every kind of write that accepts a TTL.
func TestItemExpiresWithItsLease(t *testing.T) {
	for _, e := range []exchange{
		{name: "set", request: `PUT /v1/state/leased?ttl=2s 1`, status: 200, want: `{"revision":4}`},
		{name: "insert", request: `POST /v1/state/leased?ttl=2s 1`, status: 201, want: `{"revision":4}`},
		{name: "transaction", request: `POST /v1/transaction {"then":[{"set":"leased","value":1},{"expire":["leased"],"ttl":"2s"}]}`, status: 200, want: `{"revision":4,"else":false,"results":[null,null]}`},
	} {
		t.Run(e.name, func(t *testing.T) {
			withCluster(t, 1, func(t *testing.T, nodes []*cluster.Node) {
				populate(t, nodes[0])
				handler := web.Handler(nodes[0], web.Config{Authorize: policy.Everyone})
				e.check(t, handler)
				time.Sleep(time.Second)
				exchange{request: `PATCH /v1/state/leased?ttl=3s 2`, status: 200, want: `{"revision":5}`}.check(t, handler)
				time.Sleep(3 * time.Second)
				exchange{request: `GET /v1/state/leased`, status: 200, want: `{"revision":5,"value":2,"modified":5,"version":2,"ttl":1.001}`}.check(t, handler)
				time.Sleep(time.Second)
				exchange{request: `GET /v1/state/leased`, status: 404, code: "not_found", path: "leased"}.check(t, handler)
			})
		})
	}
}

func TestInvalidLease(t *testing.T) {
	for _, e := range []exchange{
		{name: "no duration", request: `PUT /v1/state/a?ttl=soon 1`, status: 400, code: "invalid", says: `ttl "soon"`},
		{name: "no time", request: `PUT /v1/state/a?ttl=0s 1`, status: 400, code: "invalid", says: "above 0"},
		{name: "too much time", request: `PUT /v1/state/a?ttl=2000000000h 1`, status: 400, code: "invalid", says: "ttl"},
		{name: "of what is removed", request: `DELETE /v1/state/users?ttl=1s`, status: 400, code: "invalid", says: `unknown parameter "ttl"`},
		{name: "of the root", request: `PUT /v1/state/?ttl=1s {}`, status: 400, code: "invalid", says: "root"},
		transaction("a number", `{"then":[{"expire":"users","ttl":5}]}`).malformed("ttl"),
		transaction("nothing", `{"then":[{"expire":"users"}]}`).malformed(`requires the field "ttl"`),
		transaction("a value beside it", `{"then":[{"persist":"users","value":1}]}`).malformed("does not accept"),
	} {
		e.run(t, onFake)
	}
}

func TestReadsShowTheRemainingTTL(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, nodes []*cluster.Node) {
		handler := web.Handler(nodes[0], web.Config{Authorize: policy.Everyone})
		exchange{request: `PUT /v1/state/a/leased?ttl=1d 1`, status: 200, want: `{"revision":1}`}.check(t, handler)
		exchange{request: `PUT /v1/state/a/permanent 2`, status: 200, want: `{"revision":2}`}.check(t, handler)
		time.Sleep(10 * time.Second)
		for target, count := range map[string]int{
			"/v1/state/a/leased": 1, "/v1/state/a/permanent": 0, "/v1/state/a": 0, "/v1/search?text=leased": 1,
			"/v1/children?path=a": 1, "/v1/children?path=a.leased": 1, "/v1/children?depth=2": 1, "/v1/children": 0,
		} {
			response := httptest.NewRecorder()
			handler.ServeHTTP(response, httptest.NewRequest("GET", target, nil))
			found := regexp.MustCompile(`"ttl":([\d.]+)`).FindAllStringSubmatch(response.Body.String(), -1)
			if response.Code != 200 || len(found) != count {
				t.Errorf("%s: %s, want %d TTLs", target, response.Body, count)
			}
			for _, match := range found {
				if left, _ := strconv.ParseFloat(match[1], 64); left < 86390 || left > 86392 {
					t.Errorf("%s: %v s left, want a day less 10 s", target, left)
				}
			}
		}
	})
}
