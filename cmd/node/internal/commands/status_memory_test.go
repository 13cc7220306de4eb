package commands

import (
	"strings"
	"testing"

	"example.com/gstate/cluster/web/api"
)

func TestStatusShowsWorkByKindAndSmallMirrors(t *testing.T) {
	var out strings.Builder
	err := printNotes(&out, []report{
		{status: api.Status{ID: "a", Role: "leader", Memory: api.Memory{State: 3 << 20, Limit: 12 << 20, LimitedBy: "a"},
			WorkMemory: api.WorkMemory{Used: 3 << 20, Limit: 18 << 20, Watches: 1 << 20, OldTrees: 2 << 20, Waiting: 4}}},
		{status: api.Status{ID: "m", Role: mirrorRole, Memory: api.Memory{State: 3 << 20, Limit: 2 << 20, LimitedBy: "m"}}},
	})
	for _, want := range []string{
		"work on a uses 3.0 MiB of 18 MiB: watches 1.0 MiB, old trees 2.0 MiB, waiting requests 4",
		"m has less memory than the members: its state uses 3.0 MiB; it stops following at 4.0 MiB, and resumes at 2.0 MiB",
		"the budget of a sets the limit",
	} {
		if err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("error %v, and no %q in:\n%s", err, want, &out)
		}
	}
}
