package commands

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/tree"
)

// replaceItem overwrites the item at prefix with the one in imported. It uses an ordinary write,
// not a restore, so other items keep their revisions and lifetimes, and the caller needs
// permissions only on prefix.
func (r *restoreFlags) replaceItem(cmd *cobra.Command, prefix tree.Path, imported *tree.Tree) error {
	nodes, err := r.Client(cmd)
	if err != nil {
		return err
	}
	defer nodes.Close()
	current, err := nodes.List(cmd.Context(), prefix, 1)
	if err != nil {
		return err
	}
	revisions, err := r.itemConditions(cmd, nodes, prefix, current)
	if err != nil {
		return err
	}
	item, _ := imported.Get(prefix)
	write := itemWrite{path: prefix, value: item.Value(), exists: current.Exists, unmodified: revisions}
	if err := write.checkLimits(cmd.Context(), nodes); err != nil {
		return err
	}
	if warnOfLostHistory(cmd, &r.ClientFlags, prefix, item.Bytes(), false); r.dry || r.asks(cmd) {
		p, err := previewItem(cmd.Context(), nodes, prefix, imported)
		if err != nil {
			return err
		}
		if r.dry {
			return r.printPreview(cmd, p, current.Revision)
		}
		if err := p.ask(cmd, prefix.String()); err != nil {
			return err
		}
	}
	var response []byte
	result, err := nodes.Transact(cmd.Context(), write.transaction(), client.RawResponse(&response))
	if errors.Is(err, client.ErrTooLarge) {
		return write.tooLarge(err)
	} else if err != nil {
		return err
	}
	return r.PrintResponse(cmd, response, fmt.Sprintf("revision %d, %s", result.Revision, term.Count(imported.Len()-len(prefix)+1, "item")))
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
	item, err := nodes.Get(ctx, prefix)
	if errors.Is(err, client.ErrNotFound) {
		return preview{added: imported.Len() - len(prefix) + 1}, nil
	} else if err != nil {
		return preview{}, err
	}
	value, err := tree.ParseJSON(item.Value)
	if err != nil {
		return preview{}, err
	}
	current, err := treeWith(prefix, value)
	if err != nil {
		return preview{}, err
	}
	return previewOf(cluster.Backup{Tree: current}, cluster.Backup{Tree: imported}), nil
}
