package commands_test

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"example.com/gstate/cmd/node/internal/clitest"
)

func TestOutputGoesThroughPipesAndDescriptors(t *testing.T) {
	node, fifo := clitest.OpenNode(t), filepath.Join(t.TempDir(), "fifo")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"backup", fifo, "--addr", node.URL}, {"export", fifo, "--addr", node.URL}, {"token", fifo}} {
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
	clitest.MustRun(t, clitest.MustRun(t, "", "backup", "/dev/stdout", "--addr", node.URL), "verify", "-")
}
