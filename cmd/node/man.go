package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func newManCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "man DIR",
		Short: "Write man pages for all commands to a directory",
		Long: `man writes a section 1 manual page for each command to DIR, creating DIR if
needed. man(1) looks for them in the man1 subdirectory of each MANPATH entry
and of /usr/local/share/man.`,
		Example: `  node man /usr/local/share/man/man1
  node man pages && man ./pages/node-get.1`,
		Args:              arguments("DIR"),
		ValidArgsFunction: completeDirectory,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := os.MkdirAll(args[0], 0o755); err != nil {
				return err
			}
			for _, command := range allCommands(cmd.Root()) {
				page := args[0] + string(filepath.Separator) + manualName(command) + ".1"
				if err := writeFile(cmd.Context(), page, 0o644, cmd.OutOrStdout(), writing(manual(command))); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

// manualName returns the name of a command's man page.
func manualName(cmd *cobra.Command) string { return strings.ReplaceAll(cmd.CommandPath(), " ", "-") }

// manual formats a command's help as a man(7) page. Cobra's generator would treat the help as
// Markdown and add two module dependencies.
func manual(cmd *cobra.Command) string {
	var b strings.Builder
	fmt.Fprintf(&b, ".TH %s 1 \"\" \"%s\"\n", roff(strings.ToUpper(manualName(cmd))), roff(cmd.Root().Name()+" "+cmd.Root().Version))
	fmt.Fprintf(&b, ".SH NAME\n%s \\- %s\n", roff(manualName(cmd)), roff(cmd.Short))
	fmt.Fprintf(&b, ".SH SYNOPSIS\n.B %s\n", roff(cmd.UseLine()))
	if cmd.HasAvailableSubCommands() {
		fmt.Fprintf(&b, ".br\n.B %s COMMAND\n", roff(cmd.CommandPath()))
	}
	fmt.Fprintf(&b, ".SH DESCRIPTION\n%s", roffText(cmp.Or(cmd.Long, cmd.Short+".")))
	cmd.InitDefaultHelpFlag()
	b.WriteString(".SH OPTIONS\n")
	cmd.NonInheritedFlags().VisitAll(func(flag *pflag.Flag) { b.WriteString(roffFlag(flag)) })
	if cmd.Example != "" {
		fmt.Fprintf(&b, ".SH EXAMPLES\n%s", roffText(cmd.Example))
	}
	fmt.Fprintf(&b, ".SH SEE ALSO\n")
	if cmd.HasParent() {
		fmt.Fprintf(&b, ".BR %s (1)\n", roff(manualName(cmd.Parent())))
	}
	for _, sub := range cmd.Commands() {
		fmt.Fprintf(&b, ".BR %s (1)\n", roff(manualName(sub)))
	}
	return b.String()
}

// roffFlag formats the paragraph for a flag.
func roffFlag(flag *pflag.Flag) string {
	kind, usage := pflag.UnquoteUsage(flag)
	name := "--" + flag.Name
	if flag.Shorthand != "" {
		name = "-" + flag.Shorthand + ", " + name
	}
	switch flag.DefValue {
	case "", "0", "0s", "false", "[]":
	default:
		usage += " (default " + flag.DefValue + ")"
	}
	return fmt.Sprintf(".TP\n\\fB%s\\fR %s\n%s\n", roff(name), roff(kind), roff(usage))
}

// roffText formats help text. Indented lines are kept as they are, and others are filled.
func roffText(text string) string {
	var b strings.Builder
	kept := false
	for line := range strings.SplitSeq(text, "\n") {
		switch indented := strings.HasPrefix(line, " "); {
		case line == "":
			b.WriteString(".PP\n")
			continue
		case indented && !kept:
			b.WriteString(".nf\n")
			kept = true
		case !indented && kept:
			b.WriteString(".fi\n")
			kept = false
		}
		b.WriteString(roff(line) + "\n")
	}
	if kept {
		b.WriteString(".fi\n")
	}
	return b.String()
}

// roff escapes text for roff.
func roff(text string) string {
	var b strings.Builder
	for i, r := range text {
		switch {
		case r == '\\':
			b.WriteString(`\e`)
		case r == '-':
			b.WriteString(`\-`)
		case i == 0 && (r == '.' || r == '\''):
			b.WriteString(`\&` + string(r))
		case r > unicode.MaxASCII:
			fmt.Fprintf(&b, `\[u%04X]`, r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}
