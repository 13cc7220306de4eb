package commands_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// limitedNode is a single node in a process whose RLIMIT_DATA is 300 MB.
type limitedNode struct {
	*clitest.Process
	url    string
	client *client.Client
}

func startLimitedNode(t *testing.T) *limitedNode {
	t.Helper()
	// The test binary may have the race detector, whose mappings exceed the limit.
	program := filepath.Join(t.TempDir(), "node")
	if output, err := exec.Command("go", "build", "-race=false", "-o", program, "example.com/gstate/cmd/node").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	arguments := append([]string{"-c", `ulimit -d 307200 && exec "$@"`, "sh", program}, clitest.SingleNode(t, t.TempDir())...)
	r := clitest.StartCommand(t, exec.CommandContext(t.Context(), "/bin/sh", arguments...))
	t.Cleanup(func() {
		if r.Wait(); t.Failed() {
			t.Logf("the node's log:\n%.4000s", r.Stderr)
		}
	})
	n := &limitedNode{Process: r, url: r.Await(t, clitest.ReadyLine)[0]}
	var err error
	if n.client, err = client.New(client.Config{Addresses: []string{n.url}, Timeout: time.Minute}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(n.client.Close)
	return n
}

func (n *limitedNode) run(t *testing.T, args ...string) string {
	t.Helper()
	got := clitest.Run(t.Context(), "", append(args, "--addr", n.url, "--timeout", "1m")...)
	if got.Code != 0 {
		t.Fatalf("%v: %+v", args, got)
	}
	return got.Stdout
}

// writeUsers writes 69,000 records of eight fields, which all contain word, and returns the revision.
func (n *limitedNode) writeUsers(t *testing.T, word string) (revision uint64) {
	t.Helper()
	for first := 0; first < 69_000; first += 1000 {
		records := make(map[string]map[string]string)
		for i := first; i < first+1000; i++ {
			record := make(map[string]string)
			for field := range 8 {
				record[fmt.Sprint("f", field)] = fmt.Sprintf("%s%05d", word, i)
			}
			records[fmt.Sprintf("u%05d", i)] = record
		}
		var err error
		if revision, err = n.client.Set(t.Context(), tree.Path{"users"}, records); err != nil {
			t.Fatal(err)
		}
	}
	return revision
}

// measure runs a command while another client writes, and logs the node's peak resident memory and that
// client's longest wait.
func (n *limitedNode) measure(t *testing.T, args ...string) string {
	t.Helper()
	process := fmt.Sprintf("/proc/%d/", n.Command.Process.Pid)
	_ = os.WriteFile(process+"clear_refs", []byte("5"), 0) // otherwise the peak is that since the start
	ctx, stop := context.WithCancel(t.Context())
	var writer sync.WaitGroup
	var longest time.Duration
	defer writer.Wait()
	defer stop()
	writer.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			began := time.Now()
			if _, err := n.client.Put(t.Context(), tree.Path{"other"}, i); err != nil {
				t.Errorf("a write during %v: %v", args, err)
				return
			}
			longest = max(longest, time.Since(began))
			time.Sleep(2 * time.Millisecond)
		}
	})
	began := time.Now()
	output := n.run(t, args...)
	took := time.Since(began)
	time.Sleep(time.Second) // the node records the history afterwards
	stop()
	writer.Wait()
	status, _ := os.ReadFile(process + "status")
	peak := 0
	if match := regexp.MustCompile(`VmHWM:\s*(\d+) kB`).FindSubmatch(status); match != nil {
		peak, _ = strconv.Atoi(string(match[1]))
	}
	t.Logf("%.40s: %v, peak %d MiB, longest other write %v", strings.Join(args, " "), took.Round(time.Millisecond), peak>>10, longest.Round(time.Millisecond))
	return output
}

func TestRevertOfEveryFieldOfAFullNodeStaysWithinItsMemory(t *testing.T) {
	clitest.RealTime(t)
	tier.Slow(t)
	n, backup := startLimitedNode(t), filepath.Join(t.TempDir(), "users.backup")
	target := strconv.FormatUint(n.writeUsers(t, "good"), 10)
	good := n.run(t, "get", "users")
	n.run(t, "backup", backup)
	n.writeUsers(t, "oops")
	wrong := n.run(t, "get", "users")
	expect := func(step, want string) {
		t.Helper()
		if n.run(t, "get", "users") != want {
			t.Fatalf("after %s, the users have other values", step)
		}
	}
	t.Log(regexp.MustCompile(`(?m)^memory.*`).FindString(n.run(t, "status")))
	n.measure(t, "revert", "users", "--rev", target, "--dry-run")
	expect("the dry run", wrong)
	var revision, differences uint64
	output := n.measure(t, "revert", "users", "--rev", target)
	if _, err := fmt.Sscanf(strings.ReplaceAll(output, ",", ""), "revision %d %d differences", &revision, &differences); err != nil || differences != 8*69_000 {
		t.Fatalf("the revert printed %q", output)
	}
	expect("the revert", good)
	n.measure(t, "revert", "users", "--rev", strconv.FormatUint(revision-1, 10))
	expect("the revert of the revert", wrong)
	n.measure(t, "restore", backup)
	expect("the restore", good)
	n.run(t, "remove", "users")
	n.measure(t, "revert", "users", "--rev", target)
	expect("the revert of a removal", good)
}
