package protocol

import (
	"fmt"

	"example.com/gstate/tree"
)

// Level is a feature level, which lets different releases run in one cluster during
// a rolling upgrade. The level is part of the replicated state and starts at 0.
// Nothing that requires a higher level is written to the log. The leader raises the
// level with [KindRaise] once every member supports it.
//
// A new command kind, operation, condition or snapshot version requires a new
// level, as does any change to how existing commands are applied. See
// docs/internals/formats.md in the repository for the procedure.
type Level uint64

// KnownLevel is the highest feature level that this release supports.
//
//	level   adds
//	1       backup restore, checkpoints, quotas, settings, snapshot version 2,
//	        and one MaxQueryWork budget for all conditions of a command
//	2       large items count in proportion to their size in MaxQueryWork
//	3       MaxCost for each command and a budget for cascades; quotas bound
//	        on-leave operations; only OpSet and OpPut overwrite a leaf on their path;
//	        KindRestoreAt, which skips revisions and keeps held items;
//	        OpDeleteWhenEmpty, OpPut, OpRemoveAt, OpHoldHistory and OpCompactHistory;
//	        integers, large unsigned integers and floats mix in OpAdd, OpMin and OpMax;
//	        CondEquals, OpUnion, OpDifference and queries use tree.Item.Equivalent;
//	        null counts as a missing number, array or object;
//	        array operations accept gaps;
//	        up to MaxSessionsAtLevel3 sessions;
//	        queries compare timestamps chronologically;
//	        the small steps of a query count in MaxQueryWork
//	4       a removal frees the lifetime records of the removed items, and their
//	        cursors if there are many;
//	        a session has a lease for each TTL of its ephemeral items;
//	        a command may have an idempotency Key;
//	        entries have a time and authors, and snapshots the time; KindApplyStaged;
//	        KindPrepareRestore;
//	        coordination may exceed a quota by a bounded room;
//	        a restore preserves the claims of partitions
//	5       a retry with an unknown Key is not applied if it may come from another cluster;
//	        session IDs are derived from the entry's time;
//	        a restore keeps the origins of earlier restores;
//	        KindRevert and KindPrepareRevert;
//	        lifetime records are ordered by path, and only ticks continue a sweep;
//	        MaxCost does not stop a short write whose later operations cannot fail;
//	        the audit trail, with KindAudit and KindAnnounce;
//	        Settings.LeaderZones;
//	        OpDeclare, which replaces the recognition of recipes by their shapes
//	6       members look for a second process with their ID;
//	        event IDs and CouchDB sequences have a time;
//	        the history keeps the outline of a change that is too large;
//	        declarations nest, and a live one ends with its last entry; a restore keeps pauses;
//	        queues have sequences, list their workers, and name the node in each claim
//	7       wide records count as packed; see MemoryModel
//	8       an idempotency Key is stored as one item instead of two
//	9       Operation.Protected; only OpSet overwrites a leaf on its path;
//	        Operation.Spares; KindRevert removes no temporary item;
//	        a value does not overwrite the entries of a live recipe; OpPersist refuses the entries of recipes;
//	        items in arrays get no new lifetimes;
//	        an on-leave operation whose item is missing is skipped
//	10      the cursor of a page has the lowest revision of its list;
//	        a value does not overwrite a sequence, or the tasks or the pause of a queue; Operation.Keeps and backup version 3;
//	        CondFieldsUnmodified;
//	        Change.Bound; CondNoNewData; CondSearched;
//	        a displaced idempotency Key leaves its hash;
//	        quota patterns;
//	        a feed's event ID can have a hash of its result;
//	        the leader announces entries to followers before they are committed
const KnownLevel Level = 10

// MinLevel is the lowest feature level at which a node of this release is ready and accepts writes. The state
// machine applies the commands of all levels, so below MinLevel a node still replays its log and replicates.
const MinLevel Level = 7

// The constants below name the level from which each rule applies. The levels of commands,
// operations and conditions are in commandKinds, operationKinds and conditionKinds.

