package scenarios

import (
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
)

// MirrorToken is the token that AcceptMirrors and MirrorConfig set.
const MirrorToken = "for mirrors"

// AcceptMirrors sets the mirror token, so that members serve mirrors.
func AcceptMirrors(cfg *cluster.Config) { cfg.MirrorToken = MirrorToken }

// MirrorConfig returns the configuration of a mirror that joins through the members a and b.
func MirrorConfig(c *clustertest.Cluster, host string) cluster.Config {
	return cluster.Config{Mirror: true, ID: host, Join: []string{"a:7000", "b:7000"}, MirrorToken: MirrorToken, Network: c.Network().Host(host)}
}

// OpenMirrorOn opens a mirror on a host, and closes it at the end of the test.
func OpenMirrorOn(t *testing.T, c *clustertest.Cluster, host string) *cluster.Node {
	t.Helper()
	node, err := cluster.Open(t.Context(), MirrorConfig(c, host))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close() })
	return node
}
