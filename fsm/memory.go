package fsm

import (
	"slices"

	"example.com/gstate/tree"
)

// The estimates in this file let a leader reject a command before proposing it. They
// play no part in applying commands, so they can change without a new feature level.

// Memory returns the approximate heap size in bytes of the items and their
// lifetimes, by [tree.EstimateMemory]. It excludes staged backup parts (see
// [State.Staged]), takes constant time, and is the same on every replica.
func (s State) Memory() int64 {
	staged, _ := s.Lives.Get(atStaged)
	return s.Tree.Root().Memory() + s.Lives.Root().Memory() - staged.Memory()
}

// MemoryDelta estimates how much a transaction adds to [State.Memory], in bytes. Unlike
// [Growth], it takes into account what the state already contains.
type MemoryDelta struct {
	// Gross is the size of everything that the transaction writes. It holds even if the
	// items that the transaction overwrites are removed first.
	Gross int64
	// Net is Gross less the items that the transaction overwrites.
	Net int64
	// Freed is the size of the items that the transaction removes or replaces.
	Freed int64
	// Leases reports whether the transaction sets a lifetime.
	Leases bool
}

// MemoryDelta estimates the effect of t on s without applying it, in time proportional to
// the size of t. It assumes the worse of the two branches.
func (s State) MemoryDelta(t Transaction) MemoryDelta {
	g := s.branchGrowth(t.Operations)
	if len(t.Else) > 0 {
		e := s.branchGrowth(t.Else)
		g = MemoryDelta{max(g.Gross, e.Gross), max(g.Net, e.Net), min(g.Freed, e.Freed), g.Leases || e.Leases}
	}
	return g
}

func (s State) branchGrowth(operations []Operation) (g MemoryDelta) {
	var written tree.Path
	var freed []tree.Path
	for _, o := range operations {
		var gross, net int64
		switch {
		case o.Kind == OpRemove || o.Kind == OpDelete:
			freed = append(freed, o.Path)
		case operationKinds[o.Kind].lifetime:
			if o.OfWritten() {
				o.Path = written
			}
			gross, net = s.lifetimeGrowth(o)
			g.Leases = g.Leases || gross > 0
		case o.Kind.grows() && o.Kind != OpDifference:
			written = o.valuePath()
			gross, net = s.writeGrowth(o)
			if o.Kind == OpReplace || o.Kind == OpPut {
				freed = append(freed, o.Path)
			}
		}
		g.Gross, g.Net = g.Gross+gross, g.Net+max(net, 0)
	}
	g.Freed = s.memoryAt(freed)
	return g
}

// memoryAt returns the size of the subtrees at paths, counting each item once.
func (s State) memoryAt(paths []tree.Path) (memory int64) {
	slices.SortFunc(paths, slices.Compare)
	var outer tree.Path
	for _, path := range paths {
		if outer == nil || !path.HasPrefix(outer) {
			item, _ := s.Tree.Get(path)
			outer, memory = path, memory+item.Memory()
		}
	}
	return memory
}

// writeGrowth returns the gross and net growth of an operation that stores its value.
func (s State) writeGrowth(o Operation) (gross, net int64) {
	path := o.valuePath()
	item, key, parents := s.Tree.Root(), "", int64(0)
	for i := range path {
		if !item.Exists() {
			parents += tree.EstimateMemory(1, len(key))
		}
		key = path[i]
		item, _ = item.Child(key)
	}
	gross = parents + o.Value.MemoryAt(key)
	switch o.Kind {
	case OpAppend, OpCreate:
		return gross, gross
	case OpUnion:
		// The new elements may get longer keys than they have in the operand.
		gross += tree.EstimateMemory(0, 8*o.Value.Len())
		return gross, gross
	case OpSet, OpUpdate:
		if len(path) == 0 && o.Value.Kind() == tree.Array { // an array is merged into the root
			return gross, gross
		}
		return gross, parents + mergeGrowth(item, key, o.Value)
	}
	return gross, gross - item.Memory()
}

// mergeGrowth returns the net growth from merging v into item, which may be missing.
func mergeGrowth(item tree.Item, key string, v tree.Value) (net int64) {
	if v.Kind() != tree.Object || !item.Exists() || item.IsLeaf() {
		return v.MemoryAt(key) - item.Memory()
	}
	for key, member := range v.Members() {
		child, _ := item.Child(key)
		net += mergeGrowth(child, key, member)
	}
	return net
}

// lifetimeGrowth returns the gross and net growth of the lifetime index. Renewing or
// repeating an existing lifetime adds nothing.
func (s State) lifetimeGrowth(o Operation) (gross, net int64) {
	record, _ := s.Lives.Get(tree.Path{indexRecords, itemKey(o.Path)})
	owners, _ := record.Child(fieldOwners)
	var repeated bool
	switch o.Kind {
	case OpExpire:
		_, repeated = record.Child(fieldTTL)
		gross = lifetimeMemory(8, o.Path)
	case OpEphemeral:
		repeated = owners.Len() > 0
		gross = lifetimeMemory(14, o.Path)
	case OpKeepWhile:
		_, repeated = owners.Child(itemKey(o.Keeper))
		gross = lifetimeMemory(6, o.Path) + lifetimeMemory(6+2*len(o.Keeper), o.Keeper)
	case OpDeleteWhenEmpty:
		_, repeated = record.Child(fieldEmpty)
		gross = lifetimeMemory(4, o.Path)
		// Parents are marked only if the same write creates them.
		for n := len(o.Path) - 1; n > 0 && n >= len(o.Path)-maxMarkedParents; n-- {
			if _, exists := s.Tree.Get(o.Path[:n]); exists {
				break
			}
			gross += lifetimeMemory(4, o.Path[:n])
		}
	case OpOnLeave:
		if len(o.Leave) == 0 {
			return 0, 0
		}
		size := len(appendOperations(nil, o.Leave))
		onLeave, _ := record.Child(fieldOnLeave)
		repeated = size <= onLeave.Value().Len()
		gross = lifetimeMemory(6+2*len(o.Path), o.Path) + tree.EstimateMemory(0, size)
	}
	if repeated {
		return gross, 0
	}
	return gross, gross
}

// lifetimeMemory returns the size of the given number of items in the lifetime
// index, one of which holds path.
func lifetimeMemory(items int, path tree.Path) int64 {
	const keyAndValue = 24
	bytes := items * keyAndValue
	for _, key := range path {
		bytes += len(key) + 1
	}
	return tree.EstimateMemory(items, bytes)
}

// restoredLifetimeMemory is a low estimate of what one operation in a backup adds to
// the lifetime index, so that a backup of a state that fits also fits.
const restoredLifetimeMemory = 768

// Memory estimates what [State.Memory] will be after b is restored.
func (b Backup) Memory() int64 {
	return b.Tree.Root().Memory() + int64(len(b.Lives))*restoredLifetimeMemory
}

// MemoryFull returns the result for a command that the leader rejected because the resulting state
// would exceed the memory limit. Both sizes are in bytes.
func MemoryFull(would, limit int64) Answer {
	return (&QuotaError{What: QuotaMemory, Would: uint64(would), Limit: uint64(limit)}).answer(nil, 0, false)
}
