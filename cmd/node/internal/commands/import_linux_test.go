package commands_test

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"example.com/gstate/cmd/node/internal/app"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

func TestImportAsksOnATerminal(t *testing.T) {
	node, file := clitest.OpenNode(t), filepath.Join(t.TempDir(), "state.json")
	if err := os.WriteFile(file, []byte(`{"new":1}`), 0o600); err != nil {
		t.Fatal(err)
	}
	importing := func(screen *clitest.Terminal, flags ...string) int {
		return app.Run(clitest.Context(t), append([]string{"node", "import", file, "--addr", node.URL}, flags...), screen.Program, io.Discard, screen.Program)
	}
	if code := importing(clitest.OpenTerminal(t)); code != cli.ExitOK {
		t.Errorf("into an empty cluster: status %d", code)
	}
	for _, c := range []struct {
		typed, flag string
		code, items int
	}{{"\n", "--yes=false", cli.ExitError, 2}, {"y\n", "--yes=false", cli.ExitOK, 1}, {"", "--yes", cli.ExitOK, 1}} {
		clitest.MustRun(t, "", "set", "precious", "1", "--addr", node.URL)
		screen := clitest.OpenTerminal(t)
		screen.WriteString(c.typed)
		if code := importing(screen, c.flag); code != c.code || node.Tree().Len() != c.items {
			t.Fatalf("%+v: status %d, and the state is %v", c, code, node.Tree().Root().Value())
		}
		if c.typed != "" {
			screen.Await(t, "- precious: 1")
		}
	}
}
