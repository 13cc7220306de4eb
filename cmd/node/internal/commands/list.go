package commands

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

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

func newTreeCommand() *cobra.Command {
	var flags cli.ClientFlags
	var depth, limit int
	cmd := &cobra.Command{
		Use:   "tree [PATH]",
		Short: "Show the items at a path as a tree",
		Long: `tree shows the items at PATH, or the whole tree, one item per line. A number
in parentheses counts an item's descendants; a following … means that they
are not shown. Long values are truncated: use get to print them. An item with
a lease shows its remaining time, as in [ttl 4m30s]. Items written with
--ephemeral or --while are marked [ephemeral] or [keep-while].

Only the displayed items are fetched, so a large tree costs no more than a
small one. The output is a consistent snapshot if it has at most 1000 items,
or with --rev.`,
		Example: `  node tree
  node tree users -L 1
  node tree users.anna --limit 1000`,
		Args:              flags.WithPath(cli.OptionalArgument("PATH")),
		ValidArgsFunction: flags.CompletePath,
	}
	cmd.Flags().IntVarP(&depth, "depth", "L", tree.MaxDepth, "number of `levels` to show below PATH")
	cmd.Flags().IntVar(&limit, "limit", 20, "maximum number of children to show per item, up to 1000")
	registerRev(cmd, readPast)
	flags.RegisterConnection(cmd)
	cmd.RunE = flags.WithClient(func(nodes *client.Client, _ []string) error {
		if depth < 0 {
			return cli.Usagef(cmd, "--depth %d: want 0 or more", depth)
		}
		if limit < 1 || limit > api.MaxListed {
			return cli.Usagef(cmd, "--limit %d: want 1 to %d", limit, api.MaxListed)
		}
		out := bufio.NewWriter(cmd.OutOrStdout())
		printer := treePrinter{nodes: nodes, out: out, limit: limit, exact: revOption(cmd)}
		printer.screen, _ = term.NewScreen(cmd.OutOrStdout())
		return errors.Join(printer.draw(cmd.Context(), flags.Path, depth), out.Flush())
	})
	return cmd
}

// treePrinter prints items as a tree, and fetches them as needed.
type treePrinter struct {
	nodes *client.Client
	out   *bufio.Writer
	// screen is nil without a terminal. Lines are then neither truncated nor colored.
	screen *term.Screen
	// limit is the maximum number of children shown per item.
	limit int
	// revision is the revision of the first response, and the minimum for later requests.
	revision uint64
	// exact is the option for --rev, or nil.
	exact []client.Option
	// items counts the descendants shown so far.
	items int
}

// draw prints the item at path and depth levels below it, followed by a count of the items shown.
func (d *treePrinter) draw(ctx context.Context, path tree.Path, depth int) error {
	found, err := d.list(ctx, path, depth)
	if err != nil {
		return err
	}
	if !found.Exists {
		return cli.NotFound(path)
	}
	d.revision = found.Revision
	d.item("", term.Path(path.String()), found.Item, depth)
	if err := d.descendants(ctx, path, found.Item, "", depth); err != nil || !isBranch(found.Item) {
		return err
	}
	shown := fmt.Sprintf("%s, revision %d", term.Count(found.Item.Items, "item"), d.revision)
	if d.items < found.Item.Items {
		shown = fmt.Sprintf("%d of ", d.items) + shown
	}
	d.line("", term.Row{Kind: term.RowSame, Text: ""})
	d.line("", term.Row{Kind: term.RowMore, Text: shown})
	return nil
}

// list fetches an item and as many of the descendants to show as fit in one response.
func (d *treePrinter) list(ctx context.Context, path tree.Path, depth int) (api.Listing, error) {
	options := append(notOlder(d.revision, d.exact), client.Param("depth", strconv.Itoa(min(depth, tree.MaxDepth))))
	found, err := d.nodes.List(ctx, path, d.limit, options...)
	found.Item.Children = found.Children
	return found, err
}

func (d *treePrinter) descendants(ctx context.Context, path tree.Path, item api.Entry, indent string, depth int) error {
	if depth == 0 || item.Items == 0 {
		return nil
	}
	if item.Children == nil {
		found, err := d.list(ctx, path, depth)
		if err != nil {
			return err
		}
		item = found.Item
	}
	for i, child := range item.Children {
		before, below := "├── ", "│   "
		if i == item.Length-1 {
			before, below = "└── ", "    "
		}
		d.items++
		d.item(indent+before, term.Path(tree.Path{child.Key}.String()), child, depth-1)
		if err := d.descendants(ctx, path.Child(child.Key), child, indent+below, depth-1); err != nil {
			return err
		}
	}
	if more := item.Length - len(item.Children); more > 0 {
		d.line(indent+"└── ", term.Row{Kind: term.RowMore, Text: fmt.Sprintf("… %d more", more)})
	}
	return nil
}

// item prints the line for an item that has depth levels left to show.
func (d *treePrinter) item(before, name string, item api.Entry, depth int) {
	if item.TTL > 0 {
		name += " [ttl " + ttlText(item.TTL) + "]"
	}
	if item.Ephemeral {
		name += " [ephemeral]"
	}
	if item.Dependent {
		name += " [keep-while]"
	}
	row := term.Row{Kind: term.RowSame, Text: name + " " + summary(item)}
	if item.Items > 0 {
		if row.Kind = term.RowBranch; depth == 0 {
			row.Text += " …"
		}
	} else if item.Kind != tree.Link.String() {
		row.Text = name + ": " + summary(item)
	}
	d.line(before, row)
}

// ttlText formats seconds as --ttl accepts them, rounded up: 45s, 1d12h.
func ttlText(seconds float64) (text string) {
	left := int64(math.Ceil(seconds))
	for _, unit := range []struct {
		name    string
		seconds int64
	}{{"d", 24 * 3600}, {"h", 3600}, {"m", 60}, {"s", 1}} {
		if left >= unit.seconds {
			text += strconv.FormatInt(left/unit.seconds, 10) + unit.name
			left %= unit.seconds
		}
	}
	return text
}

// line prints one line. Flush reports any write error.
func (d *treePrinter) line(before string, r term.Row) {
	r.Text = term.EscapeUnprintable(r.Text)
	if d.screen != nil {
		width, _ := d.screen.Size()
		r.Text = d.screen.Paint(term.Row{Kind: r.Kind, Text: term.FitToWidth(r.Text, width-utf8.RuneCountInString(before))})
	}
	d.out.WriteString(before + r.Text + "\n")
}

func isBranch(l api.Entry) bool {
	return l.Kind == tree.Object.String() || l.Kind == tree.Array.String()
}

// maxSummary is the maximum length of a value in a summary, in characters.
const maxSummary = 60

// summary returns the item's abbreviated value, or its number of descendants.
func summary(l api.Entry) string {
	var link struct{ Path string }
	switch {
	case l.Items > 0:
		return fmt.Sprintf("(%d)", l.Items)
	case l.Kind == tree.Object.String():
		return "{}"
	case l.Kind == tree.Array.String():
		return "[]"
	case l.Kind == tree.Link.String() && json.Unmarshal(l.Value, &link) == nil:
		return "-> " + term.Path(link.Path)
	case l.Kind == tree.Bytes.String():
		return "(" + term.ByteSize(int64(l.Length)) + ")"
	case l.Value == nil:
		return "(" + term.ByteSize(int64(l.Length)) + " of text)"
	}
	return term.FitToWidth(string(l.Value), maxSummary)
}
