package commands

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"regexp"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/internal/textfile"
	"example.com/gstate/tree"
)

// The values of --read.
const (
	readLocal        = "local"
	readLinearizable = "linearizable"
)

// revFlag and atFlag are the names of the flags that select a past revision.
const revFlag, atFlag = "rev", "at"

// readPast begins the help of those flags on a read.
const readPast = "read the tree as it was at"

func registerRev(cmd *cobra.Command, help string) {
	cmd.Flags().Uint64(revFlag, 0, help+" exactly this `revision`")
	cmd.Flags().Var(new(timeValue), atFlag, help+" this `time`: RFC 3339, or a duration ago such as 10m")
}

// timeValue is a flag's time. It resolves a duration once, so that all requests of a command read one revision.
type timeValue struct {
	at   time.Time
	text string
}

func (v *timeValue) String() string { return v.text }
func (v *timeValue) Type() string   { return "time" }

func (v *timeValue) Set(text string) (err error) {
	v.text = text
	v.at, err = api.ParseTime(text, time.Now())
	return err
}

// revOption returns the options for --rev and --at, of which a node accepts one. Revision 0 is valid.
func revOption(cmd *cobra.Command) []client.Option {
	revision, _ := cmd.Flags().GetUint64(revFlag)
	options := optionIf(cmd.Flags().Changed(revFlag), client.ExactRevision(revision))
	if cmd.Flags().Changed(atFlag) {
		options = append(options, client.AtTime(cmd.Flag(atFlag).Value.(*timeValue).at))
	}
	return options
}

// readFlags holds the consistency flags of get, query and history.
type readFlags struct {
	cli.ClientFlags
	// level is readLocal or readLinearizable.
	level string
	// revision is the minimum revision that the node must have applied, or 0.
	revision uint64
}

func (r *readFlags) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&r.level, "read", readLocal,
		"read `level`: local (the node's copy, possibly stale) or linearizable (includes every acknowledged write)")
	flags.Uint64Var(&r.revision, "at-revision", 0, "wait until the node has applied at least this `revision`")
	cli.CompleteFlag(cmd, "read", cobra.FixedCompletions([]string{readLocal, readLinearizable}, cobra.ShellCompDirectiveNoFileComp))
}

// options returns the consistency that the flags request. Its error is a usage error.
func (r *readFlags) options(cmd *cobra.Command) ([]client.Option, error) {
	if r.level != readLocal && r.level != readLinearizable {
		return nil, cli.Usagef(cmd, "--read %s: want %s or %s", r.level, readLocal, readLinearizable)
	}
	if cmd.Flags().Changed(revFlag) && cmd.Flags().Changed("at-revision") {
		return nil, cli.Usagef(cmd, "--rev (exactly this revision) cannot be combined with --at-revision (at least this revision)")
	}
	return slices.Concat(optionIf(r.level == readLinearizable, client.Linearizable()), optionIf(r.revision > 0, client.AtRevision(r.revision)), revOption(cmd)), nil
}

func newGetCommand() *cobra.Command {
	var flags readFlags
	var raw bool
	cmd := &cobra.Command{
		Use:   "get PATH",
		Short: "Print the value at a path",
		Long: `get prints the value at PATH as JSON. It exits with status 3 if PATH does not
exist.

With --json it prints the full response, which includes the tree's revision
and the item's "modified" revision. Pass the latter to --if-unmodified of a
write for a compare-and-swap. If the item has a lease, "ttl" is its remaining
time in seconds.

--raw prints exactly the content of a string or a bytes value, such as a file
that put --raw has stored. On a terminal, it adds a newline and prints a bytes
value as JSON. Other values are always printed as JSON.`,
		Example: `  node get users.anna
  node get users.anna --json
  node get settings.motd --raw
  node get files.logo --raw >logo.png
  node get users.anna --rev 17
  node get users.anna --at 10m
  node get "" --read linearizable`,
		Args:              flags.WithPath(cli.Arguments("PATH")),
		ValidArgsFunction: flags.CompletePath,
	}
	cmd.Flags().BoolVar(&raw, "raw", false, "print the content of a string or a bytes value, without quotes")
	registerRev(cmd, readPast)
	flags.register(cmd)
	flags.Register(cmd)
	cmd.RunE = flags.WithClient(func(nodes *client.Client, _ []string) error {
		options, err := flags.options(cmd)
		if err != nil {
			return err
		}
		var response []byte
		item, err := nodes.Get(cmd.Context(), flags.Path, append(options, client.RawResponse(&response))...)
		if err != nil {
			return err
		}
		// Escaping protects a terminal, but would corrupt a file.
		direct := term.Unescaped(cmd.OutOrStdout())
		if raw && !flags.JSON && !term.IsTerminal(direct) {
			return printRawValue(direct, item.Value)
		}
		var text string
		if !raw || !bytes.HasPrefix(item.Value, []byte(`"`)) || json.Unmarshal(item.Value, &text) != nil {
			text = term.Indented(item.Value)
		}
		return flags.PrintResponse(cmd, response, text)
	})
	return cmd
}

