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

// draft is a value that the user edits as JSON, in a file of its own.
type draft struct {
	file string
	// before is the text that the file had first.
	before []byte
}

// newDraft writes the text into a new file, which nobody else may read.
func newDraft(text string) (*draft, error) {
	file, err := os.CreateTemp("", "gstate-edit-*.json") // by the ending editors know what it is
	if err != nil {
		return nil, err
	}
	_, err = file.WriteString(text)
	return &draft{file.Name(), []byte(text)}, errors.Join(err, file.Close())
}

// edit opens the editor, again as long as the text is no value and the user wants to mend
// it. It returns the text, and nil if its value is the same as before or it is empty.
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

// confirmed asks a question, and reports whether the answer is yes, or nothing. The end
// of the input is no.
func confirmed(cmd *cobra.Command, question string) bool {
	fmt.Fprint(cmd.ErrOrStderr(), question)
	var answer string
	_, err := fmt.Fscanln(cmd.InOrStdin(), &answer)
	return err != io.EOF && (answer == "" || strings.HasPrefix(strings.ToLower(answer), "y"))
}

// openEditor returns when the user's editor has ended.
func openEditor(file string) error {
	// The interrupt key is the editor's own while that runs, and ends this program before
	// and afterwards.
	signal.Reset(os.Interrupt)
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, os.Interrupt)
	defer signal.Stop(interrupts)
	name := cmp.Or(os.Getenv("VISUAL"), os.Getenv("EDITOR"), "vi")
	editor := exec.Command("sh", "-c", name+` "$1"`, "sh", file) // as git and others do it: there may be arguments
	if editor.Err != nil {                                       // there is no shell, as on Windows
		editor = exec.Command(name, file)
	}
	editor.Stdin, editor.Stdout, editor.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err := editor.Run(); err != nil {
		return &hintedError{err: fmt.Errorf("editor %q: %w", name, err), hint: "nothing was written; set VISUAL or EDITOR to your editor"}
	}
	return nil
}

// kept returns the error after which a text was not written, with what the user can do
// now. The file stays if the text is not the first one.
func (d *draft) kept(path tree.Path, err error) error {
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
