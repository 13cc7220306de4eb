// Package commands implements the commands that call a cluster or work on local files:
// reads, writes, watches, status, membership, certificates, backups and man pages.
package commands

import (
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"

	"example.com/gstate/cmd/node/internal/cli"
)

// AdminCommands returns the commands that monitor and administer a cluster.
func AdminCommands() []*cobra.Command {
	return []*cobra.Command{newStatusCommand(), newTopCommand(), newDuCommand(), newMembersCommand(), newAuditCommand(), newCompactCommand(), newCertsCommand(), newTokenCommand()}
}

// DataCommands returns the commands that read and write the tree.
func DataCommands() []*cobra.Command {
	var writes []*cobra.Command
	watch := newWatchCommand()
	// A read explains slashes in its "not found" error. A write succeeds, and a watch waits.
	for i, v := range verbs {
		writes = append(writes, newWriteCommand(v))
		writes[i].PostRun = cli.NoteSlashes
	}
	watch.PreRun = cli.NoteSlashes
	commands := append(writes,
		newMoveCommand(), newCopyCommand(),
		newGetCommand(), newListCommand(), newTreeCommand(), newQueryCommand(), newHistoryCommand(), newRevertCommand(), watch, newEditCommand(), newTransactionCommand(), newOutcomeCommand(), newQuotasCommand(), newSettingsCommand())
	for _, command := range commands {
		command.Aliases = append(command.Aliases, aliases[command.Name()]...)
	}
	return commands
}

// aliases maps data commands to the names that etcdctl, consul and the shell have for them.
var aliases = map[string][]string{"remove": {"rm", "delete", "del"}, "move": {"mv"}, "copy": {"cp"}, "transaction": {"txn"}}

// BackupCommands returns the commands that save, compare and restore the whole state.
func BackupCommands() []*cobra.Command {
	return []*cobra.Command{
		newBackupCommand(), addIdentityFlag(newVerifyCommand()), addIdentityFlag(newDiffCommand()), addIdentityFlag(newRestoreCommand()),
		addIdentityFlag(newExportCommand()), newImportCommand(),
	}
}

// RepairCommands returns the commands that work on a stopped node's data directory.
func RepairCommands() []*cobra.Command {
	return []*cobra.Command{newInspectCommand(), newRejoinCommand()}
}

// HelpCommands returns the commands that describe the program.
func HelpCommands() []*cobra.Command {
	return []*cobra.Command{newCompletionCommand(), newManCommand(), newVersionCommand()}
}

func newVersionCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the version",
		Example: "  node version",
		Args:    cli.Arguments(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "%s version %s\n", cmd.Root().Name(), cmd.Root().Version)
			return err
		},
	}
}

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
			return script(cmd.Root(), cmd.OutOrStdout())
		},
	}
}

func newManCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "man DIR",
		Short: "Write man pages for all commands to a directory",
		Long: `man writes a section 1 manual page for each command to DIR, creating DIR if
needed. man(1) looks for them in the man1 subdirectory of each MANPATH entry
and of /usr/local/share/man.`,
		Example: `  node man /usr/local/share/man/man1
  node man pages && man ./pages/node-get.1`,
		Args:              cli.Arguments("DIR"),
		ValidArgsFunction: cli.CompleteDirectory,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := os.MkdirAll(args[0], 0o755); err != nil {
				return err
			}
			for _, command := range cli.AllCommands(cmd.Root()) {
				page := args[0] + string(filepath.Separator) + strings.ReplaceAll(command.CommandPath(), " ", "-") + ".1"
				if err := writeFile(cmd.Context(), page, 0o644, cmd.OutOrStdout(), func(w io.Writer) error { return writeManual(w, command) }); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

// writeManual writes a command's help as a man(7) page. Cobra's generator reads the help as
// Markdown, so writeManual quotes it first, and leaves it quoted.
func writeManual(w io.Writer, cmd *cobra.Command) error {
	cmd.Long, cmd.DisableAutoGenTag = markdown(cmd.Long), true
	cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		_, usage := pflag.UnquoteUsage(flag)
		flag.Usage = markdown(usage)
	})
	return doc.GenMan(cmd, &doc.GenManHeader{Source: cmd.Root().Name() + " " + cmd.Root().Version}, w)
}

// markup matches the characters that Markdown would interpret.
var markup = regexp.MustCompile("[][\\\\`*_<>#|~+-]")

// markdown converts help text to Markdown. Indented lines become code blocks.
func markdown(text string) string {
	var b strings.Builder
	code := false
	for line := range strings.Lines(text) {
		if line != "\n" && strings.HasPrefix(line, " ") != code {
			code = !code
			b.WriteString("\n")
		}
		if code {
			b.WriteString("    " + line)
		} else {
			b.WriteString(markup.ReplaceAllString(line, `\$0`))
		}
	}
	return b.String()
}
