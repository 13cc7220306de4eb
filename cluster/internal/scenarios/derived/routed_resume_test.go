package derived

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestRoutedWatchesResumeFromTheHistoryOnDisk(t *testing.T) {
	tier.Long(t)
	onDisk, _ := scenarios.OnDisk(t)
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		addCrowd(t, node)
		var past []*tree.Tree
		write := func(ops ...cluster.Op) {
			scenarios.MustApply(t, node, ops...)
			past = append(past, node.Tree())
		}
		write(cluster.Put(root.Child("unchanged"), record{Team: "red"}))
		for _, e := range slices.Concat(moves("a"), moves("b")[:4]) {
			write(e.at(root)...)
		}
		write(cluster.Expire(root.Child("a"), time.Second))
		c.Advance(2 * time.Second)
		past = append(past, node.Tree())
		for i := 0; scenarios.Inside(node).ReleasedRevision() < past[len(past)-1].Revision(); i++ {
			if i == 500 {
				t.Fatal("the changes do not leave the node's memory")
			}
			scenarios.MustApply(t, node, cluster.Put(target, slices.Repeat([]int{i}, 2000)))
			c.Advance(time.Second / 5)
		}

		verify := func(when string) {
			for i := len(past) - 2; i >= 0; i -= 3 {
				for _, shape := range routedShapes {
					if err := replays(t, node, shape, past[i:]); err != nil {
						t.Fatalf("%s, %s since revision %d: %v", when, shape.name, past[i].Revision(), err)
					}
				}
			}
		}
		verify("before the restart")
		c.Kill("a")
		node = c.Restart("a")
		scenarios.Must(node.Read(t.Context()))
		addCrowd(t, node)
		verify("after the restart")
	}, onDisk, scenarios.QuickSnapshots)
}

// replays checks that a watch of every change that resumes at the first tree yields each new result of the others.
func replays(t *testing.T, node *cluster.Node, shape shape, past []*tree.Tree) error {
	var got, want []string
	for i, state := range past[1:] {
		if result := describe(shape.query.Eval(state)); result != describe(shape.query.Eval(past[i])) {
			want = append(want, fmt.Sprint(state.Revision(), " ", result))
		}
	}
	parts := shape.factsOf(shape.query.Eval(past[0]))
	for event, err := range node.Watch(t.Context(), shape.query, cluster.EveryChange(), cluster.Since(past[0].Revision())) {
		if err = cmp.Or(err, parts.apply(shape, event.Changes())); err != nil || event.Reset {
			return fmt.Errorf("reset is %t, and the error is %v", event.Reset, err)
		}
		if event.Synced {
			break
		}
		got = append(got, fmt.Sprint(event.Revision, " ", describe(event.Value, event.Exists)))
	}
	return cmp.Or(equal(got, want), equalMaps(parts, shape.factsOf(shape.query.Eval(node.Tree()))))
}
