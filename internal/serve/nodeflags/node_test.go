package nodeflags

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestSnapshotEntriesAreFixedOnlyIfSet(t *testing.T) {
	for _, c := range []struct {
		args, environment string
		want              uint64
	}{
		{"--dev", "", 0},
		{"--dev --snapshot-entries 16384", "", 16384},
		{"--dev", "16384", 16384},
	} {
		t.Setenv("GSTATE_SNAPSHOT_ENTRIES", c.environment)
		var node Node
		flags := pflag.NewFlagSet("run", pflag.ContinueOnError)
		node.Register(flags)
		if err := flags.Parse(strings.Fields(c.args)); err != nil {
			t.Fatal(err)
		}
		if err := Fill(flags, []string{"snapshot-entries"}, FromEnvironment()); err != nil {
			t.Fatal(err)
		}
		if err := node.Complete(Extensions{}, false); err != nil || node.Config.SnapshotEntries != c.want {
			t.Errorf("%+v: got %d, error %v", c, node.Config.SnapshotEntries, err)
		}
	}
}
