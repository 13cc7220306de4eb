package main

import (
	"path/filepath"
	"strings"
	"testing"
	"unicode"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/tree"
)

func TestNoCommandPrintsAControlCharacter(t *testing.T) {
	node := clitest.OpenNode(t)
	const hostile = "x\u009b2J\x1b[2J"
	if _, err := node.Set(clitest.Context(t), tree.Path{"users"}, map[string]any{hostile: hostile}); err != nil {
		t.Fatal(err)
	}
	run := func(args ...string) clitest.Result { return clitest.Run(clitest.Context(t), "", args...) }
	at := tree.Path{"users", hostile}.String()
	for _, args := range [][]string{
		{"get", "users"}, {"get", "users", "--json"}, {"query", "users", "--json"}, {"tree"},
		{"watch", "users", "--count", "1", "--json"}, {"export", "-"},
		{"insert", at, "1"}, {"insert", at, "1", "--json"}, {"verify", filepath.Join(t.TempDir(), hostile), "--"},
	} {
		if args[0] != "verify" {
			args = append(args, "--addr", node.URL)
		}
		checkEscaped(t, args, run(args...))
	}
	completion := []string{"__complete", "get", "--addr", node.URL, "users."}
	got := run(completion...)
	checkEscaped(t, completion, got)
	offered, _, _ := strings.Cut(got.Stdout, "\n")
	if value := run("get", offered, "--addr", node.URL); value.Code != cli.ExitOK {
		t.Errorf("the completion %q names no item: %s", offered, value.Stderr)
	}

	exported, err := tree.ParseJSON([]byte(run("export", "-", "--addr", node.URL).Stdout))
	if err != nil || !exported.Equal(node.Tree().Root().Value()) {
		t.Errorf("the export reads as %v, %v", exported, err)
	}
	// A backup is binary, so nothing in it may be escaped.
	if verified := clitest.Run(clitest.Context(t), run("backup", "-", "--addr", node.URL).Stdout, "verify", "-"); verified.Code != cli.ExitOK {
		t.Errorf("the backup on stdout is damaged: %s", verified.Stderr)
	}
}

func checkEscaped(t *testing.T, args []string, got clitest.Result) {
	t.Helper()
	printed := got.Stdout + got.Stderr
	control := func(r rune) bool { return unicode.IsControl(r) && r != '\n' && r != '\t' }
	if strings.ContainsFunc(printed, control) || !strings.Contains(printed, `u009b`) {
		t.Errorf("%q printed %q", args, printed)
	}
}
