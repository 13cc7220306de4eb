//go:build unix

package lock_test

import (
	"net/http"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

func TestLockLeavesNothingBehind(t *testing.T) {
	node := openLockNode(t)
	runLock(clitest.Context(t), node.url, "--", "true").Check(t, cli.ExitOK, "", "")
	if state := node.Tree().Root(); state.Len() != 0 {
		t.Errorf("the state is %v", state.Value())
	}
}

func TestLockWorksAgainstTheFirstRelease(t *testing.T) {
	node := openEarlierLockNode(t)
	old := node.front(t, func(w http.ResponseWriter, r *http.Request) {
		if !clitest.RejectsParameter(w, r, "delete-empty-parent") && !clitest.RejectsParameter(w, r, "require-leader") {
			node.handler.ServeHTTP(w, r)
		}
	})
	held := node.mutex(t)
	waiting := goLock(clitest.Context(t), old.URL, "--", "echo", "mine")
	node.awaitQueueLength(t, 2)
	unlock(t, held)
	(<-waiting).Check(t, cli.ExitOK, "mine\n", "")
	node.checkFree(t)
}
