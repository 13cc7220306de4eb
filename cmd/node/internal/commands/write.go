package commands

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/internal/textfile"
	"example.com/gstate/tree"
)

type verb struct {
	name string
	send func(*client.Client, context.Context, tree.Path, any, ...client.Option) (uint64, error)
	// value reports that the command takes a VALUE argument.
	value bool
	// merges reports that an object VALUE leaves the item's other keys alone.
	merges bool
	// short, long and example are the command-specific help.
	short, long, example string
}

var verbs = []verb{
	{
		name: "put", send: (*client.Client).Put, value: true,
		short: "Create or overwrite an item",
		long: `put stores VALUE at PATH, creating missing items. An existing item is
overwritten, so keys that VALUE omits are removed. It keeps its TTL and its
owners; --ttl sets a new TTL.`,
		example: `  node put users.anna '{"name": "Anna", "age": 41}'
  node put tokens.t1 '"anna"' --ttl 30s
  node put files.logo - --raw <logo.png`,
	},
	{
		name: "set", send: (*client.Client).Set, value: true, merges: true,
		short: "Merge a value into an item, creating it if needed",
		long: `set merges VALUE into the item at PATH, creating missing items. Objects are
merged key by key, so keys that VALUE omits keep their values. Any other
value replaces the old one. To overwrite an object, use put.`,
		example: `  node set users.anna '{"name": "Anna", "age": 41}'
  node set settings.motd '"good morning"'
  generate | node set config -`,
	},
	{
		name: "insert", send: (*client.Client).Insert, value: true, merges: true,
		short: "Create an item that must not exist yet",
		long: `insert creates the item at PATH with VALUE. It exits with status 4 if PATH
already exists.`,
		example: `  node insert users.anna '{"name": "Anna"}'

  # run a job on only one host each day
  node insert "runs.nightly.$(date -u +%F)" true --ttl 48h && ./nightly.sh`,
	},
	{
		name: "update", send: (*client.Client).Update, value: true, merges: true,
		short: "Merge a value into an item that must exist",
		long: `update merges VALUE into the item at PATH, like set. It exits with status 3
if PATH does not exist, for example because another client removed it.`,
		example: `  node update users.anna '{"age": 42}'
  node update users.anna '{"age": 42}' --if-unmodified 17`,
	},
	{
		name: "replace", send: (*client.Client).Replace, value: true,
		short: "Overwrite an item that must exist",
		long: `replace overwrites the item at PATH with VALUE, removing keys that VALUE
omits. It exits with status 3 if PATH does not exist.`,
		example: `  node replace config - <config.json`,
	},
	{
		name: "remove", send: func(c *client.Client, ctx context.Context, path tree.Path, _ any, options ...client.Option) (uint64, error) {
			return c.Remove(ctx, path, options...)
		},
		short: "Remove an item and its descendants",
		long: `remove deletes the item at PATH and its descendants. It exits with status 3
if PATH does not exist.`,
		example: `  node remove users.anna`,
	},
}

