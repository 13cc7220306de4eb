package nodes_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"example.com/gstate/jepsen-like/internal/run/nodes"
)

// running returns a cluster of nodes that have connected, by id.
func running(t *testing.T, count int) (*nodes.Cluster, *testBed, map[string]*fakeNode) {
	t.Helper()
	return runningWith(t, nodes.Config{Count: count})
}

func runningWith(t *testing.T, config nodes.Config) (*nodes.Cluster, *testBed, map[string]*fakeNode) {
	t.Helper()
	h := newHouse(t)
	config.Dir = h.dir
	cluster, err := start(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cluster.Close(); err != nil {
			t.Error(err)
		}
	})
	fakes := map[string]*fakeNode{}
	for range config.Count {
		g := h.next(t)
		fakes[g.id] = g
	}
	return cluster, h, fakes
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantOnlyCrash makes a process exit, closes the cluster, and checks that this was its only crash.
func wantOnlyCrash(t *testing.T, cluster *nodes.Cluster, last *fakeNode, what string) {
	t.Helper()
	last.send("give up")
	last.awaitEnd()
	must(t, cluster.Close())
	if crashes := cluster.Crashes(); len(crashes) != 1 {
		t.Errorf("%s: crashes %v, want one", what, crashes)
	}
}

func TestKillAndStart(t *testing.T) {
	cluster, h, fakes := running(t, 3)
	must(t, cluster.Kill("b"))
	fakes["b"].awaitEnd()
	must(t, cluster.Kill("b"))
	must(t, cluster.Start("b"))
	if again := h.next(t); again.id != "b" {
		t.Errorf("node %s has started, want b", again.id)
	}
	for _, id := range []string{"a", "c"} {
		fakes[id].send("ping")
		fakes[id].awaitPong()
	}
	if crashes := cluster.Crashes(); len(crashes) > 0 {
		t.Errorf("a kill counts as a crash: %v", crashes)
	}
}

func TestStartIgnoresRunningNode(t *testing.T) {
	cluster, _, fakes := running(t, 1)
	must(t, cluster.Start("a"))
	fakes["a"].send("ping")
	fakes["a"].awaitPong()
	// This hangs if there is a second process, because the first is then lost.
	must(t, cluster.Close())
}

func TestUnexpectedExitIsCrash(t *testing.T) {
	cluster, h, fakes := running(t, 2)
	fakes["b"].send("crash")
	fakes["b"].awaitEnd()
	must(t, cluster.Close())
	crashes := cluster.Crashes()
	if len(crashes) != 1 {
		t.Fatalf("crashes %v, want one", crashes)
	}
	if since := time.Since(crashes[0].At); since < 0 || since > time.Minute {
		t.Errorf("the crash was %v ago", since)
	}
	want := nodes.Crash{Node: "b", At: crashes[0].At, Status: "exit status 3", Log: filepath.Join(h.dir, "b.log")}
	if crashes[0] != want {
		t.Errorf("crash %v, want %v", crashes[0], want)
	}
}

func TestLogSurvivesRestarts(t *testing.T) {
	cluster, h, _ := running(t, 1)
	must(t, cluster.Kill("a"))
	must(t, cluster.Start("a"))
	h.next(t)
	must(t, cluster.Close())
	log, err := os.ReadFile(filepath.Join(h.dir, "a.log"))
	must(t, err)
	if n := strings.Count(string(log), "node a is up"); n != 2 {
		t.Errorf("the log shows %d starts, want 2:\n%s", n, log)
	}
}

func TestUnknownNodeIsRejected(t *testing.T) {
	cluster, _, _ := running(t, 1)
	for name, method := range map[string]func(string) error{
		"start": cluster.Start, "kill": cluster.Kill, "pause": cluster.Pause, "resume": cluster.Resume,
	} {
		if err := method("z"); !errors.Is(err, nodes.ErrUnknownNode) {
			t.Errorf("%s: %v, want %v", name, err, nodes.ErrUnknownNode)
		}
	}
}

func TestInvalidClusterSizeIsRejected(t *testing.T) {
	for _, count := range []int{-1, 0, 27} {
		if _, err := nodes.New(nodes.Config{Dir: t.TempDir(), Count: count}); err == nil {
			t.Errorf("%d nodes are accepted", count)
		}
	}
}

func TestMissingBinaryIsReported(t *testing.T) {
	cluster, err := nodes.New(nodes.Config{Program: nodes.Program{Path: filepath.Join(t.TempDir(), "none")}, Dir: t.TempDir(), Count: 1})
	must(t, err)
	if err := cluster.Start("a"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("start: %v, want %v", err, os.ErrNotExist)
	}
	must(t, cluster.Close())
}

func TestNodesHaveDistinctAddresses(t *testing.T) {
	cluster, err := nodes.New(nodes.Config{Dir: t.TempDir(), Count: 5})
	must(t, err)
	seen := map[string]bool{}
	for _, address := range cluster.Addresses() {
		seen[address] = true
	}
	if len(seen) != 5 || fmt.Sprint(cluster.IDs()) != "[a b c d e]" {
		t.Errorf("nodes %v with addresses %v", cluster.IDs(), cluster.Addresses())
	}
	must(t, cluster.Close())
}
