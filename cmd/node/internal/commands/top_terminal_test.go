package commands_test

import (
	"context"
	"io"
	"testing"

	"github.com/creack/pty"
	"golang.org/x/term"

	"example.com/gstate/cmd/node/internal/app"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

func TestTopQuitsOnAKeyAndRestoresTheTerminal(t *testing.T) {
	t.Setenv("TERM", "xterm")
	for _, keys := range []string{"xq", "\x03"} {
		ours, theirs, err := pty.Open()
		if err != nil {
			t.Fatal(err)
		}
		defer ours.Close()
		defer theirs.Close()
		before, _ := term.GetState(int(theirs.Fd()))
		go func() {
			_, _ = ours.Read(make([]byte, 1)) // top has begun to draw
			_, _ = io.WriteString(ours, keys)
			_, _ = io.Copy(io.Discard, ours)
		}()
		ctx, cancel := context.WithTimeout(t.Context(), clitest.Timeout)
		defer cancel()
		code := app.Run(ctx, []string{"node", "top", "--addr", clitest.RespondWith(t, 200, `{}`).URL}, theirs, theirs, io.Discard)
		if after, _ := term.GetState(int(theirs.Fd())); code != cli.ExitOK || ctx.Err() != nil || *after != *before {
			t.Errorf("%q: exit status %d, context error %v, terminal %v, was %v", keys, code, ctx.Err(), after, before)
		}
	}
}
