package commands

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/importer"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/gunzip"
	"example.com/gstate/internal/serve/nodeflags"
	"example.com/gstate/tree"
)

func newImportCommand() *cobra.Command {
	var flags restoreFlags
	var options importer.Options
	cmd := &cobra.Command{
		Use:   "import FILE|-",
		Short: "Load JSON, YAML, or an export of etcd or Consul",
		Long: `import loads JSON, such as the output of export, or YAML, or the output of
'etcdctl get --prefix -w json' or 'consul kv export'. Keys of etcd and Consul
are split at slashes, and their values become strings. etcd keys with a lease
need --temporary. import names each YAML value that it stores in another
spelling, such as 1.20, which is the number 1.2. It refuses other formats, such
as KEY=VALUE lines, INI, TOML and CSV, and YAML that is one unquoted string.

A YAML file must have one document, which is read as version 1.2: timestamps,
yes and no are strings, and !!binary is a byte string. Numbers on which parsers
disagree, such as 0644, 1_000 and 0b1, are rejected. Consul's flags are not
imported.

With --prefix, import replaces only the item at that path, in one ordinary
write of at most 4 MiB. --if-empty and --if-unmodified then apply to that item.

import never changes a lock or another recipe that describes running
processes, and never lowers the number of an ID generator. It reports what it
has left alone on standard error. It declares the queues and other recipes
that an export lists under "$recipes", below --prefix if that is given. If it
cannot, for example without the permission declare, it prints a warning.
Without such a list, a declared path stays declared if the file has an item of
the same type there. Any other recipe declares itself with its next write.

import exits with status 8 if --prefix lies within a recipe that it leaves
alone, or if the file has a leaf or an array above one. With --prefix, it
writes only if the item has not changed since it looked for recipes, and exits
with status 5 after 16 attempts. Stop the writers then, or overwrite the item
with put, which protects no recipe.

Without --prefix, import replaces the cluster's state. Every imported item is
permanent. To merge into the existing state, use set.` + restoreHelp,
		Example: `  node import monday.json --if-empty
  node import settings.yaml --prefix services.billing
  etcdctl get --prefix /app -w json | node import - --prefix legacy`,
		Args:              cli.Arguments("FILE"),
		ValidArgsFunction: cli.CompleteFile,
	}
	prefixText := cmd.Flags().String("prefix", "", "replace only the item at this `path`, and keep all others")
	cli.CompleteFlag(cmd, "prefix", flags.CompletePathFlag)
	cmd.Flags().Var(nodeflags.Choice(&options.Format, "name", importer.JSON, importer.YAML, importer.Etcd, importer.Consul), "format", "json, yaml, etcd or consul (default: YAML by the file's extension, the others by content)")
	cmd.Flags().StringVar(&options.ValueKey, "value-key", "", "store the value of an etcd or Consul key that also has children in a child with this `name`")
	cmd.Flags().BoolVar(&options.SkipInvalid, "skip-invalid", false, "leave out and list etcd or Consul keys that cannot be stored, instead of failing")
	registerTemporary(cmd, &options.Temporary, "etcd keys that have a lease")
	flags.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		prefix, err := cli.ParsePath(*prefixText)
		if err == nil && len(prefix) == 0 && cmd.Flags().Changed("prefix") {
			// An unset shell variable must not replace everything.
			err = errors.New("the path is empty: omit the flag to replace the whole state")
		}
		if err != nil {
			return cli.Usagef(cmd, "--prefix: %w", err)
		}
		imported, declared, err := readImport(cmd, args[0], prefix, options)
		if err != nil {
			return err
		}
		flags.source = filepath.Base(args[0])
		if len(prefix) > 0 {
			err = flags.replaceItem(cmd, prefix, imported)
		} else {
			declared, err = flags.replaceAll(cmd, imported, declared)
		}
		if err != nil {
			return err
		}
		return flags.declareImported(cmd, declared)
	}
	return cmd
}

