package commands

import (
	"context"
	"encoding/json"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/tree"
)

func newListCommand() *cobra.Command {
	var flags cli.ClientFlags
	cmd := &cobra.Command{
		Use:     "ls [PATH]",
		Aliases: []string{"list"},
		Short:   "List the children of an item",
		Long: `ls prints the path of each child of PATH, or of the root, one per line and in
the form that other commands accept. For a leaf it prints PATH itself. It
exits with status 3 if PATH does not exist. Use tree to see values.

With --json it prints one object: "item" describes PATH, and "children" has
the path, key, kind, revisions and lifetime of each child, and short values.

The output is a consistent snapshot if it has at most 1000 lines, or with --rev.`,
		Example: `  node ls
  node ls users`,
		Args:              flags.WithPath(cli.OptionalArgument("PATH")),
		ValidArgsFunction: flags.CompletePath,
	}
	registerRev(cmd, readPast)
	flags.Register(cmd)
	cmd.RunE = flags.WithClient(func(nodes *client.Client, _ []string) error {
		var all *api.Listing
		err := listChildren(cmd.Context(), nodes, flags.Path, revOption(cmd), func(page api.Listing) error {
			switch {
			case !flags.JSON:
				return printPaths(cmd.OutOrStdout(), page)
			case all == nil:
				all = &page
			default:
				all.Children = append(all.Children, page.Children...)
			}
			return nil
		})
		if err != nil || !flags.JSON {
			return err
		}
		return json.NewEncoder(cmd.OutOrStdout()).Encode(all)
	})
	return cmd
}

// printPaths prints the paths of a page's children, or that of its item if it is a leaf.
func printPaths(out io.Writer, page api.Listing) error {
	if !isBranch(page.Item) {
		page.Children = []api.Entry{page.Item}
	}
	var lines strings.Builder
	for _, child := range page.Children {
		lines.WriteString(term.Path(child.Path) + "\n")
	}
	_, err := io.WriteString(out, lines.String())
	return err
}

// listChildren calls take with each page of an item's children, with their paths. Each page starts at a
// key rather than an offset, so a concurrent write cannot make it skip or repeat another child. exact is
// the option that fixes the revision, or nil.
func listChildren(ctx context.Context, nodes *client.Client, path tree.Path, exact []client.Option, take func(api.Listing) error) error {
	next := exact
	for {
		page, err := nodes.List(ctx, path, api.MaxListed, next...)
		if err != nil {
			return err
		} else if !page.Exists {
			return cli.NotFound(path)
		}
		more := len(page.Children) == api.MaxListed
		if last := len(page.Children) - 1; more {
			next = append(notOlder(page.Revision, exact), client.Param("from", page.Children[last].Key))
			page.Children = page.Children[:last]
		}
		page.Item.Path = path.String()
		for i, child := range page.Children {
			page.Children[i].Path = path.Child(child.Key).String()
		}
		if err := take(page); err != nil || !more {
			return err
		}
	}
}

// notOlder returns the options of a request that continues a listing which began at revision.
// exact is the option that fixes the revision, or nil.
func notOlder(revision uint64, exact []client.Option) []client.Option {
	if len(exact) > 0 {
		return slices.Clone(exact)
	}
	return []client.Option{client.AtRevision(revision)}
}
