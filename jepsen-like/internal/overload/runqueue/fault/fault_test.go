package fault

import (
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/overload/runqueue"
)

func TestFaultLoadsItsTargetAndSomeOthers(t *testing.T) {
	dir, ids := t.TempDir(), []string{"a", "b", "c"}
	loaded := func() string {
		return strings.Join(slices.DeleteFunc(slices.Clone(ids), func(id string) bool {
			_, err := os.Stat(string(runqueue.ControlOf(dir, id)))
			return err != nil
		}), ",")
	}
	fault, seen := New(dir, ids), map[string]bool{}
	for seed := range uint64(30) {
		target := nemesis.Target{Node: "b", Random: rand.New(rand.NewPCG(seed, 0))}
		detail, err := fault.Start(target)
		if err != nil || !strings.Contains(loaded(), "b") || !strings.HasSuffix(detail, " on "+loaded()) {
			t.Fatalf("Start returned %q, %v, and loaded %q", detail, err, loaded())
		}
		seen[loaded()] = true
		// Only every other fault is reported, so a stale report would show.
		want := ""
		if seed%2 == 0 {
			want = "waited 1s"
			if err := os.WriteFile(string(runqueue.ControlOf(dir, "b"))+".wait", []byte("1s"), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if effect, err := fault.Stop(target); effect != want || err != nil || loaded() != "" {
			t.Fatalf("Stop returned %q, %v, and left %q loaded; want %q", effect, err, loaded(), want)
		}
	}
	if len(seen) != 4 {
		t.Errorf("the loaded sets were %v, want all four that include b", seen)
	}
}

func TestFaultRunsOnlyIfNamed(t *testing.T) {
	if err := runqueue.Supported(); err != nil {
		t.Skip(err)
	}
	faults := []nemesis.Nemesis{New("", nil)}
	for name, want := range map[string]int{nemesis.Every: 0, runqueue.FaultName: 1} {
		if chosen, err := nemesis.Choose(faults, []string{name}); len(chosen) != want || err != nil {
			t.Errorf("%s chose %d faults, %v; want %d", name, len(chosen), err, want)
		}
	}
}