// readImport returns a tree with the file's content at prefix, and the recipes that the file lists.
func readImport(cmd *cobra.Command, file string, prefix tree.Path, options importer.Options) (*tree.Tree, []cluster.Declaration, error) {
	data, err := readFile(file, cmd.InOrStdin())
	if err != nil {
		return nil, nil, err
	}
	content, compressed, err := gunzip.Open(bytes.NewReader(data))
	if err == nil && compressed {
		data, err = io.ReadAll(content)
	}
	if err != nil {
		return nil, nil, cli.Usagef(cmd, "%s: %w", file, err)
	}
	value, notes, err := importer.Parse(strings.TrimSuffix(file, ".gz"), data, options)
	if errors.Is(err, importer.ErrLeased) {
		return nil, nil, &cli.HintedError{Err: fmt.Errorf("%s: %w", file, err), Hint: temporaryHint, Code: cli.ExitWrongKind}
	}
	var imported *tree.Tree
	if err == nil {
		imported, err = treeWith(prefix, value)
	}
	var declared []cluster.Declaration
	if err == nil {
		imported, declared, err = cutRecipeList(imported, prefix)
	}
	if err != nil {
		if _, notBackup := cluster.ReadBackup(bytes.NewReader(data)); notBackup == nil {
			return nil, nil, &cli.HintedError{Err: fmt.Errorf("%s is a backup, not JSON", file), Hint: "use 'node restore'", Code: cli.ExitUsage}
		}
		return nil, nil, cli.Usagef(cmd, "%s: %w", file, err)
	}
	for _, note := range notes {
		fmt.Fprintln(cmd.ErrOrStderr(), note)
	}
	return imported, declared, nil
}

// replaceAll replaces the state with imported, whose file lists the given recipes. It returns the recipes to declare.
func (r *restoreFlags) replaceAll(cmd *cobra.Command, imported *tree.Tree, listed []cluster.Declaration) ([]cluster.Declaration, error) {
	current, err := r.stateWithRecipes(cmd)
	if err != nil {
		return nil, err
	}
	b, kept, err := keepAllRecipes(cluster.Backup{Time: time.Now(), Tree: imported}, current)
	if err != nil {
		return nil, err
	}
	if err := r.replace(cmd, b); err != nil {
		return nil, err
	}
	reportKept(cmd, kept)
	if len(listed) > 0 {
		return listed, nil
	}
	return replacedRecipes(imported, current), nil
}

func treeWith(path tree.Path, value tree.Value) (*tree.Tree, error) {
	if len(path) == 0 && value.Kind() != tree.Object {
		return nil, errors.New("the top-level JSON value must be an object, unless --prefix is given")
	}
	edit := tree.New().Edit()
	err := edit.Set(path, value)
	return edit.Tree(), err
}

// replaceItem overwrites the item at prefix with the one in imported. It uses an ordinary write,
// not a restore, so other items keep their revisions and lifetimes, and the caller needs
// permissions only on prefix.
func (r *restoreFlags) replaceItem(cmd *cobra.Command, prefix tree.Path, imported *tree.Tree) error {
	nodes, err := r.Client(cmd)
	if err != nil {
		return err
	}
	defer nodes.Close()
	write, err := r.planItem(cmd, nodes, prefix, imported)
	if err != nil {
		return err
	}
	item, _ := imported.Get(prefix)
	if warnOfLostHistory(cmd, &r.ClientFlags, prefix, item.Bytes(), false); r.dry || r.asks(cmd) {
		p, err := previewItem(cmd.Context(), nodes, prefix, write.tree)
		if err != nil {
			return err
		}
		if r.dry {
			reportKept(cmd, write.kept)
			return r.printPreview(cmd, p, write.revision)
		}
		if err := p.ask(cmd, prefix.String()); err != nil {
			return err
		}
	}
	return r.commitItem(cmd, nodes, write, imported)
}

