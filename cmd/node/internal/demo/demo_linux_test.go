package demo_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/internal/testkit/tier"
)

func TestDemoPassesIfItsNodesPauseAtTheStart(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	demo := clitest.StartFor(t, 2*time.Minute, "demo", "--for", "3s", "--data", t.TempDir())
	demo.Await(t, `node c: http`)
	nodes := children(t, demo.Command.Process.Pid)
	if len(nodes) != 3 {
		t.Fatalf("the demo has the children %v", nodes)
	}
	signal := func(signal syscall.Signal) {
		for _, pid := range nodes {
			if err := syscall.Kill(pid, signal); err != nil {
				t.Error(err)
			}
		}
	}
	signal(syscall.SIGSTOP)
	time.Sleep(6 * time.Second)
	signal(syscall.SIGCONT)
	demo.Await(t, `All checks passed`)
	if code := demo.Wait(); code != cli.ExitOK {
		t.Errorf("exit status %d, stderr %q", code, demo.Stderr)
	}
}

// children returns the processes that parent has started.
func children(t *testing.T, parent int) (pids []int) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		pid, notProcess := strconv.Atoi(entry.Name())
		status, _ := os.ReadFile(filepath.Join("/proc", entry.Name(), "status")) // fails if the process has exited
		if notProcess == nil && strings.Contains(string(status), fmt.Sprintf("\nPPid:\t%d\n", parent)) {
			pids = append(pids, pid)
		}
	}
	return pids
}
