package commands

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/internal/textfile"
	"example.com/gstate/tree"
)

// MaxInputBytes exceeds a node's limit (4 MiB plus overhead), so that the node's limit applies.
const MaxInputBytes = 8 << 20

// readValue returns the JSON text of the VALUE argument, after validating it as a node would. A local
// error can describe the mistake better.
func readValue(cmd *cobra.Command, arg string) ([]byte, error) {
	data, err := readInput(arg, cmd.InOrStdin())
	if _, undecodable := errors.AsType[*textfile.Error](err); undecodable {
		return nil, cli.Usagef(cmd, "VALUE: %w; to store it unchanged, add --raw", err)
	}
	if err != nil {
		return nil, cli.Usagef(cmd, "VALUE: %w", err)
	}
	if _, err := tree.ParseJSON(data); err != nil {
		err = textfile.LocateJSONError(data, err)
		if !json.Valid(data) {
			return nil, cli.Usagef(cmd, "%s is not valid JSON (%s): %w", inputName(arg, "VALUE"), valueHint(arg, data), err)
		}
		return nil, cli.Usagef(cmd, "%s: %w", inputName(arg, "VALUE"), err)
	}
	return data, nil
}

// inputName names the source of the text that readInput returns for arg. literal is the name
// for arg itself.
func inputName(arg, literal string) string {
	switch name, isFile := strings.CutPrefix(arg, "@"); {
	case name == "-":
		return "standard input"
	case isFile:
		return name
	}
	return literal
}

// valueHint says how to write text, which is not JSON, as the VALUE argument arg.
func valueHint(arg string, text []byte) string {
	value := strings.TrimSpace(string(text))
	literal := arg != "-" && !strings.HasPrefix(arg, "@")
	switch lower := strings.ToLower(value); {
	case lower == "true" || lower == "false" || lower == "null":
		return "write " + lower + " in lower case"
	case !literal:
		return "to store it unchanged, add --raw; for YAML, use import --prefix"
	case strings.HasPrefix(value, "{") || strings.HasPrefix(value, "["):
		return `keys and strings need double quotes, which the shell must keep: '{"name": "Anna"}'; or use @FILE`
	}
	if info, err := os.Stat(arg); err == nil && info.Mode().IsRegular() {
		return "to read that file, write @" + arg
	}
	return `a string needs double quotes: '"text"'`
}

// readInput returns the text that arg stands for, as UTF-8: all of stdin for "-" or "@-", the
// contents of a file for "@FILE", and otherwise arg itself. Input that is empty or larger than
// MaxInputBytes is an error.
func readInput(arg string, stdin io.Reader) (data []byte, err error) {
	name, isFile := strings.CutPrefix(arg, "@")
	switch {
	case name == "-":
		name = "standard input"
		data, err = cli.ReadText(stdin, name, MaxInputBytes)
	case isFile:
		if data, err = cli.ReadTextFile(name, MaxInputBytes); errors.Is(err, fs.ErrNotExist) {
			err = fmt.Errorf(`%w (@ names a file; a string needs double quotes: '"@text"')`, err)
		}
	default:
		return textfile.Decode([]byte(arg)) // "$(cat file)" keeps a byte order mark
	}
	if err == nil && len(bytes.TrimSpace(data)) == 0 {
		return nil, fmt.Errorf("%s is empty", name)
	}
	return data, err
}

// isInteractive reports whether a user at a terminal can see a question and reply to it.
func isInteractive(cmd *cobra.Command) bool {
	return term.IsTerminal(cmd.InOrStdin()) && term.IsTerminal(term.Unescaped(cmd.ErrOrStderr()))
}

// askToProceed prints a question, and returns an error unless the reply is yes.
func askToProceed(cmd *cobra.Command, question string) error {
	fmt.Fprintf(cmd.ErrOrStderr(), "%s [y/N] ", question)
	reply, _ := interruptible(cmd.Context(), func() (string, error) { return bufio.NewReader(cmd.InOrStdin()).ReadString('\n') })
	if reply = strings.ToLower(strings.TrimSpace(reply)); reply != "y" && reply != "yes" {
		return errors.New("not confirmed; nothing was changed")
	}
	return nil
}