// planItem returns the write that imports the item at prefix into the cluster's current state.
func (r *restoreFlags) planItem(cmd *cobra.Command, nodes *client.Client, prefix tree.Path, imported *tree.Tree) (itemWrite, error) {
	current, err := nodes.List(cmd.Context(), prefix, 1, client.Linearizable())
	if err != nil {
		return itemWrite{}, err
	}
	w := itemWrite{path: prefix, exists: current.Exists, revision: current.Revision}
	if w.unmodified, err = r.itemConditions(cmd, nodes, prefix, current); err != nil {
		return w, err
	}
	if w.guarded = w.exists && len(w.unmodified) == 0; w.guarded {
		w.unmodified = []uint64{current.Revision}
	}
	w.tree, w.kept, err = keepRecipesBelow(cmd.Context(), nodes, prefix, imported)
	if err != nil {
		return w, err
	}
	item, _ := w.tree.Get(prefix)
	w.value = item.Value()
	return w, w.checkLimits(cmd.Context(), nodes)
}

// maxImportAttempts bounds how often an import plans its write again because the item has changed.
const maxImportAttempts = 16

// commitItem sends the write, and plans it again if the item has changed, since a recipe may be the cause.
func (r *restoreFlags) commitItem(cmd *cobra.Command, nodes *client.Client, write itemWrite, imported *tree.Tree) error {
	for attempt := 1; ; attempt++ {
		var response []byte
		result, err := nodes.Transact(cmd.Context(), write.transaction(), client.RawResponse(&response), client.AsImport(r.source))
		changed := write.guarded && (errors.Is(err, client.ErrConflict) || errors.Is(err, client.ErrNotFound))
		switch {
		case err == nil:
			reportKept(cmd, write.kept)
			return r.PrintResponse(cmd, response, fmt.Sprintf("revision %d, %s", result.Revision, term.Count(write.tree.Len()-len(write.path)+1, "item")))
		case errors.Is(err, client.ErrTooLarge):
			return write.tooLarge(err)
		case !changed || errors.Is(err, client.ErrOutcomeUnknown):
			return err
		case attempt == maxImportAttempts:
			return &cli.HintedError{Err: fmt.Errorf("%s has changed during each of %d attempts", write.path, attempt),
				Hint: "nothing was changed: stop its writers, or import the parts that they do not change under their own prefixes", Code: cli.ExitConflict}
		}
		if write, err = r.planItem(cmd, nodes, write.path, imported); err != nil {
			return err
		}
	}
}

// itemConditions checks that the write may proceed on current, the item at prefix, and returns
// the revisions since which the item must be unmodified when the write is applied.
func (r *restoreFlags) itemConditions(cmd *cobra.Command, nodes *client.Client, prefix tree.Path, current api.Listing) ([]uint64, error) {
	var revisions []uint64
	if cmd.Flags().Changed("if-unmodified") {
		if !current.Exists || current.Item.Modified > r.unmodified || r.unmodified > current.Revision {
			return nil, &cli.HintedError{Err: fmt.Errorf("conflict: %s is missing or not as at revision %d", prefix, r.unmodified), Hint: "nothing was changed", Code: cli.ExitConflict}
		}
		revisions = append(revisions, r.unmodified)
	}
	switch {
	case !current.Exists:
		return nil, checkAncestors(cmd.Context(), nodes, prefix)
	case r.empty && (!isBranch(current.Item) || len(current.Children) > 0):
		return nil, &cli.HintedError{Err: fmt.Errorf("%s is not empty", prefix), Hint: "omit --if-empty to replace it", Code: cli.ExitConflict}
	case r.empty:
		revisions = append(revisions, current.Revision)
	}
	return revisions, nil
}

