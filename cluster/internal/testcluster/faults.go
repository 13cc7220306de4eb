package testcluster

import (
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
)

// Behind partitions a node while do runs, and then lets it catch up. The node applies the missed
// writes in a batch.
func (v *Virtual) Behind(id string, do func(leader *cluster.Node)) {
	v.T.Helper()
	leader := v.Nodes[v.Leader()]
	v.Net.Isolate(id)
	do(leader)
	v.Net.HealAll()
	if _, err := v.Nodes[id].ReadAt(Within(v.T, time.Minute), leader.Tree().Revision()); err != nil {
		v.T.Fatal(err)
	}
	synctest.Wait()
}

// DelayAll sets the delay of all links between the initial members.
func (v *Virtual) DelayAll(d time.Duration) {
	for _, from := range v.Peers {
		for _, to := range v.Peers {
			v.Net.Delay(from.ID, to.ID, d)
		}
	}
}
