package main

import (
	"strings"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
)

// startDev runs a node in dev mode, and returns a function that runs a client command against it.
func startDev(t *testing.T, flags ...string) func(args ...string) result {
	t.Helper()
	node := startProgram(t, append([]string{"run", "--dev", "--http", ":0"}, flags...)...)
	t.Cleanup(func() { node.wait() })
	port := node.await(t, `^member dev is ready: http://127\.0\.0\.1(:\d+) `)[0]
	return func(args ...string) result {
		return runProgram(t.Context(), "", append(args, "--addr", " "+port+", ")...)
	}
}

func TestInputAsPeopleTypeIt(t *testing.T) {
	t.Setenv("GSTATE_SNAPSHOT_AGE", "1d")
	run := startDev(t, "--memory-budget", "1.5GB", "--disk-low", "64MiB")
	run("set", "a.b", "1", "--ttl", "1d12h").check(t, cli.ExitOK, "revision 1\n", "")
	run("set", "a.b", "1", "--ttl", "30").check(t, cli.ExitUsage, "", "needs a unit: write 30s for seconds")
	run("settings", "--value-bytes", "0KB").check(t, cli.ExitUsage, "", "want 1 or more")
	run("quotas", "a", "--bytes", "64MB").check(t, cli.ExitOK, "revision 1\n", "")
	run("settings", "--value-bytes", "512KiB").check(t, cli.ExitOK, "revision 1\n", "")
	for want, args := range map[string][]string{
		"64000000": {"quotas", "--json"},
		"524288":   {"settings", "--json"},
		"dev":      {"status"},
	} {
		if got := run(args...); got.code != cli.ExitOK || !strings.Contains(got.stdout, want) {
			t.Errorf("%v: %+v, want %s", args, got, want)
		}
	}
}
