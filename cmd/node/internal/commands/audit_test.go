package commands_test

import (
	"encoding/json"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/tree"
)

// expectAt returns a function that runs a command against url, and matches its stdout followed by its stderr.
func expectAt(t *testing.T, url string) func(command string, code int, pattern string) string {
	return func(command string, code int, pattern string) string {
		t.Helper()
		got := clitest.Run(t.Context(), `{"k":1}`, append(strings.Fields(command), "--addr", url)...)
		if got.Code != code || !regexp.MustCompile(pattern).MatchString(got.Stdout+got.Stderr) {
			t.Errorf("%s: status %d, want %d and %s:\n%s%s", command, got.Code, code, pattern, got.Stdout, got.Stderr)
		}
		return got.Stdout
	}
}

func TestAuditListsWhatTheCommandsDid(t *testing.T) {
	node := clitest.OpenNode(t)
	expect := expectAt(t, node.URL)
	ctx := cluster.WithAudit(cluster.WithAuthor(t.Context(), "anna"), "note", map[string]string{"text": "a\n9\tb=\x1b[2J"})
	if _, err := node.Put(ctx, tree.Path{"x"}, 1); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"import - --prefix y --dry-run", "import - --prefix y", "revert y --rev 1 --dry-run", "revert y --rev 1", "settings --watches 9"} {
		expect(command, cli.ExitOK, "")
	}
	expect("audit", cli.ExitOK, `^NUMBER .*\n4 .* a +settings.set +watches=9\n3 .* history.revert +path=y revision=1\n`+
		`2 .* data.import +path=y source=-\n1 .* anna +note +text="a\\n9\\tb=\\x1b\[2J"\n$`)
	expect("audit -n 1 --before 4", cli.ExitOK, `^NUMBER .*\n3 .*\nfor earlier records, use --before 3\n$`)
	expect("audit --since 2999-01-01T00:00:00Z", cli.ExitOK, "^no records\n$")
	expect("audit --since yesterday", cli.ExitUsage, "--since")
	expect("audit --author=", cli.ExitUsage, "--author is empty")
	var record api.AuditRecord
	if err := json.Unmarshal([]byte(expect("audit --json --author anna --since 1h", cli.ExitOK, "")), &record); err != nil || record.Revision != 1 {
		t.Errorf("got %+v, %v", record, err)
	}
	expect("history x --author anna --since 1h", cli.ExitOK, "^revision 1 ")
	expect("history y --author anna", cli.ExitOK, "^no earlier changes match")

	file := filepath.Join(t.TempDir(), "backup")
	expect("backup "+file, cli.ExitOK, "")
	expect("audit -n 1", cli.ExitOK, `\n5 .* backup.download `)
	expect("restore --dry-run "+file, cli.ExitOK, "")
	expect("import -", cli.ExitOK, "")
	expect("audit", cli.ExitOK, `^NUMBER .*\n.* data.import +path="" source=-\n.* backup.restore .*\n(.* backup.download .*\n)+4 `)
}

func TestOneAddressShowsTheHealthOfAllMembers(t *testing.T) {
	expect := expectAt(t, clitest.OpenNode(t).URL)
	expect("members add z z:7000", cli.ExitOK, "")
	expect("members", cli.ExitOK, `HEALTH +REVISION\na .* ok +0\nz .* unreachable +-\nmember z is unreachable`)
	expect("members --json", cli.ExitOK, `^\{"members":\[\{"id":"a".*"health":.*"error":"member z is unreachable`)
	expect("status", cli.ExitOK, `\na +leader .*\nz +unreachable .* via a\nmember z is unreachable`)
	expect("status --json", cli.ExitOK, `"others":\[\{"id":"z"`)
	expect("members remove z", cli.ExitOK, `^MEMBER.*\na .*\n$`)
	expect("members remove z", cli.ExitOK, `\n"z" is not a member; nothing was removed\n$`)
}
