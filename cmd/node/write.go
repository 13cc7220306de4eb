package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"

	"example.com/gstate/tree"
)

// maxInputBytes exceeds a node's limit (4 MiB plus overhead), so that the node's limit applies.
const maxInputBytes = 8 << 20

// verb describes one write command and its HTTP request.
type verb struct {
	// name is the command's name.
	name string
	// method and query define the HTTP request.
	method string
	query  url.Values
	// value reports that the command takes a VALUE argument.
	value bool
	// short, long and example are the command-specific help.
	short, long, example string
}

// verbs lists the write commands.
var verbs = []verb{
	{
		name: "set", method: http.MethodPut, value: true,
		short: "Merge a value into an item, creating it if needed",
		long: `set merges VALUE into the item at PATH, creating missing items. Objects are
merged key by key, so keys that VALUE omits keep their values. Any other
value replaces the old one. To overwrite an object, use replace.`,
		example: `  node set users.anna '{"name": "Anna", "age": 41}'
  node set settings.motd '"good morning"'
  generate | node set config -`,
	},
	{
		name: "insert", method: http.MethodPost, value: true,
		short: "Create an item that must not exist yet",
		long: `insert creates the item at PATH with VALUE. It exits with status 4 if PATH
already exists.`,
		example: `  node insert locks.nightly '{"by": "worker-7"}'`,
	},
	{
		name: "update", method: http.MethodPatch, value: true,
		short: "Merge a value into an item that must exist",
		long: `update merges VALUE into the item at PATH, like set. It exits with status 3
if PATH does not exist, for example because another client removed it.`,
		example: `  node update users.anna '{"age": 42}'
  node update users.anna '{"age": 42}' --if-unmodified 17`,
	},
	{
		name: "replace", method: http.MethodPut, query: url.Values{"replace": {"true"}}, value: true,
		short: "Overwrite an item that must exist",
		long: `replace overwrites the item at PATH with VALUE, removing keys that VALUE
omits. It exits with status 3 if PATH does not exist.`,
		example: `  node replace config - <config.json`,
	},
	{
		name: "remove", method: http.MethodDelete,
		short: "Remove an item and its descendants",
		long: `remove deletes the item at PATH and its descendants. It exits with status 3
if PATH does not exist.`,
		example: `  node remove users.anna`,
	},
}

// newWriteCommands returns a command for each verb.
func newWriteCommands() []*cobra.Command {
	commands := make([]*cobra.Command, len(verbs))
	for i, v := range verbs {
		commands[i] = newWriteCommand(v)
	}
	return commands
}

// newWriteCommand returns the command for v. --if-unmodified applies whenever it is given, because
// revision 0 is a valid condition, which no item meets.
func newWriteCommand(v verb) *cobra.Command {
	var flags clientFlags
	var unmodified uint64
	var lives lifetimeFlags
	names, usage, help := []string{"PATH"}, v.name+" PATH", v.long+"\n\n"
	if v.value {
		names, usage, help = append(names, "VALUE"), usage+" VALUE|-", help+valueHelp
	}
	cmd := &cobra.Command{
		Use: usage, Short: v.short, Long: help + writeHelp, Example: v.example,
		Args:              arguments(names...),
		ValidArgsFunction: flags.completePath,
	}
	cmd.Flags().Uint64Var(&unmodified, "if-unmodified", 0,
		"compare-and-swap: write only if nothing at or below PATH changed after this `revision`")
	held := registerIfHeld(cmd)
	completeFlag(cmd, ifHeldFlag, flags.completePathFlag)
	if v.value {
		lives.register(cmd)
		completeFlag(cmd, "while", flags.completePathFlag)
	}
	flags.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		r, err := writeRequest(cmd, v, args)
		if err != nil {
			return err
		}
		if cmd.Flags().Changed("if-unmodified") {
			r.header = http.Header{"If-Match": {strconv.FormatUint(unmodified, 10)}}
		}
		if v.value {
			r.query = lives.addTo(cmd, r.query)
		}
		if r.query, err = held.add(cmd, r.query); err != nil {
			return err
		}
		return flags.write(cmd, r)
	}
	return cmd
}

// withParameter returns a copy of query with one parameter set.
func withParameter(query url.Values, name, value string) url.Values {
	query = maps.Clone(query)
	if query == nil {
		query = url.Values{}
	}
	query.Set(name, value)
	return query
}

// Help text appended to the write commands. valueHelp is only for those that take a VALUE.
const (
	valueHelp = `VALUE is JSON. Use - to read it from standard input. Put -- before a negative
number.

`
	writeHelp = `With several addresses, the next one is tried only if the write certainly did
not arrive. If the response is lost, the write is not retried and the exit
status is 7.`
)

// writeRequest builds the request for v from its arguments, reading standard input for "-". Its
// error is a usage error.
func writeRequest(cmd *cobra.Command, v verb, args []string) (request, error) {
	path, err := parseTarget(args[0])
	if err != nil {
		return request{}, usagef(cmd, "PATH: %w", err)
	}
	r := request{method: v.method, path: path, query: v.query, write: true}
	if v.value {
		r.body, err = readValue(cmd, args[1])
	}
	return r, err
}

// readValue returns the VALUE argument unchanged, after validating it as a node would. A local
// error can describe the mistake better.
func readValue(cmd *cobra.Command, arg string) ([]byte, error) {
	data, err := readInput(arg, cmd.InOrStdin())
	if err != nil {
		return nil, usagef(cmd, "VALUE: %w", err)
	}
	if _, err := tree.ParseJSON(data); err != nil {
		err = locateJSONError(data, err)
		if !json.Valid(data) {
			return nil, usagef(cmd, `VALUE is not valid JSON (a string needs double quotes: '"text"'): %w`, err)
		}
		return nil, usagef(cmd, "VALUE: %w", err)
	}
	return data, nil
}

// readInput returns arg or, if arg is "-", all of stdin. Input that is empty or larger than
// maxInputBytes is an error.
func readInput(arg string, stdin io.Reader) ([]byte, error) {
	if arg != "-" {
		return []byte(arg), nil
	}
	data, err := io.ReadAll(io.LimitReader(stdin, maxInputBytes+1))
	switch {
	case err != nil:
		return nil, err
	case len(data) > maxInputBytes:
		return nil, fmt.Errorf("standard input is larger than %d bytes", maxInputBytes)
	case len(bytes.TrimSpace(data)) == 0:
		return nil, errors.New("standard input is empty")
	}
	return data, nil
}

// write sends a write and prints its revision.
func (c *clientFlags) write(cmd *cobra.Command, r request) error {
	body, err := c.send(cmd, r)
	if err != nil {
		return err
	}
	answer, err := parseResponse(body)
	if err != nil {
		return err
	}
	return c.printResponse(cmd, body, fmt.Sprintf("revision %d", answer.Revision))
}
