package main

import (
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// The service recognizes a late refresh by the text of an error, which the library may change.
func TestLateRefreshIsDistinguishedFromOtherLosses(t *testing.T) {
	for name, test := range map[string]struct {
		fault             func(t *testing.T, c *clustertest.Cluster)
		lost, lateRefresh bool
	}{
		"no fault": {fault: func(*testing.T, *clustertest.Cluster) {}},
		"holder is cut off": {
			fault: func(_ *testing.T, c *clustertest.Cluster) { c.Partition("a") },
			lost:  true, lateRefresh: true,
		},
		"lock is removed": {
			fault: func(t *testing.T, c *clustertest.Cluster) {
				_, err := c.Node("b").Apply(t.Context(), cluster.Remove(tree.Path{"locks"}))
				if err != nil {
					t.Fatal(err)
				}
			},
			lost: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				s := &service{id: "a", node: c.Node("a")}
				mutex, err := recipe.NewMutex(s.node, tree.Path{"locks", s.id}, ttl)
				if err != nil {
					t.Fatal(err)
				}
				s.held, err = mutex.Lock(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				test.fault(t, c)
				time.Sleep(2 * ttl)
				c.Heal()
				lost, lateRefresh := s.checkLock(t.Context())
				if lost != test.lost || lateRefresh != test.lateRefresh {
					t.Errorf("lost is %v and lateRefresh is %v, want %v and %v", lost, lateRefresh, test.lost, test.lateRefresh)
				}
			})
		})
	}
}
