package cluster

import (
	"slices"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Access returns the permissions that a caller needs for the transaction: read
// access to the subtrees in reads, because the outcome reveals information about
// them, and write access to the subtrees in writes. It is for services that
// authorize their own clients; a [Node] checks no permissions.
//
// A [Matches] condition on anything but a plain subtree requires read access to the
// whole tree, because the targets of links are not known until it is evaluated.
//
// A [Set] can also replace a leaf above its path. Commit the result of
// [Transaction.ProtectLeaves] to prevent that.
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
func addAccess(reads, writes []tree.Path, o protocol.Operation) ([]tree.Path, []tree.Path) {
	if !o.OfWritten() {
		writes = append(writes, o.Path)
	}
	if o.Kind == protocol.OpKeepWhile {
		reads = append(reads, o.Keeper)
	}
	for _, leave := range o.Leave {
		reads, writes = addAccess(reads, writes, leave)
	}
	return reads, writes
}

// readBy returns the root of the subtree that c reads.
func readBy(c protocol.Condition) tree.Path {
	switch {
	case c.Kind != protocol.CondResult:
		return c.Path
	case c.Query.String() == tree.Subtree(c.Query.Path()).String():
		return c.Query.Path()
	}
	return nil
}

// ProtectLeaves returns t for a caller that may write only some subtrees. If a [Set] of the
// result would turn a leaf above its path into an object, and mayWrite is false for that leaf, the write fails with
// [ErrWrongKind]. That includes the operations in [OnLeave], when they run. A null leaf is always replaced.
//
// mayWrite is called for the ancestors of those paths before ProtectLeaves returns. t is not modified.
// During an upgrade from v0.10.0, the protection begins when all members have been upgraded.
func (t Transaction) ProtectLeaves(mayWrite func(tree.Path) bool) Transaction {
	for _, branch := range [...]*[]Op{&t.Then, &t.Else} {
		*branch = slices.Clone(*branch)
		for i := range *branch {
			protectLeaves(&(*branch)[i].operation, mayWrite)
		}
	}
	return t
}

func protectLeaves(o *protocol.Operation, mayWrite func(tree.Path) bool) {
	o.Leave = slices.Clone(o.Leave)
	for i := range o.Leave {
		protectLeaves(&o.Leave[i], mayWrite)
	}
	if o.Kind != protocol.OpSet {
		return
	}
	for n := 1; n < min(len(o.Path), tree.MaxDepth) && !mayWrite(o.Path[:n:n]); n++ {
		o.Protected = uint8(n)
	}
}