// Rules of feature levels 1 and 2.
const (
	// SharedQueryWorkLevel is the feature level from which all conditions of a command share one
	// MaxQueryWork budget. Below it, each condition has its own.
	SharedQueryWorkLevel Level = 1
	// QueryItemSizeLevel is the feature level from which an item counts against MaxQueryWork in
	// proportion to its size.
	QueryItemSizeLevel Level = 2
)

// Rules of feature level 3.
const (
	// CostLevel is the feature level from which MaxCost bounds each command, and a budget in package fsm each
	// phase of a cascade.
	CostLevel Level = 3
	// QueryStepsLevel is the feature level from which the small steps of a query count against
	// MaxQueryWork.
	QueryStepsLevel Level = 3
	// unsignedLevel is the feature level from which OpAdd, OpMin and OpMax accept an unsigned
	// integer above the int64 range.
	unsignedLevel Level = 3
	// DeleteWhenEmptyLevel is the feature level that [OpDeleteWhenEmpty] requires.
	DeleteWhenEmptyLevel Level = 3
	// ManySessionsLevel is the feature level from which a cluster keeps up to
	// [MaxSessionsAtLevel3] sessions instead of [MaxSessions].
	ManySessionsLevel Level = 3
)

// Rules of feature level 4.
const (
	// KeyLevel is the feature level from which a command may have a [Key].
	KeyLevel Level = 4
	// StampLevel is the feature level from which changes have a fsm.Stamp.
	StampLevel Level = 4
	// RoomLevel is the feature level from which quotas leave room for coordination.
	RoomLevel Level = 4
	// ClaimLevel is the feature level from which a restore preserves the claims of partitions.
	ClaimLevel Level = 4
	// LeasePerTTLLevel is the feature level from which a session has one lease for each TTL of
	// its ephemeral items.
	LeasePerTTLLevel Level = 4
	// RemovalLevel is the feature level from which a removal frees the lifetime records of the
	// removed items.
	RemovalLevel Level = 4
)

// Rules of feature level 5.
const (
	// AncestorsLevel is the feature level from which a restore keeps the origins of earlier restores.
	AncestorsLevel Level = 5
	// ForeignKeyLevel is the feature level from which a retry with an unknown key is not applied if
	// an earlier attempt may have reached another cluster.
	ForeignKeyLevel Level = 5
	// TimedSessionLevel is the feature level from which a session's ID is higher than the time of the
	// entry that opens it.
	TimedSessionLevel Level = 5
	// OrderedLevel is the feature level from which the keys of lifetime records are ordered by path.
	OrderedLevel Level = 5
	// InfallibleLevel is the feature level from which Draft.onlyFirstCanFail exempts operations from MaxCost.
	InfallibleLevel Level = 5
	// RevertLevel is the feature level from which a large revert is prepared in the background.
	RevertLevel Level = 5
	// AuditLevel is the feature level from which a cluster keeps an audit trail.
	AuditLevel Level = 5
	// ZoneLevel is the feature level that [Settings].LeaderZones requires. It is also the highest level of the
	// first release whose members report their zones.
	ZoneLevel Level = 5
	// DeclareLevel is the feature level from which recipes declare their paths with [OpDeclare].
	DeclareLevel Level = 5
)

// NestingLevel is the feature level from which a recipe owns its items instead of a subtree: declarations nest,
// one of [ClassLive] ends with its last entry, and a restore keeps the item at fsm.PausedKey.
const NestingLevel Level = 6

// InlineKeyLevel is the feature level from which a new idempotency key is stored inline; see fsm/idempotency_store.go.
const InlineKeyLevel Level = 8

// ProtectLevel is the feature level from which the rules in fsm/protection.go apply, and from which an on-leave
// operation whose item is missing is skipped. [Operation].Protected and Spares require it.
const ProtectLevel Level = 9

// ListCursorLevel is the feature level from which the cursor of a page has the lowest revision of its list.
const ListCursorLevel Level = 10

