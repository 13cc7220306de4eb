package fake

// Bug is a defect that the fake cluster can simulate.
type Bug string

// The bugs. None is a correct cluster.
const (
	None Bug = ""
	// LostWrite: some writes are acknowledged but not applied.
	LostWrite Bug = "lost write"
	// LateLoss: some items vanish without a removal.
	LateLoss Bug = "late loss"
	// DoubleInsert: an insert of an existing item is accepted.
	DoubleInsert Bug = "double insert"
	// StaleUpdate: an update of a removed item is accepted and recreates it.
	StaleUpdate Bug = "stale update"
	// IgnoredCondition: If-Match is ignored.
	IgnoredCondition Bug = "ignored condition"
	// RefusedButMade: some writes are rejected as busy, but applied.
	RefusedButMade Bug = "refused but made"
	// AppliedTwice: some writes take two revisions.
	AppliedTwice Bug = "applied twice"
	// SharedRevision: some writes get the previous write's revision.
	SharedRevision Bug = "shared revision"
	// StaleRead: linearizable reads return an old tree.
	StaleRead Bug = "stale read"
	// StaleRefusal: rejections name an old revision.
	StaleRefusal Bug = "stale refusal"
	// StaleValue: linearizable reads return an old value with the current revision.
	StaleValue Bug = "stale value"
	// MissingMember: reads of a set lack its oldest element.
	MissingMember Bug = "missing member"
	// AddedTwice: some increments are applied twice.
	AddedTwice Bug = "added twice"
	// FalseOutcome: an indeterminate write that was applied is reported as given up.
	FalseOutcome Bug = "false outcome"
	// UncheckedReads: transactions commit although their reads are stale.
	UncheckedReads Bug = "unchecked reads"
	// HalfTransaction: some transactions lose the second of their two operations.
	HalfTransaction Bug = "half transaction"
	// OldPhantom: a transaction's query is evaluated on an old tree.
	OldPhantom Bug = "old phantom"
	// ForkedFeed: one node's change feed reports some wrong changes.
	ForkedFeed Bug = "forked feed"
	// SkippingFeed: one node's change feed skips some changes.
	SkippingFeed Bug = "skipping feed"
	// Diverged: one node reports a different digest.
	Diverged Bug = "diverged"
	// Nonsense: some reads fail with an internal error.
	Nonsense Bug = "nonsense"
	// Deaf: a node serves no writes after its first kill.
	Deaf Bug = "deaf"
	// NeverReady: a node never becomes ready after its first kill.
	NeverReady Bug = "never ready"
	// Crashing: a node exits unexpectedly.
	Crashing Bug = "crashing"
	// DivergedForAWhile: one node reports a different digest, and later the right one.
	DivergedForAWhile Bug = "diverged for a while"
	// BackwardRead: local reads return an old tree.
	BackwardRead Bug = "backward read"
	// IgnoredRevision: reads do not wait for the revision that they ask for.
	IgnoredRevision Bug = "ignored revision"
	// StuckNode: one node's local reads return the same old tree forever.
	StuckNode Bug = "stuck node"
	// EarlyLease: leases expire after half their TTL.
	EarlyLease Bug = "early lease"
	// EndlessLease: leases never expire.
	EndlessLease Bug = "endless lease"
	// Orphans: ephemeral items survive their node's kill.
	Orphans Bug = "orphans"
	// LostSession: ephemeral items expire while their node runs.
	LostSession Bug = "lost session"
	// LeftBehind: dependent items survive their owner.
	LeftBehind Bug = "left behind"
	// IgnoredLock: fenced writes are applied whoever holds the lock.
	IgnoredLock Bug = "ignored lock"
	// Leaking: a node leaks a file descriptor per request.
	Leaking Bug = "leaking"
	// WatchGap: a watch of every change skips some.
	WatchGap Bug = "watch with a gap"
	// WatchTwice: a resumed watch repeats the last event.
	WatchTwice Bug = "watch tells twice"
	// WatchForgets: a resumed watch skips the changes that it missed.
	WatchForgets Bug = "watch forgets"
	// WatchUnrelated: a watch sends some events without a change.
	WatchUnrelated Bug = "unrelated watch"
	// OldBackup: a backup contains an old tree.
	OldBackup Bug = "old backup"
	// MergingRestore: a restore keeps items that the backup lacks.
	MergingRestore Bug = "merging restore"
)

// Bugs returns all bugs.
func Bugs() []Bug {
	return []Bug{
		LostWrite, LateLoss, DoubleInsert, StaleUpdate, IgnoredCondition, RefusedButMade, AppliedTwice,
		SharedRevision, StaleRead, StaleRefusal, StaleValue, MissingMember, AddedTwice, FalseOutcome,
		UncheckedReads, HalfTransaction, OldPhantom, ForkedFeed, SkippingFeed, Diverged, Nonsense, Deaf, NeverReady, Crashing,
		DivergedForAWhile, BackwardRead, IgnoredRevision, StuckNode, EarlyLease, EndlessLease, Orphans, LostSession,
		LeftBehind, IgnoredLock, Leaking, WatchGap, WatchTwice, WatchForgets, WatchUnrelated, OldBackup, MergingRestore,
	}
}

// An intermittent bug hits one write in bugEvery.
const bugEvery = 40

// transactionBugEvery is the same for bugs of transactions, which are a small share of all writes.
const transactionBugEvery = 3
