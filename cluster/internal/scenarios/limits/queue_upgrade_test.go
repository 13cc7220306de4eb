package limits

import (
	"errors"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

func TestSequencesWaitForTheUpgrade(t *testing.T) {
	atLimit(t, "memory at level 5", func(*fullCluster) {}, func(c *fullCluster) {
		c.apply(cluster.Remove(tree.Path{"fill"}))
		q := scenarios.Must(recipe.NewQueue(c.mirror, tree.Path{"q"}, recipe.QueueConfig{}))
		expect := func(want error) {
			for _, options := range []recipe.PutOptions{{Sequence: "s"}, {Unique: "u", UniqueWhileWaiting: true}} {
				if _, err := q.PutWith(c.t.Context(), 1, options); !errors.Is(err, want) {
					c.t.Errorf("%+v: got %v, want %v", options, err, want)
				}
			}
		}
		for _, id := range []string{"a", "b", "c"} {
			expect(cluster.ErrLevel)
			c.Upgrade(id)
		}
		c.MustBeAt(uint64(fsm.KnownLevel))
		expect(nil)
	})
}