// checkAncestors fails if creating the item at prefix would turn a leaf or an array above it into
// an object. It cannot check ancestors that the caller may not read.
func checkAncestors(ctx context.Context, nodes *client.Client, prefix tree.Path) error {
	for path := prefix[:len(prefix)-1]; len(path) > 0; path = path[:len(path)-1] {
		switch above, err := nodes.List(ctx, path, 1); {
		case errors.Is(err, client.ErrForbidden):
			return nil
		case err != nil:
			return err
		case above.Exists && above.Item.Kind != tree.Object.String():
			return &cli.HintedError{Err: fmt.Errorf("%s is not an object, and the import would overwrite it", path), Hint: "remove it first, or choose another --prefix", Code: cli.ExitConflict}
		case above.Exists:
			return nil
		}
	}
	return nil
}

// previewItem compares the cluster's item at prefix with the one in imported.
func previewItem(ctx context.Context, nodes *client.Client, prefix tree.Path, imported *tree.Tree) (preview, error) {
	current, err := readItem(ctx, nodes, prefix)
	if errors.Is(err, client.ErrNotFound) {
		return preview{added: imported.Len() - len(prefix) + 1}, nil
	} else if err != nil {
		return preview{}, err
	}
	return previewOf(cluster.Backup{Tree: current}, cluster.Backup{Tree: imported}), nil
}

// readItem returns a tree that has only the cluster's item at path.
func readItem(ctx context.Context, nodes *client.Client, path tree.Path, options ...client.Option) (*tree.Tree, error) {
	item, err := nodes.Get(ctx, path, options...)
	if err != nil {
		return nil, err
	}
	value, err := tree.ParseJSON(item.Value)
	if err != nil {
		return nil, err
	}
	return treeWith(path, value)
}

// itemWrite is the single write of 'import --prefix'.
type itemWrite struct {
	path  tree.Path
	value tree.Value
	// exists selects a replace instead of an insert.
	exists bool
	// unmodified holds the revisions of the write's conditions.
	unmodified []uint64
	// guarded reports that the only condition is not the user's, but protects recipes.
	guarded bool
	// kept lists the recipes that value has as they are in the cluster.
	kept []protectedRecipe
	// tree has value at path, and revision is the cluster's revision when the write was planned.
	tree     *tree.Tree
	revision uint64
}

func (w itemWrite) transaction() client.Transaction {
	t := client.Transaction{Then: []client.Op{client.Insert(w.path, w.value)}}
	if w.exists {
		t.Then[0] = client.Replace(w.path, w.value)
	}
	for _, revision := range w.unmodified {
		t.If = append(t.If, client.Unmodified(w.path, revision))
	}
	return t
}

// checkLimits applies a node's size checks without sending the write, so that a dry run and
// a real run reach the same verdict.
func (w itemWrite) checkLimits(ctx context.Context, nodes *client.Client) error {
	settings, err := nodes.Settings(ctx)
	if err != nil && !errors.Is(err, client.ErrForbidden) { // the fixed limits still apply
		return err
	}
	// An insert has the same size as a replace.
	command := protocol.Transaction{Operations: []protocol.Operation{{Kind: protocol.OpInsert, Path: w.path, Value: w.value}}}
	for _, revision := range w.unmodified {
		command.Conditions = append(command.Conditions, protocol.Condition{Kind: protocol.CondUnmodified, Path: w.path, Revision: revision})
	}
	if err := protocol.Settings(settings).CheckWrite(command); errors.Is(err, tree.ErrTooLarge) {
		return w.tooLarge(err)
	} else if err != nil {
		return err
	}
	body, err := json.Marshal(w.transaction())
	if len(body) > web.MaxBodyBytes {
		return w.tooLarge(fmt.Errorf("%w: its JSON has %d bytes, the limit of a request is %d", tree.ErrTooLarge, len(body), web.MaxBodyBytes))
	}
	return err
}

// tooLarge explains err, which names the limit that the write exceeds.
func (w itemWrite) tooLarge(err error) error {
	return &cli.HintedError{
		Err: fmt.Errorf("cannot import %s in one write: %w", w.path, err),
		Hint: fmt.Sprintf("--prefix makes one write of at most %d MiB: import each part under its own prefix, or omit --prefix to replace the whole state",
			protocol.MaxCommandBytes>>20),
		Code: cli.ExitUsage,
	}
}
