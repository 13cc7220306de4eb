//go:build unix

package lock_test

import (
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
