package fsm

import (
	"fmt"

	"example.com/gstate/tree"
)

// Level is a feature level. Members of several releases may be in one cluster
// while it is upgraded. So the state has a level, from 0 on, which is the same on
// every member at each place of the log, and nothing is written that needs a
// higher one. A command raises it when all members know the next: see KindRaise.
//
// A release that adds something to the log gives it the next level, which is one
// line in a table, and raises KnownLevel with its first addition:
//
//   - a kind of commands, in commandKinds;
//   - an operation or a condition, in operationKinds or conditionKinds;
//   - something else by which the same bytes are decided otherwise, such as
//     another limit: whoever decides looks at State.Level;
//   - a new form of the snapshot, in snapshotVersion: it is written from that
//     level on, since members of earlier releases install snapshots, too.
type Level uint64

// KnownLevel is the highest level that this release knows.
//
//	level   what was added
//	1       the level itself, the restore of backups, checkpoints, quotas, settings, and one
//	        MaxQueryWork for all conditions of a command
//	2       large items count for more in MaxQueryWork
const KnownLevel Level = 2

// LevelError is why a replica stops whose release is too old for its cluster.
type LevelError struct {
	// Level is the cluster's, and Known the highest that the release knows.
	Level, Known Level
}

// Error says what is to be done.
func (e *LevelError) Error() string {
	return fmt.Sprintf("the cluster is at feature level %d, and this release knows level %d: run the release that the other members run", e.Level, e.Known)
}

// Unwrap returns tree.ErrVersion.
func (e *LevelError) Unwrap() error { return tree.ErrVersion }

// checkLevel returns a *LevelError if a release does not know the level.
func checkLevel(level, known Level) error {
	if level > known {
		return &LevelError{Level: level, Known: known}
	}
	return nil
}

// Level returns the feature level that the command needs.
func (c Command) Level() Level { return max(c.Kind.Level(), c.Transaction.Level()) }

// Level returns the feature level that the transaction needs.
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
	}
	return needed
}
