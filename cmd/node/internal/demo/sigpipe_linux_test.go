package demo_test

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/internal/testkit/tier"
)

// The nodes that the web UI restarts would inherit an ignored signal.
func TestKeptDemoSurvivesSIGPIPEWithoutIgnoringIt(t *testing.T) {
	tier.Long(t)
	demo := clitest.Start(t, "demo", "--for", "3s", "--keep", "--data", t.TempDir())
	url := demo.Await(t, `(http://\S+) in a browser`)[0]
	demo.Command.Process.Signal(syscall.SIGPIPE)

	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", demo.Command.Process.Pid))
	if err != nil {
		t.Fatal(err)
	}
	_, mask, _ := strings.Cut(string(status), "SigIgn:")
	var ignored uint64
	if _, err := fmt.Sscanf(mask, "%x", &ignored); err != nil || ignored&(1<<(syscall.SIGPIPE-1)) != 0 {
		t.Errorf("the mask of ignored signals is %#x, error %v", ignored, err)
	}
	response, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	demo.Command.Process.Signal(os.Interrupt)
	if code := demo.Wait(); code != cli.ExitOK {
		t.Errorf("exit status %d, stderr %q", code, demo.Stderr)
	}
}
