//go:build unix

package lock_test

import (
	"strconv"
	"strings"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/internal/testkit/tier"
)

// threeMembers starts three nodes as processes. It returns them and their URLs by ID, and the
// leader's ID.
func threeMembers(t *testing.T) (members map[string]*clitest.Process, urls map[string]string, leader string) {
	t.Helper()
	addresses, err := proc.FreeAddresses(3)
	if err != nil {
		t.Fatal(err)
	}
	members, urls = map[string]*clitest.Process{}, map[string]string{}
	for _, id := range []string{"a", "b", "c"} {
		members[id] = clitest.Start(t, "run", "--id", id, "--data", t.TempDir(), "--http", "127.0.0.1:0",
			"--peers", "a="+addresses[0]+",b="+addresses[1]+",c="+addresses[2], "--heartbeat", "500ms", "--election", "500ms")
	}
	for id, member := range members {
		ready := member.Await(t, `^member . is ready: (http://127\.0\.0\.1:\d+) .* leader (\w),`)
		urls[id], leader = ready[0], ready[1]
	}
	return members, urls, leader
}

// TestLockOutlivesTheLeader kills the leader while a holder and a waiter are connected to it.
func TestLockOutlivesTheLeader(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	members, urls, leader := threeMembers(t)
	addresses := urls[leader]
	for id, url := range urls {
		if id != leader {
			addresses += "," + url
		}
	}
	first := clitest.Start(t, "lock", lockText, "--addr", addresses, "--", "sh", "-c", "echo running $GSTATE_LOCK_TOKEN; read x; echo ended")
	former := first.Await(t, `running (\d+)`)[0]
	second := clitest.Start(t, "lock", lockText, "--addr", addresses, "--", "sh", "-c", "echo running $GSTATE_LOCK_TOKEN")
	awaitQueueLength(t, addresses, 2)
	members[leader].Command.Process.Kill()
	members[leader].Wait()
	first.Input.Close()
	first.Await(t, "ended")
	if token := second.Await(t, `running (\d+)`)[0]; revisionOf(t, token) <= revisionOf(t, former) {
		t.Errorf("the tokens are %s and %s", former, token)
	}
	for _, lock := range []*clitest.Process{first, second} {
		if code := lock.Wait(); code != cli.ExitOK || lock.Stderr.String() != "" {
			t.Errorf("status %d, stderr %s", code, lock.Stderr)
		}
	}
}

func revisionOf(t *testing.T, text string) uint64 {
	t.Helper()
	revision, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return revision
}

// awaitQueueLength waits until the queue has want entries.
func awaitQueueLength(t *testing.T, addresses string, want int) {
	t.Helper()
	watching := clitest.Start(t, "watch", "--query", `{"locks":{"report":{"_":"$key"}}}`, "--addr", addresses)
	watching.Await(t, `\[`+strings.Repeat(`"\w+",?`, want)+`\]`)
	watching.Command.Process.Kill()
	watching.Wait()
}
