package writes

import (
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

func TestDeleteWhenEmptyAppliesToTheFirstWrite(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		node, entry := v.Nodes["a"], tree.Path{"box"}.Child("x")
		if _, err := node.Apply(testcluster.Within(t, time.Minute), cluster.Insert(entry, 1), cluster.Remove(entry), cluster.DeleteWhenEmpty(tree.Path{"box"})); err != nil {
			t.Fatal(err)
		}
		if state := node.Tree().Root(); state.Len() != 0 {
			t.Errorf("the state is %v", state.Value())
		}
	})
}
