package cluster_test

import (
	"errors"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/fsm"
)

func TestSequencesWaitForTheUpgrade(t *testing.T) {
	atLimit(t, "memory at level 5", func(*fullCluster) {}, func(c *fullCluster) {
		c.apply(cluster.Remove(path("fill")))
		q := must(recipe.NewQueue(c.mirror, path("q"), recipe.QueueConfig{}))
		expect := func(want error) {
			for _, options := range []recipe.PutOptions{{Sequence: "s"}, {Unique: "u", UniqueWhileWaiting: true}} {
				if _, err := q.PutWith(c.t.Context(), 1, options); !errors.Is(err, want) {
					c.t.Errorf("%+v: got %v, want %v", options, err, want)
				}
			}
		}
		for _, id := range []string{"a", "b", "c"} {
			expect(cluster.ErrLevel)
			c.upgrade(id)
		}
		c.mustBeAt(uint64(fsm.KnownLevel))
		expect(nil)
	})
}
