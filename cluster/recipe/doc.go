// Package recipe provides coordination primitives on top of a gstate cluster:
//
//   - [Mutex], [RWMutex] and [Semaphore]: fair distributed locks with fencing
//     tokens.
//   - [Election]: leader election among the instances of a service.
//   - [Barrier]: a rendezvous of n parties.
//   - [Counter] and [IDs]: an atomic counter and a unique ID generator.
//   - [Jobs]: typed background jobs, with workers that retry, time out and stop gracefully.
//   - [Queue]: a work queue with at-least-once delivery, delayed tasks, backoff and dead letters.
//   - [Partitions]: a balanced division of work among the live instances.
//   - [Supervisor]: one running function for each entry of a map, on one of the instances.
//   - [Reconciler]: a controller that calls a function for each entry of a [cluster.Map] or
//     [cluster.Group] that may need work, and retries failures.
//   - [Schedule]: a periodic job, each firing of which runs on one instance.
//   - [Members]: a service registry.
//   - [Reaction]: a change handler that runs on one instance at a time.
//
// For example, to write an item only while holding a lock:
//
//	mutex, err := recipe.NewMutex(node, tree.Path{"locks", "report"}, 0)
//	if err != nil {
//		return err
//	}
//	held, err := mutex.Lock(ctx)
//	if err != nil {
//		return err
//	}
//	defer held.Unlock(ctx)
//	// The cluster rejects this write if the lock has been lost.
//	_, err = node.Set(held.Context(), tree.Path{"report"}, text, held.Condition())
//
// Each recipe stores ordinary items below the path that you give it, and all but [Counter] declare
// that path to the cluster (see [cluster.Declare]). Recipes may nest. A recipe's calls fail with
// [cluster.ErrWrongKind] if the path is that of another kind of recipe, or has other data under the
// recipe's own keys. Locks, elections and registries also refuse a path that holds permanent data.
// Keep a lock outside the record that it guards. While the lock is in use, overwriting the record
// fails, and deleting the record breaks the lock. The typed Put of a record keeps a queue, a schedule, a reaction
// or an [IDs] within it, and other writes that would overwrite them fail.
//
// A lock, election, barrier, queue, registry or set of partitions that is not in use leaves
// no items behind. All recipes are safe for concurrent use.
//
// Locks are leases: if the holder crashes or loses contact with the quorum, the
// lock is released after about its TTL. A paused process can act after that, so
// guard writes to the tree with [Held.Condition] and external writes with
// [Held.Token].
//
// A full cluster can be drained. At the memory limit, at a quota and on full disks, all
// recipes keep working within a bounded room, except for [Queue.Put], [Queue.PutAt]
// and [Counter.Add]. The operations that you add to [Task.Ack] get that room too, if their values are
// no larger than the task and the task counts toward the same limit. Otherwise they count as an
// ordinary write, as those of [Firing.Commit] do.
//
// Errors wrap [ErrLost], [ErrLocked], [ErrReplaced] or an error of package cluster;
// test them with [errors.Is]. See docs/recipes.md for a guide to the recipes, and
// docs/internals/formats.md for their layout in the tree.
//
// # The items of a recipe
//
// A recipe owns only the following children of its path. Anything else beside them is ordinary
// data.
//
//   - Locks, [Election] and [Members]: those with a lease or an owner.
//   - [Semaphore]: line and limit.
//   - [Barrier]: waiting and met.
//   - [Partitions]: instances and owners. The item started of a [Reconciler] is permanent, and counts as ordinary data.
//   - [Queue] and [Jobs]: tasks, taken, delayed, sequence-tasks, sequence-taken, queue-workers,
//     unique, times, paused, dead, dead-at-*, and the queue's dead letters at other paths.
//   - [Schedule]: status, running, paused and requested.
//   - [Reaction]: line and cursor.
//
// A recipe accepts an empty object at its path. It also accepts undeclared items that match its own
// layout, because an earlier release may have stored them. A lock, for example, treats a leased
// child as a holder or waiter if the child has a random key or the value true. As in any insert, an
// ancestor that is null is replaced by an object. A null at the path itself is other data, except
// for [Counter] and [IDs], so do not store a recipe in a field of a record.
//
// # Guarantees
//
//   - A recipe refuses a path with data that it would damage or misread. Test:
//     TestRecipesRefuseDataThatTheyWouldDamageOrMisread.
//   - A revert of an ancestor repeats no finished task or firing, and no ID. Test:
//     TestRevertUndoesDataButNotTheWorkOfRecipes.
//   - A restore repeats no ID, within the limits that docs/recipes.md lists. Test:
//     TestRestoreKeepsDeclarationsAndNeverRepeatsAnID.
//   - A queue that fills a quota or the memory limit can be drained, however often its tasks fail.
//     Test: TestTasksThatMoveDoNotUseUpTheRoom.
//   - A Mutex has one holder at a time, even during a network partition. Test:
//     TestNeverTwoHoldersAcrossPartitions.
//   - Of concurrent calls of TryLock on a free mutex, exactly one succeeds. Test:
//     TestOneOfConcurrentTryLocksWins.
//   - A former holder's write under the lock's condition is rejected, even if the holder was
//     paused. Test: TestPausedHolder.
//   - A Queue delivers a task until it is acknowledged or becomes a dead letter, to one worker at a
//     time. Test: TestNoTaskIsLostInFaults.
//   - A cancelled Take does not count toward a task's limit of deliveries. Test:
//     TestCancelledTakeUsesNoDelivery.
//   - A malformed task is delivered or becomes a dead letter, and blocks no other task. Test:
//     TestMalformedTaskBlocksNoOther.
//   - A put with the unique key of a pending task is dropped, and the rest of its write is applied.
//     Test: TestDuplicatesDoNotFailTheirWrites.
//   - Tasks of one sequence are delivered one at a time, in the order of their puts. Test:
//     TestSequenceRunsOneTaskAtATimeInOrder.
//   - Jobs that are postponed again and again starve no other job. Test:
//     TestPostponedJobsStarveNoOther.
//   - Jobs that deploys interrupt again and again starve no other job. Test:
//     TestInterruptedJobsStarveNoOther.
//   - A delayed task is never delivered early. Test: TestDelayedTaskIsNeverEarlyAndBlocksNoOther.
//   - A partition has at most one owner. Test: TestPartitionsHaveOneOwnerInFaults.
//   - Partitions keep their owners across a restore. Test:
//     TestPartitionsKeepTheirOwnersAcrossARestore.
//   - If an entry changes during a call of its Reconciler, one more call follows. The call's own
//     Update causes none. Test: TestWritesDuringACallCauseOneMore.
//   - A call's Update never writes an entry that was deleted and created again during the call. The
//     new entry gets its own call. Test: TestUpdateDoesNotWriteARecreatedEntry.
//   - A reconciler that stops lets its calls finish within Grace. A former owner's Update is
//     rejected. Test: TestReconcilerFinishesCallsAndFencesFormerOwners.
//   - A call that records its failure with Update does not end the entry's back-off. Test:
//     TestRecordingAFailureKeepsTheBackOff.
//   - If the firing of a schedule is interrupted, it is repeated, and only one attempt commits.
//     Test: TestInterruptedFiringRepeatsAndCommitsOnce.
//   - A firing that crashes in every attempt is recorded as failed. Test:
//     TestCrashingFiringIsRecordedAsFailed.
//   - A graceful stop does not count toward a firing's limit of attempts. Test:
//     TestGracefulStopUsesNoAttemptOfAFiring.
//   - No scheduled time fires twice when a deploy changes the timetable. Test:
//     TestDeployChangesTheTimetable.
//   - A Reaction handles every change at least once, in order, on one instance at a time. Test:
//     TestReactionMissesNothingInFaults.
//   - A lock, election or other recipe without data leaves no items when it is not in use, also
//     after a crash. Test: TestRecipesLeaveNothingBehind.
package recipe
