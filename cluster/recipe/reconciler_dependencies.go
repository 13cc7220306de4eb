package recipe

import "example.com/gstate/tree"

// dependency is a node of a trie of the paths on which entries depend. Each node but the root has dependents or children.
type dependency struct {
	parent   *dependency
	key      string
	children map[string]*dependency
	// dependents is indexed by key, because an order of calls that depends on addresses would not repeat in a simulation.
	dependents map[string]*reconciledEntry
}

// add makes e depend on the path below d.
func (d *dependency) add(path tree.Path, e *reconciledEntry) {
	for _, key := range path {
		child := d.children[key]
		if child == nil {
			if d.children == nil {
				d.children = make(map[string]*dependency)
			}
			child = &dependency{parent: d, key: key}
			d.children[key] = child
		}
		d = child
	}
	if d.dependents == nil {
		d.dependents = make(map[string]*reconciledEntry)
	}
	if _, known := d.dependents[e.key]; !known {
		d.dependents[e.key], e.dependencies = e, append(e.dependencies, d)
	}
}

func (d *dependency) isEmpty() bool { return len(d.children)+len(d.dependents) == 0 }

// dropDependencies removes e from the trie.
func (e *reconciledEntry) dropDependencies() {
	for _, d := range e.dependencies {
		delete(d.dependents, e.key)
		for ; d.parent != nil && d.isEmpty(); d = d.parent {
			delete(d.parent.children, d.key)
		}
	}
	e.dependencies = nil
}

// fewDependencies is the number of children up to which looking them up is cheaper than comparing all of an item's children.
const fewDependencies = 8

// appendAffected appends the entries that depend on a difference between two versions of the item at d's path.
// The time is proportional to the differences and to those entries.
func (d *dependency) appendAffected(affected []*reconciledEntry, old, now tree.Item) []*reconciledEntry {
	if old.Exists() == now.Exists() && old.Newest() == now.Newest() {
		return affected
	}
	if len(d.dependents) > 0 && differ(old, now) {
		for _, e := range d.dependents {
			affected = append(affected, e)
		}
	}
	if len(d.children) <= fewDependencies {
		for key, child := range d.children {
			was, _ := old.Child(key)
			is, _ := now.Child(key)
			affected = child.appendAffected(affected, was, is)
		}
		return affected
	}
	for change := range tree.Internals.ChildrenOf(nil).Diff(old, now) {
		if child := d.children[change.Key]; child != nil {
			was, is := change.Items()
			affected = child.appendAffected(affected, was, is)
		}
	}
	return affected
}

// differ reports whether two items have different values. Either may be the zero Item.
func differ(old, now tree.Item) bool {
	for range tree.DiffValues(old, now, nil) {
		return true
	}
	return false
}
