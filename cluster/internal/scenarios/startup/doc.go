// Package startup tests how nodes start and stop: bootstrap, cluster identity, lost and copied disks,
// restarts and shutdown.
//
// # Guarantees
//
// These guarantees add to those on membership in docs/guarantees.md. The design note of package bootstrap has the rules.
//
//   - A second cluster, which members without their disks have bootstrapped, stops when it meets the older one, even
//     if it has restored a backup. Test: TestMemberThatRestoresByItselfStopsForItsCluster.
//   - A cluster that was restored from a backup keeps running beside old disks that have no quorum. Test:
//     TestOldDisksWithoutAQuorumDoNotStopARestoredCluster.
//   - A restored cluster keeps running if old copies of most of its voters form a quorum at other addresses. Test:
//     TestRestoredClusterSurvivesOldCopiesOfItsRunningMembers.
//   - It also keeps running if such copies claim its own addresses, provided that its members have applied the restore
//     and enough of them reach each other. Otherwise it can stop. Test:
//     TestRestoredClusterSurvivesOldCopiesThatClaimItsAddresses.
//   - A cluster keeps running if a minority of its voters inherits addresses of another cluster. It refuses that
//     cluster's traffic and reports the conflict. Test: TestClusterThatInheritsAnAddressOfAnotherKeepsRunning.
package startup
