package main

import (
	"os"
	"path/filepath"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
)

// settingsFile writes a config file and returns its path.
func settingsFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "settings.json")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestAddressesComeFromTheEnvironment(t *testing.T) {
	node := respondWith(t, 200, `{"revision":1,"value":5,"modified":1,"version":1}`)
	t.Setenv("GSTATE_ADDR", closedPortURL(t)+","+node.url)
	runProgram(t.Context(), "", "get", "a").check(t, cli.ExitOK, "5\n", "")
	runProgram(t.Context(), "", "get", "a", "--addr", closedPortURL(t)).check(t, cli.ExitUnavailable, "", "connection refused")
}
