package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/tree"
)

const (
	// CompletionTimeout bounds the requests for one shell completion.
	CompletionTimeout = time.Second

	// MaxOffered is the most paths to offer. If more match, none are offered: the shell would
	// insert the common prefix of a truncated list, which could be wrong.
	MaxOffered = 1000
)

// Completions shared by all commands.
var (
	CompleteFile      = cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault)
	CompleteDirectory = cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs)
)

// CompleteFlags registers completions for flags whose usage placeholder is "file", "directory" or a
// list of alternatives such as "bolt|wal".
func CompleteFlags(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		switch kind, _ := pflag.UnquoteUsage(flag); {
		case kind == "file":
			CompleteFlag(cmd, flag.Name, CompleteFile)
		case kind == "directory":
			CompleteFlag(cmd, flag.Name, CompleteDirectory)
		case strings.Contains(kind, "|"):
			CompleteFlag(cmd, flag.Name, cobra.FixedCompletions(strings.Split(kind, "|"), cobra.ShellCompDirectiveNoFileComp))
		}
	})
}

// CompleteFlag registers a completion for the named flag of cmd.
func CompleteFlag(cmd *cobra.Command, name string, complete cobra.CompletionFunc) {
	if err := cmd.RegisterFlagCompletionFunc(name, complete); err != nil {
		panic(err) // the flag does not exist or already has a completion
	}
}

// CompletePath completes the first argument of a command as a path.
func (c *ClientFlags) CompletePath(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return c.CompletePathFlag(cmd, args, typed)
}

// CompletePathFlag completes a flag value as a path in the tree, one level at a time. It fails
// silently if no node responds.
func (c *ClientFlags) CompletePathFlag(cmd *cobra.Command, _ []string, typed string) (paths []cobra.Completion, directive cobra.ShellCompDirective) {
	c.forCompletion(cmd, func(ctx context.Context, nodes *client.Client) {
		var leaf bool
		if paths, leaf = completions(ctx, nodes, typed); !leaf {
			directive = cobra.ShellCompDirectiveNoSpace
		}
	})
	if len(paths) > MaxOffered {
		paths = cobra.AppendActiveHelp(nil, fmt.Sprintf("more than %d items: type more of the key", MaxOffered))
	}
	return paths, directive | cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveKeepOrder
}

// CompleteMember completes the first argument of a command as a member ID.
func (c *ClientFlags) CompleteMember(cmd *cobra.Command, args []string, _ string) (ids []cobra.Completion, _ cobra.ShellCompDirective) {
	if len(args) == 0 {
		c.forCompletion(cmd, func(ctx context.Context, nodes *client.Client) {
			members, _ := nodes.Members(ctx, client.AllowStale())
			for _, m := range members {
				ids = append(ids, cobra.CompletionWithDesc(m.ID, MemberRole(m)+" at "+m.Address))
			}
		})
	}
	return ids, cobra.ShellCompDirectiveNoFileComp
}

// forCompletion calls query with a client configured from the partial command line and the
// environment. It does nothing if that configuration is invalid.
func (c *ClientFlags) forCompletion(cmd *cobra.Command, query func(context.Context, *client.Client)) {
	nodes, err := c.Client(cmd)
	if err != nil {
		return
	}
	defer nodes.Close()
	nodes = nodes.WithTimeout(min(c.timeout, CompletionTimeout))
	ctx, cancel := context.WithTimeout(cmd.Context(), nodes.Timeout())
	defer cancel()
	query(ctx, nodes)
}

// completions returns the paths that complete the last key of typed, and reports whether the only
// match has no children. If typed is itself the only match, it completes that item's children.
func completions(ctx context.Context, c *client.Client, typed string) (paths []string, leaf bool) {
	paths = pathsFrom(ctx, c, typed)
	if len(paths) != 1 {
		return paths, false
	}
	path, err := tree.ParsePath(paths[0])
	if err != nil {
		return nil, false
	}
	found, err := c.List(ctx, path, 0, client.AllowStale())
	switch {
	case err != nil || found.Item.Items == 0:
		return paths, true
	case paths[0] == typed:
		return completions(ctx, c, typed+".")
	}
	return paths, false
}

// pathsFrom returns up to MaxOffered+1 paths that complete the last key of typed, or nil on error.
func pathsFrom(ctx context.Context, c *client.Client, typed string) (paths []string) {
	parent, key := splitPartialPath(typed)
	query, err := tree.Subtree(parent).Select(tree.Keys().Where(tree.Field("$key").HasPrefix(key)).Limit(MaxOffered + 1))
	if err != nil {
		return nil
	}
	var keys []string
	if result, err := c.Query(ctx, query, client.AllowStale()); err != nil || result.Decode(&keys) != nil {
		return nil
	}
	for _, key := range keys {
		if path := parent.Child(key).String(); strings.HasPrefix(path, typed) {
			paths = append(paths, path)
		}
	}
	return paths
}

// splitPartialPath splits a partially typed path into its parent and the prefix of its last key.
func splitPartialPath(typed string) (parent tree.Path, key string) {
	for dot := len(typed); ; {
		if dot = strings.LastIndexByte(typed[:dot], '.'); dot <= 0 {
			return nil, unquotePartialKey(typed)
		}
		if parent, err := tree.ParsePath(typed[:dot]); err == nil {
			return parent, unquotePartialKey(typed[dot+1:])
		}
	}
}

func unquotePartialKey(text string) string {
	if !strings.HasPrefix(text, `"`) {
		return text
	}
	for _, quoted := range []string{text, text + `"`} {
		if path, err := tree.ParsePath(quoted); err == nil {
			return path[0]
		}
	}
	return ""
}

// MemberRole returns the role of a member for display.
func MemberRole(m api.Member) string {
	switch {
	case m.Leader:
		return "leader"
	case m.Voter:
		return "voter"
	}
	return "nonvoter"
}
