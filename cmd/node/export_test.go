package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/tree"
)

func TestTemporaryItemsAreNotExportedAsPermanent(t *testing.T) {
	node := openLockNode(t)
	lease, own, kept := tree.Path{"locks", "a"}, tree.Path{"own"}, tree.Path{"kept"}
	if _, err := node.Apply(testContext(t), cluster.Set(tree.Path{"data"}, 1),
		cluster.Set(lease, 1), cluster.Expire(lease, time.Hour),
		cluster.Set(own, 1), cluster.Ephemeral(own, time.Hour),
		cluster.Set(kept, 1), cluster.KeepWhile(kept, lease),
	); err != nil {
		t.Fatal(err)
	}
	const which = "1 leased, 1 ephemeral and 1 keep-while item (kept, locks.a, own)"
	for flag, want := range map[string]struct{ json, note string }{
		"--include-temporary=false": {`{"data":1,"locks":{}}`, "left out " + which},
		"--include-temporary":       {`{"data":1,"kept":1,"locks":{"a":1},"own":1}`, "included " + which},
	} {
		r := runProgram(t.Context(), "", "export", "-", flag, "--addr", node.url)
		r.check(t, cli.ExitOK, r.stdout, want.note)
		if got, err := tree.ParseJSON([]byte(r.stdout)); err != nil || got.String() != want.json {
			t.Errorf("%s exports %s, want %s", flag, r.stdout, want.json)
		}
	}
}

func TestArraysWithGapsAreStillArraysAfterExportAndImport(t *testing.T) {
	from, to := openLockNode(t), openLockNode(t)
	t.Setenv("GSTATE_ADDR", from.url)
	mustRun(t, "", "set", "", `{"list": ["gone", [0, 1, 2], "leased", {"_": "$ref", "path": "list.1.2"}], "object": {"0": 0, "2": 2},
		"dangling": {"_": "$ref", "path": "list.0"}}`)
	mustRun(t, "", "remove", "list.0")
	mustRun(t, "", "remove", "list.1.1")
	mustRun(t, "", "put", "list.2", "1", "--ttl", "1h")
	exported := runProgram(t.Context(), "", "export", "-")
	if !strings.Contains(exported.stderr, "renumbered 2 arrays") {
		t.Errorf("export says %q", exported.stderr)
	}
	if exact := runProgram(t.Context(), "", "export", "-", "--keep-gaps"); !strings.Contains(strings.Join(strings.Fields(exact.stdout), ""), `"1":{"0":0,"2":2}`) {
		t.Errorf("export --keep-gaps gives %s", exact.stdout)
	}
	mustRun(t, exported.stdout, "import", "-", "--addr", to.url)
	if _, err := to.Apply(t.Context(), cluster.Append(tree.Path{"list"}, "new")); err != nil {
		t.Fatal(err)
	}
	const want = `{"dangling":{"_":"$ref","path":"list.removed"},"list":[[0,2],{"_":"$ref","path":"list.0.1"},"new"],"object":{"0":0,"2":2}}`
	if got := to.Tree().Root().Value().String(); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestDryRunOfAnImportShowsWhatWouldBeLost(t *testing.T) {
	node := openLockNode(t)
	mustRun(t, "", "set", "a", `{"same":1,"changed":1,"gone":1}`, "--addr", node.url)
	mustRun(t, "", "set", "locks.a", "1", "--ttl", "1h", "--addr", node.url)
	before := node.Tree()
	t.Setenv("GSTATE_ADDR", node.url)
	dry := func(flags ...string) result {
		return runProgram(t.Context(), `{"a":{"same":1,"changed":2},"new":1}`, append([]string{"import", "-", "--dry-run"}, flags...)...)
	}
	dry().check(t, cli.ExitOK, `~ a.changed: 1 -> 2
- a.gone: 1
this would remove 1 item, overwrite 1 and add 1; it would keep 1 leased or ephemeral item
nothing was changed; the cluster is at revision 2
`, "")
	dry("--json", "--if-unmodified", "2").check(t, cli.ExitOK, `{"revision":2,"removed":1,"overwritten":1,"added":1,"held":1}`+"\n", "")
	dry("--if-empty").check(t, cli.ExitConflict, "", "not empty")
	dry("--if-unmodified", "1").check(t, cli.ExitConflict, "", "conflict")
	if node.Tree().Revision() != before.Revision() {
		t.Error("a dry run changed the state")
	}
}

func TestExportCountsTheItemsOfItsFile(t *testing.T) {
	node, file := openLockNode(t), filepath.Join(t.TempDir(), "state.json")
	defer unlock(t, node.mutex(t))
	said := runProgram(t.Context(), "", "export", file, "--addr", node.url).stdout
	data, err := os.ReadFile(file)
	if want := fmt.Sprintf(", %d items, ", strings.Count(string(data), `":`)); err != nil || !strings.Contains(said, want) {
		t.Errorf("export prints %q for the file %s, error %v", said, data, err)
	}
}

func TestImportOfABackupSuggestsRestore(t *testing.T) {
	var backup strings.Builder
	if _, err := (cluster.Backup{Tree: tree.New()}).WriteTo(&backup); err != nil {
		t.Fatal(err)
	}
	runProgram(t.Context(), backup.String(), "import", "-").check(t, cli.ExitUsage, "", "is a backup, not JSON; use 'node restore'")
}

func TestMemoryLimitIsShownAndFailsADryRun(t *testing.T) {
	node := openLockNode(t, func(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget })
	t.Setenv("GSTATE_ADDR", node.url)
	state := func(items int) string { return `{"a":[` + strings.Repeat("1,", items) + "1]}" }
	for _, flag := range []string{"--dry-run", "--yes"} {
		r := runProgram(t.Context(), state(20_000), "import", "-", flag)
		if r.check(t, cli.ExitUnavailable, "", "memory limit"); strings.Count(r.stderr, "remove") != 1 {
			t.Errorf("%s does not give its advice once: %s", flag, r.stderr)
		}
	}
	for items, warns := range map[int]bool{10: false, 9_500: true} {
		mustRun(t, state(items), "import", "-", "--dry-run")
		mustRun(t, state(items), "import", "-")
		for _, command := range []string{"status", "quotas"} {
			if got := mustRun(t, "", command); !strings.Contains(got, " of 2.0 MiB (") || strings.Contains(got, "warning") != warns {
				t.Errorf("%s with %d items:\n%s", command, items, got)
			}
		}
	}
}
