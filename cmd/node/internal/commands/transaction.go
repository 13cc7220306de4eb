package commands

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/textfile"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
)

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
             {"on-leave": PATH, "make": [OPERATION, ...]}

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

// transactionText formats the result of a transaction.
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
		return transactionText(nodes.Outcome(ctx, id.String(), raw))
	})
}
