package main

import (
	"bytes"
	"strings"
	"testing"

	"example.com/gstate/cmd/node/internal/app"
	"example.com/gstate/cmd/node/internal/cli"
)

// runAs runs the program in the test process. args includes the program name.
func runAs(t *testing.T, args ...string) result {
	t.Helper()
	var stdout, stderr bytes.Buffer
	code := app.Run(t.Context(), args, strings.NewReader(""), &stdout, &stderr)
	return result{code, stdout.String(), stderr.String()}
}

func TestProgramIsCalledWhatItsFileIsCalled(t *testing.T) {
	missing := rejectWith(t, 404, "not_found", "get a: item not found")
	tests := []struct {
		name, stderr string
		args         []string
	}{
		{"in a usage error", "gstate: get needs PATH: PATH is missing; see: gstate get --help", []string{"/opt/gstate", "get"}},
		{"in a hint", "gstate: get a: item not found; list existing items with 'gstate tree'",
			[]string{"./gstate", "get", "a", "--addr", missing.url}},
		{"on Windows", "gstate: unknown command", []string{"gstate.exe", "frobnicate"}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			if got := runAs(t, test.args...); !strings.HasPrefix(got.stderr, test.stderr) {
				t.Errorf("stderr %q, want %q", got.stderr, test.stderr)
			}
		})
	}
}

func TestHelpCallsTheProgramByItsName(t *testing.T) {
	root := app.NewRootCommand("node")
	calls := cli.NewInvocations(root)
	for _, command := range cli.AllCommands(root) {
		t.Run(command.Name(), func(t *testing.T) {
			args := append([]string{"/opt/gstate"}, strings.Fields(command.CommandPath())[1:]...)
			got := runAs(t, append(args, "--help")...)
			if foreign := calls.Replace("other", got.stdout) != got.stdout; foreign || !strings.Contains(got.stdout, "  gstate ") {
				t.Errorf("help does not use the program's name:\n%s", got.stdout)
			}
		})
	}
}

func TestNodesOfAClusterKeepTheirName(t *testing.T) {
	calls := cli.NewInvocations(app.NewRootCommand("node"))
	const text = "each node says; node status, a node; 'node get --json'; one node watches; node-get.1"
	const want = "each node says; x status, a node; 'x get --json'; one node watches; x-get.1"
	if got := calls.Replace("x", text); got != want {
		t.Errorf("got %q", got)
	}
}

func TestVersionNamesTheBuild(t *testing.T) {
	for _, asked := range []string{"--version", "version"} {
		got := runAs(t, "gstate", asked)
		if got.code != cli.ExitOK || !strings.HasPrefix(got.stdout, "gstate version ") || !strings.Contains(got.stdout, " (go1.") {
			t.Errorf("%s: exit status %d, stdout %q", asked, got.code, got.stdout)
		}
	}
}
