package system

import (
	"cmp"
	"context"
	"errors"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/wal"
)

// Node identifies a member and lists the addresses of its cluster.
type Node struct {
	// Number is the member's index in Addresses and Clients.
	Number int
	// Addresses are where the members reach each other, and Clients where clients reach them.
	Addresses, Clients []string
	// Listen is where the member accepts its peers if its entry in Addresses is a proxy, or else empty.
	Listen string
	// Dir is the data directory.
	Dir string
}

func (n Node) listenAddress() string { return cmp.Or(n.Listen, n.Addresses[n.Number]) }

// Open opens a member. It need not wait for a leader.
type Open func(Node) (Member, error)

// Member is one node of a system.
type Member interface {
	// Write sets the value of a key. It blocks until the write is acknowledged or ctx is done.
	Write(ctx context.Context, key, value string) error
	// Read returns the value of a key, linearizably. It blocks until it has the value or ctx is done. A
	// missing key has the empty value.
	Read(ctx context.Context, key string) (string, error)
	// Local returns the value in this node's state, which may be stale.
	Local(ctx context.Context, key string) (string, error)
	Watcher
	// Leads reports whether the member is the leader.
	Leads() bool
	// Term returns the Raft term, which rises with each election.
	Term() uint64
	// Close shuts the member down gracefully.
	Close() error
}

// Watcher reports the changes of keys.
type Watcher interface {
	// Watch calls onValue with each new value of the key, until ctx is done. It calls ready once, as soon
	// as it cannot miss a later value.
	Watch(ctx context.Context, key string, ready func(), onValue func(value string)) error
}

// ErrNotLeader means that the system accepts writes and linearizable reads only on the leader.
var ErrNotLeader = errors.New("not the leader, and the system does not forward")

// Forwards reports whether a system accepts clients on every node.
func Forwards(name string) bool { return name != "raft" && name != "raft-packed" }

// All returns the systems by name.
func All() map[string]Open {
	return map[string]Open{
		"gstate":            gstateWith(cluster.Config{}),
		"gstate-wal":        gstateWith(cluster.Config{Storage: wal.Storage}),
		"gstate-no-history": gstateWith(cluster.Config{NoHistory: true}),
		"etcd":              openEtcd,
		"dragonboat":        openDragonboat,
		"raft":              openRaft,
		"raft-packed":       openPacked,
	}
}
