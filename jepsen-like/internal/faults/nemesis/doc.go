// Package nemesis injects faults while the workloads run, and heals them. jepsen-like/README.md lists the
// faults.
//
// A [Nemesis] is one type of fault. It acts through a small interface such as [Nodes] or [Links],
// which real and simulated clusters both implement, and reports the effect that it observed,
// because a fault without an effect tests nothing. Functions such as [OfNodes] return all faults of
// one interface. A [Schedule] decides from the seed which fault hits which node and when. The seed
// does not decide who leads or how fast the machine is, so real runs of one seed are similar but
// not identical.
//
// Faults respect Raft's assumption that a voter never forgets what it has synced. They never
// restore an old copy of a data directory, and empty one only after its member was removed. A
// voter's files are damaged only while it is stopped, on one node at a time.
package nemesis
