package main

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/cmd/node/internal/app"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

// completed returns the completions offered to a shell, and whether the shell may append a space.
func completed(t *testing.T, args ...string) (offered []string, space bool) {
	t.Helper()
	got := clitest.Run(t.Context(), "", append([]string{"__complete"}, args...)...)
	lines := strings.Split(strings.TrimSpace(got.Stdout), "\n")
	var directive cobra.ShellCompDirective
	if _, err := fmt.Sscanf(lines[len(lines)-1], ":%d", &directive); err != nil || got.Code != cli.ExitOK {
		t.Fatalf("%+v", got)
	}
	if directive&cobra.ShellCompDirectiveNoFileComp == 0 {
		t.Errorf("%q completes files", args)
	}
	return lines[:len(lines)-1], directive&cobra.ShellCompDirectiveNoSpace == 0
}

func TestPathsAreCompletedLevelByLevel(t *testing.T) {
	many := strings.Repeat("0,", cli.MaxOffered) + "0"
	url := clitest.ServeStaticTree(t, `{"users": {"anna": {"age": 41, "ab": 1}, "a.b": {"c": 1}, "bert": {}}, "user": 7, "key \"x": 1, "many": [`+many+`], "list": [`+strings.Repeat("0,", 20)+`0]}`)
	for _, test := range []struct {
		typed, offered string
		space          bool
	}{
		{"", `"key \"x" list many user users`, false},
		{"us", "user users", false},
		{"users", `users."a.b" users.anna users.bert`, false},
		{"users.an", "users.anna", false},
		{"users.anna", "users.anna.ab users.anna.age", false},
		{"users.anna.ag", "users.anna.age", true},
		{"users.anna.age", "users.anna.age", true},
		{"users.bert", "users.bert", true},
		{`users."a`, `users."a.b"`, false},
		{`users."a.b"`, `users."a.b".c`, true},
		{`"key \`, `"key \"x"`, true},
		{"list.2", "list.2 list.20", false},
		{"many.", "_activeHelp_ more than 1000 items: type more of the key", false},
		{"many.9999", "", false},
		{"nobody.", "", false},
		{"a..b", "", false},
		{"\xff", "", false},
	} {
		offered, space := completed(t, "get", "--addr", url, test.typed)
		if text := strings.Join(offered, " "); text != test.offered || space != test.space {
			t.Errorf("%q is completed by %q, with a space: %v", test.typed, text, space)
		}
	}
}

// Every command must complete its path and member ID arguments.
func TestAllPathArgumentsAreCompleted(t *testing.T) {
	url := clitest.ServeStaticTree(t, `{"users": 1}`)
	for _, cmd := range cli.AllCommands(app.NewRootCommand("node")) {
		argument, _, _ := strings.Cut(strings.TrimPrefix(strings.Replace(cmd.Use, "[flags] ", "", 1), cmd.Name()+" "), " ")
		want := map[string]string{"PATH": "users", "[PATH]": "users", "ID": "a\tleader at h1:7001\nb\tnonvoter at h2:7001"}[argument]
		if want != "" && cmd.Name() != "add" && cmd.Name() != "outcome" {
			args := append(strings.Fields(cmd.CommandPath())[1:], "--addr", url, "")
			if offered, _ := completed(t, args...); strings.Join(offered, "\n") != want {
				t.Errorf("%s is completed by %q", cmd.Use, offered)
			}
		}
	}
	for _, flag := range []string{"query --path", "set --while", "set --if-held"} {
		if offered, _ := completed(t, append(strings.Fields("--addr "+url+" "+flag), "u")...); len(offered) != 1 {
			t.Errorf("%s is completed by %q", flag, offered)
		}
	}
}

// Completion must offer nothing, and return quickly, if the nodes fail.
func TestCompletionIgnoresNodeFailures(t *testing.T) {
	silent := clitest.Script(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	lost := clitest.Script(t, func(w http.ResponseWriter, r *http.Request) {
		if timeout, err := time.ParseDuration(r.URL.Query().Get("timeout")); err != nil || timeout > cli.CompletionTimeout {
			t.Errorf("a node may take %v", timeout)
		}
		clitest.HangUp(w, r)
	})
	for name, args := range map[string]string{
		"nobody is there": "--addr " + clitest.ClosedPortURL(t), "a node is silent": "--timeout 100ms --addr " + silent.URL,
		"the answer is lost": "--addr " + lost.URL, "the address is none": "--addr ftp://x", "a node refuses": "--addr " + clitest.RejectWith(t, 401, "unauthenticated", "who?").URL,
	} {
		for _, command := range []string{"get", "members promote"} {
			if offered, _ := completed(t, append(strings.Fields(command+" "+args), "u")...); len(offered) > 0 {
				t.Errorf("%s: %s is completed by %q", name, command, offered)
			}
		}
	}
}
