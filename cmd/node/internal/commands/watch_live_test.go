package commands_test

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/creack/pty"

	"example.com/gstate/cmd/node/internal/app"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/internal/testkit/tier"
)

// openTerminal returns both sides of a new pseudo-terminal. It skips the test on a system that has none.
func openTerminal(t *testing.T) (ours, theirs *os.File) {
	t.Helper()
	ours, theirs, err := pty.Open()
	if errors.Is(err, pty.ErrUnsupported) {
		t.Skip("this system has no pseudo-terminals")
	}
	if err != nil {
		t.Fatal(err)
	}
	return ours, theirs
}

// terminalRun runs the program on a pseudo-terminal, and returns its exit status and output. It
// interrupts the program once the output contains until.
func terminalRun(t *testing.T, until string, args ...string) (code int, output string) {
	t.Helper()
	ours, theirs := openTerminal(t)
	defer ours.Close()
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	ended := make(chan int)
	go func() {
		code := app.Run(ctx, append([]string{"node"}, args...), strings.NewReader(""), theirs, io.Discard)
		theirs.Close()
		ended <- code
	}()
	var text strings.Builder
	for part := make([]byte, 4096); ; {
		n, err := ours.Read(part)
		text.Write(part[:n])
		if strings.Contains(text.String(), until) {
			interrupt()
		}
		if err != nil { // the other side is closed
			return <-ended, text.String()
		}
	}
}

func TestWatchOnATerminalIsDrawnInPlace(t *testing.T) {
	t.Setenv("TERM", "xterm")
	t.Setenv("NO_COLOR", "")
	node := clitest.Waiting(t, clitest.Event(3, `{"b":1}`))
	code, output := terminalRun(t, "b: 1", "watch", "a", "--addr", node.URL)
	if code != cli.ExitOK {
		t.Errorf("exit status %d", code)
	}
	last := "\x1b[1ma: revision 3, unchanged for 0s, from " + node.URL + "\x1b[m\r\n\x1b[K  b: 1\r\n\x1b[J"
	if !strings.HasPrefix(output, term.HideCursor+term.WrapOff) || !strings.Contains(output, last) || !strings.HasSuffix(output, "\r"+term.ClearBelow+term.WrapOn+term.ShowCursor) {
		t.Errorf("the terminal received %q", output)
	}
}

func TestWatchOnATerminalEndsWithItsCount(t *testing.T) {
	t.Setenv("TERM", "xterm")
	t.Setenv("NO_COLOR", "1")
	node := clitest.Waiting(t, clitest.Event(3, `{"b":1}`)+clitest.Event(4, `{"b":2}`))
	code, output := terminalRun(t, "never", "watch", "a", "--addr", node.URL, "--count", "2")
	if code != cli.ExitOK || !strings.Contains(output, "\x1b[K- b: 1\r\n\x1b[K+ b: 2\r\n") || strings.Contains(output, "\x1b[1m") {
		t.Errorf("exit status %d, the terminal received %q", code, output)
	}
}

func TestWatchLineModeOnATerminal(t *testing.T) {
	tier.Long(t)
	const line = "revision 3: {\"b\":1}\r\n"
	for name, test := range map[string]struct{ term, flag, want string }{
		"with --plain":            {"xterm", "--plain", line},
		"with --every":            {"xterm", "--every", line},
		"with --since":            {"xterm", "--since=2", line},
		"with --changes":          {"xterm", "--changes", line},
		"with --json":             {"xterm", "--json", "{\"revision\":3,\"exists\":true,\"result\":{\"b\":1}}\r\n"},
		"that cannot move":        {"dumb", "--timeout=5s", line},
		"that nobody knows about": {"", "--timeout=5s", line},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("TERM", test.term)
			node := clitest.Waiting(t, clitest.Event(3, `{"b":1}`))
			if code, output := terminalRun(t, "never", "watch", "a", "--addr", node.URL, "--count", "1", test.flag); code != cli.ExitOK || output != test.want {
				t.Errorf("exit status %d, the terminal received %q, want %q", code, output, test.want)
			}
		})
	}
}
