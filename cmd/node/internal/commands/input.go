package commands

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"

	"github.com/spf13/cobra"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/internal/textfile"
	"example.com/gstate/tree"
)

// MaxInputBytes exceeds a node's limit (4 MiB plus overhead), so that the node's limit applies.
const MaxInputBytes = 8 << 20

// readValue returns the JSON text of the VALUE argument, after validating it as a node would. A local
// error can describe the mistake better.
func readValue(cmd *cobra.Command, arg string) ([]byte, error) {
	data, err := readInput(arg, cmd.InOrStdin())
	if err != nil {
		return nil, cli.Usagef(cmd, "VALUE: %w", err)
	}
	if _, err := tree.ParseJSON(data); err != nil {
		err = textfile.LocateJSONError(data, err)
		if !json.Valid(data) {
			return nil, cli.Usagef(cmd, `VALUE is not valid JSON (a string needs double quotes: '"text"'): %w`, err)
		}
		return nil, cli.Usagef(cmd, "VALUE: %w", err)
	}
	return data, nil
}

// readInput returns arg or, if arg is "-", all of stdin as UTF-8. Input that is empty or larger than
// MaxInputBytes is an error.
func readInput(arg string, stdin io.Reader) ([]byte, error) {
	if arg != "-" {
		// "$(cat file)" keeps a byte order mark.
		return textfile.Decode([]byte(arg))
	}
	data, err := cli.ReadText(stdin, "standard input", MaxInputBytes)
	if err == nil && len(bytes.TrimSpace(data)) == 0 {
		return nil, errors.New("standard input is empty")
	}
	return data, err
}
