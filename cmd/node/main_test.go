package main

import (
	"strings"
	"testing"
	"unicode/utf8"

	"example.com/gstate/cmd/node/internal/app"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/term"
)

func TestMain(m *testing.M) { clitest.Main(m) }

func TestUsageErrorsNameTheMistakeAndTheHelp(t *testing.T) {
	tests := []struct {
		name, args, stderr string
	}{
		{"an unknown command", "gte users", `unknown command "gte": did you mean get?; see: node --help`},
		{"a command unlike any", "frobnicate", `unknown command "frobnicate"; see: node --help`},
		{"an unknown flag", "get users --colour", `--colour; see: node get --help`},
		{"an unknown command below another", "members promot", `unknown command "promot": did you mean promote?; see: node members --help`},
		{"a missing path", "get", `get needs PATH: PATH is missing`},
		{"a missing value", "set users", `set needs PATH and VALUE: VALUE is missing; see: node set --help`},
		{"too many arguments", "remove a b", `remove takes only PATH: unexpected argument "b"`},
		{"arguments where none belong", "status now", `status takes no arguments, got ["now"]`},
		{"a path that is none", "get a..b", `PATH: path byte 2: key "" must be quoted`},
		{"a negative number", "put a -5.5", `put -- before a negative number, after all flags: -- -5.5`},
		{"a value that is no JSON", "set a hello", `VALUE is not valid JSON (a string needs double quotes: '"text"')`},
		{"a value with a reserved key", `set a {"_":1}`, `VALUE: `},
		{"a shape that is none", `query [1]`, `SHAPE: query`},
		{"a query path that is none", `query 1 --path a..b`, `--path: path byte 2`},
		{"an unknown read level", "get a --read sometimes", `--read sometimes: want local or linearizable`},
		{"a revision that is no number", "update a 1 --if-unmodified new", `"new"`},
		{"an address that is none", "get a --addr ftp://there", `--addr: "ftp://there" is not a valid node address`},
		{"no address", "get a --addr=", `--addr: at least one node address is required`},
		{"a timeout too long for a node", "get a --timeout 1h", `--timeout 1h0m0s: want 1ms to 1m0s`},
		{"watch without a subject", "watch", `watch needs either one PATH or --query`},
		{"watch with two subjects", `watch a --query 1`, `watch needs either one PATH or --query`},
		{"watch with a wrong shape", `watch --query [nonsense]`, `--query: query column 10: expected one of the operators`},
		{"a query in JSON with a mistake", `query {"a":{"_":"keys"}}`, `SHAPE: query a._: expected 1, "$value" or an object`},
		{"a query with a path, and another one", `query users{} --path a`, `--path cannot be combined with a query that starts with a path`},
		{"watch of a path that is none", `watch a..b`, `PATH: path byte 2`},
		{"a demo too short to show anything", "demo --for 1s", `--for 1s: want 3s or more`},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			clitest.Run(t.Context(), "", strings.Fields(test.args)...).Check(t, cli.ExitUsage, "", test.stderr)
		})
	}
}

func TestEveryCommandHasHelpWithAnExample(t *testing.T) {
	for _, command := range app.NewRootCommand("node").Commands() {
		t.Run(command.Name(), func(t *testing.T) {
			got := clitest.Run(t.Context(), "", command.Name(), "--help")
			if got.Code != cli.ExitOK || !strings.Contains(got.Stdout, "Examples:\n  ") {
				t.Errorf("status %d, help:\n%s", got.Code, got.Stdout)
			}
			for line := range strings.Lines(got.Stdout) {
				if strings.Contains(line, " node ") {
					line += "  " // allow for the longer name gstate
				}
				if utf8.RuneCountInString(line) > term.DefaultWidth+1 {
					t.Errorf("line is too long for a terminal: %s", line)
				}
			}
		})
	}
	t.Run("no command at all", func(t *testing.T) {
		if got := clitest.Run(t.Context(), ""); got.Code != cli.ExitOK || !strings.Contains(got.Stdout, "node [command]") {
			t.Errorf("status %d, stdout:\n%s", got.Code, got.Stdout)
		}
	})
}

func TestShellCompletionKnowsCommandsAndReadLevels(t *testing.T) {
	tests := []struct{ name, args, want string }{
		{"commands", "__complete inse", "insert\tCreate an item that must not exist yet\n"},
		{"read levels", "__complete get --read ", "local\nlinearizable\n"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			got := clitest.Run(t.Context(), "", strings.Split(test.args, " ")...)
			if got.Code != cli.ExitOK || !strings.HasPrefix(got.Stdout, test.want) {
				t.Errorf("status %d, completions %q, want %q first", got.Code, got.Stdout, test.want)
			}
		})
	}
}
