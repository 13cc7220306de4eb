// Package visibility checks that a write stays visible once any node has shown it.
//
// A follower can show a write before the leader knows that it is committed. With even disks and links, that
// lasts too briefly for a read or a fault to fall into it. The fault uneven-latency therefore keeps changing the
// delay of each disk and of each direction of each link. Meanwhile every run has power cuts, one-way partitions and
// changes of the voters, and clients write and read on all nodes. This kind runs only if -kind names it.
//
//	go -C jepsen-like run . simulate -kind visibility -nodes 3 -seeds 1-50 -virtual 20s
//
// The harness requires the following, beside Raft's invariants:
//
//   - Read returns at least the newest revision that the tree of any member or mirror had before the call, even if
//     that node has since lost power. ReadWithin does so for the time that it is given.
//   - When a write returns, its node's tree has the write at the revision that was returned.
//   - Every later linearizable read has that write at that revision.
//
// The trees of the two spare nodes that the fault growth adds are seen, but no client calls them.
package visibility
