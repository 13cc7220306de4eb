package nodes_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/jepsen-like/internal/run/nodes"
)

func TestRemovedNodeMayExitAndRejoinsEmpty(t *testing.T) {
	cluster, h, fakes := running(t, 2)
	fakes["b"].do("write")
	must(t, cluster.Dismiss("b"))
	fakes["b"].send("give up")
	fakes["b"].awaitEnd()
	must(t, cluster.Join("b"))
	joined := h.next(t)
	joined.do("ping")
	files, err := cluster.Files("b")
	if err != nil || len(files) != 1 {
		t.Errorf("the directory has %v, error %v, want what a first start makes", files, err)
	}
	if crashes := cluster.Crashes(); len(crashes) > 0 {
		t.Errorf("the exit of a removed node counts as a crash: %v", crashes)
	}
	wantOnlyCrash(t, cluster, joined, "it is a member again")
}

// This covers moved nodes and a spare that joins.
func TestNodesStartWithCurrentAddresses(t *testing.T) {
	cluster, h, _ := runningWith(t, nodes.Config{Count: 2, Spares: 1})
	if !slices.Equal(cluster.IDs(), []string{"a", "b"}) || !slices.Equal(cluster.Spares(), []string{"c"}) {
		t.Fatalf("nodes %q and spares %q", cluster.IDs(), cluster.Spares())
	}
	if err := cluster.CanJoin(); err != nil {
		t.Skipf("this test needs network namespaces, which need root: %v", err)
	}
	former := listensAt(t, h, "a")
	must(t, cluster.Kill("a"))
	must(t, cluster.Move("a"))
	must(t, cluster.Start("a"))
	h.next(t)
	must(t, cluster.Join("c"))
	h.next(t)
	a, b, c := listensAt(t, h, "a"), listensAt(t, h, "b"), listensAt(t, h, "c")
	if a == former {
		t.Errorf("a is at %s still", a)
	}
	others := slices.Sorted(slices.Values([]string{a, b}))
	for id, want := range map[string]string{
		"a": "--peers a=" + a + ",b=" + b + "]",
		"b": "--peers a=" + former + ",b=" + b + "]",
		"c": "--join " + strings.Join(others, ",") + " --advertise " + c + "]",
	} {
		if log := logOf(t, h, id); !strings.Contains(log, want) {
			t.Errorf("%s is not started with %q: %s", id, want, log)
		}
	}
}

// listensAt returns the listen address of a node's last process.
func listensAt(t *testing.T, h *testBed, id string) string {
	log := logOf(t, h, id)
	_, flags, _ := strings.Cut(log[strings.LastIndex(log, "--listen"):], " ")
	address, _, _ := strings.Cut(flags, " ")
	return address
}

func logOf(t *testing.T, h *testBed, id string) string {
	t.Helper()
	log, err := os.ReadFile(filepath.Join(h.dir, id+".log"))
	must(t, err)
	return string(log)
}
