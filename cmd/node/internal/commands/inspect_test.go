package commands_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/transport/memnet"
	"example.com/gstate/tree"
)

func TestInspectShowsDataDirAndCorruption(t *testing.T) {
	dir := t.TempDir()
	node, err := cluster.Open(t.Context(), cluster.Config{
		ID: "a", Dir: dir, Network: memnet.New().Host("a"), Peers: []cluster.Peer{{ID: "a", Address: "a:7000"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := node.Set(clitest.Context(t), tree.Path{"users", "anna"}, "\x1b[2J"); err != nil {
		t.Fatal(err)
	}
	node.Close()

	shown := clitest.MustRun(t, "", "inspect", dir, "--entries", "-1")
	for _, want := range []string{`member "a" of cluster "gstate"`, `revision 1, 2 items`, `set users.anna "\u001b[2J"`, "\n  1 term 1  configuration\n"} {
		if !strings.Contains(shown, want) {
			t.Errorf("it does not have %s:\n%s", want, shown)
		}
	}
	var object struct {
		ID      string
		Items   int
		Entries []struct{ Commands []string }
		Damage  []string
	}
	if err := json.Unmarshal([]byte(clitest.MustRun(t, "", "inspect", dir, "--json", "--entries", "1")), &object); err != nil || object.ID != "a" || object.Items != 2 || len(object.Entries) != 1 {
		t.Errorf("JSON %+v, error %v", object, err)
	}
	saved, err := cluster.ReadBackup(strings.NewReader(clitest.MustRun(t, "", "inspect", dir, "--save", "-")))
	if err != nil || saved.Tree.Digest() != node.Tree().Digest() {
		t.Errorf("--save wrote %+v, %v; want the node's tree", saved, err)
	}
	if err := os.Truncate(filepath.Join(dir, "raft.db"), 5000); err != nil {
		t.Fatal(err)
	}
	if r := clitest.Run(t.Context(), "", "inspect", dir); r.Code != cli.ExitError || !strings.Contains(r.Stdout, "\ncorrupt: ") {
		t.Errorf("of a damaged directory: status %d, %s%s", r.Code, r.Stdout, r.Stderr)
	}
	clitest.Run(t.Context(), "", "inspect", dir, "--save", "-").Check(t, cli.ExitError, "", "corrupt")
	clitest.Run(t.Context(), "", "inspect", t.TempDir()).Check(t, cli.ExitError, "", "is not a data directory")
}

func TestInspectOnlyWarnsOfDamagedHistory(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	var dir string
	node := clitest.OpenNode(t, func(cfg *cluster.Config) { dir, cfg.SnapshotEntries = cfg.Dir, 1 })
	if _, err := node.Set(clitest.Context(t), tree.Path{"users", "anna"}, 1); err != nil {
		t.Fatal(err)
	}
	// A snapshot writes the history to a file.
	for ctx, written := clitest.Context(t), node.Status().AppliedIndex; node.Status().SnapshotIndex < written; {
		if !ctxutil.Sleep(ctx, 10*time.Millisecond) {
			t.Fatalf("waiting for a snapshot: %v", ctx.Err())
		}
	}
	node.Close()
	if shown := clitest.MustRun(t, "", "inspect", dir, "--json", "--entries", "0"); !strings.Contains(shown, `"history_damage":[]`) {
		t.Errorf("an intact directory is shown as %s", shown)
	}

	files, err := filepath.Glob(filepath.Join(dir, "history", "*"))
	if err != nil || len(files) == 0 {
		t.Fatalf("the history has the files %q: %v", files, err)
	}
	if err := os.Truncate(files[0], 20); err != nil {
		t.Fatal(err)
	}
	shown := clitest.MustRun(t, "", "inspect", dir, "--entries", "0")
	if !strings.Contains(shown, "\nwarning: the history is damaged") || !strings.Contains(shown, filepath.Base(files[0])) || strings.Contains(shown, "\ncorrupt: ") {
		t.Errorf("the output is\n%s", shown)
	}
	var object struct {
		Damage        []string
		HistoryDamage []string `json:"history_damage"`
	}
	if err := json.Unmarshal([]byte(clitest.MustRun(t, "", "inspect", dir, "--json")), &object); err != nil || len(object.Damage) != 0 || len(object.HistoryDamage) != 1 {
		t.Errorf("JSON %+v, error %v", object, err)
	}
}
