package commands_test

import (
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"

	"example.com/gstate/cluster"
	"example.com/gstate/cmd/node/internal/app"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/internal/testkit/tier"
)

func TestThePastIsReadListedAndCompacted(t *testing.T) {
	url := clitest.OpenNode(t).URL
	run := func(line string) clitest.Result {
		got := clitest.Run(t.Context(), "", append(strings.Fields(line), "--addr", url)...)
		got.Stdout = regexp.MustCompile(`\d{4}-[\d-]+T[\d:.]+Z`).ReplaceAllString(got.Stdout, "TIME")
		return got
	}
	for _, write := range []string{`set users.anna {"age":41}`, `set users.anna {"age":42,"town":"\u009b"}`, "remove users.anna", `set big "` + strings.Repeat("x", 70<<10) + `"`} {
		clitest.MustRun(t, "", append(strings.Fields(write), "--addr", url)...)
	}
	const (
		first  = "revision 1 (write) at TIME by a\n  + users.anna: {\"age\":41}\n"
		second = "revision 2 (write) at TIME by a\n  ~ users.anna.age: 41 -> 42\n  + users.anna.town: \"\\u009b\"\n"
		third  = "revision 3 (write) at TIME by a\n  - users.anna: {\"age\":42,\"town\":\"\\u009b\"}\n"
	)
	for _, test := range []struct {
		line           string
		code           int
		stdout, stderr string
	}{
		{"get users.anna.age --rev 1", cli.ExitOK, "41\n", ""},
		{"get users --rev 0", cli.ExitNotFound, "", "not found"},
		{"query users.anna.age --rev 2", cli.ExitOK, "42\n", ""},
		{"ls users --rev 2", cli.ExitOK, "users.anna\n", ""},
		{"tree users.anna --rev 1", cli.ExitOK, "users.anna (1)\n└── age: 41\n\n1 item, revision 1\n", ""},
		{"get users --rev 1 --at-revision 1", cli.ExitUsage, "", "cannot be combined"},
		{"history users.anna", cli.ExitOK, third + second + first, "the oldest retained revision is 0"},
		{"history users.anna --limit 2", cli.ExitOK, third + second, "use --before 2"},
		{"history users.anna --before 2 --limit 0", cli.ExitOK, first, "no earlier changes"},
		{"history users.anna.age --before 2 --json", cli.ExitOK, `{"revision":1,"reasons":["write"],"time":"TIME","author":"a","new":41,"changes":[{"path":"users.anna.age","new":41}]}` + "\n", "no earlier changes"},
		{"history big", cli.ExitOK, "revision 4 (write) at TIME by a\n  + big (1 item)\n", "no earlier changes"},
		{"history --author a --before 4 --limit 1", cli.ExitOK, third, "use --before 3"},
		{"history users --limit -1", cli.ExitUsage, "", "--limit"},
		{"compact all", cli.ExitUsage, "", "REVISION"},
		{"compact 9", cli.ExitUsage, "", "9"},
		{"compact 2", cli.ExitOK, "the oldest retained revision is 2\n", ""},
		{"history users.anna", cli.ExitOK, third, "the oldest retained revision is 2"},
		{"get users --rev 1", cli.ExitCompacted, "", "the oldest retained revision is 2"},
		{"ls --rev 1", cli.ExitCompacted, "", "the oldest retained revision is 2"},
	} {
		t.Run(test.line, func(t *testing.T) { run(test.line).Check(t, test.code, test.stdout, test.stderr) })
	}
	if got := run("get users --rev 1 --json"); !strings.Contains(got.Stdout+got.Stderr, `"oldest":2`) {
		t.Errorf("the error as JSON: %+v", got)
	}
	if got := run("status"); !strings.Contains(got.Stdout, "\noldest retained revision: 2 on ") {
		t.Errorf("status prints:\n%s", got.Stdout)
	}
}

