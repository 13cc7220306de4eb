package commands

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strings"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/internal/textfile"
	"example.com/gstate/tree"
)

func newEditCommand() *cobra.Command {
	var flags cli.ClientFlags
	cmd := &cobra.Command{
		Use:   "edit PATH",
		Short: "Edit a value in your editor",
		Long: `edit opens the value at PATH as JSON in $VISUAL or $EDITOR, and overwrites
the item when the editor exits. Nothing is written if the text is unchanged
or empty. The default editor is vi, or Notepad on Windows without sh.

If the item was modified while you were editing, the write is rejected with
status 5. If the write fails for any reason, your changes stay in a temporary
file that the error names.`,
		Example: `  node edit settings
  EDITOR='code --wait' node edit users.anna`,
		Args:              flags.WithPath(cli.Arguments("PATH")),
		ValidArgsFunction: flags.CompletePath,
	}
	flags.RegisterConnection(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if len(flags.Path) == 0 {
			return cli.Usagef(cmd, "PATH: the root cannot be replaced: edit one of its children")
		}
		return flags.Call(cmd, nil, func(ctx context.Context, nodes *client.Client, _ []string, _ client.Option) (string, error) {
			return editItem(ctx, cmd, nodes, flags.Path)
		})
	}
	return cmd
}

// editItem opens the value at path in an editor, and writes it back if it changed.
func editItem(ctx context.Context, cmd *cobra.Command, nodes *client.Client, path tree.Path) (string, error) {
	found, err := nodes.Get(ctx, path)
	if err != nil {
		return "", err
	}
	nodes.Close() // the connection could go stale during the edit, and make the write's outcome unknown
	text, err := newDraft(term.Indented(found.Value) + "\n")
	if err != nil {
		return "", err
	}
	report := "unchanged, nothing was written"
	value, err := text.edit(cmd)
	if err == nil && value != nil {
		report, err = revisionText(nodes.Replace(ctx, path, json.RawMessage(value), client.IfUnmodified(found.Modified)))
	}
	if err != nil {
		return "", text.keepOnError(path, err)
	}
	return report, os.Remove(text.file)
}

// draft is a temporary file in which the user edits a value as JSON.
type draft struct {
	file string
	// before is the file's original content.
	before []byte
}

// newDraft writes text to a new file that only its owner can read.
func newDraft(text string) (*draft, error) {
	file, err := os.CreateTemp("", "gstate-edit-*.json") // the extension selects the editor's mode
	if err != nil {
		return nil, err
	}
	_, err = file.WriteString(text)
	return &draft{file.Name(), []byte(text)}, errors.Join(err, file.Close())
}

// edit opens the editor, and offers to reopen it while the text is invalid. It returns the text, or
// nil if the text is empty or the value is unchanged.
func (d *draft) edit(cmd *cobra.Command) ([]byte, error) {
	for {
		if err := openEditor(d.file); err != nil {
			return nil, err
		}
		text, err := cli.ReadTextFile(d.file, MaxInputBytes)
		if err != nil || len(bytes.TrimSpace(text)) == 0 {
			return nil, err
		}
		value, err := tree.ParseJSON(text)
		if err == nil {
			if before, err := tree.ParseJSON(d.before); err == nil && value.Equal(before) {
				return nil, nil
			}
			return text, nil
		}
		err = textfile.LocateJSONError(text, err)
		if !confirmed(cmd, fmt.Sprintf("%s: %v\nEdit it again? [Y/n] ", d.file, err)) {
			return nil, &cli.HintedError{Err: err, Code: cli.ExitUsage}
		}
	}
}

// confirmed asks a question and reports whether the reply is yes or empty. EOF counts as no.
func confirmed(cmd *cobra.Command, question string) bool {
	fmt.Fprint(cmd.ErrOrStderr(), question)
	var reply string
	_, err := fmt.Fscanln(cmd.InOrStdin(), &reply)
	return err != io.EOF && (reply == "" || strings.HasPrefix(strings.ToLower(reply), "y"))
}

func openEditor(file string) error {
	// Ctrl-C belongs to the editor while it runs. Before and after, it terminates this program.
	signal.Reset(os.Interrupt)
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, os.Interrupt)
	defer signal.Stop(interrupts)
	name, editor := editorCommand(cmp.Or(os.Getenv("VISUAL"), os.Getenv("EDITOR")), file)
	editor.Stdin, editor.Stdout, editor.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err := editor.Run(); err != nil {
		return &cli.HintedError{Err: fmt.Errorf("editor %q: %w", name, err), Hint: "nothing was written; set VISUAL or EDITOR to your editor"}
	}
	return nil
}

// editorCommand returns the chosen or the default editor, and the command that opens file in it.
// As for git, chosen is a line for the shell, so it may have arguments.
func editorCommand(chosen, file string) (name string, command *exec.Cmd) {
	if _, err := exec.LookPath("sh"); err != nil {
		name = cmp.Or(chosen, editorWithoutSh)
		return name, commandWithoutSh(name, file)
	}
	name = cmp.Or(chosen, "vi")
	return name, exec.Command("sh", "-c", name+` "$1"`, "sh", file)
}

// keepOnError handles an error that prevented the write. If the text was edited, it keeps the file and
// adds recovery steps to the error. Otherwise it removes the file.
func (d *draft) keepOnError(path tree.Path, err error) error {
	text, failed := os.ReadFile(d.file)
	if failed != nil {
		return err
	}
	if bytes.Equal(text, d.before) {
		return errors.Join(err, os.Remove(d.file))
	}
	quoted := "'" + strings.ReplaceAll(path.String(), "'", `'\''`) + "'"
	hint := fmt.Sprintf("to compare: node get %[1]s | diff %[2]s -; to overwrite: node replace %[1]s - <%[2]s", quoted, d.file)
	code, _ := cli.Explain(err)
	switch code {
	case cli.ExitConflict:
		err = fmt.Errorf("%s was modified while you were editing", path)
	case cli.ExitNotFound:
		err = fmt.Errorf("%s was removed while you were editing", path)
		hint = fmt.Sprintf("to recreate it: node insert %s - <%s", quoted, d.file)
	}
	return &cli.HintedError{Err: fmt.Errorf("%w; your changes are saved in %s", err, d.file), Hint: hint, Code: code}
}
