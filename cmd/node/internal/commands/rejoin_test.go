package commands_test

import (
	"os"
	"path/filepath"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

func TestRejoinLetsAMemberThatDivergedOpenAgain(t *testing.T) {
	dir := t.TempDir()
	clitest.Run(t.Context(), "", "rejoin", dir).Check(t, cli.ExitError, "", dir+" is not a data directory")
	const identity = `{"format":1,"id":"c","cluster":"gstate","cluster_id":"gstate/1","members":["c"],"formed":true}`
	if err := os.WriteFile(filepath.Join(dir, "identity.json"), []byte(identity), 0o600); err != nil {
		t.Fatal(err)
	}
	clitest.Run(t.Context(), "", "rejoin", dir).Check(t, cli.ExitError, "", "has not diverged")
	if err := os.Mkdir(filepath.Join(dir, "diverged"), 0o700); err != nil {
		t.Fatal(err)
	}
	clitest.Run(t.Context(), "", "rejoin", dir).Check(t, cli.ExitOK, "the node can now be restarted\n", "")
	clitest.Run(t.Context(), "", "rejoin").Check(t, cli.ExitUsage, "", "DIR is missing")
}
