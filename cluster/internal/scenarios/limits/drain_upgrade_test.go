package limits

import (
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

func TestFullClusterWhoseRecipesUseTheRoomRaisesItsLevel(t *testing.T) {
	atLimit(t, "memory at level 7", func(*fullCluster) {}, func(c *fullCluster) {
		for i := range 3 {
			ids, _ := recipe.NewIDs(c.mirror, tree.Path{"ids", strings.Repeat(string(rune('a'+i)), 1000)}, 1)
			if _, err := ids.Next(c.t.Context()); err != nil {
				c.t.Fatal(err)
			}
		}
		if memory := c.mirror.Memory(); memory.State <= memory.Limit {
			c.t.Fatalf("the recipes have not used the room: %+v", memory)
		}
		for _, id := range []string{"a", "b", "c"} {
			c.Upgrade(id)
		}
		c.MustBeAt(uint64(protocol.KnownLevel))
		c.apply(cluster.Remove(tree.Path{"fill"}))
	})
}
