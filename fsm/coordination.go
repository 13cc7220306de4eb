package fsm

import (
	"slices"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// A limit stops producers, never consumers. A consumer has to write before it can remove anything: it
// claims a task, or takes a lock. A recipe marks such a write with the Need of its declaration, and this
// file is the one rule that turns the mark into a share of the room beyond a limit. Quotas
// (quota_room.go) and the leader's limits on memory and disk space apply it. A write that adds nothing
// needs no room.
//
// Any program can set the mark, so the protection is the bound on the room. The shares keep one use of the
// room from starving a more urgent one:
//
//	a write that                                              may fill
//	inserts a leased or dependent entry, which goes away      the room, and half of it for one container
//	adds anything else that the recipe needs                  three quarters of the room
//	adds what the recipe can do without                       a quarter of the room

// Coordination describes a write by which a recipe coordinates or consumes, such as taking a lock
// or claiming a task. Every limit leaves some room for such writes.
type Coordination struct {
	// Container is the item to which the write adds leased entries, or nil if it adds none.
	Container tree.Path
	// Memory is the approximate size in bytes of the entries that Container already has.
	Memory int64
	// Quarters is how many quarters of the room may be in use after the write, from 1 to 4.
	Quarters int
}

// coordinationOf applies the rule to operations, of whose declarations those in declared have passed.
// It does not set Memory.
func coordinationOf(operations []protocol.Operation, declared []protocol.Declare) (c Coordination, ok bool) {
	// A consumer registers its cursor, or an operator stops a producer.
	if len(operations) == 1 && (operations[0].Kind == protocol.OpHoldHistory || operations[0].Kind == protocol.OpQuota) {
		return Coordination{Quarters: 4}, true
	}
	i := slices.IndexFunc(declared, func(d protocol.Declare) bool { return d.Need != protocol.NeedNone })
	if i < 0 {
		return Coordination{}, false
	}
	if declared[i].Need == protocol.NeedSpare {
		return Coordination{Quarters: 1}, true
	}
	for n := 1; n < len(operations); n++ {
		o, next := operations[n-1], operations[n]
		temporary := (next.Kind == protocol.OpExpire || next.Kind == protocol.OpKeepWhile) && (next.OfWritten() || next.Path.Equal(o.Path))
		if o.Kind == protocol.OpInsert && temporary && len(o.Path) > len(declared[i].Path) && o.Path.HasPrefix(declared[i].Path) {
			return Coordination{Container: o.Path[:len(o.Path)-1], Quarters: 4}, true
		}
	}
	return Coordination{Quarters: 3}, true
}

// Coordination reports whether t coordinates or consumes, in time proportional to the size of t. From
// [protocol.DeclareLevel] on, that requires an [protocol.OpDeclare] with a [protocol.Need]. Below that level, the shape of t decides.
func (s State) Coordination(t protocol.Transaction) (c Coordination, ok bool) {
	if s.Level < protocol.DeclareLevel {
		c, ok = coordinationByShape(t)
	} else if !t.HasElse {
		var declared []protocol.Declare
		for _, o := range t.Operations {
			if declare, _ := o.Declare(); declare.Need != protocol.NeedNone && s.CheckDeclare(declare) == nil {
				declared = append(declared, declare)
				break
			}
		}
		c, ok = coordinationOf(t.Operations, declared)
	}
	if c.Container != nil {
		container, _ := s.Tree.Get(c.Container)
		c.Memory = container.Memory() + int64(container.Len())*s.entryLeaseMemory(c.Container)
	}
	return c, ok
}

// coordination is State.Coordination for the write whose declarations d has just admitted.
func (d *Draft) coordination(t protocol.Transaction) (c Coordination, ok bool) {
	switch level := levelIn(d.settings); {
	case level < protocol.RoomLevel || t.HasElse:
		return Coordination{}, false
	case level < protocol.DeclareLevel:
		return coordinationByShape(t)
	}
	return coordinationOf(t.Operations, d.declaring)
}

// CoordinationMemory returns the approximate part of [State.Memory] that the leased entries of
// recipes take. It omits the containers whose [Coordination].Memory exceeds perContainer, which have not
// grown through the room. It takes time proportional to the number of recipes and their lifetimes, or to
// that of all lifetimes below [protocol.DeclareLevel].
func (s State) CoordinationMemory(perContainer int64) (memory int64) {
	for item := range s.recipeRecords {
		record := decodeLifetime(item)
		if record.ttl == 0 || len(record.path) < 2 {
			continue
		}
		parent := record.path[:len(record.path)-1]
		container, _ := s.Tree.Get(parent)
		lease := s.entryLeaseMemory(parent)
		if container.Memory()+int64(container.Len())*lease > perContainer {
			continue
		}
		entry, exists := container.Child(record.path[len(parent)])
		if exists && entry.Created() == record.created && s.isRecipeEntry(record.path, entry) {
			// The entries share the cost of the container, which has a record too.
			memory += entry.Memory() + lease + (protocol.SizeOfPath(parent).Record()+protocol.LeaseMemory)/int64(container.Len())
		}
	}
	return memory
}

// recipeRecords yields each lifetime record that may belong to a recipe once.
func (s State) recipeRecords(yield func(tree.Item) bool) {
	records, _ := s.Lives.Get(atRecords)
	ranges := []keyRange{hashedRange}
	for declaration := range s.declarations().all() {
		if r, _ := rangeOf(declaration.Path); r.occupied(records) {
			ranges = append(ranges, r)
		}
	}
	slices.Sort(ranges)
	last := hashedRange
	for _, r := range ranges {
		if last != hashedRange && last.contains(string(r)) { // long paths can share a range
			continue
		}
		last = r
		for _, record := range r.from(records, "") {
			if !yield(record) {
				return
			}
		}
	}
}

// isRecipeEntry reports whether the temporary item at path belongs to a recipe.
func (s State) isRecipeEntry(path tree.Path, item tree.Item) bool {
	if s.Level < protocol.DeclareLevel {
		return s.hasEntryShape(path, item)
	}
	_, declared := s.Declared(path)
	return declared
}

// entryKeyBytes is the length of the random key of a typical entry.
const entryKeyBytes = 26

// entryLeaseMemory returns the size of the record and the lease of one entry in container.
func (s State) entryLeaseMemory(container tree.Path) int64 {
	entry := protocol.SizeOfPath(container)
	entry.Bytes += entryKeyBytes
	return entry.Leased(s.Level)
}
