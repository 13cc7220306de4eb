// Package progress checks that every member and mirror catches up under continuing writes, within a time that
// follows from the bytes and the link. Its scenarios have failing names, distant and narrow links, and machines
// that vanish. They run on simulated nodes and on real processes, through the interface [Cluster].
//
// A node has caught up when it is ready and applies a write of its own within 2 s. Each scenario starts a new cluster
// with the default timeouts, whose nodes address each other by name.
//
//	go -C jepsen-like run . simulate -kind networks -seeds 1-20
//	go -C jepsen-like test ./internal/run/nodes -v -timeout 30m -run TestNodesCatchUpOnRealNetworks -networks 1
//	go -C jepsen-like test ./internal/run/nodes -v -timeout 30m -run TestMixedReleasesCatchUp -networks 1 -other-commit a7d2283d
//
// A machine that "vanishes" sends no reset, and its member returns with its disk at a new IP address. A "distant"
// link has a round trip of 40, 150 or 300 ms, and carries 512 KiB or 1 MiB per second. Its "transfer time" is 5 s,
// plus 20 round trips, plus twice the time of the bytes.
//
//   - dns-outage: Followers restart. Lookups then fail, find no name or time out, and the leader dies or vanishes.
//     Time to catch up: 13 s without DNS; 25 s for the leader when both return.
//   - dns-slow: Each lookup takes 5 s from the start. A member then vanishes and returns. Time to catch up: 28 s,
//     then 30 s.
//   - dns-stale: A member vanishes and returns, but its name leads to the old address or to another member. Time to
//     catch up: 13 s for the others; 25 s once the name is correct.
//   - distant-log: A member and the mirrors miss 4,000 small entries, and return on distant links. Time to catch up:
//     the transfer time of 256 bytes per entry.
//   - slow-snapshot: They need a snapshot of 4 MiB instead, during which the leader compacts its log. Time to catch
//     up: the transfer time, with one snapshot.
//   - vanished-receiver: The member vanishes during that snapshot, and returns. Time to catch up: 20 s and the
//     transfer time.
//   - vanished-sender: The leader vanishes during that snapshot. Time to catch up: 28 s and the transfer time,
//     without that leader.
//   - slow-leader: The leader's flushes take 1 s, so it yields while another member writes. Simulation only. Time to
//     catch up: 5 s once the disk recovers. It must have kept its locks and ephemeral items, whose TTL is 15 s.
//
// In simulations, the seed or -nemesis chooses the scenarios, and the name tls among them turns on mutual TLS. This
// kind runs only if -kind names it, and ignores -virtual. -traces shows each measured time beside its limit.
//
// On real processes, -networks is the seed, -artifacts keeps the logs, and each scenario runs without and with TLS.
// The tests need an idle machine and the requirements of packet-level faults (jepsen-like/README.md). The nodes
// query the harness's name server inside their own namespaces, so the machine's DNS is neither used nor changed.
// TestMixedReleasesCatchUp runs distant-log and slow-snapshot from the current code to an older release, and in the
// other direction on a fast link, with a limit of one minute.
package progress
