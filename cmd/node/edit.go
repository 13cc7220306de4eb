package main

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"example.com/gstate/tree"
)

func newEditCommand() *cobra.Command {
	var flags clientFlags
	cmd := &cobra.Command{
		Use:   "edit PATH",
		Short: "Edit a value in your editor",
		Long: `edit opens the value at PATH as JSON in $VISUAL or $EDITOR, and overwrites
the item when the editor exits. Nothing is written if the text is unchanged
or empty.

If the item was modified while you were editing, the write is rejected with
status 5. If the write fails for any reason, your changes stay in a temporary
file that the error names.`,
		Example: `  node edit settings
  EDITOR='code --wait' node edit users.anna`,
		Args:              arguments("PATH"),
		ValidArgsFunction: flags.completePath,
	}
	flags.registerNodes(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		path, err := tree.ParsePath(args[0])
		if err == nil && len(path) == 0 {
			err = errors.New("the root cannot be replaced: edit one of its children")
		}
		if err != nil {
			return usagef(cmd, "PATH: %w", err)
		}
		return flags.edit(cmd, path)
	}
	return cmd
}

// edit opens the value at path in an editor, and writes it back if it changed.
func (c *clientFlags) edit(cmd *cobra.Command, path tree.Path) error {
	target, err := statePath(path)
	if err != nil {
		return usagef(cmd, "PATH: %w", err)
	}
	body, err := c.send(cmd, request{method: http.MethodGet, path: target})
	if err != nil {
		return err
	}
	found, err := parseResponse(body)
	if err != nil {
		return err
	}
	text, err := newDraft(indented(found.Value) + "\n")
	if err != nil {
		return err
	}
	value, err := text.edit(cmd)
	if err == nil && value != nil {
		err = c.write(cmd, request{
			method: http.MethodPut, path: target, query: url.Values{"replace": {"true"}}, body: value, write: true,
			header: http.Header{"If-Match": {strconv.FormatUint(found.Modified, 10)}},
		})
	} else if err == nil {
		_, err = fmt.Fprintln(cmd.OutOrStdout(), "unchanged, nothing was written")
	}
	if err != nil {
		return text.keepOnError(path, err)
	}
	return os.Remove(text.file)
}
