// Package liveness checks that a healthy quorum keeps serving while the faults outside it last, and
// that a node that cannot serve does not report that it is ready.
//
// The kind liveness keeps one quorum, the "core", healthy and connected. It injects up to three faults outside the
// core, which last for the whole of -virtual (at most 40 s). They are partitions, bad links, a kill, a full, hung or
// slow disk, or crawling-disk (2 to 15 s per fsync). The harness probes every node, and requires the following:
//
//   - A node that reports ready must serve a write, a linearizable read and a current watch event within 7 s. It must
//     also keep its locks.
//   - The core, and mirrors that reach it, must serve within 15 s. A member whose link to a working leader is faulty
//     is exempt.
//   - ReadWithin and Status.Staleness bound the true age of the node's tree.
//
// This kind has some faults of its own. Those marked "First" happen before the lasting faults.
//
//   - balancer: Mirrors reach the members only through a TCP load balancer without health checks.
//   - recreate: First, a quorum loses its disks and bootstraps again after Init. The other nodes return, and must stop with
//     ErrWrongIdentity.
//   - unequal-disks: Each voter has a different fsync delay, from 10 ms to 1.6 s, which may change. No other lasting
//     fault is injected, and the core must still serve.
//   - busy-host: A member is short of CPU: its timers and the messages to it are 30 to 200 ms late. If that is the
//     only lasting fault and -virtual is at least 20 s, another member must lead in the end.
//   - copies: Copies of some members' disks start on other hosts, sometimes behind a partition that heals. They must
//     stop, or report the conflict if they had their own quorum. Their writes must not reach the cluster. Runs with
//     disk faults omit this fault.
//   - thaw: First, a member freezes, and its volume starts at a new address. The successor must serve within 15 s.
//     The old process then thaws and must stop, while the successor keeps serving. The freeze holds traffic but not
//     timers. Runs with disk faults omit this fault.
//   - address-swap: First, two or more members restart at each other's addresses. Without regrowth, the others then
//     restart with the new peer list. All must serve again and list the new addresses.
//   - neighbor: First, a minority restarts at addresses of an older or younger cluster with the same name and IDs.
//     The displaced members stay down or take the freed addresses. Both clusters must keep serving their own data.
//   - regrowth: First, the cluster bootstraps from a few random nodes, and then adds and removes members until it has
//     the usual voters. This fault is never combined with recreate.
//   - old-disks: Like regrowth, but the cluster restores the backup of a lost one with the same initial members. A
//     minority of the lost voters then runs beside it on the old disks, and must not disturb it.
//   - disk-loss: First, up to three minorities lose their disks in turn, and must rejoin. After regrowth, such a
//     minority may also get Init and bootstrap a second cluster behind a partition, and must stop when that heals.
//   - upstream-restart: First, a mirror's member shuts down gracefully. The mirror must serve within 2 s.
package liveness
