package lock

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/fakehttp"
	"example.com/gstate/tree"
)

// refreshing lists a fake node's responses to successive refreshes. Later refreshes hang.
type refreshing []struct {
	// after is the delay of the response.
	after  time.Duration
	status int
	body   string
}

func TestLeaseExpiresLocallyFirst(t *testing.T) {
	const ok = `{"revision":9,"else":false,"results":[null]}`
	noLeader := `{"status":503,"code":"no_leader","detail":"no leader is known"}`
	seconds := func(times ...float64) (durations []time.Duration) {
		for _, t := range times {
			durations = append(durations, time.Duration(t*float64(time.Second)))
		}
		return durations
	}
	for _, test := range []struct {
		name    string
		answers refreshing
		// asked holds the times of the refreshes, and ended is when the 15 s lease ends locally.
		asked []time.Duration
		ended time.Duration
		cause string
	}{
		{"when it is never refreshed", nil, seconds(5), 12 * time.Second, "its lease was not refreshed within 12s"},
		{"three refreshes in a ttl", refreshing{{0, 200, ok}, {0, 200, ok}, {0, 200, ok}}, seconds(5, 10, 15, 20), 27 * time.Second, "within 12s"},
		{"counted from before the refresh was sent", refreshing{{4 * time.Second, 200, ok}}, seconds(5, 10), 17 * time.Second, "within 12s"},
		{"refreshed at once after an answer that was late", refreshing{{6 * time.Second, 200, ok}}, seconds(5, 11), 17 * time.Second, "within 12s"},
		{"refreshes that fail are made again soon", refreshing{{0, 503, noLeader}, {0, 504, `{"code":"outcome_unknown","detail":"made good since"}`}, {0, 200, ok}},
			seconds(5, 5.75, 6.5, 11.25), 18500 * time.Millisecond, "within 12s"},
		{"and the last failure is reported", slices.Repeat(refreshing{{0, 503, noLeader}}, 10),
			seconds(5, 5.75, 6.5, 7.25, 8, 8.75, 9.5, 10.25, 11, 11.75), 12 * time.Second, "within 12s: no leader is known"},
		{"when the item is another's", refreshing{{0, 412, `{"code":"conflict"}`}}, seconds(5), 5 * time.Second, errEntryGone.Error()},
		{"when the item is gone", refreshing{{time.Second, 404, `{"code":"not_found"}`}}, seconds(5), 6 * time.Second, errEntryGone.Error()},
		{"when the node does not understand", refreshing{{0, 400, `{"code":"invalid","detail":"what is held"}`}}, seconds(5), 5 * time.Second, "what is held"},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				begin := time.Now()
				var asked []time.Duration
				nodes, _ := client.New(client.Config{Addresses: []string{"n"}, Timeout: time.Minute, Transport: fakehttp.Func(func(r *http.Request) (*http.Response, error) {
					if r.Method == http.MethodGet { // the watch of the entry
						return nil, io.EOF
					}
					asked = append(asked, time.Since(begin))
					if len(asked) > len(test.answers) {
						<-r.Context().Done()
						return nil, r.Context().Err()
					}
					answer := test.answers[len(asked)-1]
					time.Sleep(answer.after)
					return &http.Response{StatusCode: answer.status, Body: io.NopCloser(strings.NewReader(answer.body))}, nil
				})})
				p := newQueueEntry(nodes, client.Lock{Entry: testLock.Child("K"), Token: 7, TTL: 15 * time.Second, Start: begin})
				<-p.Context().Done()
				took := time.Since(begin)
				p.Stop()
				if cause := context.Cause(p.Context()); took != test.ended || !strings.Contains(cause.Error(), test.cause) {
					t.Errorf("ended after %v with %v, want %v and %q", took, cause, test.ended, test.cause)
				}
				if cause := context.Cause(p.Context()).Error(); strings.Contains(cause, "made good since") {
					t.Errorf("an old failure is reported: %s", cause)
				}
				if !slices.Equal(asked, test.asked) {
					t.Errorf("asked after %v, want %v", asked, test.asked)
				}
			})
		})
	}
}

// A refresh of a long lease must not exceed the node's maximum request timeout of 1 minute.
func TestLongLeaseIsRefreshed(t *testing.T) {
	clustertest.Run(t, 1, testLongLeaseIsRefreshed)
}

func testLongLeaseIsRefreshed(t *testing.T, c *clustertest.Cluster) {
	nodes, _ := client.New(client.Config{Addresses: []string{"a"}, Timeout: api.DefaultTimeout, Transport: fakehttp.Handler(web.Handler(c.Node("a"), web.Config{Authorize: policy.Everyone}).ServeHTTP)})
	lock, err := nodes.Acquire(t.Context(), testLock, time.Hour, "a test")
	if err != nil {
		t.Fatal(err)
	}
	p := newQueueEntry(nodes, lock)
	_, err = p.refresh(t.Context(), p.Left())
	if err != nil {
		t.Error(err)
	}
	if err := p.release(); err != nil {
		t.Error(err)
	}
}

func TestBreakEndsTheLeaseBeforeItsRefresh(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		nodes, _ := client.New(client.Config{Addresses: []string{"a"}, Transport: fakehttp.Handler(web.Handler(c.Node("a"), web.Config{Authorize: policy.Everyone}).ServeHTTP)})
		lock, err := nodes.Acquire(t.Context(), testLock, time.Hour, "a test")
		if err != nil {
			t.Fatal(err)
		}
		p := newQueueEntry(nodes, lock)
		defer p.release()
		_, err = nodes.BreakLock(t.Context(), testLock, lock.Token)
		if time.Sleep(200 * time.Millisecond); err != nil || !errors.Is(p.lost(), errEntryGone) {
			t.Errorf("the break returned %v, and the lease has %v", err, p.lost())
		}
	})
}

func TestGraceEndsBeforeTheLeaseDoes(t *testing.T) {
	for _, ttl := range []time.Duration{time.Second, 15 * time.Second, time.Hour} {
		if local := recipe.Reliable(ttl); local+graceOf(ttl) >= ttl || graceOf(ttl) <= 0 {
			t.Errorf("a command may run until %v of a ttl of %v", local+graceOf(ttl), ttl)
		}
	}
}

func TestReleaseOfUnknownOutcomeIsNoLoss(t *testing.T) {
	for _, test := range []struct {
		name, second string
		want         error
	}{
		{"removed by the first attempt", "not_found", nil},
		{"gone before the first attempt", "", errEntryGone},
	} {
		t.Run(test.name, func(t *testing.T) {
			calls := 0
			nodes, _ := client.New(client.Config{Addresses: []string{"n"}, Timeout: time.Second, Transport: fakehttp.Func(func(r *http.Request) (*http.Response, error) {
				if r.Method == http.MethodGet {
					return nil, io.EOF
				}
				if calls++; calls == 1 && test.second != "" {
					return nil, io.EOF
				}
				if r.URL.Query().Has(api.RetryParameter) { // the cluster has no idempotency keys
					return &http.Response{StatusCode: 409, Body: io.NopCloser(strings.NewReader(`{"code":"level"}`))}, nil
				}
				return &http.Response{StatusCode: 404, Body: io.NopCloser(strings.NewReader(`{"code":"not_found"}`))}, nil
			})})
			p := newQueueEntry(nodes, client.Lock{Entry: testLock.Child("K"), Token: 7, TTL: time.Minute, Start: time.Now()})
			if err := p.release(); !errors.Is(err, test.want) {
				t.Errorf("release gave %v, want %v", err, test.want)
			}
		})
	}
}

var testLock = tree.Path{"locks", "report"}
