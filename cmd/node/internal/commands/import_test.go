package commands_test

import (
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestImportUnderAPrefixKeepsTheRest(t *testing.T) {
	node := clitest.OpenNode(t)
	t.Setenv("GSTATE_ADDR", node.URL)
	lease := tree.Path{"lease"}
	if _, err := node.Apply(clitest.Context(t), cluster.Set(lease, 1), cluster.Expire(lease, time.Hour), cluster.Set(tree.Path{"app", "other"}, []int{1})); err != nil {
		t.Fatal(err)
	}
	run := func(input, prefix string, flags ...string) clitest.Result {
		return clitest.Run(t.Context(), input, append([]string{"import", "-", "--prefix", prefix}, flags...)...)
	}
	run("a: 1\nb: 2.0", "app.new", "--format", "yaml", "--if-empty").Check(t, cli.ExitOK, "revision 2, 3 items\n", "")
	const consul = `[{"key":"a","flags":0,"value":"eA=="}]`
	run(consul, "app.new", "--dry-run").Check(t, cli.ExitOK, `~ app.new.a: 1 -> "x"
- app.new.b: 2.0
this would remove 1 item, overwrite 1 and add 0
nothing was changed; the cluster is at revision 2
`, "")
	run(consul, "app.new", "--if-empty").Check(t, cli.ExitConflict, "", "app.new is not empty")
	run(consul, "app.new", "--if-unmodified", "1").Check(t, cli.ExitConflict, "", "conflict")
	run(consul, "lease.a.b").Check(t, cli.ExitConflict, "", "lease is not an object")
	run(consul, "app.other.a").Check(t, cli.ExitConflict, "", "app.other is not an object")
	run(consul, "").Check(t, cli.ExitUsage, "", "--prefix: the path is empty")
	run(consul, "app.new", "--if-unmodified", "2").Check(t, cli.ExitOK, "revision 3, 2 items\n", "")

	if got, want := node.Tree().Root().Value().String(), `{"app":{"new":{"a":"x"},"other":[1]},"lease":1}`; got != want {
		t.Errorf("the state is %s, want %s", got, want)
	}
	exported := clitest.Run(t.Context(), "", "export", "-", "--temporary=skip")
	exported.Check(t, cli.ExitOK, exported.Stdout, "left out 1 leased")
}

func TestImportOfAnEnvFileLeavesTheSubtreeAlone(t *testing.T) {
	node := clitest.OpenNode(t)
	t.Setenv("GSTATE_ADDR", node.URL)
	clitest.MustRun(t, "", "set", "app.port", "80")
	for _, flags := range [][]string{nil, {"--format", "yaml"}} {
		got := clitest.Run(t.Context(), "DB_HOST=db1\nDB_PORT=5432\n", append([]string{"import", "-", "--prefix", "app"}, flags...)...)
		got.Check(t, cli.ExitUsage, "", "seems to be KEY=VALUE lines")
	}
	got, want := node.Tree().Root().Value().String(), `{"app":{"port":80}}`
	if got != want {
		t.Errorf("the state is %s, want %s", got, want)
	}
}

func TestImportAndItsDryRunRejectTheSameSizes(t *testing.T) {
	tier.Long(t)
	t.Setenv("GSTATE_ADDR", clitest.OpenNode(t).URL)
	array := func(n int, text string) string {
		return "[" + strings.Repeat(`"`+text+`",`, n) + "0]"
	}
	check := func(input, want string) {
		t.Helper()
		for _, flag := range []string{"--dry-run", "--yes"} {
			got := clitest.Run(t.Context(), input, "import", "-", "--prefix", "big", flag)
			got.Check(t, cli.ExitUsage, "", want)
			got.Check(t, cli.ExitUsage, "", "at most 4 MiB: import each part under its own prefix")
		}
	}
	check(array(5, strings.Repeat("x", 900_000)), "the limit is 4194304")
	check(array(2, strings.Repeat(`\u0001`, 600_000)), "the limit of a request is 6291456")
	clitest.MustRun(t, "", "settings", "--command-bytes", "1000", "--key-bytes", "10")
	check(array(2, strings.Repeat("x", 600)), "command_bytes")
	check(`{"eleven-byte": 1}`, "key_bytes = 11")
}
