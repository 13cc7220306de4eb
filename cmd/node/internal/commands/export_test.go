package commands_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/couch"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/tree"
)

func TestTemporaryItemsAreNotExportedAsPermanent(t *testing.T) {
	node := clitest.OpenNode(t)
	lease, own, kept := tree.Path{"locks", "a"}, tree.Path{"own"}, tree.Path{"kept"}
	if _, err := node.Apply(clitest.Context(t), cluster.Set(tree.Path{"data"}, 1),
		cluster.Set(lease, 1), cluster.Expire(lease, time.Hour),
		cluster.Set(own, 1), cluster.Ephemeral(own, time.Hour),
		cluster.Set(kept, 1), cluster.KeepWhile(kept, lease),
	); err != nil {
		t.Fatal(err)
	}
	clitest.Run(t.Context(), "", "export", "-", "--addr", node.URL).Check(t, cli.ExitWrongKind, "", "(kept, locks.a); add --temporary skip")
	const which = "1 leased, 1 ephemeral and 1 keep-while item (kept, locks.a, own)"
	for flag, want := range map[string]struct{ json, note string }{
		"--temporary=keep":    {`{"data":1,"kept":1,"locks":{"a":1}}`, "included 1 leased, 0 ephemeral and 1 keep-while item"},
		"--temporary=skip":    {`{"data":1,"locks":{}}`, "left out " + which},
		"--include-temporary": {`{"data":1,"kept":1,"locks":{"a":1},"own":1}`, "included " + which},
	} {
		r := clitest.Run(t.Context(), "", "export", "-", flag, "--addr", node.URL)
		if r.Code != cli.ExitOK || !strings.Contains(r.Stderr, want.note) {
			t.Errorf("%s: status %d, stderr %s", flag, r.Code, r.Stderr)
		}
		if got, err := tree.ParseJSON([]byte(r.Stdout)); err != nil || got.String() != want.json {
			t.Errorf("%s exports %s, want %s", flag, r.Stdout, want.json)
		}
	}
}

