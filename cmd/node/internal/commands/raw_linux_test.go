package commands_test

import (
	"fmt"
	"io"
	"testing"

	"example.com/gstate/cmd/node/internal/app"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

func TestRawOutputToATerminalIsStillEscaped(t *testing.T) {
	url, terminal := clitest.ServeStaticTree(t, `{"file": "a\u009bb"}`), clitest.OpenTerminal(t)
	args := []string{"node", "get", "file", "--raw", "--addr", url}
	if code := app.Run(t.Context(), args, nil, terminal.Program, io.Discard); code != cli.ExitOK {
		t.Fatalf("status %d", code)
	}
	fmt.Fprintln(terminal.Program)
	terminal.Program.Close()
	terminal.Await(t, `a\u009bb`)
}
