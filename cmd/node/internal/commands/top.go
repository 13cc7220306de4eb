package commands

import (
	"context"
	"fmt"
	"iter"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/cmd/node/internal/term"
)

func newTopCommand() *cobra.Command {
	var flags cli.ClientFlags
	var once bool
	var every time.Duration
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Show live load and latency of a cluster",
		Long: `top shows each member's role, how many revisions it is behind, its write rate
and mean write latency, and its round-trip time. Below that it shows the
latency of each write stage, as reported by the nodes in --addr, and the
top-level items with the most descendants. Only the leader reports the commit
stage.

On a terminal, the display refreshes until you interrupt it. Otherwise, or
with --once, top samples for one --every interval, prints the result and
exits.`,
		Example: `  node top
  node top --once --every 10s`,
		Args: cli.Arguments(),
	}
	cmd.Flags().BoolVar(&once, "once", false, "print one sample and exit, even on a terminal")
	cmd.Flags().DurationVar(&every, "every", time.Second, "`interval` between samples")
	flags.RegisterConnection(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if every < 100*time.Millisecond {
			return cli.Usagef(cmd, "--every %v: want 100ms or more", every)
		}
		nodes, err := flags.Client(cmd)
		if err != nil {
			return err
		}
		defer nodes.Close()
		screen, ok := term.NewScreen(cmd.OutOrStdout())
		if ok && !once {
			return liveTop(samples(cmd.Context(), nodes, every), screen)
		}
		var view topView
		for taken := range samples(cmd.Context(), nodes, every) {
			if view.next(taken); view.now.err != nil || !view.before.at.IsZero() {
				break
			}
		}
		if view.now.err != nil {
			return view.now.err
		}
		for _, r := range view.all() {
			if _, err := fmt.Fprintln(cmd.OutOrStdout(), r.Text); err != nil {
				return err
			}
		}
		return context.Cause(cmd.Context())
	}
	return cmd
}

// samples yields a sample immediately and then after each interval, until ctx is done.
func samples(ctx context.Context, nodes *client.Client, every time.Duration) iter.Seq[sample] {
	return func(yield func(sample) bool) {
		for ctx.Err() == nil && yield(takeSample(ctx, nodes)) {
			_ = proc.Sleep(ctx, every)
		}
	}
}

// liveTop redraws the screen for each sample.
func liveTop(samples iter.Seq[sample], screen *term.Screen) error {
	defer screen.End()
	if err := screen.Begin(); err != nil {
		return err
	}
	var view topView
	for taken := range samples {
		view.next(taken)
		if err := screen.Draw(&view, taken.at); err != nil {
			return err
		}
	}
	return nil
}
