package commands_test

import (
	"testing"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/tree"
)

func TestImportDeletesAQueueThatPutRefusesToOverwrite(t *testing.T) {
	node := clitest.OpenNode(t)
	t.Setenv("GSTATE_ADDR", node.URL)
	queue, err := recipe.NewQueue(node.Node, tree.Path{"app", "mail"}, recipe.QueueConfig{})
	if err == nil {
		_, err = queue.Put(clitest.Context(t), "task")
	}
	if err != nil {
		t.Fatal(err)
	}
	clitest.Run(t.Context(), "", "put", "app", `{"n":1}`).Check(t, cli.ExitWrongKind, "", "a queue with tasks")
	clitest.Run(t.Context(), `{"n":1}`, "import", "-", "--prefix", "app").Check(t, cli.ExitOK, "revision 2, 2 items\n", "")
}
