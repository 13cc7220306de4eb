package proc

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"example.com/gstate/internal/serve/heaplimit"
)

func TestThreadStacksShrinkOnlyUnderADataLimit(t *testing.T) {
	const child = "GSTATE_TEST_STACKS"
	if os.Getenv(child) != "" {
		ShrinkThreadStacks()
		var stack syscall.Rlimit
		err := syscall.Getrlimit(syscall.RLIMIT_STACK, &stack)
		fmt.Println("stack", stack.Cur>>20, err)
		return
	}
	limited := "stack 1 <nil>"
	if runtime.NumCgoCall() == 0 {
		limited = "stack 4 <nil>"
	}
	if heaplimit.DataLimit() < 1<<63 {
		t.Skip("this process has a data limit already")
	}
	// The limit is in KiB, and leaves room for the race detector's mappings.
	for limit, want := range map[string]string{"true": "stack 4 <nil>", "ulimit -d 1000000000000": limited} {
		cmd := exec.Command("sh", "-c", limit+` && ulimit -s 4096 && exec "$@"`, "sh", os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), child+"=1")
		if output, err := cmd.CombinedOutput(); err != nil || strings.Count(string(output), want) != 1 {
			t.Errorf("after %q: error %v, want %q once in:\n%s", limit, err, want, output)
		}
	}
}
