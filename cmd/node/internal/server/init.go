package server

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
)

// NewInitCommand returns the init command.
func NewInitCommand() *cobra.Command {
	var config runConfig
	cmd := &cobra.Command{
		Use:   "init",
		Short: "Allow a node's next start to create a new cluster",
		Long: `init prepares an empty data directory, so that the node's next start may
bootstrap a cluster. It takes the same flags as run, contacts no other node,
and fails if the directory has data or its node is running.

A node without data cannot tell a first start from a lost disk, so it needs
init in two cases:

  - It lists only itself in --peers, and has a join token or --certs.
  - Some of its --peers are missing. After init on one of them, a majority
    is enough.

Run init once, by hand. A script that runs it before every start would
replace a lost disk with a second, empty cluster.`,
		Example: `  node init --id a --data ./a --peers a=127.0.0.1:7001
  node run --id a --data ./a --peers a=127.0.0.1:7001`,
		Args: cli.Arguments(),
	}
	settings := config.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		err := config.fill(cmd, settings)
		if err != nil {
			return err
		}
		node := config.Config
		switch {
		case node.NoBootstrap:
			return cli.Usagef(cmd, "--no-bootstrap forbids a new cluster; remove it")
		case len(node.Join) > 0 || node.Discover != nil:
			return cli.Usagef(cmd, "a node that joins starts no cluster; run init for a node that is in --peers")
		}
		err = cluster.Init(node)
		if errors.Is(err, cluster.ErrExists) {
			return &cli.HintedError{Err: err, Hint: "nothing was changed"}
		} else if err != nil {
			return explainStart(err, &config)
		}
		_, err = fmt.Fprintf(cmd.OutOrStdout(), "prepared %s: member %s may bootstrap a cluster of %s at its next start\n",
			node.Dir, node.ID, term.Count(len(node.Peers), "member"))
		return err
	}
	return cmd
}
