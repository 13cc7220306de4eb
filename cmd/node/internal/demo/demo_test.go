package demo_test

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/internal/testkit/tier"
)

func TestDemoPassesWithRealProcesses(t *testing.T) {
	tier.Long(t)
	clitest.RealTime(t)
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "demo")
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	var stdout, stderr strings.Builder
	demo := exec.CommandContext(t.Context(), program, "demo", "--for", "3s", "--data", dir)
	demo.Args[0] = "node"
	demo.Env = append(os.Environ(), clitest.AsProgram+"=1", "GSTATE_LOG_LEVEL=nonsense that must not reach the members")
	demo.Stdout, demo.Stderr = &stdout, &stderr
	if err := demo.Run(); demo.ProcessState == nil {
		t.Fatal(err)
	}
	got := clitest.Result{Code: demo.ProcessState.ExitCode(), Stdout: stdout.String(), Stderr: stderr.String()}
	if got.Code != cli.ExitOK || got.Stderr != "" {
		t.Fatalf("exit status %d, stderr %q, stdout:\n%s", got.Code, got.Stderr, got.Stdout)
	}
	for _, part := range []string{
		"[ ok ] the cluster was ready after ",
		"[ ok ] node c saw all 8 items, in order",
		"[ ok ] 5) The update is ordered after the removal, so it is rejected: update users.anna: item not found (revision 10).",
		"[ ok ] 6) No node's tree has changed",
		"which selects the keys of all",
		"A digest is a hash of the whole tree",
		"is killed (SIGKILL)",
		"[ ok ] writes continued without ",
		"is restarted. After ",
		"[ ok ] a has every acknowledged write, no rejected write, and nothing unexpected",
		"[ ok ] all nodes have the same tree: equal digests at the same revision",
		"All checks passed: no acknowledged write was lost, no rejected write was applied, and the nodes agree. " +
			"To keep the cluster running and try it yourself: node demo --keep",
	} {
		if !strings.Contains(collapseSpaces(got.Stdout), part) {
			t.Errorf("nothing was said of %q in:\n%s", part, got.Stdout)
		}
	}
	for _, name := range []string{"a", "a.log", "b", "b.log", "c", "c.log"} {
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			t.Errorf("the demo's directory lacks %s: %v", name, err)
		}
	}
	again := clitest.Run(t.Context(), "", "demo", "--data", dir)
	again.Check(t, cli.ExitError, "", dir+" is not empty; set --data to a new or empty directory")
}

// startDemo starts the demo as a process with dir as its temporary directory, and waits for its
// cluster to bootstrap. It returns one stream per node, which ends when that node exits.
func startDemo(t *testing.T, dir string) (demo *clitest.Process, streams []io.Reader) {
	t.Helper()
	t.Setenv("TMPDIR", dir)
	t.Setenv("TMP", dir) // for Windows
	demo = clitest.Start(t, "demo")
	var members []string
	for range 3 {
		members = append(members, demo.Await(t, `node .: (http://.*)$`)[0])
	}
	demo.Await(t, `the cluster was ready`)
	for _, url := range members {
		streams = append(streams, clitest.OpenStream(t, url))
	}
	return demo, streams
}

// checkGone checks that the processes behind the streams exit and, if inOrder is set, that they
// close the streams cleanly.
func checkGone(t *testing.T, streams []io.Reader, inOrder bool) {
	t.Helper()
	for n, stream := range streams {
		_, err := io.Copy(io.Discard, stream)
		if errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("member %d is still there", n)
		} else if inOrder && err != nil {
			t.Errorf("member %d did not end in order: %v", n, err)
		}
	}
}

func TestKilledDemoLeavesNoProcessBehind(t *testing.T) {
	tier.Long(t)
	demo, streams := startDemo(t, t.TempDir())
	demo.Command.Process.Kill()
	checkGone(t, streams, false)
	demo.Wait()
}

func TestDemoThatFailsNamesItsLogs(t *testing.T) {
	clitest.RealTime(t)
	t.Setenv(clitest.AsProgram, "broken") // inherited by the nodes
	dir := filepath.Join(t.TempDir(), "demo")
	got := clitest.Run(t.Context(), "", "demo", "--data", dir)
	if got.Code != cli.ExitError || !strings.Contains(got.Stderr, "the demo could not finish: node a: the process exited; see the logs in "+dir) {
		t.Errorf("exit status %d, stderr %q", got.Code, got.Stderr)
	}
	log, err := os.ReadFile(filepath.Join(dir, "a.log"))
	if err != nil || !strings.Contains(string(log), "broken on purpose") {
		t.Errorf("log of member a: %q, error %v", log, err)
	}
}

// collapseSpaces collapses whitespace, which undoes line wrapping.
func collapseSpaces(text string) string { return strings.Join(strings.Fields(text), " ") }
