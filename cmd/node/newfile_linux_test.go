package main

import (
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"example.com/gstate/cmd/node/internal/app"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

func TestOutputGoesThroughPipesAndDescriptors(t *testing.T) {
	node, fifo := openLockNode(t), filepath.Join(t.TempDir(), "fifo")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"backup", fifo, "--addr", node.url}, {"export", fifo, "--addr", node.url}, {"token", fifo}} {
		read := make(chan []byte)
		go func() {
			content, _ := os.ReadFile(fifo)
			read <- content
		}()
		clitest.MustRun(t, "", args...)
		if info, err := os.Stat(fifo); err != nil || info.Mode().IsRegular() {
			t.Fatalf("%s replaced the FIFO", args[0])
		}
		if len(<-read) == 0 {
			t.Errorf("%s wrote nothing", args[0])
		}
	}

	// Standard output gets the data and no summary.
	clitest.MustRun(t, clitest.MustRun(t, "", "backup", "/dev/stdout", "--addr", node.url), "verify", "-")
}

func TestImportAsksOnATerminal(t *testing.T) {
	node, file := openLockNode(t), filepath.Join(t.TempDir(), "state.json")
	if err := os.WriteFile(file, []byte(`{"new":1}`), 0o600); err != nil {
		t.Fatal(err)
	}
	importing := func(screen *terminal, flags ...string) int {
		return app.Run(clitest.Context(t), append([]string{"node", "import", file, "--addr", node.url}, flags...), screen.program, io.Discard, screen.program)
	}
	if code := importing(openTerminal(t)); code != cli.ExitOK {
		t.Errorf("into an empty cluster: status %d", code)
	}
	for _, c := range []struct {
		typed, flag string
		code, items int
	}{{"\n", "--yes=false", cli.ExitError, 2}, {"y\n", "--yes=false", cli.ExitOK, 1}, {"", "--yes", cli.ExitOK, 1}} {
		clitest.MustRun(t, "", "set", "precious", "1", "--addr", node.url)
		screen := openTerminal(t)
		screen.WriteString(c.typed)
		if code := importing(screen, c.flag); code != c.code || node.Tree().Len() != c.items {
			t.Fatalf("%+v: status %d, and the state is %v", c, code, node.Tree().Root().Value())
		}
		if c.typed != "" {
			screen.await(t, "- precious: 1")
		}
	}
}
