package web_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/web"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// addScores adds the users with numbers in [from, to), whose scores are those numbers.
func addScores(t *testing.T, node web.Backend, from, to int) {
	for ; from < to; from += 1000 {
		users := make(map[string]any)
		for i := from; i < min(to, from+1000); i++ {
			users[fmt.Sprint("u", i)] = map[string]any{"score": i}
		}
		apply(t, node, cluster.Set(tree.Path{"users"}, users))
	}
}

// request sends a request on conn, and returns the response once its header has arrived.
func request(t *testing.T, conn net.Conn, line, body string) *http.Response {
	t.Helper()
	fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: server\r\nContent-Length: %d\r\n\r\n%s", line, len(body), body)
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	return response
}

func TestEachClientWatchesItsOwnPage(t *testing.T) {
	for _, mode := range []string{"", "&every=true", "&since=", "&every=true&delta=true&since="} {
		onReal(t, func(t *testing.T, node web.Backend) {
			users := tier.Pick(5000, 50_000)
			addScores(t, node, 0, users)
			parameters := mode
			if now, _ := node.ReadAt(t.Context(), 0); strings.HasSuffix(mode, "=") {
				parameters += fmt.Sprint(now.Revision())
			}
			var pages []*hashingWriter
			move := func(user, score int) { // to the first page, which shifts all others
				apply(t, node, cluster.Set(tree.Path{"users", fmt.Sprint("u", user), "score"}, score))
				for _, w := range pages {
					<-w.frames
				}
			}
			move(0, users)
			var stops []func()
			open := func() {
				w, text := newHashingWriter(), fmt.Sprintf("users[order -score offset %d limit 20]", 20*len(pages))
				w.frames = make(chan struct{}, 2) // a replay also sends a mark
				stops = append(stops, w.open(t, node, "text="+url.QueryEscape(text)+parameters))
				pages = append(pages, w)
				if strings.Contains(mode, "every=true&") {
					<-w.frames
				}
			}
			open()
			const more = 40
			opening := bytesAllocated(func() {
				for range more {
					open()
				}
			})
			changing := bytesAllocated(func() { move(1, users+1) })
			t.Logf("%q: %d bytes to open a page, %d for a change", mode, opening/more, changing/more)
			if opening/more > 128<<10 || changing/more > 64<<10 { // a sorted list takes over 600 KiB
				t.Fail()
			}
			for _, stop := range stops {
				stop()
			}
		})
	}
}

func TestWatchThatNoLongerFitsEndsAndIsRejectedAsBusy(t *testing.T) {
	smallServer(t, func(t *testing.T, node *cluster.Node, dial func() net.Conn) {
		addScores(t, node, 0, 10)
		large := "GET /v1/watch?text=" + url.QueryEscape("users[order score, a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, r, s, t limit 1]")
		stream := request(t, dial(), large, "")
		addScores(t, node, 10, 4000)
		if events, err := io.ReadAll(stream.Body); err != nil || stream.StatusCode != http.StatusOK || strings.Contains(string(events), "error") {
			t.Errorf("the stream must end so that the client reconnects: %v, %s", err, events)
		}
		if response := request(t, dial(), large, ""); response.StatusCode != http.StatusTooManyRequests {
			t.Errorf("a new watch has the status %d", response.StatusCode)
		}
		if response := request(t, dial(), "GET /v1/watch?path=users&only-revisions=true", ""); response.StatusCode != http.StatusOK {
			t.Errorf("a small watch has the status %d", response.StatusCode)
		}
	})
}

func TestLargeReadsWaitForMemoryAndSmallOnesDoNot(t *testing.T) {
	smallServer(t, func(t *testing.T, node *cluster.Node, dial func() net.Conn) {
		addScores(t, node, 0, 2000)
		changes := bufio.NewReader(request(t, dial(), "GET /v1/watch?path=more&changes=true", "").Body)
		ctx, end := node.BeginRequest(t.Context())
		defer end()
		if err := account.JobOf(ctx).Reserve(ctx, account.Bodies, 2*node.WorkMemory().Limit); err != nil {
			t.Fatal(err)
		}
		for _, test := range []struct {
			line, body string
			status     int
		}{
			{"GET /v1/state/users/u1?", "", http.StatusOK},
			{"GET /v1/children?path=users&limit=10", "", http.StatusOK},
			{"POST /v1/query?", `{"path":"users.u1"}`, http.StatusOK},
			{"GET /v1/children?path=users&limit=100", "", http.StatusTooManyRequests},
			{"GET /v1/search?text=none", "", http.StatusTooManyRequests},
			{"POST /v1/query?", `{"path":"users","query":{"_":1,"order":"score","offset":1000,"limit":1}}`, http.StatusTooManyRequests},
			{"POST /v1/query?", `{"path":"none","query":{"_":1,"order":[` + strings.Repeat(`"a",`, 100) + `"a"]}}`, http.StatusTooManyRequests},
		} {
			response := request(t, dial(), test.line+"&timeout=1s", test.body)
			if text := readAll(t, response.Body); response.StatusCode != test.status {
				t.Errorf("%s %.60s: status %d, want %d: %.200s", test.line, test.body, response.StatusCode, test.status, text)
			}
		}
		apply(t, node, cluster.Set(tree.Path{"more"}, make([]int, 1000)))
		synctest.Wait()
		if node.WorkMemory().Waiting != 1 {
			t.Errorf("an event with large changes does not wait: %+v", node.WorkMemory())
		}
		end()
		for line := ""; !strings.Contains(line, `"changes"`); {
			var err error
			line, err = changes.ReadString('\n')
			if err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		if node.WorkMemory().Queries != 0 {
			t.Errorf("after the event: %+v", node.WorkMemory())
		}
	})
}
