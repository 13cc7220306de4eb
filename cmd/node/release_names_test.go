package main

import (
	"fmt"
	"testing"

	"github.com/spf13/pflag"

	"example.com/gstate/cmd/node/internal/app"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/internal/testkit/release"
)

func TestReleasedCommandsFlagsAndExitStatusesRemain(t *testing.T) {
	var names []string
	for _, command := range cli.AllCommands(app.NewRootCommand("gstate")) {
		path := command.CommandPath()
		names = append(names, path)
		for _, alias := range command.Aliases {
			names = append(names, path+" alias "+alias)
		}
		command.LocalFlags().VisitAll(func(flag *pflag.Flag) {
			// A flag may come to accept more forms of its value, so its type is not recorded.
			name := path + " --" + flag.Name
			if flag.NoOptDefVal == "" {
				name += " VALUE"
			}
			names = append(names, name)
			if flag.Shorthand != "" {
				names = append(names, path+" -"+flag.Shorthand+" is --"+flag.Name)
			}
		})
	}
	for code, outcome := range cli.Outcomes {
		names = append(names, fmt.Sprint("exit ", outcome.Code, " for ", string(code)))
	}
	release.Check(t, "testdata/release/names.txt", names)
}
