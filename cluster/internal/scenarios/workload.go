package scenarios

import (
	"context"
	"encoding/json"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// AwaitIdle waits until an idle cluster has made its last checkpoint.
func AwaitIdle() {
	time.Sleep(time.Minute)
	synctest.Wait()
}

// KeepWriting writes through node ten times per second, until the returned function is called.
func KeepWriting(t *testing.T, node *cluster.Node) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	writing.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			_, _ = node.Apply(ctx, cluster.Add(tree.Path{"load"}, 1)) // the callers check the effects
		}
	})
	return func() { cancel(); writing.Wait() }
}

// Meanwhile makes a write through another node after the reads of a transaction's first attempt,
// and counts the attempts.
type Meanwhile struct {
	Runs  int
	Write func()
}

// Happens counts an attempt, and makes the write during the first.
func (m *Meanwhile) Happens() {
	if m.Runs++; m.Runs == 1 {
		m.Write()
	}
}

// StoreSetting overwrites the item "setting" with a JSON value, as an operator would.
func StoreSetting(t *testing.T, node *cluster.Node, text string) {
	t.Helper()
	if _, err := node.Put(t.Context(), tree.Path{"setting"}, json.RawMessage(text)); err != nil {
		t.Fatal(err)
	}
}
