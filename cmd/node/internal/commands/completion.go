package commands

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"example.com/gstate/cmd/node/internal/cli"
)

// shells maps each supported shell to the generator of its completion script.
var shells = map[string]func(root *cobra.Command, out io.Writer) error{
	"bash":       func(root *cobra.Command, out io.Writer) error { return root.GenBashCompletionV2(out, true) },
	"fish":       func(root *cobra.Command, out io.Writer) error { return root.GenFishCompletion(out, true) },
	"powershell": (*cobra.Command).GenPowerShellCompletionWithDesc,
	"zsh":        (*cobra.Command).GenZshCompletion,
}

func newCompletionCommand() *cobra.Command {
	names := slices.Sorted(maps.Keys(shells))
	return &cobra.Command{
		Use:   "completion SHELL",
		Short: "Print a shell completion script",
		Long: `completion prints a completion script for SHELL: bash, zsh, fish or
powershell. The script completes commands, flags, item paths (one level at a
time) and member IDs. For paths and IDs it queries the node in --addr or
GSTATE_ADDR, for at most 1 second.

The program must be in your PATH. Add the line for your shell to its startup
file, then open a new terminal.

  ~/.bashrc     source <(node completion bash)
  ~/.zshrc      source <(node completion zsh)
  config.fish   node completion fish | source
  $PROFILE      node completion powershell | Out-String | Invoke-Expression

bash needs the bash-completion package. zsh needs "autoload -U compinit;
compinit" before that line.`,
		Example:   `  source <(node completion bash)`,
		Args:      cli.Arguments("SHELL"),
		ValidArgs: names,
		RunE: func(cmd *cobra.Command, args []string) error {
			script, ok := shells[args[0]]
			if !ok {
				return cli.Usagef(cmd, "SHELL %q: want one of %s", args[0], strings.Join(names, ", "))
			}
			if err := script(cmd.Root(), cmd.OutOrStdout()); err != nil {
				return fmt.Errorf("completion: %w", err)
			}
			return nil
		},
	}
}