func TestListingsOfThePastKeepTheirRevisionAcrossPages(t *testing.T) {
	url := clitest.OpenNode(t).URL
	clitest.MustRun(t, "", "set", "many", `{"a": [`+strings.Repeat("0,", 1199)+`0], "b": [0]}`, "--addr", url)
	commands := []string{"ls many.a", "tree many --limit 1000"}
	var want []string
	for _, command := range commands {
		want = append(want, clitest.MustRun(t, "", strings.Fields(command+" --addr "+url)...))
	}
	clitest.MustRun(t, "", "remove", "many", "--addr", url)
	for i, command := range commands {
		if got := clitest.MustRun(t, "", strings.Fields(command+" --rev 1 --addr "+url)...); got != want[i] {
			t.Errorf("%s: got %d bytes, want %d", command, len(got), len(want[i]))
		}
	}
}

func TestCompactAsksOnATerminal(t *testing.T) {
	for _, test := range []struct {
		reply, flag    string
		code, requests int
	}{{"n\n", "", cli.ExitError, 0}, {"y\n", "", cli.ExitOK, 1}, {"n\n", "--yes", cli.ExitOK, 1}} {
		node := clitest.RespondWith(t, 200, `{"oldest":5}`)
		code := runAtTerminal(t, test.reply, "compact 5 --addr "+node.URL+" "+test.flag)
		if code != test.code || len(node.Requests()) != test.requests {
			t.Errorf("%+v: exit status %d after %d requests", test, code, len(node.Requests()))
		}
	}
}

func TestRevertUndoesARemovalAndAnImport(t *testing.T) {
	url := clitest.OpenNode(t).URL
	run := func(line string) clitest.Result {
		return clitest.Run(t.Context(), `{"x": 1}`, append(strings.Fields(line), "--addr", url)...)
	}
	run(`set users.anna {"age":41}`).Check(t, cli.ExitOK, "revision 1\n", "")
	at := " --at " + time.Now().Format(time.RFC3339Nano)
	for _, test := range []struct {
		line           string
		code           int
		stdout, stderr string
	}{
		{"rm users --dry-run", cli.ExitOK, "this would remove 3 items; nothing was changed\n", ""},
		{"rm users", cli.ExitOK, "revision 2\n", ""},
		{"rm users --dry-run", cli.ExitNotFound, "", "not found"},
		{"get users.anna.age" + at, cli.ExitOK, "41\n", ""},
		{"ls users" + at, cli.ExitOK, "users.anna\n", ""},
		{"get users --at 0s", cli.ExitNotFound, "", "not found"},
		{"get users --at yesterday", cli.ExitUsage, "", "such as 10m"},
		{"get users --rev 1" + at, cli.ExitUsage, "", "conflicts"},
		{"revert users", cli.ExitUsage, "", "--rev or --at"},
		{"revert users --rev 9", cli.ExitUsage, "", "future"},
		{"revert users --rev 1 --dry-run", cli.ExitOK, "  + users: {\"anna\":{\"age\":41}}\nnothing was changed; the cluster is at revision 2\n", ""},
		{"revert users" + at, cli.ExitOK, "revision 3, 1 difference\n", ""},
		{"revert usres --rev 1", cli.ExitNotFound, "", "usres exists neither now nor at revision 1"},
		{"revert users --at 24h", cli.ExitUsage, "", "before the first write"},
		{"put users 1 --ttl 1h", cli.ExitOK, "revision 4\n", ""},
		{"revert users --rev 4", cli.ExitOK, "still temporary: 1 item\nrevision 4, 0 differences\n", ""},
		{"revert users.anna --rev 3 --dry-run", cli.ExitWrongKind, "", "revert users instead"},
		{"revert users.anna --rev 3", cli.ExitWrongKind, "", "revert users instead"},
		{"revert users --rev 3", cli.ExitOK, "permanent again: 1 item\nrevision 5, 1 difference\n", ""},
	} {
		t.Run(test.line, func(t *testing.T) { run(test.line).Check(t, test.code, test.stdout, test.stderr) })
	}
	clitest.MustRun(t, `{"x": 1}`, "import", "-", "--addr", url)
	clitest.MustRun(t, "", "revert", "", "--rev", "3", "--addr", url)
	run("ls").Check(t, cli.ExitOK, "users\n", "")
}

