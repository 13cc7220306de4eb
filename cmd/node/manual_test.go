package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/cmd/node/internal/app"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/internal/testkit/tier"
)

// The pages of the manual that describe this program.
const (
	operationsPage = "../../docs/operations.md"
	runbooksPage   = "../../docs/runbooks.md"
	mirrorsPage    = "../../docs/mirrors.md"
	limitsPage     = "../../docs/limits.md"
	cliPage        = "../../docs/cli.md"
	servicePage    = "../../docs/service.md"
	backupsPage    = "../../docs/backups.md"
	historyPage    = "../../docs/history.md"
	securityPage   = "../../docs/security.md"
	upgradingPage  = "../../docs/upgrading.md"
)

var (
	// shownCommand matches a call of the program on its own line or in inline
	// code, up to a pipe or a comment.
	shownCommand = regexp.MustCompile("(?m)^ *(?:\\w+=\\S+ )?gstate ([^#\\n]*)|`gstate ([^`\\\\]*)")
	// shellWord matches one argument, which may be quoted.
	shellWord = regexp.MustCompile(`'[^']*'|"[^"]*"|\S+`)
	// shellOperator matches a word that ends the arguments: a redirection or &&.
	shellOperator = regexp.MustCompile(`^([<>]|&&$)`)
)

// shownCommands returns the arguments of each call of the program on a page.
func shownCommands(page string) (calls [][]string) {
	page = strings.NewReplacer("\\\n", " ", "$PEERS", "a=127.0.0.1:7001").Replace(page)
	for _, match := range shownCommand.FindAllStringSubmatch(page, -1) {
		args := shellWord.FindAllString(match[1]+match[2], -1)
		if end := slices.IndexFunc(args, shellOperator.MatchString); end >= 0 {
			args = args[:end]
		}
		for i, arg := range args {
			args[i] = strings.Trim(arg, "'")
		}
		calls = append(calls, args)
	}
	return calls
}

// TestGuideHasCommandsThatTheProgramTakes parses the flags and arguments of
// every command that the manual shows.
func TestGuideHasCommandsThatTheProgramTakes(t *testing.T) {
	tier.Long(t)
	for _, page := range []string{operationsPage, runbooksPage, mirrorsPage, limitsPage, cliPage, servicePage, backupsPage, historyPage, securityPage, upgradingPage} {
		calls := shownCommands(textOf(t, page))
		if len(calls) == 0 {
			t.Errorf("%s: found no commands", page)
		}
		for _, call := range calls {
			command, args, err := app.NewRootCommand("gstate").Find(call)
			if err == nil {
				command.InitDefaultHelpFlag()
				err = command.ParseFlags(args)
			}
			// Prose may name a command without its arguments.
			if err == nil && len(args) > 0 {
				err = command.ValidateArgs(command.Flags().Args())
			}
			if err == nil && !command.HasParent() && command.Flags().NArg() > 0 {
				err = cli.UnknownCommand(command, command.Flags().Arg(0))
			}
			if err != nil {
				t.Errorf("%s: gstate %s: %v", page, strings.Join(call, " "), err)
			}
		}
	}
}