// KeepLevel is the feature level from which a value does not overwrite a sequence or a recipe of [ClassProgress] below
// its path; see fsm/omission.go. [Operation].Keeps and [CondFieldsUnmodified] require it.
const KeepLevel Level = 10

// BoundLevel is the feature level from which a change lists the removed items that had an owner or on-leave
// operations. An earlier release would misread that list in a member's history.
const BoundLevel Level = 10

// NoNewDataLevel is the feature level that [CondNoNewData] requires.
const NoNewDataLevel Level = 10

// SearchLevel is the feature level that [CondSearched] requires.
//
// It is exported for gstate's own packages.
const SearchLevel Level = 10

// UndecidedLevel is the feature level from which a condition that exceeds a limit rejects its command. Below it, such
// a condition selects the else branch.
const UndecidedLevel Level = 10

// DisplacedKeyLevel is the feature level from which a displaced idempotency key leaves its hash; see fsm/idempotency_displaced.go.
const DisplacedKeyLevel Level = 10

// QuotaPatternLevel is the feature level that a quota with [PathQuota].Wildcards requires.
const QuotaPatternLevel Level = 10

// AnnounceEntriesLevel is the feature level from which a follower among three voters may apply an entry before the leader
// knows that it is committed. It is exported for gstate's own packages.
const AnnounceEntriesLevel Level = 10

// LevelError is the reason a replica stops when its release is too old for the
// cluster's feature level. It wraps [tree.ErrVersion].
type LevelError struct {
	// Level is the cluster's feature level, and Known is the highest level that this
	// release supports.
	Level, Known Level
}

// Error returns a message with both levels and the advice to upgrade.
func (e *LevelError) Error() string {
	return fmt.Sprintf("the cluster is at feature level %d, but this release supports only up to level %d; upgrade this node to the release that the other members run", e.Level, e.Known)
}

// Unwrap returns [tree.ErrVersion].
func (e *LevelError) Unwrap() error { return tree.ErrVersion }

// CheckLevel returns a *LevelError if level exceeds the highest supported level.
func CheckLevel(level, known Level) error {
	if level > known {
		return &LevelError{Level: level, Known: known}
	}
	return nil
}

// Level returns the lowest feature level at which c may be written.
func (c Command) Level() Level {
	needed := max(c.Kind.Level(), c.Transaction.Level())
	if c.Actions != nil {
		needed = max(needed, AuditLevel)
	}
	if c.Key != nil {
		return max(needed, KeyLevel)
	}
	return needed
}

// Level returns the lowest feature level that supports all conditions and
// operations of t.
func (t Transaction) Level() Level {
	needed := max(LevelOf(t.Operations), LevelOf(t.Else))
	for _, condition := range t.Conditions {
		if condition.Kind.Known() {
			needed = max(needed, conditionKinds[condition.Kind].level)
		}
	}
	return needed
}

// LevelOf returns the feature level that the operations need.
func LevelOf(operations []Operation) Level {
	needed := Level(0)
	for _, operation := range operations {
		if operation.Kind.Known() {
			needed = max(needed, operationKinds[operation.Kind].level, LevelOf(operation.Leave))
		}
		if operation.Protected > 0 || operation.Spares > 0 {
			needed = max(needed, ProtectLevel)
		}
		if operation.Keeps > 0 {
			needed = max(needed, KeepLevel)
		}
		if operation.Wildcards() != 0 {
			needed = max(needed, QuotaPatternLevel)
		}
		switch settings := operation.settings(); {
		case settings.LeaderZones != "":
			needed = max(needed, ZoneLevel)
		case settings.Sessions > MaxSessions:
			needed = max(needed, ManySessionsLevel)
		}
		if kind := operation.Kind; (kind == OpAdd || kind == OpMin || kind == OpMax) && operation.Value.Kind() == tree.String {
			needed = max(needed, unsignedLevel) // an unsigned integer above the int64 range
		}
	}
	return needed
}
