package main

import (
	"strings"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// allCommands returns command and all its descendants.
func allCommands(command *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{command}
	for _, sub := range command.Commands() {
		all = append(all, allCommands(sub)...)
	}
	return all
}

// unknownCommand returns the usage error for an unknown command, with suggestions if there are any.
func unknownCommand(root *cobra.Command, name string) error {
	if near := root.SuggestionsFor(name); len(near) > 0 {
		return usagef(root, "unknown command %q: did you mean %s?", name, strings.Join(near, " or "))
	}
	return usagef(root, "unknown command %q", name)
}

// arguments returns a validator that requires exactly the named positional arguments.
func arguments(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) == len(names):
			return nil
		case len(names) == 0:
			return usagef(cmd, "%s takes no arguments, got %q", cmd.Name(), args)
		case len(args) < len(names):
			return usagef(cmd, "%s needs %s: %s is missing", cmd.Name(), strings.Join(names, " and "), names[len(args)])
		}
		return usagef(cmd, "%s takes only %s: unexpected argument %q", cmd.Name(), strings.Join(names, " and "), args[len(names)])
	}
}

// optionalArgument returns a validator that accepts the named argument or none.
func optionalArgument(name string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		return arguments(name)(cmd, args)
	}
}

// itemPath parses a PATH argument that a URL can express. Its error is a usage error.
func itemPath(cmd *cobra.Command, text string) (tree.Path, error) {
	path, err := tree.ParsePath(text)
	if err == nil {
		_, err = api.StatePath(path)
	}
	if err != nil {
		return nil, usagef(cmd, "PATH: %w", err)
	}
	return path, nil
}
