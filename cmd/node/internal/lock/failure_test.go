//go:build unix

package lock_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/lock"
	"example.com/gstate/internal/testkit/tier"
)

// isInsert and the two functions below classify the writes of lock.
func isInsert(r *http.Request) bool {
	return r.Method == http.MethodPost && strings.HasPrefix(r.URL.Path, "/v1/state/") || r.URL.Path == "/v1/lock/acquire"
}

func isRemoval(r *http.Request) bool {
	return strings.Contains(clitest.BodyOf(r), `"remove"`) || r.URL.Path == "/v1/lock/release"
}

func isRefresh(r *http.Request) bool {
	return strings.Contains(clitest.BodyOf(r), `"expire"`) || r.URL.Path == "/v1/lock/refresh"
}

// refuse responds with an API error code.
func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	io.WriteString(w, `{"status":`+strconv.Itoa(status)+`,"code":"`+code+`","detail":"`+code+` on purpose","write":"2048-17"}`)
}

// arrives waits for a notification from a test server.
func arrives(t *testing.T, arrived <-chan struct{}) {
	t.Helper()
	select {
	case <-arrived:
	case <-clitest.Context(t).Done():
		t.Fatal("a call did not come")
	}
}

func TestWritesOfUnknownOutcomeAreResolved(t *testing.T) {
	t.Parallel()
	type spoil func(n *lockNode, w http.ResponseWriter, r *http.Request)
	lost := func(n *lockNode, w http.ResponseWriter, r *http.Request) { n.dropResponse(w, r) }
	unmade := func(_ *lockNode, w http.ResponseWriter, r *http.Request) { clitest.HangUp(w, r) }
	unknown := func(_ *lockNode, w http.ResponseWriter, r *http.Request) { refuse(w, 504, "outcome_unknown") }
	made := func(n *lockNode, w http.ResponseWriter, r *http.Request) {
		n.handler.ServeHTTP(httptest.NewRecorder(), r)
		refuse(w, 504, "outcome_unknown")
	}
	for _, test := range []struct {
		name  string
		which func(*http.Request) bool
		spoil spoil
	}{
		{"an insert that was made, and its answer lost", isInsert, lost},
		{"an insert that did not arrive", isInsert, unmade},
		{"an insert that the node does not know the outcome of", isInsert, unknown},
		{"an insert that was made, and the node does not know", isInsert, made},
		{"a removal that was made, and its answer lost", isRemoval, lost},
		{"a removal that did not arrive", isRemoval, unmade},
		{"a removal that the node does not know the outcome of", isRemoval, unknown},
		{"a removal that was made, and the node does not know", isRemoval, made},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			node := openLockNode(t)
			var spoilt atomic.Int64
			server := node.front(t, func(w http.ResponseWriter, r *http.Request) {
				if test.which(r) && spoilt.Add(1) == 1 {
					test.spoil(node, w, r)
					return
				}
				node.handler.ServeHTTP(w, r)
			})
			got := runLock(clitest.Context(t), server.URL, "--", "sh", "-c", `echo "$GSTATE_LOCK_TOKEN"`)
			if got.Code != cli.ExitOK || got.Stderr != "" || strings.Count(got.Stdout, "\n") != 1 {
				t.Errorf("status %d, stdout %q, stderr %q", got.Code, got.Stdout, got.Stderr)
			}
			if spoilt.Load() == 0 {
				t.Error("nothing was spoilt")
			}
			node.checkFree(t)
		})
	}
}

// The removal is retried on another node, which finds the entry already gone.
func TestSlowReleaseIsNotALostLock(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	node := openLockNode(t)
	first := node.front(t, func(w http.ResponseWriter, r *http.Request) {
		removal := isRemoval(r)
		node.handler.ServeHTTP(w, r)
		if removal {
			clitest.Hang(r)
		}
	})
	runLock(clitest.Context(t), first.URL+","+node.url, "--", "echo", "mine").Check(t, cli.ExitOK, "mine\n", "")
	node.checkFree(t)
}

func TestInsertThatNobodyAnswersLeavesNothing(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	node := openLockNode(t)
	server := node.front(t, func(w http.ResponseWriter, r *http.Request) {
		if isInsert(r) {
			node.dropResponse(w, r)
			return
		}
		node.handler.ServeHTTP(w, r)
	})
	// Every retry finds that the entry exists, and the response to the list request is lost too.
	lists := node.front(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			clitest.HangUp(w, r)
			return
		}
		server.Config.Handler.ServeHTTP(w, r)
	})
	runLock(clitest.Context(t), lists.URL, "--timeout", "500ms", "--", "echo", "never").Check(t, cli.ExitUnavailable, "", "lock locks.report: ")
	node.checkFree(t)
}

func TestInterruptedInsertLeavesNothing(t *testing.T) {
	node := openLockNode(t)
	made := make(chan struct{})
	server := node.front(t, func(w http.ResponseWriter, r *http.Request) {
		node.handler.ServeHTTP(w, r)
		if isInsert(r) {
			close(made)
			clitest.Hang(r)
		}
	})
	ctx, cancel := clitest.ContextEndingAfter(t, made)
	defer cancel()
	runLock(ctx, server.URL, "--", "echo", "never").Check(t, cli.ExitError, "", "interrupted while waiting")
	node.checkFree(t)
}

func TestInterruptedWaitingLeavesNothing(t *testing.T) {
	node := openLockNode(t)
	held := node.mutex(t)
	ctx, cancel := context.WithCancel(t.Context())
	waiting := goLock(ctx, node.url, "--", "echo", "never")
	node.awaitQueueLength(t, 2)
	cancel()
	(<-waiting).Check(t, cli.ExitError, "", "lock locks.report: interrupted while waiting: context canceled")
	if node.queueLength() != 1 {
		t.Errorf("%d stand in line, want the holder alone", node.queueLength())
	}
	unlock(t, held)
}

