package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"example.com/gstate/tree"
)

const (
	// completionTimeout bounds the requests for one shell completion.
	completionTimeout = time.Second

	// maxOffered is the most paths to offer. If more match, none are offered: the shell would
	// insert the common prefix of a truncated list, which could be wrong.
	maxOffered = 1000
)

// Completions shared by all commands.
var (
	completeFile      = cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault)
	completeDirectory = cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs)
)

// completeFlags registers completions for flags whose usage placeholder is "file", "directory" or a
// list of alternatives such as "bolt|wal".
func completeFlags(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		switch kind, _ := pflag.UnquoteUsage(flag); {
		case kind == "file":
			completeFlag(cmd, flag.Name, completeFile)
		case kind == "directory":
			completeFlag(cmd, flag.Name, completeDirectory)
		case strings.Contains(kind, "|"):
			completeFlag(cmd, flag.Name, cobra.FixedCompletions(strings.Split(kind, "|"), cobra.ShellCompDirectiveNoFileComp))
		}
	})
}

// completeFlag registers a completion for the named flag of cmd.
func completeFlag(cmd *cobra.Command, name string, complete cobra.CompletionFunc) {
	if err := cmd.RegisterFlagCompletionFunc(name, complete); err != nil {
		panic(err) // the flag does not exist or already has a completion
	}
}

// completePath completes the first argument of a command as a path.
func (c *clientFlags) completePath(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return c.completePathFlag(cmd, args, typed)
}

// completePathFlag completes a flag value as a path in the tree, one level at a time. It fails
// silently if no node responds.
func (c *clientFlags) completePathFlag(cmd *cobra.Command, _ []string, typed string) (paths []cobra.Completion, directive cobra.ShellCompDirective) {
	c.forCompletion(cmd, func(ctx context.Context, nodes *client) {
		var leaf bool
		if paths, leaf = nodes.completions(ctx, typed); !leaf {
			directive = cobra.ShellCompDirectiveNoSpace
		}
	})
	if len(paths) > maxOffered {
		paths = cobra.AppendActiveHelp(nil, fmt.Sprintf("more than %d items: type more of the key", maxOffered))
	}
	return paths, directive | cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveKeepOrder
}

// completeMember completes the first argument of a command as a member ID.
func (c *clientFlags) completeMember(cmd *cobra.Command, args []string, _ string) (ids []cobra.Completion, _ cobra.ShellCompDirective) {
	if len(args) == 0 {
		c.forCompletion(cmd, func(ctx context.Context, nodes *client) {
			var known struct{ Members []memberInfo }
			if _, err := nodes.fetch(ctx, "/v1/members", &known); err == nil {
				for _, m := range known.Members {
					ids = append(ids, cobra.CompletionWithDesc(m.ID, m.role()+" at "+m.Address))
				}
			}
		})
	}
	return ids, cobra.ShellCompDirectiveNoFileComp
}

// forCompletion calls ask with a client configured from the partial command line and the
// environment. It does nothing if that configuration is invalid.
func (c *clientFlags) forCompletion(cmd *cobra.Command, ask func(context.Context, *client)) {
	nodes, err := c.client(cmd)
	if err != nil {
		return
	}
	defer nodes.close()
	nodes.timeout = min(nodes.timeout, completionTimeout)
	ctx, cancel := context.WithTimeout(cmd.Context(), nodes.timeout)
	defer cancel()
	ask(ctx, nodes)
}

// completions returns the paths that complete the last key of typed, and reports whether the only
// match has no children. If typed is itself the only match, it completes that item's children.
func (c *client) completions(ctx context.Context, typed string) (paths []string, leaf bool) {
	paths = c.pathsFrom(ctx, typed)
	if len(paths) != 1 {
		return paths, false
	}
	path, err := tree.ParsePath(paths[0])
	if err != nil {
		return nil, false
	}
	found, err := c.children(ctx, path, upTo(0))
	switch {
	case err != nil || found.Item.Items == 0:
		return paths, true
	case paths[0] == typed:
		return c.completions(ctx, typed+".")
	}
	return paths, false
}

// pathsFrom returns up to maxOffered+1 paths that complete the last key of typed, or nil on error.
func (c *client) pathsFrom(ctx context.Context, typed string) (paths []string) {
	parent, key := splitPartialPath(typed)
	query, err := tree.Subtree(parent).Select(tree.Keys().Where(tree.Field("$key").HasPrefix(key)).Limit(maxOffered + 1))
	if err != nil {
		return nil
	}
	for _, key := range c.keys(ctx, query) {
		if path := parent.Child(key).String(); strings.HasPrefix(path, typed) {
			paths = append(paths, path)
		}
	}
	return paths
}

// keys runs a query that selects keys and returns them, or nil on error.
func (c *client) keys(ctx context.Context, query tree.Query) (keys []string) {
	body, err := json.Marshal(map[string]tree.Query{"query": query})
	if err != nil {
		return nil
	}
	body, err = c.call(ctx, request{method: http.MethodPost, path: "/v1/query", body: body})
	if err != nil {
		return nil
	}
	if answer, err := parseResponse(body); err != nil || json.Unmarshal(answer.Result, &keys) != nil {
		return nil
	}
	return keys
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

// unquotePartialKey unquotes a partially typed key.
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
