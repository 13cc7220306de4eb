package storage

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// TestSnapshotsFollowTheBytesOfTheLog writes 1 MiB at a time, far too few entries for a snapshot.
func TestSnapshotsFollowTheBytesOfTheLog(t *testing.T) {
	type setting struct {
		name          string
		bytes, budget uint64
		writes, keys  int
		want          []int // the numbers of the writes that cause a snapshot
	}
	settings := []setting{
		{name: "small state", budget: 4 << 30, writes: 17, keys: 1, want: []int{16}},
		{name: "small budget", budget: 96 << 20, writes: 7, keys: 1, want: []int{6}},
		{name: "explicit setting", bytes: 18 << 20, budget: 96 << 20, writes: 19, keys: 1, want: []int{18}},
	}
	settings = append(settings, tier.Pick(nil, []setting{
		{name: "growing state", budget: 4 << 30, writes: 125, keys: 125, want: []int{16, 32, 48, 64, 86, 115}},
		{name: "growing state, explicit setting", bytes: 20 << 20, budget: 4 << 30, writes: 125, keys: 125, want: []int{20, 40, 60, 80, 100, 120}},
	})...)
	for _, c := range settings {
		t.Run(c.name, func(t *testing.T) {
			tune := func(cfg *cluster.Config) { cfg.SnapshotBytes, cfg.MemoryBudget = c.bytes, c.budget }
			testcluster.Run(t, 1, tune, func(t *testing.T, v *testcluster.Virtual) {
				node, value := v.Nodes[v.Leader()], strings.Repeat("x", 1<<20)
				var got []int
				for i := 1; i <= c.writes; i++ {
					before := node.Status().SnapshotIndex
					if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{fmt.Sprint(i % c.keys)}, value); err != nil {
						t.Fatal(err)
					}
					time.Sleep(2 * time.Second)
					if node.Status().SnapshotIndex != before {
						got = append(got, i)
					}
				}
				// The state counts a little more than its content, which delays the snapshots of a large one.
				if !slices.EqualFunc(got, c.want, func(got, want int) bool { return want <= got && got <= want+want/20 }) {
					t.Errorf("snapshots after the writes %v, want %v", got, c.want)
				}
			})
		})
	}
}
