package overload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/run/nodes"
)

// fakeCluster is one node with the named bug. It is full after five writes below "full".
type fakeCluster struct {
	bug string

	mu                           sync.Mutex
	small, backup, used, started int
	drained                      time.Time
	crashes                      []nodes.Crash
}

func (f *fakeCluster) Addresses() map[string]string      { return map[string]string{"a": "http://a"} }
func (f *fakeCluster) CouchAddresses() map[string]string { return nil }
func (f *fakeCluster) Kill(string) error                 { return nil }
func (f *fakeCluster) Usage(string) history.Usage        { return history.Usage{Memory: 7} }

func (f *fakeCluster) Start(string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.started++; f.bug == "loses a write at the restart" {
		f.small -= 2 // the last write may not have been acknowledged
	}
	return nil
}

func (f *fakeCluster) Crashes() []nodes.Crash {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.crashes)
}

func (f *fakeCluster) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(io.LimitReader(cmp.Or[io.ReadCloser](r.Body, http.NoBody), 200))
	if err = cmp.Or(err, r.Context().Err()); err != nil {
		return nil, err
	}
	if r.URL.Path == "/v1/restore" {
		time.Sleep(time.Second) // the restore undoes the small writes of this second
	}
	status, result := f.serve(r.Method + " " + r.URL.Path + " " + string(body))
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(result))}, nil
}

func (f *fakeCluster) serve(request string) (status int, body string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	has := func(part string) bool { return strings.Contains(request, part) }
	failIf := func(bug string, status int) int {
		if f.bug == bug {
			return status
		}
		return 200
	}
	switch {
	case has("/readyz") && f.started > 1:
		return failIf("does not restart", 503), ""
	case has("PUT /v1/state/small"):
		f.small = 0
	case has(`"add":"small"`):
		if f.small++; f.small == 100 && f.bug == "loses a write while it runs" {
			f.small, f.bug = 99, ""
		}
		return 200, fmt.Sprintf(`{"results":[%d]}`, f.small)
	case has("GET /v1/state/small"):
		return 200, fmt.Sprintf(`{"value":%d}`, f.small)
	case has("/v1/backup"):
		f.backup = f.small
	case has("/v1/restore"):
		f.small = f.backup
	case has("/expensive"):
		if f.bug == "dies" && f.crashes == nil {
			f.crashes = []nodes.Crash{{Node: "a"}}
		}
		return max(failIf("fails", 500), failIf("is a teapot", 418), failIf("stays busy", 429)), ""
	case has("/full/lock"):
		return failIf("rejects locks", 507), ""
	case has("DELETE") && (f.used == 0 || !has("/full")):
		return 404, ""
	case has("DELETE"):
		f.used, f.drained = 0, time.Now()
		return failIf("rejects removals", 507), ""
	case has(`"create"`):
		if f.used == 5 || f.bug == "stays full" && !f.drained.IsZero() || f.bug == "resumes late" && time.Since(f.drained) < 3*time.Second {
			return 507, ""
		}
		f.used++
		return 200, `{"results":["1"]}`
	}
	return 200, ""
}

// instance stands for the service that puts and drains the tasks.
func (f *fakeCluster) instance(_ context.Context, args ...string) (string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case f.bug == "rejects "+args[0]:
		return "", errors.New("quota exceeded")
	case f.bug == "loses a task":
		return fmt.Sprint(queuedTasks - 1), nil
	}
	return fmt.Sprint(queuedTasks), nil
}

func runFake(t *testing.T, bug string, duration time.Duration) (result Result) {
	synctest.Test(t, func(t *testing.T) {
		cluster, expensive := &fakeCluster{bug: bug}, anyOf(2, post("/expensive", "1"))
		r := &run{cluster: cluster, transport: cluster, seed: 1, instance: cluster.instance,
			loads: []load{{name: "reader", run: expensive}, {name: "writer", writes: true, run: expensive}}}
		var err error
		if result, err = r.execute(t.Context(), duration); err != nil {
			t.Fatal(err)
		}
	})
	return result
}

func TestACorrectClusterPassesAtEveryLimit(t *testing.T) {
	result := runFake(t, "", 100*time.Second)
	if len(result.Violations) > 0 || result.LongestResume > 0 {
		t.Errorf("violations %q, writes resumed after %v", result.Violations, result.LongestResume)
	}
	if len(result.Limits) != len(limits) || result.Tasks < len(limits)*queuedTasks || result.Statuses["restores"][200] == 0 || result.SmallWrites[200] == 0 || result.PeakRSS["a"] != 7 {
		t.Errorf("got %+v, want every limit, a restore, small writes and the peak RSS", result)
	}
}

func TestEachBugIsReportedAsItsGuarantee(t *testing.T) {
	for bug, want := range map[string]string{
		"dies":                         "no node dies",
		"does not restart":             "every node restarts",
		"loses a write while it runs":  "an increment through node a returned 99",
		"loses a write at the restart": "after the restart, node a responded",
		"fails":                        "on node a got status 500",
		"is a teapot":                  "on node a got status 418",
		"stays busy":                   "a client that retries is served",
		"rejects locks":                "taking a lock at the limit",
		"rejects put":                  "adding 800 tasks to full.queue: quota exceeded",
		"rejects drain":                "draining a queue at the limit",
		"loses a task":                 "delivered 799 tasks; want at least 800",
		"rejects removals":             `removing "full" got status 507`,
		"stays full":                   "after all data was removed, a write got status 507",
	} {
		t.Run(bug, func(t *testing.T) {
			violations := runFake(t, bug, 16*time.Second).Violations
			if len(violations) == 0 || slices.ContainsFunc(violations, func(v string) bool { return !strings.Contains(v, want) }) {
				t.Fatalf("got %q, want only violations with %q", violations, want)
			}
			if bug == "dies" && !strings.Contains(violations[0], "er on a") {
				t.Errorf("%q does not name the running load", violations[0])
			}
		})
	}
}

func TestTheDelayUntilWritesResumeIsMeasured(t *testing.T) {
	if result := runFake(t, "resumes late", 16*time.Second); result.LongestResume != 3*time.Second {
		t.Errorf("got %v, want 3s", result.LongestResume)
	}
}
