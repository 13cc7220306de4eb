package commands_test

import (
	"bytes"
	"compress/gzip"
	"errors"
	"strings"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

func TestRevertAndImportAskAboutTemporaryData(t *testing.T) {
	node := clitest.OpenNode(t)
	t.Setenv("GSTATE_ADDR", node.URL)
	expect := func(want string) {
		t.Helper()
		got := node.Tree().Root().Value().String()
		if got != want {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
	clitest.MustRun(t, "", "put", "online", "1", "--ephemeral", "1h")
	clitest.Run(t.Context(), "", "export", "-").Check(t, cli.ExitOK, "{}\n", "1 ephemeral")
	clitest.MustRun(t, "", "remove", "online")
	clitest.MustRun(t, "", "put", "drafts.d1", "1", "--ttl", "1h")
	clitest.MustRun(t, "", "remove", "drafts")
	const hint = "add --temporary skip to leave such items out, or --temporary keep"
	for _, flag := range []string{"--dry-run", "--yes"} {
		clitest.Run(t.Context(), "", "revert", "drafts", "--rev=3", flag).Check(t, cli.ExitWrongKind, "", hint)
	}
	expect(`{}`)
	clitest.MustRun(t, "", "revert", "drafts", "--rev=3", "--temporary=skip")
	expect(`{"drafts":{}}`)
	clitest.MustRun(t, "", "revert", "drafts", "--rev=3", "--temporary=keep")
	expect(`{"drafts":{"d1":1}}`)

	const etcd = `{"header":{"cluster_id":1,"member_id":1},"kvs":[{"key":"YQ==","value":"eA==","lease":7},{"key":"Yg==","value":"eA=="}],"count":2}`
	clitest.Run(t.Context(), etcd, "import", "-").Check(t, cli.ExitWrongKind, "", hint)
	clitest.Run(t.Context(), etcd, "import", "-", "--temporary=skip")
	expect(`{"b":"x"}`)
	clitest.Run(t.Context(), etcd, "import", "-", "--temporary=keep")
	expect(`{"a":"x","b":"x"}`)
}

func compressed(t *testing.T, text string) string {
	t.Helper()
	var file bytes.Buffer
	w := gzip.NewWriter(&file)
	_, err := w.Write([]byte(text))
	err = errors.Join(err, w.Close())
	if err != nil {
		t.Fatal(err)
	}
	return file.String()
}

func TestCompressedBackupsAndExportsAreRead(t *testing.T) {
	node := clitest.OpenNode(t)
	t.Setenv("GSTATE_ADDR", node.URL)
	clitest.MustRun(t, "", "put", "a", "1")
	backup, export := compressed(t, clitest.MustRun(t, "", "backup", "-")), compressed(t, clitest.MustRun(t, "", "export", "-"))
	clitest.MustRun(t, backup, "verify", "-")
	for _, args := range [][]string{
		{"restore", clitest.File(t, "monday.gstate.gz", backup)},
		{"import", clitest.File(t, "monday.json.gz", export)},
		{"import", clitest.File(t, "monday.yaml.gz", compressed(t, "a: 1"))},
	} {
		clitest.MustRun(t, "", "put", "a", "2")
		clitest.MustRun(t, "", args...)
		got := clitest.MustRun(t, "", "get", "a")
		if strings.TrimSpace(got) != "1" {
			t.Errorf("%v gives %s", args, got)
		}
	}
	clitest.Run(t.Context(), export[:len(export)-1], "import", "-").Check(t, cli.ExitUsage, "", "damaged or incomplete")
	clitest.Run(t.Context(), backup, "import", "-").Check(t, cli.ExitUsage, "", "is a backup, not JSON")
}
