// Package zones checks that a cluster survives the loss of a zone, spreads its voters, and returns the
// leadership to the preferred zone. It uses the probes of package liveness.
//
// The kind zones puts three or five voters (-nodes), one to three spare members and any mirrors into three zones, and
// fails one zone at a time. This kind runs only if -kind names it. The seed chooses a good or poor initial spread, up
// to three leader zones, and a ReplaceAfter of 5 s, 20 s or 10 minutes. The nodes store in memory and have the
// default heartbeat timeout. Faults begin during -virtual (at most 2 minutes), once the voters are spread. A zone
// that the quorum does not need may also fail in the middle of an exchange of voters.
//
//	go -C jepsen-like run . simulate -kind zones -seeds 1-200
//
// Each fault allows a number of leader changes, which includes the return:
//
//   - zone-loss, zone-partition (4 changes): The zone is killed, or cut off from the others, for 20 to 45 s.
//   - zone-flapping (8 changes): The zone is killed or cut off 10 times, and is up for 1 to 4 s in between.
//   - zone-slow-flapping (8 changes): The zone fails 6 times, and is up for 22 to 30 s in between, which is long
//     enough to attract the leadership.
//   - zone-replacement (6 changes): A voter is killed. The rest of its zone is killed while the leader replaces that
//     voter, or after 30 s.
//
// The liveness probes run on the mirrors and on one member of each zone, and those outside the failing zone must
// serve. The harness also requires the following:
//
//   - The cluster acknowledges a write at least every 10 s, and applies each acknowledged write exactly once.
//   - Within a minute without faults, the cluster has all its voters, and no zone has two more than another.
//   - The leadership then reaches the best zone within a minute. If that zone has lost it 3, 4 or more times, the
//     limit is 2.5, 5.5 or 10.5 minutes.
//   - At the end, the leader and the voters stay the same for 35 s.
package zones
