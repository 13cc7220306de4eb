package commands_test

import (
	"regexp"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

func TestZonesAreShownAndPreferred(t *testing.T) {
	node := clitest.OpenNode(t, func(cfg *cluster.Config) { cfg.Zone = "west" })
	run := func(pattern, stderr string, args ...string) {
		t.Helper()
		got := clitest.Run(t.Context(), "", append(args, "--addr", node.URL)...)
		if got.Code != cli.ExitOK || !regexp.MustCompile(pattern).MatchString(got.Stdout) || got.Stderr != stderr {
			t.Errorf("%q: got %+v, want %q and %q", args, got, pattern, stderr)
		}
	}
	const column = ` ZONE\na .* west\n`
	run(column+"warning: the loss of zone west", "", "status")
	run(column, "", "members")
	run(`"zone":"west".*"health".*"zone":"west"`, "", "members", "--json")
	for _, none := range []string{"", "none"} {
		run("^revision", "warning: zone \"east\" has no voter, so it cannot have the leader\n", "settings", "--leader-zones", " west , east")
		run("^revision", "", "settings", "--watches", "9")
		run(`leader-zones +west,east\n$`, "", "settings")
		run(column, "this choice overrides the leader zones \"west,east\" for 15 minutes, or until they change\n", "members", "transfer", "a")
		run("^revision", "", "settings", "--leader-zones", none)
		run(`voters +3\n$`, "", "settings")
		run(column, "", "members", "transfer", "a")
	}
}