func TestWaiterRejoinsAfterLosingItsEntry(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	node := openLockNode(t)
	held := node.mutex(t)
	waiting := goLock(clitest.Context(t), node.url, "--ttl", "3s", "--", "echo", "mine")
	node.awaitQueueLength(t, 2)
	former := node.last()
	if _, err := node.Remove(clitest.Context(t), former); err != nil {
		t.Fatal(err)
	}
	node.awaitQueueLength(t, 2)
	if node.last().Equal(former) {
		t.Error("the place is the same")
	}
	unlock(t, held)
	(<-waiting).Check(t, cli.ExitOK, "mine\n", "lost the queue entry, rejoining at the end of the queue: its queue entry is gone")
	node.checkFree(t)
}

// TestRemovedLockEndsItsCommand removes the holder's queue entry, as an operator might.
func TestRemovedLockEndsItsCommand(t *testing.T) {
	t.Parallel()
	node := openLockNode(t)
	// SIGKILL follows after 15% of the TTL, which must leave a busy machine time to run the trap.
	holding := clitest.Start(t, "lock", lockText, "--ttl", "10m", "--addr", node.url, "--",
		"sh", "-c", `trap 'echo terminated; exit 0' TERM; echo running; while :; do sleep 0.05; done`)
	holding.Await(t, "running")
	if _, err := node.Remove(clitest.Context(t), node.last()); err != nil {
		t.Fatal(err)
	}
	holding.Await(t, "terminated")
	if code := holding.Wait(); code != lock.ExitLockLost || !strings.Contains(holding.Stderr.String(),
		"lock locks.report was lost while COMMAND ran: its queue entry is gone") {
		t.Errorf("status %d, stderr %s", code, holding.Stderr)
	}
}

func TestReleaseDetectsRemovedEntry(t *testing.T) {
	node := openLockNode(t)
	holding := clitest.Start(t, "lock", lockText, "--addr", node.url, "--", "sh", "-c", "echo running; read x; exit 0")
	holding.Await(t, "running")
	if _, err := node.Remove(clitest.Context(t), node.last()); err != nil {
		t.Fatal(err)
	}
	io.WriteString(holding.Input, "\n")
	if code := holding.Wait(); code != lock.ExitLockLost || !strings.Contains(holding.Stderr.String(), "its queue entry is gone") {
		t.Errorf("status %d, stderr %s", code, holding.Stderr)
	}
}

func TestHolderFailsOver(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	node := openLockNode(t)
	first := node.front(t, node.handler.ServeHTTP)
	refreshed := make(chan struct{}, 8)
	second := node.front(t, func(w http.ResponseWriter, r *http.Request) {
		refresh := isRefresh(r)
		node.handler.ServeHTTP(w, r)
		if refresh {
			refreshed <- struct{}{}
		}
	})
	holding := clitest.Start(t, "lock", lockText, "--ttl", "3s", "--addr", first.URL+","+second.URL, "--",
		"sh", "-c", "echo running; read x; echo ended")
	holding.Await(t, "running")
	first.shutdown()
	for range recipe.RefreshesPerTTL + 1 { // longer than the initial lease
		arrives(t, refreshed)
	}
	io.WriteString(holding.Input, "\n")
	holding.Await(t, "ended")
	if code := holding.Wait(); code != cli.ExitOK || holding.Stderr.String() != "" {
		t.Errorf("status %d, stderr %s", code, holding.Stderr)
	}
	node.checkFree(t)
}

// A lock makes many calls, and must not wait for an unresponsive node in each.
func TestLockTriesUnresponsiveNodeOnce(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	node := openLockNode(t)
	held := node.mutex(t)
	silent := clitest.Script(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	waiting := goLock(clitest.Context(t), silent.URL+","+node.url, "--", "echo", "mine")
	node.awaitQueueLength(t, 2)
	unlock(t, held)
	(<-waiting).Check(t, cli.ExitOK, "mine\n", "")
	if asked := silent.Only(t); asked.Method != http.MethodPost {
		t.Errorf("the silent node was asked %+v", asked)
	}
}

func TestWaiterFailsOver(t *testing.T) {
	node := openLockNode(t)
	held := node.mutex(t)
	watched, again := make(chan struct{}, 8), make(chan struct{}, 8)
	watching := func(arrived chan<- struct{}) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/v1/lock/acquire" && node.queueLength() == 2 {
				arrived <- struct{}{}
			}
			node.handler.ServeHTTP(w, r)
		}
	}
	first, second := node.front(t, watching(watched)), node.front(t, watching(again))
	waiting := goLock(clitest.Context(t), first.URL+","+second.URL, "--", "echo", "mine")
	arrives(t, watched)
	first.shutdown()
	arrives(t, again)
	unlock(t, held)
	(<-waiting).Check(t, cli.ExitOK, "mine\n", "")
	node.checkFree(t)
}

func TestLockWithALeafInItsPlace(t *testing.T) {
	node := openLockNode(t)
	if _, err := node.Insert(clitest.Context(t), lockPath, 5); err != nil {
		t.Fatal(err)
	}
	runLock(clitest.Context(t), node.url, "--", "echo", "mine").Check(t, cli.ExitWrongKind, "", "lock locks.report: ")
	if leaf, _ := node.Tree().Get(lockPath); leaf.Value().Int() != 5 {
		t.Errorf("the leaf has become %v", leaf.Value())
	}
}
