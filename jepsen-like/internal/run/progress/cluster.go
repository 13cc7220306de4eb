package progress

import (
	"context"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/load/client"
)

// Cluster is a new cluster of at least three members with the default timeouts, whose nodes are down. The nodes
// address each other by the names of package names, and start on the machines that a [Site] assigns.
type Cluster interface {
	// IDs returns the members.
	IDs() []string
	Mirrors() []string
	Start(id string) error
	Kill(id string) error
	// Lead transfers the leadership to a member.
	Lead(ctx context.Context, id string) error
	// Put writes a top-level item through a node, and returns the revision.
	Put(ctx context.Context, id, key, value string) (uint64, error)
	// Status fails if the node does not respond.
	Status(ctx context.Context, id string) (client.Status, error)
	// Received returns a counter of the bytes that a node's machine has received from other machines.
	Received(id string) int
}

// DiskCluster is the Cluster for a scenario with NeedsDisks.
type DiskCluster interface {
	Cluster
	SetDisk(id string, disk nemesis.Disk) error
	// Hold takes a lock and writes an ephemeral item on a node, which renews both until it stops. The function
	// check returns an error if the node has lost either.
	Hold(ctx context.Context, id, key string, ttl time.Duration) (check func() error, err error)
}
