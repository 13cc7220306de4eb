// Package fsm is gstate's replicated state machine. It applies Raft log entries to
// the state tree and returns a result for each command.
//
// # What a program uses
//
// A program rarely imports this package. It uses package cluster, which handles sessions, retries
// and feature levels, and which has aliases for these types. Their fields and methods are documented here
// or in package [protocol]:
//
//   - [Error] says why a write was rejected, and [QuotaError] which quota it exceeded.
//   - [Quota] limits a subtree, and [Usage] is what the subtree uses.
//   - [Settings] holds the settings of the cluster.
//   - [Expelled], [Reason] and [Reasons] say which items were removed, and why.
//   - [Declaration], [Class] and [DeclarationFilter] describe the paths of recipes.
//
// A program may also use the constants that docs/limits.md lists, such as [MaxCommandBytes],
// [MaxOperations] and [MaxLease].
//
// # What only gstate uses
//
// All other names are exported for gstate's own packages, and can change in any release.
//
// Package [protocol] defines and encodes the commands. An entry is passed to raft.Apply, and the
// future's response is an [Applied], which has an answer for each of the entry's commands.
//
// # Guarantees
//
//   - Determinism. The same entries produce the same trees, results and sessions on every replica,
//     however they are batched and whether or not a snapshot replaces some of them. Test:
//     TestReplayIsDeterministic.
//   - Exactly-once writes. A retried command is applied once. Every attempt gets the first result,
//     as long as the session still waits for it. Test: TestRetriesAcrossLeaderChangesApplyOnce.
//   - Atomicity. A command applies all its operations or none. Conditions are evaluated at apply
//     time, so a stale write fails identically on every replica. Test:
//     TestWriteOfSeveralOperationsIsAllOrNothing.
//   - Consecutive revisions. Each command that changes the tree gets the next revision. A restore
//     or a large revert can skip revisions. A revert does so only if it is concurrent with other
//     writes. Commands that change nothing get no revision. Test: TestRevisionsAreConsecutive.
//   - Prepared restores. A replica that builds a restored tree in the background arrives at the same
//     state as one that does not. Test: TestPreparationDoesNotChangeTheResult.
//   - Prepared reverts. The same holds for the items of a large revert. Test:
//     TestPreparationDoesNotChangeARevert.
//   - Bounded follow-up work. Lease expiry, removal of dependents and on-leave operations happen in
//     the same revision up to a limit, and continue with later ticks. Test:
//     TestExpiriesPerTickAreBounded.
//   - Deleting a subtree with many items that own other items does a bounded amount of cleanup.
//     Later ticks do the rest. Test: TestLargeCleanupsPauseAndFinish.
//   - Feature levels. A newer feature is rejected until the cluster reaches its level. A replica
//     stops at a level that its release does not know. Test:
//     TestCommandAboveTheFeatureLevelIsRejected.
//   - Fail-stop. A replica stops if it cannot read an entry, does not support the cluster's feature
//     [protocol.Level], diverges from the quorum at a [protocol.Checkpoint], or panics while applying. It keeps its
//     last good tree and sets [State].Err. It applies nothing further and takes no snapshot. Test:
//     TestScriptsMatchGoldenOutput.
//
// # Concurrency
//
// Raft calls a [Machine] from one goroutine. [Machine.State] is safe for concurrent use.
// A snapshot is persisted on another goroutine while entries are being applied. The package starts no
// goroutines.
//
// # Files
//
// Files with the same prefix belong together. Start with machine and batch, which
// apply entries and publish the [State].
//
//   - transaction, condition, atomic and array_set apply a write, and savepoint rolls it back.
//   - session and idempotency_key recognize a repeated write.
//   - lifetime has leases, ephemeral items, owners and on-leave operations.
//   - cost, memory and quota enforce the limits.
//   - declaration records the paths of recipes, and coordination gives their writes
//     room beyond the limits. DESIGN.md explains that room.
//   - settings and audit hold the cluster's settings, feature level and audit
//     trail.
//   - change and stamp describe a revision, and history has cursors and compaction.
//   - snapshot and backup save the state, restore and revert bring back an earlier
//     one, and checkpoint compares the replicas.
//
// In the repository, docs/internals/formats.md describes the encodings and feature levels,
// and docs/limits.md the limits.
package fsm
