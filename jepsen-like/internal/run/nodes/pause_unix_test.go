//go:build unix

package nodes_test

import (
	"errors"
	"os"
	"os/exec"
	"testing"
	"time"

	"example.com/gstate/jepsen-like/internal/run/nodes"
)

func TestPausedNodeRespondsAfterResume(t *testing.T) {
	cluster, _, fakes := running(t, 1)
	for range 2 {
		must(t, cluster.Pause("a"))
	}
	answersWhenResumed(t, cluster, fakes["a"])
}

func TestFreezeLeavesNoCgroup(t *testing.T) {
	// Probe independently of Freeze, so that a broken Freeze does not look like a missing freezer.
	const probe = `root=$(findmnt -fnt cgroup2 -o TARGET) && group=$root$(sed -n 's/^0:://p' /proc/self/cgroup)/probe-$$ &&
		mkdir "$group" && trap 'rmdir "$group"' EXIT && echo 0 >"$group/cgroup.freeze" && sh -c 'echo $$ >"$0/cgroup.procs"' "$group"`
	if err := exec.Command("sh", "-c", probe).Run(); err != nil {
		t.Skip("NOT RUN: this machine has no freezer that may be used: ", err)
	}
	cluster, _, fakes := running(t, 1)
	if !cluster.Freeze("a") {
		t.Fatal("it was not frozen")
	}
	answersWhenResumed(t, cluster, fakes["a"])
	if !cluster.Freeze("a") || cluster.Running("a") { // the group has the same name again
		t.Error("it was not frozen a second time")
	}
	must(t, cluster.Kill("a"))
	fakes["a"].awaitEnd()
}

func answersWhenResumed(t *testing.T, cluster *nodes.Cluster, a *fakeNode) {
	t.Helper()
	a.send("ping")
	// Showing that nothing happens needs a real wait.
	must(t, a.connection.SetReadDeadline(time.Now().Add(100*time.Millisecond)))
	if n, err := a.connection.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("a paused node answers: %d bytes, %v", n, err)
	}
	must(t, a.connection.SetReadDeadline(time.Time{}))
	for range 2 {
		must(t, cluster.Resume("a"))
	}
	a.awaitPong()
}

func TestPausedNodeCanBeKilledAndStarted(t *testing.T) {
	cluster, h, fakes := running(t, 1)
	must(t, cluster.Pause("a"))
	must(t, cluster.Kill("a"))
	fakes["a"].awaitEnd()
	must(t, cluster.Pause("a"))
	must(t, cluster.Resume("a"))
	must(t, cluster.Start("a"))
	again := h.next(t)
	again.send("ping")
	again.awaitPong()
}

func TestCloseKillsAllNodes(t *testing.T) {
	cluster, _, fakes := running(t, 3)
	must(t, cluster.Pause("c"))
	must(t, cluster.Close())
	for _, g := range fakes {
		g.awaitEnd()
	}
	must(t, cluster.Close())
	if err := cluster.Start("a"); !errors.Is(err, nodes.ErrClosed) {
		t.Errorf("start after close: %v, want %v", err, nodes.ErrClosed)
	}
	if crashes := cluster.Crashes(); len(crashes) > 0 {
		t.Errorf("Close counts as a crash: %v", crashes)
	}
}

// The successor may start at an older revision, so the two processes' responses must not be
// confused.
func TestStartsIsZeroWhileProcessesOverlap(t *testing.T) {
	cluster, _, _ := running(t, 1)
	must(t, cluster.Pause("a")) // keeps the predecessor from exiting
	must(t, cluster.Succeed("a"))
	both := cluster.Starts("a")
	must(t, cluster.Kill("a"))
	if after := cluster.Starts("a"); both != 0 || after != 2 {
		t.Errorf("Starts is %d beside the predecessor, and %d after it", both, after)
	}
}
