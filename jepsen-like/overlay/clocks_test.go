//go:build linux

package overlay_test

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/overlay"
	"example.com/gstate/jepsen-like/overlay/skew"
)

// clockProcess is a process that prints its clocks on request.
type clockProcess struct {
	t       *testing.T
	clock   *skew.Clock
	ask     io.Writer
	answers *bufio.Reader
}

// buildClockProcess builds cmd/node so that it only prints its clocks.
func buildClockProcess(t *testing.T) (binary string) {
	t.Helper()
	dir := t.TempDir()
	source, err := os.ReadFile("testdata/clocks/printclocks.go")
	if err != nil {
		t.Fatal(err)
	}
	const program = "example.com/gstate/cmd/node"
	changed := newOverlay(t, overlay.Clocks(), overlay.Set{
		Name:  "printclocks",
		Files: []overlay.File{{Package: program, Name: "printclocks.go", Content: string(source)}},
		Edits: []overlay.Edit{{Package: program, File: "main.go", Anchor: "func main() {", New: "func main() { printClocks();"}},
	})
	binary = filepath.Join(dir, "printclocks")
	if err := changed.Go(t.Context(), "build", "-o", binary, program); err != nil {
		t.Fatal(err)
	}
	return binary
}

// startClockProcess starts a process with a clock of its own.
func startClockProcess(t *testing.T) clockProcess {
	t.Helper()
	path := filepath.Join(t.TempDir(), "clock")
	clock, err := skew.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	// It exits when its input is closed.
	command := exec.Command(buildClockProcess(t))
	command.Env = []string{skew.Variable + "=" + path}
	command.Stderr = os.Stderr
	ask, err := command.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	answers, err := command.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ask.Close()
		if err := command.Wait(); err != nil {
			t.Error(err)
		}
		if err := clock.Close(); err != nil {
			t.Error(err)
		}
	})
	return clockProcess{t, clock, ask, bufio.NewReader(answers)}
}

// look returns the offset of the process's wall clock, and its monotonic time since it started.
func (w clockProcess) look(skew skew.Skew) (wall, monotonic time.Duration) {
	w.t.Helper()
	if err := w.clock.Set(skew); err != nil {
		w.t.Fatal(err)
	}
	var shown int64
	w.order("look", &shown, &monotonic)
	return time.Duration(shown - time.Now().UnixNano()), monotonic
}

func (w clockProcess) order(order string, answers ...any) {
	w.t.Helper()
	if _, err := fmt.Fprintln(w.ask, order); err != nil {
		w.t.Fatal(err)
	}
	if _, err := fmt.Fscanln(w.answers, answers...); err != nil {
		w.t.Fatal(err)
	}
}

// about compares with a tolerance that suits any machine.
func about(got, want time.Duration) bool { return (got - want).Abs() < time.Minute }

func TestProcessUsesItsClock(t *testing.T) {
	tier.Slow(t)
	w := startClockProcess(t)
	for _, test := range []struct {
		name            string
		skew            skew.Skew
		wall, monotonic time.Duration
	}{
		{"sound", skew.Skew{}, 0, 0},
		{"ahead", skew.Skew{Wall: time.Hour}, time.Hour, 0},
		{"behind", skew.Skew{Wall: -time.Hour}, -time.Hour, 0},
		{"leap", skew.Skew{Leap: 2 * time.Hour}, 0, 2 * time.Hour},
		{"correct again", skew.Skew{}, 0, 2 * time.Hour},
	} {
		if wall, monotonic := w.look(test.skew); !about(wall, test.wall) || !about(monotonic, test.monotonic) {
			t.Errorf("%s: wall clock %v, monotonic %v, want about %v and %v", test.name, wall, monotonic, test.wall, test.monotonic)
		}
	}
	if w.clock.Looks() == 0 {
		t.Error("no clock read was counted")
	}
}

// Timers and tickers must follow clocks that run at twice and at half the real speed.
func TestTimersFollowRate(t *testing.T) {
	tier.Slow(t)
	w := startClockProcess(t)
	for _, rate := range []float64{1, -0.5} {
		if err := w.clock.Set(skew.Skew{Rate: rate}); err != nil {
			t.Fatal(err)
		}
		var shortest time.Duration
		if w.order("wait", &shortest); shortest < 100*time.Millisecond {
			t.Errorf("rate %v: 100ms are over after %v", rate, shortest)
		}
	}
}

func TestProcessWithoutClockUsesSystemClock(t *testing.T) {
	tier.Slow(t)
	binary := buildClockProcess(t)
	for name, test := range map[string]struct {
		environment []string
		wants       bool
	}{
		"none":    {nil, true},
		"missing": {[]string{skew.Variable + "=" + filepath.Join(t.TempDir(), "missing")}, false},
	} {
		command := exec.CommandContext(t.Context(), binary)
		command.Env, command.Stdin = test.environment, strings.NewReader("look\n")
		output, err := command.CombinedOutput()
		var shown, passed int64
		_, problem := fmt.Sscan(string(output), &shown, &passed)
		ahead := time.Duration(shown - time.Now().UnixNano())
		if works := err == nil && problem == nil && about(ahead, 0); works != test.wants {
			t.Errorf("%s: %v, the wall clock is %v ahead\n%s", name, err, ahead, output)
		}
		if !test.wants && !strings.Contains(string(output), "missing") {
			t.Errorf("%s: the output does not name the file: %s", name, output)
		}
	}
}
