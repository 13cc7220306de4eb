package main

import (
	"net/http"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
)

func TestLockLeavesNothingBehind(t *testing.T) {
	node := openLockNode(t)
	runLock(testContext(t), node.url, "--", "true").check(t, cli.ExitOK, "", "")
	if state := node.Tree().Root(); state.Len() != 0 {
		t.Errorf("the state is %v", state.Value())
	}
}

func TestLockWorksAgainstTheFirstRelease(t *testing.T) {
	node := openEarlierLockNode(t)
	old := node.front(t, func(w http.ResponseWriter, r *http.Request) {
		if !rejectsParameter(w, r, "delete-empty-parent") && !rejectsParameter(w, r, "require-leader") {
			node.handler.ServeHTTP(w, r)
		}
	})
	held := node.mutex(t)
	waiting := goLock(testContext(t), old.URL, "--", "echo", "mine")
	node.awaitQueueLength(t, 2)
	unlock(t, held)
	(<-waiting).check(t, cli.ExitOK, "mine\n", "")
	node.checkFree(t)
}
