// Package wal stores a node's Raft log in a write-ahead log,
// [github.com/hashicorp/raft-wal], instead of the default bbolt file:
//
//	cfg.Storage = wal.Storage
//	node, err := cluster.Open(ctx, cfg)
//
// An append takes one fsync, as in the default store, which detects more kinds of
// corruption. BenchmarkWrites in cluster/internal/scenarios/writes measures both.
//
// # Guarantees
//
// The guarantees of package cluster apply, with one exception:
//
//   - Corruption of the most recent append, or the loss of the last segment file, cannot
//     be distinguished from a write torn by a power failure, so the node drops those
//     entries. Committed entries remain on the other members of the quorum that stored
//     them. Corruption of earlier entries is detected at startup, as it is with bbolt.
//     Test: TestTornWriteIsNotCorruption.
//
// # Limits
//
// A data directory keeps the storage type that it was created with, and opening it
// with the other type fails. The members of a cluster can use different types. The
// log occupies at least 8 MiB. The node owns the log and closes it when it stops.
//
// The log needs a new file for every 8 MiB, and reserves 8 file descriptors for that. It can
// therefore grow by about 64 MiB while the process has no free descriptor. The node then
// stops with the error "too many open files". The default store needs no new descriptors.
package wal
