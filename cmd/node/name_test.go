package main

import (
	"bytes"
	"strings"
	"testing"

	"example.com/gstate/cmd/node/internal/app"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/internal/testkit/tier"
)

// runAs runs the program in the test process. args includes the program name.
func runAs(t *testing.T, args ...string) clitest.Result {
	t.Helper()
	var stdout, stderr bytes.Buffer
	code := app.Run(t.Context(), args, strings.NewReader(""), &stdout, &stderr)
	return clitest.Result{Code: code, Stdout: stdout.String(), Stderr: stderr.String()}
}

func TestProgramIsCalledWhatItsFileIsCalled(t *testing.T) {
	missing := clitest.RejectWith(t, 404, "not_found", "get a: item not found")
	tests := []struct {
		name, stderr string
		args         []string
	}{
		{"in a usage error", "gstate: get needs PATH: PATH is missing; see: gstate get --help", []string{"/opt/gstate", "get"}},
		{"in a hint", "gstate: get a: item not found; list existing items with 'gstate tree'",
			[]string{"./gstate", "get", "a", "--addr", missing.URL}},
		{"on Windows", "gstate: unknown command", []string{"gstate.exe", "frobnicate"}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			if got := runAs(t, test.args...); !strings.HasPrefix(got.Stderr, test.stderr) {
				t.Errorf("stderr %q, want %q", got.Stderr, test.stderr)
			}
		})
	}
}

func TestHelpCallsTheProgramByItsName(t *testing.T) {
	tier.Long(t)
	root := app.NewRootCommand("node")
	calls := cli.NewInvocations(root)
	for _, command := range cli.AllCommands(root) {
		t.Run(command.Name(), func(t *testing.T) {
			args := append([]string{"/opt/gstate"}, strings.Fields(command.CommandPath())[1:]...)
			got := runAs(t, append(args, "--help")...)
			if foreign := calls.Replace("other", got.Stdout) != got.Stdout; foreign || strings.Contains(got.Stdout, "\n  node ") || !strings.Contains(got.Stdout, "  gstate ") {
				t.Errorf("help does not use the program's name:\n%s", got.Stdout)
			}
		})
	}
}

func TestNodesOfAClusterKeepTheirName(t *testing.T) {
	calls := cli.NewInvocations(app.NewRootCommand("node"))
	const text = "each node says; node status, a node; 'node get --json'; one node watches; node mv a b; node-get.1"
	const want = "each node says; x status, a node; 'x get --json'; one node watches; x mv a b; x-get.1"
	if got := calls.Replace("x", text); got != want {
		t.Errorf("got %q", got)
	}
}

func TestVersionNamesTheBuild(t *testing.T) {
	for _, asked := range []string{"--version", "version"} {
		got := runAs(t, "gstate", asked)
		if got.Code != cli.ExitOK || !strings.HasPrefix(got.Stdout, "gstate version ") || !strings.Contains(got.Stdout, " (go1.") {
			t.Errorf("%s: exit status %d, stdout %q", asked, got.Code, got.Stdout)
		}
	}
}
