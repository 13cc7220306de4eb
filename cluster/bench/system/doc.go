// Package system puts the benchmarked systems behind one interface: gstate, embedded
// etcd, dragonboat, and plain hashicorp/raft as a baseline.
//
//	member, err := system.All()["etcd"](system.Node{Number: 0, Addresses: addresses, Dir: dir})
//	if err != nil {
//		return err
//	}
//	defer member.Close()
//	err = member.Write(ctx, "key-1", "value")
//
// A [Member] is one node, embedded in the process of its clients. They call it directly,
// from any goroutine, so no system pays for a client protocol. In every system:
//
//   - A write returns after a quorum has fsynced it and the local node has applied it.
//   - A read that is not local is linearizable.
//   - A watch receives each later value, or the newest of several.
//
// etcd, dragonboat and gstate accept writes on any node, and the baselines only on the
// leader. "raft" has one log entry per write, and "raft-packed" one for all waiting writes.
// dragonboat and the baselines have no state machine or watches of their own, so they get
// a minimal one: a map, with a channel for each watch of a key.
//
// The members of gstate and etcd are also a [Coordinator], with locks and transactions,
// an [Expirer], with TTLs, and a [Server], which a [Client] calls over TCP.
//
// A [Mirror] is a copy of all keys in a process that is not a member: for gstate a node with
// Config.Mirror, and for etcd a gRPC client that lists all keys into a map and watches them.
//
// Nodes communicate over TCP. Each has a second address, because etcd needs one for
// clients even if there are none. Timeouts are each system's defaults, or what its
// documentation recommends for a local network.
package system
