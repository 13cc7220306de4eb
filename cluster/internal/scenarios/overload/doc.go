// Package overload tests clusters whose service has filled Go's run queue. The simulated nodes do not poll their
// connections, so the tests cover the stretched timeouts alone. The harness runs real processes.
//
// # Guarantees
//
// These guarantees apply while the service fills Go's run queue. A queue's length is the longest
// wait in it. The first two need default timeouts, a Unix system, TCP, and a machine that still
// gives the process CPU time. Their tests simulate shorter queues, and docs/performance.md has the
// measurements of the stated lengths with real processes. Under a lasting overload the queue
// soon exceeds those lengths, unless the service limits its load, as with service.Admit.
//
//   - Progress under overload. If all instances have a queue of up to 2.5 s, there is no election,
//     writes and linearizable reads succeed, and no lock or session with a TTL of 15 s is lost. For
//     locks, the limit is 1 s if the goroutines never block or yield. If only some are overloaded,
//     the leader can change. Test: TestOverloadedClusterKeepsItsLeaderLocksAndSessions.
//   - Failover under overload. Voters with a queue of up to 1 s replace a leader that has died or
//     is frozen, and keep their locks with a TTL of 15 s. That was measured only with goroutines
//     that yield. With a longer queue or another load, the failover can cost the voters their
//     locks. Test: TestOverloadedSurvivorsElectASuccessorAndKeepTheirLocks.
//   - No bound grows. Only timeouts that detect failures grow with the queue. No TTL, holder's
//     margin, staleness bound or caller's deadline does, whatever the queue's length. Test:
//     TestOverloadStretchesNoLeaseStalenessOrDeadline.
//   - A leader that is cut off stops. It cancels Node.WhileLeading one heartbeat timeout after it
//     has read a quorum's last response, or up to 2 s later if it is overloaded. A successor can
//     start earlier. Test: TestCutOffLeaderStopsLeadingWithinItsLease.
//   - An overload is reported. Every member and mirror that is short of CPU time says so in its
//     status, and in its log at most once a minute. Test:
//     TestEveryOverloadedNodeWarnsAtABoundedRate.
package overload
