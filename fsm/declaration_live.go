package fsm

import (
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// A live recipe consists of its entries: the leased or owned items at or below its path that belong to no nested
// recipe. From NestingLevel on, its declaration ends with the last entry, even if data keeps its item in the tree.
//
// The search for an entry is bounded. A declaration stays if the search is cut short, which only leaves an idle
// recipe in the listings: no tool takes a permanent item for a part of a live recipe.

// maxExaminedRecords is the most lifetime records that one search for an entry visits.
const maxExaminedRecords = 256

// noteTouched tracks a recipe from which the current change may have removed an entry.
func (d *Draft) noteTouched(r Declaration) {
	touched := d.removed.touched
	if r.Class == protocol.ClassLive && d.level >= protocol.NestingLevel && (len(touched) == 0 || !touched[len(touched)-1].Path.Equal(r.Path)) {
		d.removed.touched = append(touched, r)
	}
}

// endTouched ends the live recipes whose last entry the current change has removed.
func (d *Draft) endTouched() {
	spent := int64(0)
	for _, r := range d.removed.touched {
		if spent > maxCleanup {
			return
		}
		spent += protocol.LookupCost + pathCost(r.Path)
		if d.declarations().has(r) && !d.mayHaveEntry(r.Path, &spent) {
			at := d.declarations().locate(r)
			d.noteLost(at)
			d.undeclare(at)
		}
	}
}

// endIdle ends all live recipes without an entry, which an earlier feature level or its backup may have left on data.
// Like that of a restore, its cost is bounded by the size of the state.
func (d *Draft) endIdle() {
	if d.level < protocol.NestingLevel {
		return
	}
	var idle []Declaration
	for r := range d.declarations().all() {
		if r.Class == protocol.ClassLive && !d.mayHaveEntry(r.Path, new(int64)) {
			idle = append(idle, r)
		}
	}
	for _, r := range idle {
		d.undeclare(d.declarations().locate(r))
	}
}

// locate returns the location of a recorded declaration in the lifetime index.
func (x declarations) locate(r Declaration) tree.Path {
	if x.trieHas(r.Kind, r.Path) {
		return declaredAt(r.Kind, r.Path)
	}
	return declaredAt(nestedTrie(r), r.Path)
}

// mayHaveEntry reports false if the live recipe at path certainly has no entry. It adds its cost to spent.
func (d *Draft) mayHaveEntry(path tree.Path, spent *int64) bool {
	records, examined := d.lifetimes.records(), 0
	keys, _ := rangeOf(path)
	for _, r := range [...]keyRange{keys, hashedRange} {
		for _, record := range r.from(records, "") {
			examined++
			if examined > maxExaminedRecords {
				return true
			}
			*spent += protocol.LookupCost
			if !isTemporary(records, record) && !has(record, fieldOwners) {
				continue
			}
			entry := decodeLifetime(record)
			*spent += protocol.CheckCost + pathCost(entry.path)
			if owner, _ := d.declarations().covering(entry.path); owner.Path.Equal(path) && d.alive(entry) {
				return true
			}
		}
	}
	return false
}

// HoldsRecipe reports whether a path at or below the given one is declared, or may be a live recipe that is not: a
// descendant has a lease. It examines a bounded number of lifetimes.
func (s State) HoldsRecipe(path tree.Path) bool {
	if d, _ := s.Declared(path); len(d.Path) == len(path) || s.declarations().anyBelow(path) {
		return true
	}
	records, _ := s.Lives.Get(atRecords)
	left := maxExaminedRecords
	var search func(tree.Path, tree.Item) bool
	search = func(path tree.Path, item tree.Item) bool {
		for key, child := range item.Children() {
			left--
			if left < 0 {
				return false
			} else if at := path.Child(key); isTemporary(records, s.recordAt(at)) || search(at, child) {
				return true
			}
		}
		return false
	}
	item, _ := s.Tree.Get(path)
	return search(path, item)
}
