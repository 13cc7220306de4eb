package fsm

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
// docs/formats.md in the repository for the procedure.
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
const KnownLevel Level = 4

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

// checkLevel returns a *LevelError if level exceeds the highest supported level.
func checkLevel(level, known Level) error {
	if level > known {
		return &LevelError{Level: level, Known: known}
	}
	return nil
}

// Level returns the lowest feature level at which c may be written.
func (c Command) Level() Level {
	needed := max(c.Kind.Level(), c.Transaction.Level())
	if c.Key != nil {
		return max(needed, KeyLevel)
	}
	return needed
}

// Level returns the lowest feature level that supports all conditions and
// operations of t.
func (t Transaction) Level() Level {
	needed := max(levelOf(t.Operations), levelOf(t.Else))
	for _, condition := range t.Conditions {
		if condition.Kind.known() {
			needed = max(needed, conditionKinds[condition.Kind].level)
		}
	}
	return needed
}

func levelOf(operations []Operation) Level {
	needed := Level(0)
	for _, operation := range operations {
		if operation.Kind.known() {
			needed = max(needed, operationKinds[operation.Kind].level, levelOf(operation.Leave))
		}
		if operation.settings().Sessions > MaxSessions {
			needed = max(needed, 3)
		}
		if kind := operation.Kind; (kind == OpAdd || kind == OpMin || kind == OpMax) && operation.Value.Kind() == tree.String {
			needed = max(needed, 3) // an unsigned integer above the int64 range
		}
	}
	return needed
}
