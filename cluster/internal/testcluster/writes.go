package testcluster

import (
	"fmt"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// Set writes i to the item n.i through a node, and fails the test on an error.
func (v *Virtual) Set(id string, i int) {
	v.T.Helper()
	if _, err := v.Nodes[id].Set(Within(v.T, time.Minute), tree.Path{"n", fmt.Sprint(i)}, i); err != nil {
		v.T.Fatalf("write %d on %s: %v", i, id, err)
	}
}

// MustApply applies ops through a node, and fails the test on an error.
func (v *Virtual) MustApply(id string, ops ...cluster.Op) {
	v.T.Helper()
	if _, err := v.Nodes[id].Apply(Within(v.T, time.Minute), ops...); err != nil {
		v.T.Fatal(err)
	}
}
