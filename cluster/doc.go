// Package cluster gives every instance of a service the same state tree,
// replicated by Raft inside the instances themselves: there is no database and
// no other server. A service embeds a [Node] and opens it with [Open].
//
// # Example
//
// Each instance has the same peers, and an ID and a folder of its own:
//
//	node, err := cluster.Open(ctx, cluster.Config{ID: "a", Dir: "data", Peers: peers})
//	users := cluster.NewMap[User](node, tree.Path{"users"})
//	_, err = users.Insert(ctx, "anna", User{Name: "Anna", Age: 41})
//	_, err = users.Update(ctx, "anna", func(u User) (User, error) { u.Age++; return u, nil })
//	anna, err := users.Get("anna") // anna.Value is a User, if anna.Exists
//	for event, err := range users.Watch(ctx) { ... } // event.Changes: what was put and removed
//
// Locks, elections and queues are in package recipe.
//
// # Guarantees
//
//   - A write that was acknowledged stays, as long as a majority of the members
//     keep their disks. It was flushed to disk on a majority before.
//
//     Held by TestPromisesHoldUnderRandomFaults,
//     TestWriteIsAcknowledgedOnceAMajorityHasStoredIt,
//     TestLogIsFlushedWithEachWrite,
//     jepsen-like.TestFiveThousandWritesSurviveKillsEverySecond,
//     jepsen-like.TestAcknowledgedWritesOutlivePowerCutsOfAllNodes.
//
//   - A write happens once, however often it was retried: every instance
//     numbers its writes in a replicated session.
//
//     Held by TestAttemptsRepeatTheSameNumber,
//     TestRetriesAcrossLeaderChangesApplyOnce,
//     jepsen-like/sim.TestCountersAreExact.
//
//   - A write decided on stale knowledge is refused. It is decided where it is
//     applied, in one order for all instances: an update of what another
//     instance has removed ends with [ErrNotFound], and a condition on a
//     revision that has passed with [ErrConflict], whatever the writing
//     instance has seen so far.
//
//     Held by TestStaleUpdateIsRefused,
//     TestConditionsAreDecidedWhereTheWriteIsApplied,
//     jepsen-like/sim.TestRegistersAreLinearizable.
//
//   - A write of several operations is applied as a whole or not at all.
//
//     Held by TestWriteOfSeveralOperationsIsAllOrNothing.
//
//   - An error of a write that does not match [ErrOutcomeUnknown] says that the
//     write is certainly not applied, and never will be. With that one, the
//     outcome can be asked for: of the instance that made the write, among its
//     last few thousand, and of any other until that instance has gone on
//     without the answer. What is answered is certain from then on.
//
//     Held by TestContextThatEnds, TestPromisesHoldUnderRandomFaults,
//     TestOutcomeOfAWriteWhoseAnswerWasLost,
//     TestOutcomeIsKnownWhenTheInstanceIsGone, TestOldestDoubtIsForgottenFirst.
//
//   - A transaction ([Node.Transact]) looks as if it had happened alone, at one
//     moment between its call and its return.
//
//     Held by TestTransactionRunsAgainWhenWhatItReadHasChanged,
//     TestTransactionDoesNotJudgeByAnOldState,
//     jepsen-like/sim.TestTransactionsAreStrictlySerializable.
//
//   - An item with a lease ([Expire]) never ends before its time, whatever
//     happens to leaders, members and wall clocks; and an instance that has been
//     replaced as the leader ends none. The time counts while there is a leader
//     that gets on, by its monotonic clock.
//
//     Held by TestNoLeaseEndsEarly, TestElectionPausesLeases,
//     TestLeaseDoesNotEndWithAStandstill, TestLeaseSurvivesARestartOfAllMembers,
//     TestDeposedLeaderEndsNoLease.
//
//   - What lives with an item ([KeepWhile]) or with an instance ([Ephemeral])
//     goes with it, together with what is to be done then ([OnLeave]), and not
//     before: an instance is not taken for gone before it was silent for its
//     ttl. A watch tells why an item went.
//
//     Held by TestEphemeralItemLivesAsLongAsItsInstance,
//     TestDeadInstanceIsGoneAfterItsSilence, TestEphemeralItemOutlivesLeaders,
//     TestClosedInstanceLeavesAtOnce, TestWatchTellsWhyItemsWent,
//     fsm.TestMachineAnswersAsTheModel.
//
//   - A linearizable read ([Node.Read]) reflects, on any node, every write that
//     was acknowledged to anybody before it began.
//
//     Held by TestReadOnAnyNodeReflectsEveryAcknowledgedWrite,
//     TestDeposedLeaderServesNoLinearizableRead,
//     TestLateAnswerConfirmsADeposedLeaderByVerifyLeaderButNotByRead.
//
//   - [Node.Tree] is one consistent moment, and has all writes that returned
//     on this node.
//
//     Held by TestTransfersKeepTheSum,
//     TestWriteOnAnyNodeIsReadOnThatNodeAtOnce.
//
//   - What an instance does with [Node.WhileLeading] runs on each leader in turn,
//     after all that was committed before, and ends with its leadership. No change
//     of leader is missed.
//
//     Held by TestWorkOfTheLeaderRunsOnEachLeaderInTurn,
//     TestEveryObserverSeesWhoLeadsNow.
//
//   - [Node.Watch] yields a result when, and only when, it has changed.
//
//     Held by TestWatchFiresExactlyWhenTheResultChanges,
//     TestChangeThatIsTakenBackBeforeTheReaderLooksIsNone,
//     TestWatchCasesOfTheOriginal, tree.TestKeptResultsAreFreshOnes,
//     TestSlowReaderOfTheLatestIsToldTheWholeDifference.
//
//   - [Ref.Update] and [Map.Update] lose no write of others, and no field that T
//     does not know. A reader that rebuilds a map from the changes of [Map.Watch]
//     has at each event exactly the entries that are a T by then.
//
//     Held by TestUpdatesOfARefLoseNothing,
//     TestUpdateKeepsFieldsThatTheTypeDoesNotKnow,
//     TestWatchedMapFollowsTheModel.
//
//   - A watch with [EveryChange] yields each change of the result once, in
//     order, at its own revision, and one with [Since] goes on from a revision
//     on any node without a gap and without a double. Where a node does not
//     remember all changes it says so: [Event].Reset is set, or the watch ends
//     with [ErrSlow].
//
//     Held by TestEveryChangeOfABatchIsYieldedByItself,
//     TestWatchGoesOnOnAnotherNodeWithoutGapOrDouble,
//     TestWatchSinceARevisionYieldsWhatFollowed,
//     TestWatchGoesOnAfterARestart,
//     TestReaderThatFallsOutOfTheRingIsResetOnceAndGoesOn,
//     TestWatchThatMustMissNothingEndsWhenItsReaderIsSlow,
//     TestInstalledSnapshotResetsWatchesOfEveryChangeAndIsOneStepForOthers,
//     TestHistoryRemembersWhatItPromises, jepsen-like/sim.TestWatchesAgree.
//
//   - Watches cost nothing for what they do not read: those of one query share
//     its result, and one that waits keeps no old tree.
//
//     Held by TestThousandWatchesOfAQueryShareItsEvaluation,
//     TestIdleWatchKeepsNoOldTree, TestIdleWatchKeepsNoOldResult,
//     TestWatchThatEndsLeavesNothingBehind.
//
//   - Members of two releases that follow each other work in one cluster. Nothing
//     that only the later one can read is written before all members run it, and
//     a member that could not read what the others write says so and stops.
//
//     Held by TestFeatureLevelRisesWhenTheLastMemberIsUpgraded,
//     TestWriteThatNeedsALevelNamesTheMemberThatDoesNotKnowIt,
//     TestEarlierReleaseSaysWhyItStopsAtALaterLevel.
//
//   - A backup ([Node.Backup]) is the state at one revision, whatever is written
//     meanwhile, and one that is cut or damaged is refused. A restore
//     ([Node.Restore]) is one write that all members make alike; a write on what
//     was read before it is refused where that differs.
//
//     Held by TestBackupUnderWritesIsTheStateAtOneRevision,
//     fsm.TestBackupThatIsCutIsRefused, fsm.TestBackupWithAFlippedBitIsRefused,
//     TestWatchesSeeARestoreAsOneStep, TestRestoreOutlivesLeaders,
//     TestWriteOnWhatWasReadBeforeARestoreIsRefused,
//     fsm.TestRestoreIsAlikeOnEveryReplica.
//
//   - When a majority is lost for good, [Recover] makes a new cluster of one member
//     that is left. Former members that come back do it no harm.
//
//     Held by TestClusterGoesOnFromOneMemberWhenTwoOfThreeAreLost,
//     TestMemberThatHasJoinedBecomesTheClusterThatIsLeft,
//     TestInterruptedRecoveryIsRepeated.
//
//   - Members join, leave and get or lose their vote while the cluster works,
//     and nothing that was acknowledged is lost by it. A change that would leave
//     voters of whom no majority answers is refused ([ErrMajority]).
//
//     Held by TestMembersChangeUnderWritesAndFaults,
//     TestChangeThatWouldLoseTheMajorityIsRefused,
//     TestVoterThatAnotherHasNotHeardOfIsElected, TestNonvotersConfirmNoLeader,
//     TestMembersThatLostTheirFoldersElectNobodyWhoMissedIt.
//
//   - A member that comes back with an empty folder costs no write, although it may
//     have acknowledged some: it votes only when a majority of the others has answered,
//     which is at once where they run. A cluster that is new forms all the same. So one
//     that has formed its cluster alone would begin another: it is removed, and joins.
//
//     Held by TestMemberThatLostItsDiskCostsNoWrite,
//     TestMemberThatLostItsDiskFollowsNoFormerLeader,
//     TestMemberThatLostItsDiskElectsNobodyWhoWasRemoved,
//     TestTwoMembersThatLostTheirDisksBeginNoNewCluster,
//     TestFirstStartIsNotDelayedByOthers, TestMemberThatRunsElsewhereIsNotReplaced,
//     TestPromisesHoldUnderRandomFaults.
//
//   - An instance that the cluster has removed learns so and stops, with
//     [ErrRemoved], and disturbs nobody before: those who know a leader take neither
//     writes nor entries from it. One that has not the token of the
//     cluster does not get in.
//
//     Held by TestMemberThatWasRemovedWhileItWasAwayLearnsSo,
//     TestMemberThatWasRemovedFindsTheOthersByDiscovery,
//     TestRemovedMemberNeitherWritesNorLeads,
//     TestMemberIsRemovedWhileItRuns, TestJoiningIsDenied,
//     TestTwoInstancesWithOneNameAreNotTakenForOne, TestFolderOfAnotherClusterDoesNotJoin.
//
//   - No write leaves more at a path than its quota allows, on whatever instance it is
//     made. What frees room always passes, and with it what [OnLeave] writes.
//
//     Held by fsm.TestScriptsGiveTheirOutputs, fsm.TestQuotasHoldForAnyWrites,
//     TestWriteBeyondAQuotaIsRefusedOnEveryMember.
//
//   - Members with the same revision have the same tree: equal digests. They compare
//     their states every ten seconds while anything is written. One that differs from
//     the majority, be it the leader, stops with [ErrDiverged], within twenty; the
//     others go on. Where no majority agrees the log says so, and all go on. What has
//     changed in the memory of a member without a write is not found.
//
//     Held by TestPromisesHoldUnderRandomFaults,
//     jepsen-like.TestFiveThousandWritesSurviveKillsEverySecond,
//     TestMemberWhoseStateDiffersStopsAndTheOthersGoOn,
//     TestMembersGoOnWhenNoMajorityAgrees, TestMemberThatDivergedRejoinsOnlyWhenTold.
//
// # Concepts
//
// The tree ([example.com/gstate/tree]) is immutable: a reader takes it with
// [Node.Tree] and reads it without locks, at memory speed, as long as it likes.
// Each write that changes something makes the next revision: 1, 2, 3 and so on.
//
// One member is the leader. Writes made on any member go there in batches, are
// packed into entries of the Raft log, and are applied by every member, the
// writing one included, before they return. The other members follow some
// fractions of a millisecond later.
//
// An [Op] is one operation of a write, [Set], [Insert], [Update], [Replace],
// [Remove] or [Delete], perhaps under conditions: [Exists], [Missing],
// [Unmodified], [Equals] and more. [Node.Apply] makes several of them as one
// write. [Add], [Append], [Create] and the like compute what they write from
// what stands there when they are applied, and so need no condition.
//
// [Expire], [KeepWhile] and [Ephemeral] bound how long an item lives: until a time
// on the cluster's clock, with another item, or with the instance that wrote it.
// [OnLeave] says what is to be written when it goes. What goes so is removed like
// anything else, and a watch tells why ([Event].Expelled).
//
// # Members
//
// The first members form the cluster: each is opened with the same [Config].Peers.
// From then on the members are what the cluster's log says ([Node.Members]). An
// instance that is opened with [Config].Join, the addresses of some members, and the
// JoinToken that they have too, becomes a member without a vote: it has all the
// state, reads, writes and watches like any other. [Node.PromoteMember] gives it a
// vote, once it has caught up.
//
// Voters make the majorities: of three one may fail, of five two. An even number
// stands no more failures than the odd one below it. [Node.RemoveMember] ends a
// membership, also that of an instance that is gone, and [Node.Leave] this node's own.
// Any node takes these calls, and each may be repeated.
//
// The leader sees to it that there are at least three voters, or as many as have formed the
// cluster, or as [Node.SetSettings] says: a member without a vote that has been up to
// date for ten seconds gets one that is missing, and that of a voter that is silent for
// [Config].ReplaceAfter. A member that has moved tells the others its new address by
// itself.
//
// # Watches
//
// [Node.Watch] is a loop over the results of a query: the present one at once, and
// then each new one. The caller chooses how:
//
//	(nothing)       the latest result; a reader that is slow gets wider steps
//	[EveryChange]   each change by itself with its revision, and an event with Reset
//	                set when the reader is behind by more than the node remembers
//	[EndWhenSlow]   the same, but the watch ends with ErrSlow then
//	[Since]         from a revision on, on this node or another
//	[Progress]      marks that say up to which revision nothing has changed
//	[OnlyChanges]   no values, for results that are too large to be listed each time
//
// [Event.Changes] says in what the result differs, [Event].Reasons why, and
// [Event].Synced that all is told that was so when the watch began.
//
// Watches of one query share one result, which a goroutine of the node keeps up to
// date by what each write can concern, along a trie of the paths that queries read
// (tree.Matcher): a write beside a hundred thousand watches costs what it costs
// without them, and a watch that waits takes some hundred bytes. A [View] is kept
// in the same way for a value of the service's own, and so is an index
// ([Node.AddIndex]), by which [Node.Eval] finds children without looking at them all.
//
// # Decisions
//
// Where a decision depends on what was read, [Node.Decide] chooses between two
// ways when it is applied, and [Node.Transact] runs a function of the caller's
// on the local state and repeats it when others came in between:
//
//	_, err := node.Transact(ctx, func(tx *cluster.Tx) error {
//		stock, _ := tx.Get(tree.Path{"stock"})
//		if stock.Int() == 0 {
//			return errSoldOut
//		}
//		return tx.Do(cluster.Add(tree.Path{"stock"}, -1), cluster.Append(tree.Path{"sold"}, customer))
//	})
//
// # Work of the leader
//
// [Node.WhileLeading] runs a function on the instance that leads the cluster, and
// again on the next one: for work that one instance does for all, such as cleaning
// up. Its context ends with the leadership:
//
//	err := node.WhileLeading(ctx, func(ctx context.Context, term uint64) error { return sweep(ctx, node) })
//
// For a moment two instances may both run theirs, since one that was cut off learns
// late that it was replaced. [Node.ObserveLeader] tells who leads.
//
// # What a node tells of itself
//
// [Node.Status] says how the node is, and why it is not ready; [Node.Metrics] what it
// measures, for any system that collects such (package web has them for Prometheus).
// [Config.Logger] takes a slog.Logger by [Slog]. [Config.Trace] is told of each write
// with the times of its way, of which a service makes spans. OPERATING.md, in the
// root of the repository, is for those who run nodes.
//
// # Typed handles
//
// A [Ref] is one value at a path as a Go type, and a [Map] an object whose children
// are each one, by their key, as users above. They hold nothing, and read and write
// through the node like anything else.
//
// Fields that the type does not know are passed over in reading and kept by Update,
// for a newer release may have written them. What does not fit is [ErrWrongKind],
// never a zero value; a watch tells it and goes on. In a transaction, [Map.Ref] with
// GetIn, SetIn and UpdateIn take the place of Tx.Get and Tx.Do.
//
// # Backups
//
// A [Backup] is the user's copy of all items, in a file or wherever a writer leads:
//
//	wrote, err := node.Backup(ctx, file)          // on any member, while it runs
//	backup, err := cluster.ReadBackup(file)       // verified to the last byte
//	revision, err := node.Restore(ctx, backup, nil) // into this cluster or another
//
// Between these a service may look at Backup.Tree, compare two with [tree.Diff], or
// make one of a tree of its own. Raft's snapshots, in the data folder, are not
// backups: they belong to one member and its log.
//
// # Cookbook
//
// The package's examples have, as a service would write them: feature flags, a
// presence list, edited configuration, a service catalogue, a job board, an
// inventory, a leaderboard, a routing table, web sessions and a change feed. They
// stand in cookbook_test.go, cookbook_work_test.go and cookbook_web_test.go.
//
// # Security
//
// Without [Config].Network members speak plain text, and only within one machine.
// Between machines give them certificates, which are read again when they change:
//
//	folder, err := certs.OpenFolder("/etc/service/certs", report)
//	cfg.Network = transport.TLS{Credentials: folder.Credentials}
//
// 'node certs' of cmd/node makes such folders, and so does package transport/certs. A
// member proves its id with them, and who has none cannot connect. A node refuses no
// caller of its own process: a service that lets others write for it asks
// [Transaction.Access] what a write is about, and [Event.Reads] what an event tells
// of. Package cluster/web/policy does so for HTTP.
//
// # Errors
//
// Every error of a call on a Node is an [*Error] and matches one of these:
//
//	error              the write                 what to do
//	ErrNotFound        is not applied            the item is gone: decide anew
//	ErrExists          is not applied            the item is there: decide anew
//	ErrConflict        is not applied            read again and decide anew
//	ErrWrongKind       is not applied            the item is not what the program takes it for
//	ErrInvalid         is not applied            mend the program or its input
//	ErrTooLarge        is not applied            make it smaller; the text says the limit
//	ErrQuota           is not applied            remove something, or raise the quota that the text names
//	ErrLevel           is not applied            upgrade the member that the text names
//	ErrBusy            is not applied            try again later
//	ErrNoLeader        is not applied            try again later: there is no majority
//	ErrClosed          is not applied            this node has ended: see Node.Err
//	the context's own  is not applied            it ended before the write was sent
//	ErrOutcomeUnknown  may or may not be applied ask Node.Outcome with the id that it carries;
//	                                             it matches the cause too
//
// # Upgrades
//
// A cluster is upgraded member by member: end one ([Node.Shutdown]), start it with
// the new release, wait until it is ready ([Node.WaitReady]), and go on with the
// next. What the new release has added is refused with ErrLevel until all members,
// nonvoters too, run it. The leader notices that within seconds and raises the
// feature level of the cluster ([Status].Level), once and for good.
//
// Until then any member may go back to the former release. Afterwards that release
// stops, or does not open, with an error that matches ErrVersion and says so: the
// way back is a backup from before. While a member is down the level stays as it is,
// since nobody knows what it will run: start it again, or remove it.
//
// # Read levels
//
//	Tree        local: never waits, may be behind other members
//	ReadAt      at least a revision: waits until this node has it
//	ReadWithin  at most so much time behind: waits only when this node has no
//	            proof of that
//	Read        linearizable, on any member: one round of messages to a majority,
//	            which all reads that wait share
//
// # Limits
//
// Keys, values and depth are limited by package tree, commands and their
// operations by package fsm ([fsm.MaxCommandBytes], [fsm.MaxOperations]). On
// one node 65,536 writes or 64 MiB of them may wait; beyond that they are
// refused with ErrBusy. A transaction reads 4,096 items and queries at most.
// All state is in memory on every member: quotas bound it ([Node.SetQuota]), for the
// whole tree and for parts of it. The log warns from four fifths of one on. Lower limits
// of keys, depth, values, writes and sessions are chosen for the whole cluster with
// [Node.SetSettings].
//
// A node remembers the last 8,192 changes, or as many as take 32 MiB of memory with
// what they have replaced and removed, for watches of every change and those that go
// on from a revision; the very last ones always. A query that goes
// through links, has a key "#", or has ** in the pattern of a map inside another such
// map may look at [tree.MaxAfreshWork] items when it is watched.
//
// # Concurrency
//
// All methods of Node may be called at any time from any goroutine. Values,
// trees and events never change. These goroutines belong to a node, which
// starts them, and waits for their end when it closes, in lifetime.go:
//
//	raftTransport.run   passes requests and heartbeats of other members to the engine, and
//	                    waits for those that skip a snapshot, which end with their connection
//	leadership.run      follows who leads; with one for each election won
//	proposer.run        packs waiting commands into entries
//	proposer.collect    hands out the answers of groups of entries, in order
//	outbox.run          numbers and sends this node's writes; with one for
//	                    each batch on its way
//	readIndexes.rounds  while linearizable reads wait; with one for each voter
//	notices.run         hands commit notices to the engine
//	hub.run             keeps the results of watched queries up to date
//	keepTime            moves the replicated clock on while this node leads
//	keepLevel           raises the feature level while this node leads; with one
//	                    for each member that is asked; ends with the last level
//	keepCheckpoints     lets members compare their states while this node leads;
//	                    with one for each voter that is asked
//	askReport           one for each member while Survey waits
//	watchQuotas         warns of quotas that are nearly taken while this node leads
//	keepSession         lets the cluster hear of this node while it has
//	                    ephemeral items
//	keepAnnouncers      follows who the other members are, announces barriers and configurations
//	announcer.run       one for each other member: sends commit notices
//	keepAddress         has the log say where this node is, when it has moved
//	keepVoters          gives votes to members while this node leads; with one for
//	                    each member that is asked how it is
//	commitStep          one for each change of the members on its way; with one
//	                    that writes an entry when it is late (recount)
//	watchRemoval        asks the others, while no leader is known, whether this
//	                    node is still a member; with one for each of them, and for
//	                    each address to join at
//	watchLeader         learns when the leader dies; with one for each voter that is
//	                    asked whether this node may take its place
//	parallelLog.write   while a leader's disk writes what the others have already got
//	                    (the stores wait for it when they close)
//	introduceSelf       while this node has no log: asks the others for theirs; with
//	                    one for each of them
//	askRenewal          one for each other member while this one comes back without
//	                    its log
//	snapshotter.run     takes snapshots
//	watchRoom           tells of a disk that becomes full, and has the member stand aside
//	successor           one for each other member while leadership is handed over
//	stopEngine          while the node closes, with one that awaits answers
//	catchUp             until this node is up to date for the first time
//	stop                of a node that has failed by itself
//	verifySnapshot      while a snapshot is read: one for the digests of each 4,096 leaves
//	                    (it waits for them itself)
//	openRaft            one that starts the engine, and may end early with a
//	                    store that fails
//
// and those of package transport and of the engine. [Node.Restore] has some of its
// own while it runs, one for each part on its way. A watch waits on its
// caller's goroutine, and is woken by one of package context when its context ends.
//
// # Pitfalls
//
//   - A decision that depends on what was read needs a condition, or an
//     operation that carries it (Insert, Update): the local tree may be behind.
//   - [Set] merges objects, as the original GState does. To drop what the new
//     value does not have, use [Replace], or [Ref.Set].
//   - A context without a deadline waits as long as a majority is missing once
//     a write was sent; before that, [Config.LeaderWait].
//   - All watches are kept up to date on one goroutine: one whose query goes
//     through links over a large part of the tree is evaluated anew at each change
//     there, and holds up the events of the others. It never holds up a write.
//   - A watch of the latest result is silent about a change that is taken back
//     before its reader looks. Who acts on a newer state than that of the event,
//     as by a transaction, and then waits for another, takes every change or
//     begins a new watch.
//   - A watch of every change hands each to its reader, who must keep up with the
//     writes: who needs only the present state takes the latest result.
//   - No cluster can tell that the monotonic clock of its leader goes wrong: if it is
//     fast, leases are as much shorter, and a leap costs each two seconds at most.
//     A lock's holder allows for a fifth of its lease (recipe.Term), and writes with
//     its token.
//   - A member that has stopped with ErrDiverged keeps what it had in the folder
//     "diverged" and does not open again before [Rejoin] is called. Look at it first,
//     and report it: it is a fault of this module, or of the machine.
//   - Peers must be the same list on all members when the cluster is formed.
//     Members with different lists refuse each other. A name that is added to it
//     later makes no member: an instance becomes one with Join.
//   - A member whose data folder was lost may come back with an empty one, if it has
//     formed the cluster: it is opened as before, with Peers. One that has joined is to
//     be removed first, and joins again. An old copy of a folder must not be put back:
//     the member would vote as if it had not acknowledged what came since. A folder of
//     which only the log is gone is refused.
//   - When a majority has lost its folders and the rest is down, nobody can tell that
//     from a first start: a new cluster begins. Start one that has its folder before
//     those that have not, and see [Recover].
//   - The id of a removed member may go to another instance only when the former one
//     cannot come back with its old folder: there would be two that vote as one.
//
// # The way of a write
//
//	op.go, condition.go  what a caller wants, as data
//	write.go             it becomes one command (fsm.EncodeBody)
//	outbox.go            the command waits in this node's queue
//	delivery.go          it is numbered, and sent with others until answered
//	forward.go           the batch goes to the leader, over package transport
//	proposer.go          the leader packs batches into entries for the engine
//	company.go           lets a small one wait for the writers of the last
//	parallellog.go       and writes it to its disk while the others write it to theirs
//	fsm/batch.go         every member applies the committed entry
//	fsm/transaction.go   conditions and operations are decided on the tree:
//	                     here a stale write is refused, on every member alike
//	fsm/quota_check.go   and one that leaves more than a quota allows
//	progress.go          readers, watches and the waiting writer are told
package cluster
