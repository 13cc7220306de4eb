package fsm

import (
	"slices"
	"strconv"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// MemoryDelta estimates how much a transaction adds to [State.Memory], in bytes. Unlike
// [protocol.Growth], it takes into account what the state already contains.
//
// Other commands may be applied between the estimate and the transaction, so there are three bounds,
// with Alone <= Net <= Gross. A lower one takes more credit for what the state contains, and holds
// under fewer circumstances.
type MemoryDelta struct {
	// Gross is the size of everything that the transaction writes, including the parents of its
	// paths. It holds in any state.
	Gross int64
	// Net is Gross less what the transaction overwrites in place: each item is credited only to the
	// item that takes its path. The sum of Net holds for any number of transactions in any order,
	// because at most one item remains at each path. The elements of an array are not credited
	// separately, because another command may shift them.
	Net int64
	// Alone also credits what the transaction frees at one path to what it writes at another. It
	// holds only if no other transaction that takes any credit, or that shifts an array, is applied
	// in between.
	Alone int64
	// Unpacking is the part of Gross for stored items whose packing may end; see [tree.Item.Memory].
	Unpacking int64
	// Freed is the unpacked size of the items that the transaction removes or replaces.
	Freed int64
}

// MemoryDelta estimates the effect of t on s without applying it, in time proportional to
// the size of t. It assumes the worse of the two branches.
func (s State) MemoryDelta(t protocol.Transaction) MemoryDelta {
	return s.memoryDeltaUnder(protocol.OwnModel, t)
}

func (s State) branchGrowth(model protocol.MemoryModel, operations []protocol.Operation) MemoryDelta {
	operations = s.inSteps(operations)
	first := growthPass{state: s, release: model, root: s.Tree.Root()}
	first.writes = slices.ContainsFunc(operations, func(o protocol.Operation) bool { return o.Kind.Grows() })
	gross, net := first.add(operations)
	freed := outermost(first.freed)
	written := gross - first.maxUnpacking
	gross = max(gross, net) // a replaced value can unpack many items
	g := MemoryDelta{Gross: gross, Net: net, Alone: net, Unpacking: gross - written}
	for _, path := range freed {
		item, _ := s.Tree.Get(path)
		g.Freed += tree.Internals.UnpackedMemory(item)
	}
	if net > 0 && (g.Freed > 0 || first.creditsAlone) {
		g.Alone = min(net, max(first.alone(model, operations, freed), 0)) // a branch that fails frees nothing
	}
	if g.Alone > first.rules && s.addsNothing(model, operations) {
		g.Alone = first.rules
	}
	if model > protocol.NarrowModel {
		g.Alone = min(first.lowerCountGrowth(operations, g.Alone), net)
	}
	return g
}

// lowerCountGrowth returns MemoryDelta.Alone, given that bound for the count with wide records. The state has the lower
// of that count and the one under NarrowModel (see treeMemory), so a write that fits under NarrowModel still fits.
func (p *growthPass) lowerCountGrowth(operations []protocol.Operation, wide int64) int64 {
	saved := tree.Internals.NarrowMemory(p.root) - p.root.Memory()
	lead := saved - p.state.implied.onLeave.Wide
	registers := slices.ContainsFunc(operations, func(o protocol.Operation) bool { return o.Kind == protocol.OpOnLeave })
	if wide <= lead || saved == 0 && lead == 0 && !p.creditsAlone && !registers {
		return wide // another pass would not find less
	}
	narrow := p.state.branchGrowth(protocol.NarrowModel, operations).Alone
	return min(wide, lead+narrow) - min(0, lead)
}

// outermost returns the paths that are not below another one, each once. It reuses the slice.
func outermost(paths []tree.Path) []tree.Path {
	slices.SortFunc(paths, slices.Compare)
	outer := paths[:0]
	for _, path := range paths {
		if len(outer) == 0 || !path.HasPrefix(outer[len(outer)-1]) {
			outer = append(outer, path)
		}
	}
	return outer
}

// growthPass adds up the growth of the operations of one branch.
type growthPass struct {
	state State
	// release measures what unpacking adds.
	release protocol.MemoryModel
	// root is the tree whose items are credited.
	root tree.Item
	// exclusive is set in the pass that computes MemoryDelta.Alone.
	exclusive bool
	// writes reports that the branch may create items.
	writes bool
	// shifts reports, in an exclusive pass, that the branch removes elements from an array.
	shifts bool
	// model measures new values. It is 0, which packs nothing, unless the pass is exclusive and no write of
	// the branch changes what another one stores.
	model protocol.MemoryModel

	// freed lists the paths of the items that the branch removes or replaces, and shifted those of
	// the arrays from which it removes elements.
	freed, shifted []tree.Path
	// stored lists the paths of the operations that store a value, and MaxUnpacking is the sum of its
	// namesake over them.
	stored       []tree.Path
	maxUnpacking int64
	// unpacked is what the operations have been charged for unpacking inside an item; see unpackingOnce.
	unpacked map[tree.Item]int64
	// rules is the part of the net growth that is for lifetimes and settings.
	rules int64
	// creditsAlone reports that the pass has withheld credit that an exclusive one gives.
	creditsAlone bool
}

// alone returns MemoryDelta.Alone. It repeats the pass on a tree without the freed items, so that no
// item is credited both as freed and as overwritten.
func (p *growthPass) alone(model protocol.MemoryModel, operations []protocol.Operation, freed []tree.Path) int64 {
	edit := p.state.Tree.Edit()
	// A shifted array is hidden without credit: its paths no longer tell what will be overwritten.
	for _, path := range p.shifted {
		_ = edit.Delete(path) // the path is valid and not the root
	}
	credit := int64(0)
	for _, path := range freed {
		item, _ := edit.Get(path)
		// Packing that the deletion of a shifted array has brought about only lowers the credit.
		credit += itemMemory(model, item)
		if parent, _ := p.state.Tree.Get(path[:len(path)-1]); item.Exists() && model.Packs() && packingSaves(model, parent) > 0 {
			credit -= tree.Internals.EstimateMemory(1, 0) // a packed item has no record of its own
		}
		_ = edit.Delete(path)
	}
	second := growthPass{state: p.state, release: model, exclusive: true, writes: p.writes, shifts: len(p.shifted) > 0}
	if len(outermost(p.stored)) == len(p.stored) && !second.shifts {
		second.model = model
	}
	second.root, _ = edit.Get(nil)
	_, net := second.add(operations)
	return net - credit
}

// add returns the gross and net growth of operations.
func (p *growthPass) add(operations []protocol.Operation) (gross, net int64) {
	var written tree.Path
	generated := false // written ends in a key that the branch generates
	for _, o := range operations {
		switch {
		case o.OfWritten():
			o.Path = written
		case o.Kind == protocol.OpCreate:
			written, generated = o.ValuePath(), true
		case o.Kind != protocol.OpDeclare:
			written, generated = o.Path, false
		}
		full := protocol.Price(o.Kind, p.release.SizeOf(o))
		gross += full
		switch {
		case o.Kind == protocol.OpRemove || o.Kind == protocol.OpDelete:
			p.freed = append(p.freed, o.Path)
		case o.Kind == protocol.OpRemoveAt || o.Kind == protocol.OpDifference:
			p.shifted = append(p.shifted, o.Path)
		case o.Kind.Grows():
			most := p.release.MaxUnpacking(o.Kind, o.Value.Size().Parents)
			gross, net = gross+most, net+min(p.write(o), full)+p.unpackingOnce(o, len(operations) > 1)
			p.stored, p.maxUnpacking = append(p.stored, o.Path), p.maxUnpacking+most
		case full > 0:
			if generated && o.Kind != protocol.OpDeclare {
				p.rules += full
			} else {
				p.rules += min(p.missing(o, full), full)
			}
		}
	}
	return gross, net + p.rules
}

// write returns the net growth of an operation that stores its value.
func (p *growthPass) write(o protocol.Operation) (net int64) {
	path := o.ValuePath()
	item, key := p.root, ""
	for i := range path {
		if i > 0 && !item.Exists() {
			net += tree.Internals.EstimateMemory(1, len(key))
		}
		key = path[i]
		item = p.child(item, key)
	}
	switch o.Kind {
	case protocol.OpAppend, protocol.OpCreate:
		return net + valueMemory(p.model, key, o.Value)
	case protocol.OpInsert:
		return net + p.replaceGrowth(item, key, o.Value)
	case protocol.OpUnion:
		return net + tree.Internals.UnpackedMemoryAt(o.Value, key) + tree.Internals.EstimateMemory(0, protocol.MaxIndexBytes*o.Value.Len())
	case protocol.OpAdd, protocol.OpMin, protocol.OpMax:
		if !item.IsLeaf() {
			net += tree.Internals.UnpackedMemoryAt(o.Value, key)
		}
		return net
	case protocol.OpReplace, protocol.OpPut:
		p.freed = append(p.freed, path)
		return net + p.replaceGrowth(item, key, o.Value)
	}
	if len(path) == 0 && o.Value.Kind() == tree.Array { // an array is merged into the root
		return tree.Internals.UnpackedMemoryAt(o.Value, key)
	}
	return net + p.merge(slices.Clip(path), item, key, o.Value)
}

// child returns the child of parent that a write may be credited with, or the zero Item.
func (p *growthPass) child(parent tree.Item, key string) tree.Item {
	child, exists := parent.Child(key)
	if exists && !p.exclusive {
		if _, isArray := parent.NextIndex(); isArray {
			p.creditsAlone = true
			return tree.Item{}
		}
	}
	return child
}

// merge returns the net growth from merging v into the item at path, which may be missing. It may
// write to the spare capacity of path.
func (p *growthPass) merge(path tree.Path, item tree.Item, key string, v tree.Value) (net int64) {
	if v.Kind() != tree.Object || item.Len() == 0 {
		// Only an item that frees some of its memory is worth a second pass.
		net = p.replaceGrowth(item, key, v)
		if len(path) > 0 && item.Exists() && tree.Internals.UnpackedMemoryAt(v, key)-tree.Internals.UnpackedMemory(item) < net {
			p.freed = append(p.freed, slices.Clone(path))
		}
		return net
	}
	for key, member := range v.Members() {
		net += p.merge(append(path, key), p.child(item, key), key, member)
	}
	return net
}

// replaceGrowth returns the net growth from replacing item, which may be missing, with v.
func (p *growthPass) replaceGrowth(item tree.Item, key string, v tree.Value) (net int64) {
	switch {
	case !item.Exists():
		return valueMemory(p.model, key, v)
	case item.IsLeaf() && v.Kind() < tree.Array:
		return max(tree.Internals.MemoryAt(v, key)-item.Memory(), 0)
	case v.Kind() == tree.Object:
		for key, member := range v.Members() {
			child, _ := item.Child(key)
			net += p.replaceGrowth(child, key, member)
		}
	case v.Kind() == tree.Array:
		for i, element := range v.Elements() {
			key := strconv.Itoa(i)
			child, _ := item.Child(key)
			net += p.replaceGrowth(child, key, element)
		}
	default:
		net = tree.Internals.MemoryAt(v, key) - tree.Internals.EstimateMemory(1, len(key))
	}
	return net
}

// missingParts is the memory of those parts of a lifetime, a quota or a cursor that the state lacks.
type missingParts int64

func (m *missingParts) add(memory int64, present bool) {
	if !present {
		*m += missingParts(memory)
	}
}

// record adds the lifetime record of the item at path, and returns the present one. If cascade is
// true, it also adds the record's entries in the "beneath" index.
func (m *missingParts) record(s State, path tree.Path, cascade bool) tree.Item {
	record := s.recordAt(path)
	size := protocol.SizeOfPath(path)
	m.add(size.Record(), record.Len() > 0) // expanding a compact record adds no more than a new one
	if cascade {
		m.add(size.Cascade(), has(record, fieldDependents) || has(record, fieldOnLeave))
	}
	return record
}

func has(item tree.Item, key string) bool {
	_, ok := item.Child(key)
	return ok
}

// missing returns the net growth of an operation on lifetimes or settings: the part of its price that the
// state lacks. Renewing or repeating an existing rule adds nothing.
func (p *growthPass) missing(o protocol.Operation, price int64) int64 {
	var m missingParts
	s := p.state
	switch o.Kind {
	case protocol.OpExpire:
		if record := s.recordAt(o.Path); record.Exists() {
			m.add(protocol.LeaseMemory, hasLease(record))
		} else {
			m.add(protocol.SizeOfPath(o.Path).Leased(s.Level), false)
		}
	case protocol.OpEphemeral:
		owners, _ := m.record(s, o.Path, false).Child(fieldOwners)
		m.add(protocol.SessionOwnerMemory+protocol.SizeOfPath(o.Path).LongKey(), owners.Position(sessionPrefix) < owners.Len()) // session keys sort after all item keys
	case protocol.OpKeepWhile:
		dependent, owner := m.record(s, o.Path, false), m.record(s, o.Keeper, true)
		owners, _ := dependent.Child(fieldOwners)
		dependents, _ := owner.Child(fieldDependents)
		m.add(protocol.SizeOfPath(o.Path).Link(protocol.SizeOfPath(o.Keeper)), has(owners, owner.Key()) && has(dependents, dependent.Key()))
	case protocol.OpDeleteWhenEmpty:
		for n := len(o.Path); n > 0 && n >= len(o.Path)-protocol.MaxMarkedParents; n-- {
			// A parent is marked only if the same change creates it, possibly after removing it.
			if _, exists := s.Tree.Get(o.Path[:n]); n == len(o.Path) || !exists || len(p.freed)+len(p.shifted) > 0 {
				record := m.record(s, o.Path[:n], false)
				m.add(protocol.FieldMemory, has(record, fieldEmpty))
			}
		}
	case protocol.OpOnLeave:
		record, added := m.record(s, o.Path, true), p.release.SizeOf(o).OnLeave
		m.add(added-min(added, p.replacedOnLeave(record)), false)
	case protocol.OpQuota:
		quota, exists := s.Settings.Get(quotaKey(o.Path, o.Wildcards()))
		limits, _ := quota.Child(quotaLimits)
		m.add(protocol.SizeOfPath(o.Path).Quota(), exists)
		m.add(int64(o.Value.Len())*protocol.FieldMemory, limits.Len() >= o.Value.Len())
	case protocol.OpHoldHistory:
		_, exists := s.Settings.Get(tree.Path{settingCursors, itemKey(o.Path)})
		m.add(price, exists)
	case protocol.OpDeclare:
		declare, _ := o.Declare()
		m.add(price, s.declarations().has(declare.Declaration))
	default:
		return price
	}
	return int64(m)
}

// replacedOnLeave returns the credit for the on-leave operations in a record. They are credited only if
// the item is certain to be the same: had it been removed and written again, they would have run as well.
func (p *growthPass) replacedOnLeave(record tree.Item) int64 {
	replaced, exists := record.Child(fieldOnLeave)
	if !exists || p.writes || !p.state.alive(decodeLifetime(record)) {
		return 0
	}
	p.creditsAlone = true
	if !p.exclusive {
		return 0
	}
	return p.release.Registered(replaced.Value().Bytes())
}