func TestArraysWithGapsAreStillArraysAfterExportAndImport(t *testing.T) {
	from, to := clitest.OpenNode(t), clitest.OpenNode(t)
	t.Setenv("GSTATE_ADDR", from.URL)
	clitest.MustRun(t, "", "set", "", `{"list": ["gone", [0, 1, 2], "gone too", {"_": "$ref", "path": "list.1.2"}], "object": {"0": 0, "2": 2},
		"dangling": {"_": "$ref", "path": "list.0"}}`)
	clitest.MustRun(t, "", "remove", "list.0")
	clitest.MustRun(t, "", "remove", "list.1.1")
	clitest.MustRun(t, "", "remove", "list.2")
	exported := clitest.Run(t.Context(), "", "export", "-")
	if !strings.Contains(exported.Stderr, "renumbered 2 arrays") {
		t.Errorf("export says %q", exported.Stderr)
	}
	if exact := clitest.Run(t.Context(), "", "export", "-", "--keep-gaps", "--temporary=skip"); !strings.Contains(strings.Join(strings.Fields(exact.Stdout), ""), `"1":{"0":0,"2":2}`) {
		t.Errorf("export --keep-gaps gives %s", exact.Stdout)
	}
	clitest.MustRun(t, exported.Stdout, "import", "-", "--addr", to.URL)
	if _, err := to.Apply(t.Context(), cluster.Append(tree.Path{"list"}, "new")); err != nil {
		t.Fatal(err)
	}
	const want = `{"dangling":{"_":"$ref","path":"list.removed"},"list":[[0,2],{"_":"$ref","path":"list.0.1"},"new"],"object":{"0":0,"2":2}}`
	if got := to.Tree().Root().Value().String(); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestDryRunOfAnImportShowsWhatWouldBeLost(t *testing.T) {
	node := clitest.OpenNode(t)
	clitest.MustRun(t, "", "set", "a", `{"same":1,"changed":1,"gone":1}`, "--addr", node.URL)
	clitest.MustRun(t, "", "set", "locks.a", "1", "--ttl", "1h", "--addr", node.URL)
	before := node.Tree()
	t.Setenv("GSTATE_ADDR", node.URL)
	dry := func(flags ...string) clitest.Result {
		return clitest.Run(t.Context(), `{"a":{"same":1,"changed":2},"new":1}`, append([]string{"import", "-", "--dry-run"}, flags...)...)
	}
	dry().Check(t, cli.ExitOK, `~ a.changed: 1 -> 2
- a.gone: 1
this would remove 1 item, overwrite 1 and add 1; it would keep 1 leased or ephemeral item
nothing was changed; the cluster is at revision 2
`, "")
	dry("--json", "--if-unmodified", "2").Check(t, cli.ExitOK, `{"revision":2,"removed":1,"overwritten":1,"added":1,"held":1}`+"\n", "")
	dry("--if-empty").Check(t, cli.ExitConflict, "", "not empty")
	dry("--if-unmodified", "1").Check(t, cli.ExitConflict, "", "conflict")
	if node.Tree().Revision() != before.Revision() {
		t.Error("a dry run changed the state")
	}
}

func TestExportCountsTheItemsOfItsFile(t *testing.T) {
	node, file := clitest.OpenNode(t), filepath.Join(t.TempDir(), "state.json")
	mutex, err := recipe.NewMutex(node.Node, tree.Path{"locks", "report"}, 0)
	if err != nil {
		t.Fatal(err)
	}
	held, err := mutex.Lock(clitest.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	defer held.Unlock(t.Context())
	said := clitest.Run(t.Context(), "", "export", file, "--addr", node.URL).Stdout
	data, err := os.ReadFile(file)
	if want := fmt.Sprintf(", %d item", strings.Count(string(data), `":`)); err != nil || !strings.Contains(said, want) {
		t.Errorf("export prints %q for the file %s, error %v", said, data, err)
	}
}

func TestImportOfABackupSuggestsRestore(t *testing.T) {
	var backup strings.Builder
	if _, err := (cluster.Backup{Tree: tree.New()}).WriteTo(&backup); err != nil {
		t.Fatal(err)
	}
	clitest.Run(t.Context(), backup.String(), "import", "-").Check(t, cli.ExitUsage, "", "is a backup, not JSON; use 'node restore'")
}

func TestMemoryLimitIsShownAndFailsADryRun(t *testing.T) {
	node := clitest.OpenNode(t, func(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget })
	t.Setenv("GSTATE_ADDR", node.URL)
	state := func(items int) string { return `{"a":[` + strings.Repeat("1,", items) + "1]}" }
	for _, flag := range []string{"--dry-run", "--yes"} {
		r := clitest.Run(t.Context(), state(20_000), "import", "-", flag)
		if r.Check(t, cli.ExitUnavailable, "", "memory limit"); strings.Count(r.Stderr, "remove") != 1 {
			t.Errorf("%s does not give its advice once: %s", flag, r.Stderr)
		}
	}
	for items, warns := range map[int]bool{10: false, 9_500: true} {
		clitest.MustRun(t, state(items), "import", "-", "--dry-run")
		clitest.MustRun(t, state(items), "import", "-")
		for _, command := range []string{"status", "quotas"} {
			if got := clitest.MustRun(t, "", command); !strings.Contains(got, " of 2.0 MiB (") || strings.Contains(got, "warning") != warns {
				t.Errorf("%s with %d items:\n%s", command, items, got)
			}
		}
	}
}

func TestExportHasTheLocalDocumentsOfACouchDatabase(t *testing.T) {
	node := clitest.OpenNode(t)
	handler := couch.Handler(node, couch.Config{Authorize: policy.Everyone, Root: tree.Path{"couch"}})
	for _, target := range []string{"/notes/doc?new_edits=false", "/notes/_local/device", "/draft/doc?new_edits=false", "/draft/_local/device"} {
		body := `{"v":1}`
		if strings.Contains(target, "?") {
			body = `{"_rev":"1-a","v":1}`
		}
		response := httptest.NewRecorder()
		handler.ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodPut, target, strings.NewReader(body)))
		if response.Code != http.StatusCreated {
			t.Fatalf("%s gave %d %s", target, response.Code, response.Body)
		}
	}
	export := func(flags ...string) string {
		r := clitest.Run(t.Context(), "", append([]string{"export", "-", "--addr", node.URL}, flags...)...)
		got, err := tree.ParseJSON([]byte(r.Stdout))
		if r.Code != cli.ExitOK || err != nil {
			t.Fatalf("%v: status %d, stderr %s", flags, r.Code, r.Stderr)
		}
		return got.String()
	}
	got, want := export(), node.Tree().Root().Value().String()
	if got != want {
		t.Errorf("the export is %s, want %s", got, want)
	}
	// A database that is left out takes them with it.
	_, err := node.Apply(clitest.Context(t), cluster.Expire(tree.Path{"couch", "draft"}, time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	got = export("--temporary=skip")
	if strings.Contains(got, "draft") || strings.Count(got, "notes") != 3 {
		t.Errorf("without temporary items, the export is %s", got)
	}
}
