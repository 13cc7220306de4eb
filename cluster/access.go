package cluster

import (
	"slices"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// Access returns the permissions that a caller needs for the transaction: read
// access to the subtrees in reads, because the outcome reveals information about
// them, and write access to the subtrees in writes. It is for services that
// authorize their own clients; a [Node] checks no permissions.
//
// A [Matches] condition on anything but a plain subtree requires read access to the
// whole tree, because the targets of links are not known until it is evaluated.
func (t Transaction) Access() (reads, writes []tree.Path) {
	conditions := slices.Clone(t.If)
	for _, op := range slices.Concat(t.Then, t.Else) {
		conditions = append(conditions, op.conditions...)
		reads, writes = addAccess(reads, writes, op.operation)
	}
	for _, c := range conditions {
		reads = append(reads, readBy(c.condition))
	}
	return reads, writes
}

// addAccess appends the paths that o reads and writes, including those of its OnLeave operations.
func addAccess(reads, writes []tree.Path, o fsm.Operation) ([]tree.Path, []tree.Path) {
	if !o.OfWritten() {
		writes = append(writes, o.Path)
	}
	if o.Kind == fsm.OpKeepWhile {
		reads = append(reads, o.Keeper)
	}
	for _, leave := range o.Leave {
		reads, writes = addAccess(reads, writes, leave)
	}
	return reads, writes
}

// readBy returns the root of the subtree that c reads.
func readBy(c fsm.Condition) tree.Path {
	switch {
	case c.Kind != fsm.CondResult:
		return c.Path
	case c.Query.String() == tree.Subtree(c.Query.Path()).String():
		return c.Query.Path()
	}
	return nil
}
