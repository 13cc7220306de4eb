package web_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/tree"
)

// Entries of the items that populate writes.
const (
	usersEntry = `{"key":"users","kind":"object","length":2,"items":5,"memory":441,"created":1,"modified":2,"version":2}`
	annaEntry  = `{"key":"anna","kind":"object","length":1,"items":1,"memory":88,"created":1,"modified":1,"version":1}`
	bertEntry  = `{"key":"bert","kind":"object","length":2,"items":2,"memory":106,"created":2,"modified":2,"version":1}`
)

// lists are requests to /v1/children and /v1/search.
var lists = []exchange{
	{name: "all children", request: "GET /v1/children?path=users", status: 200,
		want: `{"revision":3,"exists":true,"item":` + usersEntry + `,"offset":0,"children":[` + annaEntry + `,` + bertEntry + `]}`},
	{name: "the first child", request: "GET /v1/children?path=users&limit=1", status: 200,
		want: `{"revision":3,"exists":true,"item":` + usersEntry + `,"offset":0,"children":[` + annaEntry + `]}`},
	{name: "the next one", request: "GET /v1/children?path=users&limit=1&offset=1", status: 200,
		want: `{"revision":3,"exists":true,"item":` + usersEntry + `,"offset":1,"children":[` + bertEntry + `]}`},
	{name: "from a key that is not there", request: "GET /v1/children?path=users&from=b", status: 200,
		want: `{"revision":3,"exists":true,"item":` + usersEntry + `,"offset":1,"children":[` + bertEntry + `]}`},
	{name: "behind the last child", request: "GET /v1/children?path=users&from=b&offset=9223372036854775807", status: 200,
		want: `{"revision":3,"exists":true,"item":` + usersEntry + `,"offset":2,"children":[]}`},
	{name: "leaves with their values", request: "GET /v1/children?path=users.bert&revision=3", status: 200,
		want: `{"revision":3,"exists":true,"item":` + strings.Replace(bertEntry, "106", "286", 1) + `,"offset":0,"children":[` +
			`{"key":"age","kind":"float","length":0,"items":0,"memory":24,"value":7.0,"created":2,"modified":2,"version":1},` +
			`{"key":"key","kind":"bytes","length":2,"items":0,"memory":17,"value":{"_":"$bytes","base64":"AP8="},"created":2,"modified":2,"version":1}]}`},
	{name: "the root", request: "GET /v1/children?limit=0", status: 200,
		want: `{"revision":3,"exists":true,"item":{"key":"","kind":"object","length":3,"items":9,"memory":614,"created":0,"modified":3,"version":3},"offset":0,"children":[]}`},
	{name: "what is beneath the children", request: "GET /v1/children?path=users&depth=64&limit=1", status: 200,
		want: `{"revision":3,"exists":true,"item":` + usersEntry + `,"offset":0,"children":[` + strings.TrimSuffix(annaEntry, "}") + `,"children":[` +
			`{"key":"age","kind":"int","length":0,"items":0,"memory":24,"value":41,"created":1,"modified":1,"version":1}]}]}`},
	{name: "no more than the children", request: "GET /v1/children?path=users&depth=1&limit=1", status: 200,
		want: `{"revision":3,"exists":true,"item":` + usersEntry + `,"offset":0,"children":[` + annaEntry + `]}`},
	{name: "nothing", request: "GET /v1/children?path=users.carl", status: 200, want: `{"revision":3,"exists":false,"offset":0,"children":[]}`},
	{name: "too many children", request: "GET /v1/children?limit=1001", status: 400, code: "invalid", says: "from 0 to 1000"},
	{name: "an offset that is none", request: "GET /v1/children?offset=-1", status: 400, code: "invalid", says: `offset "-1"`},

	{name: "a key in another case", request: "GET /v1/search?text=ANN", status: 200,
		want: `{"revision":3,"found":[{"path":"users.anna",` + annaEntry[1:] + `],"complete":true}`},
	{name: "a value", request: "GET /v1/search?text=41&path=users", status: 200, want: `{"revision":3,"found":[{"path":"users.anna.age",` +
		`"key":"age","kind":"int","length":0,"items":0,"memory":24,"value":41,"created":1,"modified":1,"version":1}],"complete":true}`},
	{name: "more than were asked for", request: "GET /v1/search?text=n&limit=1", status: 200,
		want: `{"revision":3,"found":[{"path":"none","key":"none","kind":"null","length":0,"items":0,"memory":25,"value":null,"created":3,"modified":3,"version":1}],"complete":false}`},
	{name: "a text where nothing is", request: "GET /v1/search?text=a&path=users.carl", status: 200, want: `{"revision":3,"found":[],"complete":true}`},
	{name: "no text", request: "GET /v1/search?path=users", status: 400, code: "invalid", says: "parameter text is missing"},
}

func TestListsOfAFakeNode(t *testing.T) {
	for _, e := range lists {
		e.run(t, onFake)
	}
}

