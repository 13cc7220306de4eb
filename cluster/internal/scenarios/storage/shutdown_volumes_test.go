package storage

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// The quorum is restored from older volumes, and the writes that it has lost are in the snapshot of "a".
func TestMemberStopsIfTheLeaderLacksItsSnapshot(t *testing.T) {
	tier.Long(t)
	for name, c := range map[string]struct {
		writes           int
		serve, compacted bool
	}{
		"shorter log":        {writes: 1},
		"longer log":         {writes: 100},
		"older snapshot":     {writes: 5, compacted: true},
		"ServeWithoutQuorum": {writes: 1, serve: true},
	} {
		t.Run(name, func(t *testing.T) {
			onDisk, dir := scenarios.OnDisk(t)
			onCopies, copyDir := scenarios.OnDisk(t)
			runWithHistory(t, 3, onDisk, func(t *testing.T, v *testcluster.Virtual) {
				copyVolume := func(id string) {
					if !shutdownSnapshots(t.Context(), v, id) {
						t.Fatalf("%s took no snapshot", id)
					}
					if err := os.CopyFS(copyDir(id), os.DirFS(dir(id))); err != nil {
						t.Fatal(err)
					}
				}
				write := func(value string, n int) {
					for i := range n {
						v.MustApply(v.Leader(), cluster.Put(tree.Path{"value"}, fmt.Sprint(value, i)))
					}
				}
				writeLongLog(t, v.Node("a"))
				for _, id := range []string{"b", "c"} {
					copyVolume(id)
					v.Start(id)
				}
				write("lost", 80)
				v.Stop("b")
				v.Stop("c")
				copyVolume("a")

				v.Tune = func(cfg *cluster.Config) {
					onCopies(cfg)
					cfg.ServeWithoutQuorum, cfg.TrailingLogs = c.serve, 1
				}
				v.Start("b")
				v.Start("c")
				write("kept", c.writes)
				if c.compacted {
					if err := scenarios.Inside(v.Node(v.Leader())).TakeSnapshot(); err != nil {
						t.Fatal(err)
					}
				}
				want := v.Node(v.Leader()).Tree()
				for _, call := range []string{"Read", "Put", "no call"} {
					node, ctx := v.Start("a"), testcluster.Within(t, 5*time.Second)
					switch {
					case call == "Read":
						if _, err := node.Read(ctx); err == nil {
							t.Error("Read returned a state that the cluster does not have")
						}
					case call == "Put" && c.writes < 80:
						if _, err := node.Put(ctx, tree.Path{"value"}, "late"); err == nil {
							t.Error("Put succeeded")
						}
					}
					<-ctx.Done()
					if err := node.Err(); err == nil || !strings.Contains(err.Error(), "lacks entries of this member's snapshot") {
						t.Fatalf("after %s, the member's error is %v", call, err)
					}
					v.Stop("a")
				}

				if err := os.RemoveAll(copyDir("a")); err != nil {
					t.Fatal(err)
				}
				startWithTree(t, v, "a", want)
			})
		})
	}
}
