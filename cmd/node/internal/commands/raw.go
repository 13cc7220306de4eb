package commands

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/tree"
)

// readRawValue returns the JSON text of a leaf that holds exactly the bytes that the VALUE argument
// stands for. Unlike readValue, it neither decodes the input nor rejects an empty one.
func readRawValue(cmd *cobra.Command, arg string) ([]byte, error) {
	data, err := readRawInput(arg, cmd.InOrStdin())
	if err != nil {
		return nil, cli.Usagef(cmd, "VALUE: %w", err)
	}
	if len(data) > tree.MaxValueBytes {
		return nil, cli.Usagef(cmd, "%s is larger than %s, the limit of one value: compress it, or split it across several paths",
			inputName(arg, "VALUE"), term.ByteSize(tree.MaxValueBytes))
	}
	if utf8.Valid(data) && bytes.IndexByte(data, 0) < 0 {
		text, err := tree.StringValue(string(data)).MarshalJSON()
		// A control character takes 6 bytes in JSON, so a request may have room only for base64.
		if err != nil || len(text) <= web.MaxBodyBytes {
			return text, err
		}
	}
	return tree.BytesValue(data).MarshalJSON()
}

// readRawInput returns the bytes of stdin for "-" or "@-", of a file for "@FILE", and otherwise of arg
// itself. It stops one byte after tree.MaxValueBytes, so that an endless input fails at once.
func readRawInput(arg string, stdin io.Reader) ([]byte, error) {
	name, isFile := strings.CutPrefix(arg, "@")
	source := stdin
	switch {
	case name == "-":
	case isFile:
		file, err := os.Open(name)
		if err != nil {
			return nil, fmt.Errorf("%w (@ names a file; pass text that begins with @ on standard input)", err)
		}
		defer file.Close()
		source = file
	default:
		source = strings.NewReader(arg)
	}
	return io.ReadAll(io.LimitReader(source, tree.MaxValueBytes+1))
}

// printRawValue prints exactly the content of a string or bytes value, or else a line with the JSON text.
func printRawValue(out io.Writer, text json.RawMessage) error {
	var content []byte
	value, err := tree.ParseJSON(text)
	switch {
	case err == nil && value.Kind() == tree.String:
		content = []byte(value.Str())
	case err == nil && value.Kind() == tree.Bytes:
		content = value.Bytes()
	default:
		content = []byte(term.Indented(text) + "\n")
	}
	_, err = out.Write(content)
	return err
}