// runAtTerminal runs a command whose questions get the given reply, and returns its exit status.
func runAtTerminal(t *testing.T, reply, line string) int {
	ours, theirs, err := pty.Open()
	if err != nil {
		t.Skip("no pseudo-terminal:", err)
	}
	defer ours.Close()
	defer theirs.Close()
	io.WriteString(ours, reply)
	go io.Copy(io.Discard, ours)
	return app.Run(t.Context(), strings.Fields("node "+line), theirs, io.Discard, theirs)
}

func TestCommandsWarnBeforeTheyEndTheHistory(t *testing.T) {
	node := clitest.OpenNode(t, func(cfg *cluster.Config) { cfg.HistoryBytes = 128 << 10 })
	for _, key := range []string{"a", "b", "c"} {
		clitest.MustRun(t, "", "set", "big."+key, `"`+strings.Repeat("x", 50<<10)+`"`, "--addr", node.URL)
	}
	backup := filepath.Join(t.TempDir(), "backup")
	clitest.MustRun(t, "", "backup", backup, "--addr", node.URL)
	if code := runAtTerminal(t, "n\n", "rm big --addr "+node.URL); code != cli.ExitError {
		t.Errorf("a removal that was not confirmed has the exit status %d", code)
	}
	if code := runAtTerminal(t, "n\n", "revert big --rev 2 --addr "+node.URL); code != cli.ExitError || node.Tree().Revision() != 3 {
		t.Errorf("a revert that was not confirmed has the exit status %d", code)
	}
	for _, line := range []string{"rm big.a --dry-run", "rm big --dry-run", "import - --dry-run", "import - --prefix big --dry-run", "restore " + backup + " --dry-run", "rm big"} {
		got := clitest.Run(t.Context(), `{"x": 1}`, append(strings.Fields(line), "--addr", node.URL)...)
		if got.Code != cli.ExitOK || strings.Contains(got.Stderr, "ends the history") == strings.Contains(line, "big.a") {
			t.Errorf("%s: %+v", line, got)
		}
	}
	if oldest := node.Status().Remembered; oldest != 4 {
		t.Errorf("the oldest revision is %d", oldest)
	}
	large := `{"a": "` + strings.Repeat("x", 200<<10) + `"}`
	for _, test := range []struct {
		verb, value string
		warns       bool
	}{{"put", large, true}, {"set", `{"b": 1}`, false}, {"put", `{"b": 1}`, true}, {"set", large, true}, {"set", "1", true}, {"put", "2", false}} {
		if got := clitest.Run(t.Context(), test.value, test.verb, "new", "-", "--addr", node.URL); got.Code != cli.ExitOK || strings.Contains(got.Stderr, "ends the history") != test.warns {
			t.Errorf("%s %.20s: %+v", test.verb, test.value, got)
		}
	}
}

func TestRevertExplainsAConcurrentChange(t *testing.T) {
	for _, code := range []string{"conflict", "exists"} {
		clitest.Run(t.Context(), "", "revert", "x", "--rev", "1", "--addr", clitest.RejectWith(t, 412, code, "changed").URL).Check(t, cli.ExitConflict, "", "run revert again")
	}
}

func TestDryRunThatTimesOutSaysSo(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	stalled := clitest.Script(t, func(_ http.ResponseWriter, r *http.Request) { clitest.Hang(r) }).URL
	got := clitest.Run(t.Context(), "", "revert", "x", "--rev", "1", "--dry-run", "--timeout", "10ms", "--addr", stalled)
	got.Check(t, cli.ExitUnavailable, "", "timed out waiting for the response; try again, or increase --timeout")
}

func TestImportIntoANewClusterCannotBeRevertedToAnEmptyPast(t *testing.T) {
	url := clitest.OpenNode(t).URL
	run := func(line string) clitest.Result {
		return clitest.Run(t.Context(), `{"users": 1}`, append(strings.Fields(line), "--addr", url)...)
	}
	revision, err := strconv.ParseUint(regexp.MustCompile(`\d{16}`).FindString(run("import -").Stdout), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"revert users", "revert users --dry-run", "get users", "ls"} {
		run(fmt.Sprint(line, " --rev ", revision-1)).Check(t, cli.ExitCompacted, "", "never had that revision")
	}
	run(fmt.Sprint("get users --rev ", revision)).Check(t, cli.ExitOK, "1\n", "")
}
