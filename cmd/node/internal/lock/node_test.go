package lock_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/tree"
)

// lockPath is the lock that the tests use, and lockText is its string form.
var lockPath = tree.Path{"locks", "report"}

const lockText = "locks.report"

// lockNode is an in-process one-node cluster.
type lockNode struct {
	*cluster.Node
	handler http.Handler
	// url is the address of its HTTP server.
	url string
}

// openLockNode opens a node that is closed at the end of the test.
func openLockNode(t *testing.T, changes ...func(*cluster.Config)) *lockNode {
	t.Helper()
	node := clitest.OpenNode(t, changes...)
	n := &lockNode{Node: node.Node, handler: node.Handler}
	n.url = n.front(t, func(w http.ResponseWriter, r *http.Request) { n.handler.ServeHTTP(w, r) }).URL
	return n
}

// front is an HTTP server in front of a node, which a test can shut down.
type front struct {
	*httptest.Server
	gone atomic.Bool
}

// front starts a server whose handler decides whether requests reach the node.
func (n *lockNode) front(t *testing.T, serve http.HandlerFunc) *front {
	t.Helper()
	f := &front{}
	f.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f.gone.Load() {
			clitest.HangUp(w, r)
			return
		}
		if !clitest.RejectsProbe(w, clitest.BodyOf(r)) {
			serve(w, r)
		}
	}))
	t.Cleanup(f.shutdown)
	return f
}

// shutdown aborts all requests and closes the server. It also drops requests that arrive in between,
// because Close would wait for them.
func (f *front) shutdown() {
	f.gone.Store(true)
	f.CloseClientConnections()
	f.Close()
}

// dropResponse executes a request, and then drops the connection without responding.
func (n *lockNode) dropResponse(w http.ResponseWriter, r *http.Request) {
	n.handler.ServeHTTP(httptest.NewRecorder(), r)
	clitest.HangUp(w, r)
}

// queueLength returns the length of the queue.
func (n *lockNode) queueLength() int {
	item, _ := n.Tree().Get(lockPath)
	return item.Len()
}

// awaitQueueLength waits until the queue has want entries.
func (n *lockNode) awaitQueueLength(t *testing.T, want int) {
	t.Helper()
	for _, err := range n.Watch(clitest.Context(t), tree.Subtree(lockPath)) {
		if err != nil {
			t.Fatalf("the queue has %d entries, want %d: %v", n.queueLength(), want, err)
		}
		if n.queueLength() == want {
			return
		}
	}
}

// last returns the path of the newest queue entry.
func (n *lockNode) last() tree.Path {
	item, _ := n.Tree().Get(lockPath)
	var last tree.Item
	for _, child := range item.Children() {
		if child.Created() > last.Created() {
			last = child
		}
	}
	return lockPath.Child(last.Key())
}

// mutex acquires the lock through recipe.Mutex.
func (n *lockNode) mutex(t *testing.T) *recipe.Held {
	t.Helper()
	mutex, err := recipe.NewMutex(n.Node, lockPath, 0)
	if err != nil {
		t.Fatal(err)
	}
	held, err := mutex.Lock(clitest.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	return held
}

func unlock(t *testing.T, held *recipe.Held) {
	t.Helper()
	if err := held.Unlock(clitest.Context(t)); err != nil {
		t.Fatal(err)
	}
}

// runLock runs the lock command in this process.
func runLock(ctx context.Context, addresses string, args ...string) clitest.Result {
	return clitest.Run(ctx, "", append([]string{"lock", lockText, "--addr", addresses}, args...)...)
}

// goLock runs the lock command in a goroutine.
func goLock(ctx context.Context, addresses string, args ...string) <-chan clitest.Result {
	ended := make(chan clitest.Result, 1)
	go func() { ended <- runLock(ctx, addresses, args...) }()
	return ended
}

// checkFree checks that the lock has no holder and no waiters.
func (n *lockNode) checkFree(t *testing.T) {
	t.Helper()
	if left := n.queueLength(); left != 0 {
		t.Errorf("%d items are left at the lock", left)
	}
}
