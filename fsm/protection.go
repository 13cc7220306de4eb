package fsm

import (
	"cmp"
	"strconv"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// From ProtectLevel on, an operation is refused if it would harm an item that its caller has not named:
//
//	operation                 refused if it would
//	OpPut                     turn a leaf above its path into an object
//	OpSet                     do the same to a leaf that Operation.Protected covers
//	one that stores a value   remove an entry of a live recipe at or below its path, such as the holder of a lock
//	one that sets a lifetime  add it to an item in an array, where it would stay with the index and not the value
//	OpPersist                 make an entry of a recipe permanent, which would free a lock without fencing its holder
//	one that removes items    remove one that Operation.Spares selects
//
// The rules apply to writes and on-leave operations. A restore and a prepared revert bypass them, because
// they bring back what a cluster has already stored. A prepared revert still spares the temporary items.
// omission.go has the rule for sequences and the recipes of ClassProgress.

// checkProtection returns the reason why o must not be applied now, or nil. kept has the items that o leaves alone.
func (d *Draft) checkProtection(o protocol.Operation, kept keptItems) error {
	if d.level < protocol.ProtectLevel {
		return nil
	}
	if o.OfWritten() {
		o.Path = d.written
	}
	switch o.Kind {
	case protocol.OpSet, protocol.OpUpdate, protocol.OpReplace, protocol.OpPut:
		if d.hasLeafOn(o.Path[:o.Protected]) {
			return protocol.ErrProtected
		}
		if o.Kind == protocol.OpPut && d.hasLeafOn(o.Path[:len(o.Path)-1]) {
			return protocol.ErrWrongKind
		}
		return cmp.Or(d.checkRecipesSurvive(o, kept), d.checkSpared(o))
	case protocol.OpRemove, protocol.OpDelete:
		return d.checkSpared(o)
	case protocol.OpExpire, protocol.OpEphemeral, protocol.OpKeepWhile, protocol.OpOnLeave, protocol.OpDeleteWhenEmpty:
		// A view has no lifetimes, so it cannot tell a renewal from a new one.
		if !d.view && (d.inArray(o.Path) || d.inArray(o.Keeper)) && d.addsLifetime(o) {
			return protocol.ErrInArray
		}
	case protocol.OpPersist:
		return d.checkNotEntry(o.Path, int(o.Protected))
	}
	return nil
}

// checkNotEntry returns ErrRecipeInUse if the item at path is an entry of a recipe: a leased or owned item that lies
// below the recipe that the caller has named, or is a child of a live recipe. depth is [protocol.Operation].Protected,
// the length of the named recipe's path.
func (d *Draft) checkNotEntry(path tree.Path, depth int) error {
	if depth >= len(path) { // the caller has waived the check
		return nil
	}
	parent := path[:len(path)-1]
	recipe, _ := d.declarations().covering(parent)
	belowNamedRecipe := recipe.Class != protocol.ClassData && len(recipe.Path) == depth
	childOfLiveRecipe := recipe.Class == protocol.ClassLive && len(recipe.Path) == len(parent)
	if !belowNamedRecipe && !childOfLiveRecipe {
		return nil
	}
	_, record := findRecord(d.lifetimes.records(), path, true)
	if isLeasedOrOwned(record) && d.alive(decodeLifetime(record)) {
		return protocol.ErrRecipeInUse
	}
	return nil
}

// isLeasedOrOwned reports whether a lifetime record has a lease or an owner, as that of a recipe's entry does.
func isLeasedOrOwned(record tree.Item) bool { return hasLease(record) || has(record, fieldOwners) }

// hasLeafOn reports whether the item at path, or an ancestor of it, is a leaf other than null.
func (d *Draft) hasLeafOn(path tree.Path) bool {
	item, _ := d.edit.Get(nil)
	for _, key := range path {
		item, _ = item.Child(key)
		if item.IsLeaf() {
			return item.Kind() != tree.Null
		}
	}
	return false
}

// inArray reports whether an ancestor of path is an array, with or without gaps.
func (d *Draft) inArray(path tree.Path) bool {
	item, _ := d.edit.Get(nil)
	for n := 1; n < len(path); n++ {
		item, _ = item.Child(path[n-1])
		if d.isArray(item) {
			return true
		}
	}
	return false
}

// addsLifetime reports whether the lifetime operation o would succeed, and do more than renew or replace
// a rule that its item already has.
func (d *Draft) addsLifetime(o protocol.Operation) bool {
	_, record, exists := d.currentRecord(o.Path)
	if !exists {
		return false
	}
	owners, _ := record.Child(fieldOwners)
	switch o.Kind {
	case protocol.OpExpire:
		return !hasLease(record)
	case protocol.OpEphemeral:
		hasSession := owners.Position(sessionPrefix) < owners.Len() // the keys of sessions sort last
		return !hasSession
	case protocol.OpKeepWhile:
		ownerKey, ownerRecord, ownerExists := d.currentRecord(o.Keeper)
		link, linked := owners.Child(ownerKey) // holds the revision that created the owner
		alreadyOwned := linked && ownerRecord.Exists() && uint64(link.Value().Int()) == decodeFields(ownerRecord).created
		return ownerExists && !alreadyOwned
	case protocol.OpOnLeave:
		return len(o.Leave) > 0 && !has(record, fieldOnLeave)
	default: // OpDeleteWhenEmpty
		return decodeFields(record).empty != markedObject
	}
}

// currentRecord returns the lifetime record of the item at path, the record's key, and whether the item exists.
// It ignores a record that an earlier item at the same path has left.
func (d *Draft) currentRecord(path tree.Path) (key string, record tree.Item, itemExists bool) {
	item, itemExists := d.edit.Get(path)
	key, record = findRecord(d.lifetimes.records(), path, true)
	if decodeFields(record).created != item.Created() {
		record = tree.Item{}
	}
	return key, record, itemExists
}

// checkRecipesSurvive returns ErrRecipeInUse if the value of o would remove an entry of a live recipe at or below
// the path of o. It visits the declarations that Draft.dropDeclarations would.
func (d *Draft) checkRecipesSurvive(o protocol.Operation, kept keptItems) error {
	for _, trie := range d.declarations().Children() {
		node, depth := descend(trie, o.Path)
		if !node.Exists() || depth < len(o.Path) {
			continue
		}
		item, _ := d.edit.Get(o.Path)
		err := d.checkEntriesSurvive(d.removed.extensible(o.Path), node, item, valueByKey(&o), merges(&o), kept)
		if err != nil {
			return err
		}
	}
	return nil
}

// valueByKey returns the value of o. An array for the root becomes an object, because the root is merged by index.
func valueByKey(o *protocol.Operation) tree.Value {
	if len(o.Path) > 0 || o.Value.Kind() != tree.Array {
		return o.Value
	}
	members := make(map[string]tree.Value, o.Value.Len())
	for i, element := range o.Value.Elements() {
		members[strconv.Itoa(i)] = element
	}
	return tree.ObjectValue(members)
}

// checkEntriesSurvive is like checkRecipesSurvive, for one node of a trie of declarations. item is at path, and gets value.
// merged reports that an object is merged into item instead of replacing it. A leaf of the trie is a recipe, and
// remains the node for all paths below that recipe. The function may write to the spare capacity of path.
func (d *Draft) checkEntriesSurvive(path tree.Path, node, item tree.Item, value tree.Value, merged bool, kept keptItems) error {
	err := d.cost.spend(protocol.LookupCost)
	if err != nil {
		return err
	}
	inRecipe := node.IsLeaf()
	if item.Len() == 0 || inRecipe && classOf(node) != protocol.ClassLive {
		return nil // there are no entries to lose
	}
	switch {
	case merged && value.Kind() == tree.Object: // only the children that value names can change
		for key, member := range value.Members() {
			childNode := node
			if !inRecipe {
				childNode, _ = node.Child(key)
			}
			if !childNode.Exists() {
				continue
			}
			child, _ := item.Child(key)
			err = d.checkEntriesSurvive(append(path, key), childNode, child, member, true, nil)
			if err != nil {
				return err
			}
		}
	case inRecipe: // value replaces the recipe's item, or a part of it
		return d.checkEntriesIn(path, item, value, kept)
	default: // value replaces an ancestor of recipes
		for key, childNode := range node.Children() {
			if kept.covers(tree.Path{key}) {
				continue
			}
			child, _ := item.Child(key)
			member, _ := value.Get(key)
			err = d.checkEntriesSurvive(append(path, key), childNode, child, member, false, kept[key])
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// checkEntriesIn returns ErrRecipeInUse if value lacks a leased or owned descendant of item, which is at root,
// and that descendant is not kept.
func (d *Draft) checkEntriesIn(root tree.Path, item tree.Item, value tree.Value, kept keptItems) error {
	return d.checkRecords(root, item, func(path tree.Path, record tree.Item) error {
		below := path[len(root):]
		if isLeasedOrOwned(record) && !hasMember(value, below) && !kept.covers(below) && d.alive(decodeLifetime(record)) {
			return protocol.ErrRecipeInUse
		}
		return nil
	})
}

// checkRecords is like visitRecords, but charges the cost of the visits first, and returns the first error of check.
func (d *Draft) checkRecords(root tree.Path, item tree.Item, check func(path tree.Path, record tree.Item) error) error {
	records := d.lifetimes.records()
	keys, _ := rangeOf(root)
	visits := min(keys.count(records)+hashedRange.count(records), 2*item.Count())
	err := d.cost.spend(int64(visits) * pathCost(root))
	if err != nil {
		return err
	}
	visitRecords(records, root, item, func(path tree.Path, record tree.Item) {
		if err == nil {
			err = check(path, record)
		}
	})
	return err
}

// hasMember reports whether value has a descendant at the relative path.
func hasMember(value tree.Value, path tree.Path) bool {
	found := true
	for _, key := range path {
		value, found = value.Get(key)
	}
	return found
}
