package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

// startDev runs a node in dev mode, and returns a function that runs a client command against it.
func startDev(t *testing.T, flags ...string) func(args ...string) clitest.Result {
	t.Helper()
	node := clitest.Start(t, append([]string{"run", "--dev", "--http", ":0"}, flags...)...)
	t.Cleanup(func() { node.Wait() })
	port := node.Await(t, `^member dev is ready: http://127\.0\.0\.1(:\d+) `)[0]
	return func(args ...string) clitest.Result {
		return clitest.Run(t.Context(), "", append(args, "--addr", " "+port+", ")...)
	}
}

func TestInputAsPeopleTypeIt(t *testing.T) {
	t.Setenv("GSTATE_SNAPSHOT_AGE", "1d")
	run := startDev(t, "--memory-budget", "1.5GB", "--disk-low", "64MiB", "--history-bytes", "1GiB")
	run("set", "a.b", "1", "--ttl", "1d12h").Check(t, cli.ExitOK, "revision 1\n", "")
	run("set", "a.b", "1", "--ttl", "30").Check(t, cli.ExitUsage, "", "needs a unit: write 30s for seconds")
	run("settings", "--value-bytes", "0KB").Check(t, cli.ExitUsage, "", "want 1 or more")
	run("quotas", "a", "--bytes", "64MB").Check(t, cli.ExitOK, "revision 1\n", "")
	run("settings", "--value-bytes", "512KiB").Check(t, cli.ExitOK, "revision 1\n", "")
	for want, args := range map[string][]string{
		"64000000": {"quotas", "--json"},
		"524288":   {"settings", "--json"},
		"dev":      {"status"},
	} {
		if got := run(args...); got.Code != cli.ExitOK || !strings.Contains(got.Stdout, want) {
			t.Errorf("%v: %+v, want %s", args, got, want)
		}
	}
}

func TestCommandNamesOfOtherTools(t *testing.T) {
	run := startDev(t)
	run("set", "a", `{"x":1,"y":2,"z.z":3}`).Check(t, cli.ExitOK, "revision 1\n", "")
	run("ls").Check(t, cli.ExitOK, "a\n", "")
	run("ls", "a").Check(t, cli.ExitOK, "a.x\na.y\na.\"z.z\"\n", "")
	run("ls", "a.x").Check(t, cli.ExitOK, "a.x\n", "")
	run("rm", "a.x").Check(t, cli.ExitOK, "revision 2\n", "")
	run("delete", "a.y").Check(t, cli.ExitOK, "revision 3\n", "")
	run("ls", "a.y").Check(t, cli.ExitNotFound, "", "not found")
	if got := run("txn", `{"then":[{"delete":"a"}]}`); got.Code != cli.ExitOK {
		t.Errorf("txn: %+v", got)
	}
	run("ls").Check(t, cli.ExitOK, "", "")
	run("members", "list").Check(t, cli.ExitOK, run("members").Stdout, "")
}

func TestListPrintsEveryPage(t *testing.T) {
	for _, count := range []int{1000, 2500} {
		var elements, fields []string
		for i := range count {
			elements, fields = append(elements, "0"), append(fields, fmt.Sprintf(`"%d":0`, i))
		}
		url := clitest.ServeStaticTree(t, `{"array":[`+strings.Join(elements, ",")+`],"object":{`+strings.Join(fields, ",")+`}}`)
		for _, path := range []string{"array", "object"} {
			lines := strings.Fields(clitest.Run(t.Context(), "", "ls", path, "--addr", url).Stdout)
			if distinct := slices.Compact(slices.Sorted(slices.Values(lines))); len(lines) != count || len(distinct) != count {
				t.Errorf("%s: %d lines, %d distinct, want %d", path, len(lines), len(distinct), count)
			}
		}
	}
}

func TestSlashesStayPartOfAKeyAndAreExplained(t *testing.T) {
	run := startDev(t)
	run("set", "/app/config/db", "1").Check(t, cli.ExitOK, "revision 1\n", "separate keys with dots: app.config.db")
	run("get", `"/app/config/db"`).Check(t, cli.ExitOK, "1\n", "")
	run("ls", "/app/config").Check(t, cli.ExitNotFound, "", "separate keys with dots: app.config")
	run("ls", "/").Check(t, cli.ExitNotFound, "", `write the root as the empty path ""`)
	for _, args := range [][]string{{"set", `"/a/b"`, "1"}, {"set", "routes./a/b", "1"}, {"set", "/a/b", "2", "--json"}} {
		if got := run(args...); got.Code != cli.ExitOK || got.Stderr != "" {
			t.Errorf("%v: %+v", args, got)
		}
	}
}

func TestRemainingTTLIsShown(t *testing.T) {
	listing := clitest.RespondWith(t, 200, `{"revision":1,"exists":true,"item":{"key":"a","kind":"int","value":1,"ttl":129604.2}}`)
	clitest.Run(t.Context(), "", "tree", "a", "--addr", listing.URL).Check(t, cli.ExitOK, "a [ttl 1d12h5s]: 1\n", "")

	run := startDev(t)
	run("set", "a", "1", "--ttl", "1d").Check(t, cli.ExitOK, "revision 1\n", "")
	if got := run("get", "a", "--json"); !strings.Contains(got.Stdout, `"ttl":86`) {
		t.Errorf("get: %+v", got)
	}
}
