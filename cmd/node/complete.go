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
	// completionTimeout is how long a shell waits for the nodes when somebody presses
	// Tab. What they do not say by then is not offered.
	completionTimeout = time.Second

	// maxOffered is how many paths are offered. Of more, a few would lead astray: the
	// shell types what they have in common.
	maxOffered = 1000
)

// The completions that are the same everywhere.
var (
	completeFile   = cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault)
	completeFolder = cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs)
)

// completeFlags completes the values of those flags whose kind in the help says what they
// can be: a file, a directory, or one of some words.
func completeFlags(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		switch kind, _ := pflag.UnquoteUsage(flag); {
		case kind == "file":
			completeFlag(cmd, flag.Name, completeFile)
		case kind == "directory":
			completeFlag(cmd, flag.Name, completeFolder)
		case strings.Contains(kind, "|"):
			completeFlag(cmd, flag.Name, cobra.FixedCompletions(strings.Split(kind, "|"), cobra.ShellCompDirectiveNoFileComp))
		}
	})
}

// completeFlag says how the values of a flag are completed, which cmd has.
func completeFlag(cmd *cobra.Command, name string, complete cobra.CompletionFunc) {
	if err := cmd.RegisterFlagCompletionFunc(name, complete); err != nil {
		panic(err) // there is no such flag, or it is completed already
	}
}

// completePath completes the first argument of a command as a path.
func (c *calling) completePath(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return c.completePathFlag(cmd, args, typed)
}

// completePathFlag completes the value of a flag as a path, by what stands in the tree:
// one level at a time, and without a word where the nodes do not answer.
func (c *calling) completePathFlag(cmd *cobra.Command, _ []string, typed string) (paths []cobra.Completion, directive cobra.ShellCompDirective) {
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

// completeMember completes the first argument of a command as the id of a member.
func (c *calling) completeMember(cmd *cobra.Command, args []string, _ string) (ids []cobra.Completion, _ cobra.ShellCompDirective) {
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

// forCompletion calls ask with the nodes that the command line so far and the environment
// name, and not at all if these are wrong.
func (c *calling) forCompletion(cmd *cobra.Command, ask func(context.Context, *client)) {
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

// completions returns the paths that begin with a text and have no further key, and
// whether there is only one, beneath which nothing is. Behind the whole path of an item
// come those beneath it.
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

// pathsFrom returns the paths that begin with a text and have no further key, and one
// more than maxOffered if there are so many. It returns none if the nodes do not answer.
func (c *client) pathsFrom(ctx context.Context, typed string) (paths []string) {
	parent, key := partPath(typed)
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

// keys returns the result of a query for keys, and none if the nodes do not answer.
func (c *client) keys(ctx context.Context, query tree.Query) (keys []string) {
	body, err := json.Marshal(map[string]tree.Query{"query": query})
	if err != nil {
		return nil
	}
	body, err = c.call(ctx, request{method: http.MethodPost, path: "/v1/query", body: body})
	if err != nil {
		return nil
	}
	if answer, err := parseAnswer(body); err != nil || json.Unmarshal(answer.Result, &keys) != nil {
		return nil
	}
	return keys
}

// partPath parts the text of a path that is still typed into the path above the last key,
// and what is known of that key.
func partPath(typed string) (parent tree.Path, key string) {
	for dot := len(typed); ; {
		if dot = strings.LastIndexByte(typed[:dot], '.'); dot <= 0 {
			return nil, keySoFar(typed)
		}
		if parent, err := tree.ParsePath(typed[:dot]); err == nil {
			return parent, keySoFar(typed[dot+1:])
		}
	}
}

// keySoFar is the beginning of a key of which this is the beginning of the text.
func keySoFar(text string) string {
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
