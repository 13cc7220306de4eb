package main

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/service"
	"example.com/gstate/tree"
)

const adminToken = "secret"

// start runs the service on a node until stop is called or the test ends.
func start(t *testing.T, node *cluster.Node) (_ http.Handler, stop func()) {
	s, stopWorkers, err := service.Start(node, func(s *service.Service) error {
		return errors.Join(s.MountAdmin("/admin", operators(adminToken+"\n")), setup(s))
	})
	if err != nil {
		t.Fatal(err)
	}
	stop = func() {
		if err := stopWorkers(); err != nil {
			t.Error(err)
		}
	}
	t.Cleanup(stop)
	return s, stop
}

// call sends a request such as "GET /path", checks the status, and returns the response's body.
func call(t *testing.T, h http.Handler, request, token, body string, want int) string {
	t.Helper()
	method, target, _ := strings.Cut(request, " ")
	r, w := httptest.NewRequestWithContext(t.Context(), method, target, strings.NewReader(body)), httptest.NewRecorder()
	r.Header.Set("Authorization", "Bearer "+token)
	if h.ServeHTTP(w, r); w.Code != want {
		t.Fatalf("%s: status %d, want %d: %s", request, w.Code, want, w.Body)
	}
	return strings.TrimSpace(w.Body.String())
}

func TestSessionsFollowTheLastGoodSetting(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		leader, follower := c.Leader(), c.Followers()[0]
		near, _ := start(t, c.Node(leader))
		far, _ := start(t, c.Node(follower))
		c.Lag(follower, 30*time.Millisecond)
		for _, value := range []string{`"30m"`, `"soon"`, `"-1h"`} {
			call(t, near, "PUT /admin/v1/state/settings/session_ttl", adminToken, value, 200)
			token := call(t, near, "POST /login?user=anna", "", "", 200)
			call(t, far, "POST /reports", token, "", 200)
			if left, _ := c.Node(leader).Lease(tree.Path{"sessions", hash(token)}); left.Round(time.Minute) != 30*time.Minute {
				t.Errorf("after storing %s, a session lasts %v, want 30m", value, left)
			}
		}
		call(t, far, "POST /reports", "unknown", "", 401)
		call(t, far, "POST /login", "", "", 400)
	})
}

func TestReportIsMadeAndSummarized(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		h, _ := start(t, c.Node("a"))
		anna, ben := call(t, h, "POST /login?user=anna", "", "", 200), call(t, h, "POST /login?user=ben", "", "", 200)
		show := "GET /reports/" + call(t, h, "POST /reports", anna, "", 200)
		call(t, h, show, anna, "", 404)
		c.Advance(time.Second)
		if got := call(t, h, show, anna, "", 200); got != "report for anna, made by a" {
			t.Errorf("the report is %q", got)
		}
		call(t, h, show, ben, "", 404)

		daily, err := recipe.ScheduleAt(c.Node("a"), tree.Path{"daily"})
		if err == nil {
			err = daily.RunNow(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		c.Advance(time.Second)
		if got := call(t, h, "GET /admin/v1/state/summary", adminToken, "", 200); !strings.Contains(got, `"reports":1`) {
			t.Errorf("the summary is %s, want 1 report", got)
		}

		call(t, h, "GET /admin/metrics", anna, "", 401)
		if got := call(t, h, "GET /admin/metrics", adminToken, "", 200); !strings.Contains(got, "\ngstate_") {
			t.Errorf("the metrics are %.200s", got)
		}
	})
}

func TestReportsAreListedPageByPage(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		h, _ := start(t, c.Node("a"))
		anna, ben := call(t, h, "POST /login?user=anna", "", "", 200), call(t, h, "POST /login?user=ben", "", "", 200)
		call(t, h, "POST /reports", ben, "", 200)
		want := ""
		for range pageSize + 2 {
			want = call(t, h, "POST /reports", anna, "", 200) + "\n" + want
			c.Advance(time.Second)
		}
		first, next, _ := strings.Cut(call(t, h, "GET /reports", anna, "", 200), "next: ")
		if got := first + call(t, h, "GET "+next, anna, "", 200) + "\n"; got != want {
			t.Errorf("the pages list\n%swant\n%s", got, want)
		}
		call(t, h, "GET "+next+"x", anna, "", 400)
	})
}

func TestFeedsAreSpreadAndTakenOver(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		member, _ := start(t, c.Node("a"))
		_, stopMirror := start(t, c.Node(c.AddMirror()))
		for i := range 20 {
			call(t, member, fmt.Sprint("PUT /admin/v1/state/feeds/f", i), adminToken, `{"every": "1h"}`, 200)
		}
		polledByMember := func() int {
			c.Advance(time.Minute)
			return strings.Count(call(t, member, "GET /admin/v1/state/polled", adminToken, "", 200), `"by":"a"`)
		}
		if n := polledByMember(); n == 0 || n == 20 {
			t.Errorf("one of two instances polls %d of 20 feeds", n)
		}
		stopMirror()
		if n := polledByMember(); n != 20 {
			t.Errorf("the last instance polls %d of 20 feeds", n)
		}
	})
}

func TestPlumbingIsShortAndIsWhatTheManualShows(t *testing.T) {
	source, sourceErr := os.ReadFile("main.go")
	page, pageErr := os.ReadFile("../../../../docs/service.md")
	if err := errors.Join(sourceErr, pageErr); err != nil {
		t.Fatal(err)
	}
	if lines := strings.Count(string(source), "\n"); lines > 50 {
		t.Errorf("main.go has %d lines, want at most 50", lines)
	}
	if _, run, _ := strings.Cut(string(source), "func run()"); !strings.Contains(string(page), "func run()"+run) {
		t.Error("docs/service.md does not show the function run of main.go")
	}
}

func TestWorkersOutlastAnOutageAndSessionsDoNot(t *testing.T) {
	clustertest.Run(t, 2, func(t *testing.T, c *clustertest.Cluster) {
		h, _ := start(t, c.Node("a"))
		call(t, h, "PUT /admin/v1/state/settings/session_ttl", adminToken, `"1m"`, 200)
		call(t, h, "PUT /admin/v1/state/feeds/f", adminToken, `{"every": "1s"}`, 200)
		c.Advance(20 * time.Second)
		old := call(t, h, "POST /login?user=anna", "", "", 200)
		show := "GET /reports/" + call(t, h, "POST /reports", old, "", 200)
		c.Partition("a")
		c.Advance(time.Minute)
		c.Heal()
		c.Advance(30 * time.Second)
		call(t, h, show, old, "", 401)
		call(t, h, show, call(t, h, "POST /login?user=anna", "", "", 200), "", 200)
		polled := func() string { return call(t, h, "GET /admin/v1/state/polled", adminToken, "", 200) }
		before := polled()
		if c.Advance(2 * time.Second); polled() == before {
			t.Errorf("the poller has stopped at %s", before)
		}
	})
}
