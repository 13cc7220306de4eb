package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strings"

	"github.com/spf13/cobra"

	"example.com/gstate/tree"
)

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
		text, err := os.ReadFile(d.file)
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
		err = locateJSONError(text, err)
		if !confirmed(cmd, fmt.Sprintf("%s: %v\nEdit it again? [Y/n] ", d.file, err)) {
			return nil, &hintedError{err: err, code: exitUsage}
		}
	}
}

// confirmed asks a question and reports whether the reply is yes or empty. EOF counts as no.
func confirmed(cmd *cobra.Command, question string) bool {
	fmt.Fprint(cmd.ErrOrStderr(), question)
	var answer string
	_, err := fmt.Fscanln(cmd.InOrStdin(), &answer)
	return err != io.EOF && (answer == "" || strings.HasPrefix(strings.ToLower(answer), "y"))
}

// openEditor runs the user's editor and waits for it to exit.
func openEditor(file string) error {
	// Ctrl-C belongs to the editor while it runs. Before and after, it terminates this program.
	signal.Reset(os.Interrupt)
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, os.Interrupt)
	defer signal.Stop(interrupts)
	name := cmp.Or(os.Getenv("VISUAL"), os.Getenv("EDITOR"), "vi")
	editor := exec.Command("sh", "-c", name+` "$1"`, "sh", file) // like git, allow arguments in name
	if editor.Err != nil {                                       // no shell, as on Windows
		editor = exec.Command(name, file)
	}
	editor.Stdin, editor.Stdout, editor.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err := editor.Run(); err != nil {
		return &hintedError{err: fmt.Errorf("editor %q: %w", name, err), hint: "nothing was written; set VISUAL or EDITOR to your editor"}
	}
	return nil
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
	code, _ := explain(err)
	switch code {
	case exitConflict:
		err = fmt.Errorf("%s was modified while you were editing", path)
	case exitNotFound:
		err = fmt.Errorf("%s was removed while you were editing", path)
		hint = fmt.Sprintf("to recreate it: node insert %s - <%s", quoted, d.file)
	}
	return &hintedError{err: fmt.Errorf("%w; your changes are saved in %s", err, d.file), hint: hint, code: code}
}