// newWriteCommand returns the command for v. --if-unmodified applies whenever it is given, because
// revision 0 is a valid condition, which no item meets.
func newWriteCommand(v verb) *cobra.Command {
	var flags cli.ClientFlags
	var unmodified uint64
	var dry, yes, verbatim bool
	names, usage, help := []string{"PATH"}, v.name+" PATH", v.long+"\n\n"
	if v.value {
		names, usage, help = append(names, "VALUE"), usage+" VALUE|-", help+valueHelp
	}
	cmd := &cobra.Command{
		Use: usage, Short: v.short, Long: help + writeHelp, Example: v.example,
		Args:              flags.WithPath(cli.Arguments(names...)),
		ValidArgsFunction: flags.CompletePath,
	}
	cmd.Flags().Uint64Var(&unmodified, "if-unmodified", 0,
		"compare-and-swap: write only if nothing at or below PATH changed after this `revision`")
	held := cmd.Flags().String("if-held", "", "write only if the lock is still held: `PATH:TOKEN`, as exported by the lock command")
	cli.CompleteFlag(cmd, "if-held", flags.CompletePathFlag)
	if v.value {
		cmd.Flags().BoolVar(&verbatim, "raw", false, "store the bytes of VALUE unchanged, instead of parsing them as JSON")
		cmd.Flags().Duration("ttl", 0, "remove the item after this `duration`, unless the TTL is renewed")
		cmd.Flags().String("while", "", "remove the item when its owner, the item at this `path`, is removed")
		cmd.Flags().Duration("ephemeral", 0,
			"remove the item when the node that handles the write shuts down or is unreachable for this `duration`")
		cli.CompleteFlag(cmd, "while", flags.CompletePathFlag)
	} else {
		cmd.Flags().BoolVar(&dry, "dry-run", false, "show how many items would be removed, and change nothing")
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation on a terminal")
	return flags.Command(cmd, func(ctx context.Context, nodes *client.Client, args []string, raw client.Option) (string, error) {
		var value json.RawMessage
		var err error
		if verbatim {
			value, err = readRawValue(cmd, args[1])
		} else if v.value {
			value, err = readValue(cmd, args[1])
		}
		if err == nil && cmd.Flags().Changed("if-held") {
			err = checkHeld(cmd, *held)
		}
		if err != nil {
			return "", err
		}
		options := optionIf(cmd.Flags().Changed("if-unmodified"), client.IfUnmodified(unmodified))
		for _, name := range []string{"if-held", "ttl", "while", "ephemeral"} { // each is also a URL parameter
			if cmd.Flags().Changed(name) {
				options = append(options, client.Param(name, cmd.Flag(name).Value.String()))
			}
		}
		merge := v.merges && !verbatim && bytes.HasPrefix(bytes.TrimSpace(value), []byte("{"))
		if warnOfLostHistory(cmd, &flags, flags.Path, len(value), merge) && !dry && !yes && isInteractive(cmd) {
			if err := askToProceed(cmd, fmt.Sprintf("Proceed with %s %v?", v.name, flags.Path)); err != nil {
				return "", err
			}
		}
		if dry {
			listing, err := nodes.List(ctx, flags.Path, 1, raw)
			if err == nil && !listing.Exists {
				err = &cli.HintedError{Err: fmt.Errorf("%v: not found", flags.Path), Hint: "nothing was changed", Code: cli.ExitNotFound}
			}
			return fmt.Sprintf("this would remove %s; nothing was changed", term.Count(listing.Item.Items+1, "item")), err
		}
		return revisionText(v.send(nodes, ctx, flags.Path, value, append(options, raw)...))
	})
}

// Help text appended to the write commands. valueHelp is only for those that take a VALUE.
const (
	valueHelp = `VALUE is JSON. Use @FILE to read it from a file, or - to read it from standard
input. Put -- before a negative number.

With --raw, VALUE is any content of up to 1 MiB. UTF-8 text is stored as a
string, and anything else as a bytes value. get --raw prints the same bytes.

`
	writeHelp = `If the change is too large for the history, so that it cannot be reverted,
the command warns first, and asks on a terminal.

If the response is lost or late, the write is repeated with an idempotency key
at any of the addresses, so it is applied at most once. If the outcome remains
unknown, the exit status is 7.`
)

// checkHeld validates --if-held. An empty value is a usage error, so that a script with unset
// variables cannot write without its lock.
func checkHeld(cmd *cobra.Command, text string) error {
	pathText, tokenText, found := strings.CutLast(text, ":")
	if !found {
		return cli.Usagef(cmd, "--if-held %q: want PATH:TOKEN", text)
	}
	if path, err := cli.ParsePath(pathText); err != nil {
		return cli.Usagef(cmd, "--if-held: %w", err)
	} else if len(path) == 0 {
		return cli.Usagef(cmd, "--if-held %q: the path is empty", text)
	}
	if _, err := strconv.ParseUint(tokenText, 10, 64); err != nil {
		return cli.Usagef(cmd, "--if-held %q: the token must be a non-negative integer", text)
	}
	return nil
}

func revisionText(revision uint64, err error) (string, error) {
	return fmt.Sprintf("revision %d", revision), err
}

// newTransactionCommand returns the transaction command. It checks only that the input is JSON, so
// it can send operations that later releases add.
func newTransactionCommand() *cobra.Command {
	var flags cli.ClientFlags
	cmd := &cobra.Command{
		Use:   "transaction [FILE|JSON|-]",
		Short: "Apply several writes atomically, with conditions",
		Long: `transaction sends the JSON object in FILE. If all conditions in "if" hold,
the operations in "then" are applied; otherwise those in "else" are.
Conditions and operations are evaluated in one atomic step: either the whole
branch is applied or none of it. Without FILE, or with -, the object is read
from standard input. An argument that starts with { is the object itself.

Without "else", a failed condition sets the exit status: 3 not found, 4
already exists, 5 conflict. With "else" the status is 0, and the first line
of output says if the else branch ran. The following lines give the result of
each operation that has one, by position: a sum, an index or a new key.

A PATH is a string, or an array of keys: ["users", "anna@example.com"].

  if         {"exists": PATH}, {"missing": PATH}, {"equals": PATH, "value": V},
             {"unmodified": PATH, "since": REVISION}, item-unmodified,
             {"held": PATH, "token": REVISION}, {"matches": SHAPE, "result": V}
  then,      {"put": PATH, "value": V}, set, insert, update, replace, add, min,
  else       max, append, create; {"remove": PATH}, delete;
             {"union": PATH, "values": [V, ...]}, difference;
             {"remove-at": PATH, "index": N};
             {"expire": PATH, "ttl": "30s"}, ephemeral; {"persist": PATH};
             {"keep-while": PATH, "keeper": PATH}; {"delete-when-empty": PATH};
             {"on-leave": PATH, "make": [OPERATION, ...]};
             {"declare": PATH, "kind": KIND, "class": CLASS}, consume

` + writeHelp,
		Example: `  # transfer 30 to Bert if Anna's account is unchanged since revision 17
  node transaction '{
    "if":   [{"unmodified": "accounts.anna", "since": 17},
             {"exists": "accounts.bert"}],
    "then": [{"add": "accounts.anna", "value": -30},
             {"add": "accounts.bert", "value": 30}]}'

  # claim the job, or else join its wait list
  node transaction --json <<'END'
  {"if":   [{"missing": "jobs.nightly"}],
   "then": [{"set": "jobs.nightly", "value": "worker-7"}],
   "else": [{"append": "waiting", "value": "worker-7"}]}
  END`,
		Args: cli.OptionalArgument("FILE"),
	}
	return flags.Command(cmd, func(ctx context.Context, nodes *client.Client, args []string, raw client.Option) (string, error) {
		body, err := readTransaction(cmd, append(args, "-")[0])
		if err != nil {
			return "", err
		}
		var result api.TransactionResult
		response, err := nodes.Do(ctx, http.MethodPost, "/v1/transaction", body, raw)
		if err == nil {
			err = json.Unmarshal(response, &result)
		}
		return transactionText(result, err)
	})
}

// readTransaction returns arg if it is an object, or else the text of that file or of standard input.
// It checks only the JSON syntax, and its error is a usage error.
func readTransaction(cmd *cobra.Command, arg string) (body []byte, err error) {
	name, literal := inputName(arg, arg), strings.HasPrefix(strings.TrimSpace(arg), "{")
	// A file whose name begins with @ takes precedence over the @FILE form.
	if _, missing := os.Stat(arg); arg == "-" || missing != nil && strings.HasPrefix(arg, "@") || literal {
		body, err = readInput(arg, cmd.InOrStdin())
	} else {
		body, err = cli.ReadTextFile(arg, MaxInputBytes)
	}
	if err != nil {
		return nil, cli.Usagef(cmd, "FILE: %w", err)
	}
	if err := json.Unmarshal(body, new(json.RawMessage)); err != nil {
		if literal {
			name = "the argument"
		}
		return nil, cli.Usagef(cmd, "%s: transaction is not valid JSON: %w", name, textfile.LocateJSONError(body, err))
	}
	return body, nil
}

func transactionText(d api.TransactionResult, err error) (string, error) {
	var b bytes.Buffer
	fmt.Fprintf(&b, "revision %d", d.Revision)
	if d.Else {
		b.WriteString(", by else: a condition did not hold")
	}
	for i, result := range d.Results {
		if string(result) != "null" {
			fmt.Fprintf(&b, "\noperation %d: %s", i+1, result)
		}
	}
	return b.String(), err
}

func newOutcomeCommand() *cobra.Command {
	var flags cli.ClientFlags
	cmd := &cobra.Command{
		Use:   "outcome ID",
		Short: "Find out whether a write of unknown outcome was applied",
		Long: `outcome resolves a write that exited with status 7. ID is the write ID from
that error. Any node can resolve it, even if the node that received the write
is down.

The result is final. Status 0 means that the write was applied. Status 9
means that it was not applied and never will be. A rejected write gives the
status of its rejection. Status 7 means that the cluster no longer has a
record of the write.`,
		Example: "  node outcome 2048-17",
		Args:    cli.Arguments("ID"),
	}
	return flags.Command(cmd, func(ctx context.Context, nodes *client.Client, args []string, raw client.Option) (string, error) {
		id, err := cluster.ParseWriteID(args[0])
		if err != nil {
			return "", cli.Usagef(cmd, "ID: %w", err)
		}
		text, err := transactionText(nodes.Outcome(ctx, id.String(), raw))
		// The usual hint would recommend this very command.
		if errors.Is(err, client.ErrOutcomeUnknown) && id != (cluster.WriteID{}) && !flags.JSON {
			err = &cli.HintedError{Err: err, Code: cli.ExitUnknown,
				Hint: "if the cluster has no leader, ask again later; otherwise it has no record of the write: read the item before you retry"}
		}
		return text, err
	})
}
