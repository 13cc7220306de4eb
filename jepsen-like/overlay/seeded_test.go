package overlay_test

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/overlay"
	"example.com/gstate/jepsen-like/overlay/seeded"
)

// newOverlay skips the test if the sets do not support this version of Go. On a
// supported version, an anchor that does not match is a failure.
func newOverlay(t *testing.T, sets ...overlay.Set) overlay.Overlay {
	t.Helper()
	changed, err := overlay.New(t.Context(), t.TempDir(), sets...)
	if errors.Is(err, overlay.ErrToolchain) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return changed
}

// build compiles the tests of a package with the sets for simulated nodes. All
// tests use the same sets, so the standard library is compiled once.
func build(t *testing.T, pkg string) (binary string) {
	t.Helper()
	changed := newOverlay(t, overlay.Seeded(), overlay.Disks(), overlay.LocalClocks())
	binary = filepath.Join(t.TempDir(), "overlaid.test")
	if err := changed.Go(t.Context(), "test", "-c", "-vet=off", "-o", binary, pkg); err != nil {
		t.Fatal(err)
	}
	return binary
}

// TestBubbleIsDeterministic compares all of the runtime's random choices: the order of maps,
// selects, timers and waiting goroutines, and random numbers. They must not depend on what the
// process did before, or on garbage collection.
func TestBubbleIsDeterministic(t *testing.T) {
	tier.Slow(t)
	binary := build(t, "./overlay/testdata/draws")
	draws := func(arguments ...string) map[string]string {
		command := exec.CommandContext(t.Context(), binary, arguments...)
		command.Env = append(os.Environ(), seeded.Environment()...)
		output, err := command.CombinedOutput()
		if err != nil {
			t.Fatalf("%q: %v\n%s", arguments, err, output)
		}
		return bySource(string(output))
	}
	first, second, other := draws("-seed", "1"), draws("-seed", "1", "-before", "1234", "-litter", "300"), draws("-seed", "2")
	for source, drawn := range first {
		if second[source] != drawn {
			t.Errorf("%s, with one seed twice:\n%s\n%s", source, drawn, second[source])
		}
	}
	for _, source := range []string{"math/rand", "crypto/rand", "map", "map of pointers", "select", "timers"} {
		if first[source] == "" || other[source] == first[source] {
			t.Errorf("%s, with two seeds: %q and %q, want two that differ", source, first[source], other[source])
		}
	}
}

// bySource takes lines such as "map: 3 1 2" apart.
func bySource(output string) map[string]string {
	bySource := map[string]string{}
	for line := range strings.Lines(output) {
		if source, drawn, ok := strings.Cut(line, ": "); ok {
			bySource[source] = drawn
		}
	}
	return bySource
}

// With another environment a run would usually repeat, which is worse than never.
func TestSeededBubbleNeedsItsEnvironment(t *testing.T) {
	tier.Slow(t)
	command := exec.CommandContext(t.Context(), build(t, "./overlay/testdata/draws"))
	command.Env = append(append(os.Environ(), seeded.Environment()...), "GOMAXPROCS=2")
	output, err := command.CombinedOutput()
	if err == nil || !strings.Contains(string(output), seeded.ErrEnvironment.Error()) {
		t.Errorf("with two threads: %v, want %q\n%s", err, seeded.ErrEnvironment, output)
	}
}