// newQueryCommand returns the query command. If the query finds nothing, --json still prints the
// response, and the exit status is ExitNotFound.
func newQueryCommand() *cobra.Command {
	var flags readFlags
	var at string
	cmd := &cobra.Command{
		Use:   "query SHAPE|-",
		Short: "Query the tree",
		Long: `query prints the part of the tree that the query SHAPE selects. It exits with
status 3 if the queried path does not exist. SHAPE is text or JSON.

  users.anna                   the whole value at a path; . is the root
  users.anna {name, age}       selected children; {} selects all leaves
  users[] {name}               a list with one element per child; [] $key
                               lists the keys, [] $count counts them
  users[age >= 18 and (role = "admin" or boss missing)] {name}
                               filter: = != < <= > >= in prefix exists missing
  users[order team, -age offset 20 limit 10 keyed]
                               sort (- is descending) and paginate; keyed
                               returns an object instead of a list
  users[match *.tags.**]       descendants that match a pattern: * is one key,
                               ** is any number of keys

Values are JSON. Quote a key that would otherwise be parsed as syntax. Put
the whole query in single quotes, so that the shell leaves ", $ and * alone.

The JSON form is 1 or an object: 1 or {} selects the leaves, {"key": SHAPE}
selected children, {"_": SHAPE} each child, and {"_": "$key"} the keys.
Options such as "where" and "order" go next to "_".`,
		Example: `  node query 'users[age >= 18 order -age limit 10] {name}'
  node query 'items[] $key'
  node query '[match **.password] $key'
  node query '{"_": {"name": 1, "age": 1}}' --path users`,
		Args:              cli.Arguments("SHAPE"),
		ValidArgsFunction: flags.CompletePath,
	}
	cmd.Flags().StringVar(&at, "path", "", "evaluate the query at this `path` instead of the root")
	registerRev(cmd, readPast)
	flags.register(cmd)
	flags.Register(cmd)
	cli.CompleteFlag(cmd, "path", flags.CompletePathFlag)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		query, err := readQuery(cmd, args[0], at)
		if err != nil {
			return err
		}
		options, err := flags.options(cmd)
		if err != nil {
			return err
		}
		var missing error
		err = flags.Call(cmd, nil, func(ctx context.Context, nodes *client.Client, _ []string, raw client.Option) (string, error) {
			result, err := nodes.Query(ctx, query, append(options, raw)...)
			if err == nil && !result.Exists {
				if missing = cli.NotFound(query.Path()); !flags.JSON {
					err = missing
				}
			}
			return term.Indented(result.Result), err
		})
		return cmp.Or(err, missing)
	}
	return cmd
}

// readQuery builds a query from a shape (text, JSON or "-" for standard input) and the path at
// which to evaluate it. It validates both as a node would, and its error is a usage error.
func readQuery(cmd *cobra.Command, shape, at string) (tree.Query, error) {
	data, err := readInput(shape, cmd.InOrStdin())
	if err != nil {
		return tree.Query{}, cli.Usagef(cmd, "SHAPE: %w", err)
	}
	query, err := parseQuery(string(data))
	if err != nil {
		return tree.Query{}, cli.Usagef(cmd, "SHAPE: %w", err)
	}
	if at != "" && len(query.Path()) > 0 {
		return tree.Query{}, cli.Usagef(cmd, "--path cannot be combined with a query that starts with a path")
	}
	path, err := cli.ParsePath(at)
	if err != nil {
		return tree.Query{}, cli.Usagef(cmd, "--path: %w", err)
	}
	if len(path) > 0 {
		query = query.At(path)
	}
	return query, nil
}

// jsonQuery matches the start of a query in JSON form. In the text form, a colon never follows a
// quoted key. A bare 1 is treated as JSON for convenience; the path must be written "1".
var jsonQuery = regexp.MustCompile(`^\s*(\{\s*"([^"\\]|\\.)*"\s*:|1(\.0)?\s*$)`)

// parseQuery reads a query in either of its forms, JSON or text.
func parseQuery(text string) (tree.Query, error) {
	if jsonQuery.MatchString(text) {
		query, err := tree.ParseQuery([]byte(text))
		return query, textfile.LocateJSONError([]byte(text), err)
	}
	return tree.ParseQueryText(text)
}