func TestListsOfARealNode(t *testing.T) { runOnReal(t, lists) }

func TestListsHaveNoLongValues(t *testing.T) {
	node := newFakeNode()
	apply(t, node, cluster.Set(nil, map[string]any{"text": strings.Repeat("x", 257), "bytes": make([]byte, 257)}))
	exchange{request: "GET /v1/children", status: 200,
		want: `{"revision":1,"exists":true,"item":{"key":"","kind":"object","length":2,"items":2,"memory":852,"created":0,"modified":1,"version":2},"offset":0,"children":[` +
			`{"key":"bytes","kind":"bytes","length":257,"items":0,"memory":306,"created":1,"modified":1,"version":1},` +
			`{"key":"text","kind":"string","length":257,"items":0,"memory":305,"created":1,"modified":1,"version":1}]}`}.check(t, web.Handler(node, web.Config{Authorize: policy.Everyone}))
}

// TestListsOfSeveralLevelsHaveALimit checks that a listing is filled breadth-first up to the limit.
func TestListsOfSeveralLevelsHaveALimit(t *testing.T) {
	node := newFakeNode()
	thirty := make([]any, 30)
	for n := range thirty {
		thirty[n] = make([]any, 40)
	}
	apply(t, node, cluster.Set(nil, map[string]any{"many": thirty, "few": []any{[]any{7}}}))
	answer := httptest.NewRecorder()
	web.Handler(node, web.Config{Authorize: policy.Everyone}).ServeHTTP(answer, httptest.NewRequest(http.MethodGet, "/v1/children?depth=9", nil))
	leaves, branches := strings.Count(answer.Body.String(), `"value"`), strings.Count(answer.Body.String(), `"children"`)
	// 2, 1 and 30, 1 and 24 times 40 items are 994; the next 40 would be too many.
	if leaves != 1+24*40 || branches != 1+2+1+24 {
		t.Errorf("%d leaves in %d lists of children", leaves, branches)
	}
}

func TestASearchLooksAtNoMoreThanAQuery(t *testing.T) {
	node := newFakeNode()
	many := map[string]any{}
	for n := range 100 {
		many[strconv.Itoa(n)] = nil
	}
	apply(t, node, cluster.Set(tree.Path{"many"}, many))
	for work, complete := range map[int]bool{101: false, 102: true} { // the root and many are items too
		exchange{name: fmt.Sprint(work), request: "GET /v1/search?text=none", status: 200,
			want: fmt.Sprintf(`{"revision":1,"found":[],"complete":%v}`, complete)}.check(t, web.Handler(node, web.Config{Authorize: policy.Everyone, MaxQueryWork: work}))
	}
}

func TestSurveyReportsAllMembers(t *testing.T) {
	exchange{request: "GET /v1/survey", status: 200, want: `{"members":[` +
		`{"id":"a","address":"host:7001","voter":true,"leader":true,"self":true,"round_trip":0.0015,"role":"leader","term":2,"ready":true,"revision":3,"items":9,"disk_low":true,"writes":4,"write_time":0.25,"version":"v1.2.0","known_level":3},` +
		`{"id":"b","address":"","voter":false,"leader":false,"self":false,"error":"member b does not answer","round_trip":0,"role":"","term":0,"ready":false,"revision":0,"items":0,"disk_low":false,"writes":0,"write_time":0}]}`,
	}.check(t, web.Handler(populated(t), web.Config{Authorize: policy.Everyone}))
}

// TestRevisionWatchIsLimitedByItsPace writes faster than the watch's pace, and checks that the
// last write is still reported.
func TestRevisionWatchIsLimitedByItsPace(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		client := serve(t, &http.Server{Handler: web.Handler(node, web.Config{Authorize: policy.Everyone, MaxQueryWork: 1})})
		w := watch(t, client, "/v1/watch?path=&only-revisions=true&pace=1s", nil)
		w.expect("id: 3\ndata: {\"revision\":3,\"exists\":true,\"synced\":true}\n")
		for n := range 5 {
			time.Sleep(100 * time.Millisecond)
			apply(t, node, cluster.Set(age, 50+n))
		}
		began := time.Now()
		w.expect("id: 8\ndata: {\"revision\":8,\"exists\":true,\"reasons\":[\"write\"]}\n")
		if waited := time.Since(began); waited < 400*time.Millisecond || waited > 600*time.Millisecond {
			t.Errorf("the watch gets an event after %v more", waited)
		}
		synctest.Wait()
	})
}

func TestWatchAcceptsATextQuery(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		client := serve(t, &http.Server{Handler: web.Handler(node, web.Config{Authorize: policy.Everyone})})
		watch(t, client, "/v1/watch?text=users%5Bage+%3E+10%5D+$key", nil).
			expect("id: 3\ndata: {\"revision\":3,\"result\":[\"anna\"],\"exists\":true,\"synced\":true}\n")
	})
}
