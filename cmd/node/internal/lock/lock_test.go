//go:build unix

package lock_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/lock"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestLockEndsWithTheStatusOfItsCommand(t *testing.T) {
	tier.Long(t)
	node := openLockNode(t)
	script := filepath.Join(t.TempDir(), "script")
	if err := os.WriteFile(script, []byte("#!/no/such/shell\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	plain := filepath.Join(t.TempDir(), "plain")
	if err := os.WriteFile(plain, []byte("true\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name    string
		command []string
		code    int
		stdout  string
		stderr  string
	}{
		{"success", []string{"echo", "done"}, 0, "done\n", ""},
		{"failure", []string{"sh", "-c", "echo half; exit 3"}, 3, "half\n", ""},
		{"a status of this program's own", []string{"sh", "-c", "exit 124"}, 124, "", ""},
		{"a signal", []string{"sh", "-c", "kill -TERM $$"}, 128 + 15, "", ""},
		{"a kill", []string{"sh", "-c", "kill -KILL $$"}, 128 + 9, "", ""},
		{"no such command", []string{"no-such-command"}, 127, "", `COMMAND not found: exec: "no-such-command"`},
		{"no such file", []string{script + "s"}, 127, "", "COMMAND not found: "},
		{"a file whose shell is not there", []string{script}, 127, "", "COMMAND not found: "},
		{"a file that is no program", []string{plain}, 126, "", "COMMAND cannot be run: "},
	} {
		t.Run(test.name, func(t *testing.T) {
			got := runLock(clitest.Context(t), node.url, append([]string{"--"}, test.command...)...)
			got.Check(t, test.code, test.stdout, test.stderr)
			if test.stderr == "" && got.Stderr != "" {
				t.Errorf("stderr %q", got.Stderr)
			}
			node.checkFree(t)
		})
	}
}

func TestLockLeavesFlagsBehindTheDashesToTheCommand(t *testing.T) {
	node := openLockNode(t)
	got := runLock(clitest.Context(t), node.url, "--ttl", "5s", "--", "sh", "-c", `printf '%s,' "$@"`, "sh", "--ttl", "1h", "--", "-h")
	got.Check(t, cli.ExitOK, "--ttl,1h,--,-h,", "")
}

func TestLockGivesItsInputAndOutputsToTheCommand(t *testing.T) {
	node := openLockNode(t)
	got := clitest.Run(clitest.Context(t), "typed", "lock", lockText, "--addr", node.url, "--", "sh", "-c", "cat; echo complaint >&2")
	if got.Code != cli.ExitOK || got.Stdout != "typed" || got.Stderr != "complaint\n" {
		t.Errorf("status %d, stdout %q, stderr %q", got.Code, got.Stdout, got.Stderr)
	}
}

// TestCommandWritesUnderItsLock writes with the current fencing token, and then with a stale one.
func TestCommandWritesUnderItsLock(t *testing.T) {
	node := openLockNode(t)
	file := filepath.Join(t.TempDir(), "environment")
	runLock(clitest.Context(t), node.url, "--", "sh", "-c",
		`printf '%s:%s' "$GSTATE_LOCK_PATH" "$GSTATE_LOCK_TOKEN" >'`+file+`'`).Check(t, cli.ExitOK, "", "")
	former, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	text, token, _ := strings.Cut(string(former), ":")
	if path, err := tree.ParsePath(text); err != nil || !path[:2].Equal(lockPath) || len(path) != 3 {
		t.Errorf("GSTATE_LOCK_PATH=%s", text)
	}
	if revision, err := strconv.ParseUint(token, 10, 64); err != nil || revision == 0 {
		t.Errorf("GSTATE_LOCK_TOKEN=%s", token)
	}
	t.Setenv(clitest.AsProgram, "1") // for the command, which is this program
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	got := runLock(clitest.Context(t), node.url, "--", "sh", "-c", program+` set report 1 --addr `+node.url+
		` --if-held "$GSTATE_LOCK_PATH:$GSTATE_LOCK_TOKEN" && `+program+` set report 2 --addr `+node.url+` --if-held `+string(former))
	if value, _ := node.Tree().Get(tree.Path{"report"}); got.Code != cli.ExitNotFound || value.Value().Int() != 1 {
		t.Errorf("status %d, report %v, stderr %q", got.Code, value.Value(), got.Stderr)
	}
}

func TestLockExcludesMutexesAndOtherLocks(t *testing.T) {
	tier.Long(t)
	node := openLockNode(t)
	file := filepath.Join(t.TempDir(), "counter")
	if err := os.WriteFile(file, []byte("0"), 0o600); err != nil {
		t.Fatal(err)
	}
	const rounds = 5
	var working sync.WaitGroup
	for range 2 {
		working.Go(func() {
			for range rounds {
				runLock(clitest.Context(t), node.url, "--", "sh", "-c", `n=$(cat '`+file+`'); echo $((n+1)) >'`+file+`'`).Check(t, cli.ExitOK, "", "")
			}
		})
		working.Go(func() {
			for range rounds {
				held := node.mutex(t)
				text, _ := os.ReadFile(file)
				n, _ := strconv.Atoi(strings.TrimSpace(string(text)))
				if err := os.WriteFile(file, fmt.Append(nil, n+1), 0o600); err != nil {
					t.Error(err)
				}
				unlock(t, held)
			}
		})
	}
	working.Wait()
	if text, err := os.ReadFile(file); err != nil || strings.TrimSpace(string(text)) != strconv.Itoa(4*rounds) {
		t.Errorf("the counter is %q after %d rounds, error %v", text, 4*rounds, err)
	}
	node.checkFree(t)
}

func TestLockIsFIFO(t *testing.T) {
	node := openLockNode(t)
	file := filepath.Join(t.TempDir(), "order")
	first := node.mutex(t)
	var waiting []<-chan clitest.Result
	for n := range 3 {
		waiting = append(waiting, goLock(clitest.Context(t), node.url, "--", "sh", "-c", fmt.Sprintf("echo %d $GSTATE_LOCK_TOKEN >>'%s'", n, file)))
		node.awaitQueueLength(t, n+2)
	}
	last := make(chan uint64)
	go func() {
		held := node.mutex(t)
		last <- held.Token()
		_ = held.Unlock(context.WithoutCancel(t.Context()))
	}()
	node.awaitQueueLength(t, 5)
	unlock(t, first)
	token := <-last
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	if len(lines) != len(waiting) {
		t.Fatalf("the commands have written %q", text)
	}
	for n, line := range lines {
		var who int
		var next uint64
		if _, err := fmt.Sscan(line, &who, &next); err != nil || who != n || next <= first.Token() || next >= token {
			t.Errorf("line %d is %q, tokens from %d to %d, error %v", n, line, first.Token(), token, err)
		}
	}
	for _, ended := range waiting {
		(<-ended).Check(t, cli.ExitOK, "", "")
	}
}

func TestLockWaitTimeout(t *testing.T) {
	for _, wait := range []string{"0", "50ms"} {
		t.Run(wait, func(t *testing.T) {
			node := openLockNode(t)
			held := node.mutex(t)
			runLock(clitest.Context(t), node.url, "--wait", wait, "--", "echo", "never").
				Check(t, lock.ExitNotAcquired, "", "node: lock locks.report: not acquired within --wait: held by "+held.Path()[2]+"; try again")
			if node.queueLength() != 1 {
				t.Errorf("%d stand in line, want the holder alone", node.queueLength())
			}
			unlock(t, held)
			runLock(clitest.Context(t), node.url, "--wait", wait, "--", "echo", "now").Check(t, cli.ExitOK, "now\n", "")
		})
	}
}

func TestLockWaitTimeoutNamesHolder(t *testing.T) {
	node := openLockNode(t)
	running := clitest.Start(t, "lock", lockText, "--addr", node.url, "--", "sh", "-c", "echo running; read x")
	running.Await(t, "running")
	host, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	runLock(clitest.Context(t), node.url, "--wait", "0", "--", "true").
		Check(t, lock.ExitNotAcquired, "", fmt.Sprintf("held by %s, process %d: sh;", host, running.Command.Process.Pid))
	running.Input.Close()
	if code := running.Wait(); code != 1 { // read fails at EOF
		t.Errorf("status %d, stderr %s", code, running.Stderr)
	}
}

func TestLockWithNonsenseIsAUsageError(t *testing.T) {
	for _, test := range []struct{ name, args, stderr string }{
		{"nothing", "", "lock needs PATH before -- COMMAND: PATH is missing; see: node lock --help"},
		{"no path", "-- true", "PATH is missing"},
		{"no command", "a", "lock needs -- COMMAND after PATH: COMMAND is missing"},
		{"no command behind the dashes", "a --", "COMMAND is missing"},
		{"no dashes", "a true", `lock needs -- before COMMAND: it is missing before "true"`},
		{"two paths", "a b -- true", `lock takes only PATH before --: unexpected argument "b"`},
		{"a path that is none", "a..b -- true", "PATH: path byte 2"},
		{"a path that is none", `a..b -- true`, "must be quoted"},
		{"a ttl that is too short", "a --ttl 900ms -- true", "--ttl 900ms: want 1s or more"},
		{"a wait before the beginning", "a --wait -1s -- true", "--wait -1s: want 0 or more"},
		{"a timeout that is too long", "a --timeout 1h -- true", "--timeout 1h0m0s: want 1ms to 1m0s"},
	} {
		t.Run(test.name, func(t *testing.T) {
			clitest.Run(t.Context(), "", append([]string{"lock"}, strings.Fields(test.args)...)...).Check(t, cli.ExitUsage, "", test.stderr)
		})
	}
	t.Run("the root itself", func(t *testing.T) {
		clitest.Run(t.Context(), "", "lock", "", "--", "true").Check(t, cli.ExitUsage, "", "PATH: the root of the tree cannot be a lock")
	})
}

func TestLockWithoutACluster(t *testing.T) {
	clitest.RealTime(t)
	runLock(clitest.Context(t), clitest.ClosedPortURL(t), "--", "echo", "never").Check(t, cli.ExitUnavailable, "", "lock locks.report: http://")
}
