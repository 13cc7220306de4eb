package fsm

import (
	"iter"
	"slices"
	"strconv"
	"strings"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

var atDeclared = tree.Path{protocol.IndexDeclared}

// maxTries bounds the tries for nested paths, because each write looks into every trie.
const maxTries = 2 * MaxKinds

func nestedTrie(d Declaration) string { return d.Kind + "/" + strconv.Itoa(len(d.Path)) }

func kindOfTrie(name string) string {
	kind, _, _ := strings.Cut(name, "/")
	return kind
}

// declarations is the item at atDeclared, or the zero Item.
type declarations struct{ tree.Item }

func (s State) declarations() declarations {
	if s.Lives == nil {
		return declarations{}
	}
	index, _ := s.Lives.Get(atDeclared)
	return declarations{index}
}

func (d *Draft) declarations() declarations {
	index, _ := d.lifetimes.edit.Get(atDeclared)
	return declarations{index}
}

// descend follows path in a trie. It returns the node at path, or else the leaf above path, and the
// number of keys that it has followed. The node does not exist if there is neither.
func descend(node tree.Item, path tree.Path) (_ tree.Item, depth int) {
	for ; depth < len(path) && node.Exists() && !node.IsLeaf(); depth++ {
		node, _ = node.Child(path[depth])
	}
	return node, depth
}

func classOf(leaf tree.Item) Class { return Class(leaf.Value().Int()) }

// has reports whether the path of d is declared with its kind.
func (x declarations) has(d Declaration) bool {
	return x.trieHas(d.Kind, d.Path) || x.trieHas(nestedTrie(d), d.Path)
}

func (x declarations) trieHas(name string, path tree.Path) bool {
	trie, _ := x.Child(name)
	node, depth := descend(trie, path)
	return node.IsLeaf() && depth == len(path)
}

// kinds returns the declared kinds in order.
func (x declarations) kinds() (kinds []string) {
	for name := range x.Children() {
		kinds = append(kinds, kindOfTrie(name))
	}
	slices.SortFunc(kinds, tree.CompareKeys)
	return slices.Compact(kinds)
}

// admitsKind reports whether a declaration of the given kind stays within MaxKinds.
func (x declarations) admitsKind(kind string) bool {
	if x.Len() < MaxKinds || has(x.Item, kind) {
		return true
	}
	kinds := x.kinds()
	return len(kinds) < MaxKinds || slices.Contains(kinds, kind)
}

// covering returns the innermost declaration at or above path.
func (x declarations) covering(path tree.Path) (found Declaration, ok bool) {
	for name, trie := range x.Children() {
		if node, depth := descend(trie, path); node.IsLeaf() && depth > len(found.Path) {
			found, ok = Declaration{Path: path[:depth:depth], Kind: kindOfTrie(name), Class: classOf(node)}, true
		}
	}
	return found, ok
}

// anyBelow reports whether a descendant of path is declared.
func (x declarations) anyBelow(path tree.Path) bool {
	for _, trie := range x.Children() {
		if node, _ := descend(trie, path); node.Len() > 0 {
			return true
		}
	}
	return false
}

// obstacle returns a declaration that rules out another one at path.
func (x declarations) obstacle(path tree.Path, level protocol.Level) (Declaration, bool) {
	if level < protocol.NestingLevel {
		return x.overlapping(path)
	}
	other, ok := x.covering(path)
	return other, ok && len(other.Path) == len(path)
}

// overlapping returns a declaration at, above or below path.
func (x declarations) overlapping(path tree.Path) (Declaration, bool) {
	for kind, trie := range x.Children() {
		if node, depth := descend(trie, path); node.Exists() {
			for found := range leaves(kind, node, path[:depth:depth], nil) {
				return found, true
			}
		}
	}
	return Declaration{}, false
}

// leaves yields the declarations in the subtree of a trie at path. If after is not empty, it starts
// behind that path, which is relative to node.
func leaves(trie string, node tree.Item, path, after tree.Path) iter.Seq[Declaration] {
	kind := kindOfTrie(trie)
	var walk func(node tree.Item, path, after tree.Path, yield func(Declaration) bool) bool
	walk = func(node tree.Item, path, after tree.Path, yield func(Declaration) bool) bool {
		if node.IsLeaf() {
			return yield(Declaration{Path: slices.Clone(path), Kind: kind, Class: classOf(node)})
		}
		position := 0
		if len(after) > 0 {
			position = node.Position(after[0])
		}
		for key, child := range node.ChildrenFrom(position) {
			var rest tree.Path
			if len(after) > 0 && key == after[0] {
				rest = after[1:]
				if child.IsLeaf() {
					continue
				}
			}
			if !walk(child, append(path, key), rest, yield) {
				return false
			}
		}
		return true
	}
	return func(yield func(Declaration) bool) { walk(node, slices.Clip(path), after, yield) }
}

// all yields every declaration.
func (x declarations) all() iter.Seq[Declaration] { return x.selected(DeclarationFilter{}) }

// DeclarationFilter selects declarations. The zero value selects all.
type DeclarationFilter struct {
	// Kind, if not empty, is the only kind selected.
	Kind string
	// Prefix selects the paths at or below it.
	Prefix tree.Path
	// After, if its Kind is not empty, selects what follows it in a listing. To get the next page, pass the
	// last declaration of the previous one. That declaration need not exist any longer.
	After Declaration
}

// Declarations yields the selected declarations, ordered by kind and then by path, in time proportional
// to their number.
func (s State) Declarations(filter DeclarationFilter) iter.Seq[Declaration] {
	return s.declarations().selected(filter)
}

func (x declarations) selected(filter DeclarationFilter) iter.Seq[Declaration] {
	return func(yield func(Declaration) bool) {
		for _, kind := range x.kinds() {
			var tries []tree.Item
			for name, trie := range x.Children() {
				if kindOfTrie(name) == kind {
					tries = append(tries, trie)
				}
			}
			for found := range filter.merged(kind, tries) {
				if !yield(found) {
					return
				}
			}
		}
	}
}

// merged yields what f selects in the tries of one kind, ordered by path.
func (f DeclarationFilter) merged(kind string, tries []tree.Item) iter.Seq[Declaration] {
	if len(tries) == 1 {
		return f.within(kind, tries[0])
	}
	return func(yield func(Declaration) bool) {
		for rest := f; ; {
			var least Declaration
			for _, trie := range tries {
				for first := range rest.within(kind, trie) {
					if least.Path == nil || slices.CompareFunc(first.Path, least.Path, tree.CompareKeys) < 0 {
						least = first
					}
					break
				}
			}
			rest.After = (Declaration{Path: slices.Clone(least.Path), Kind: kind})
			if least.Path == nil || !yield(least) {
				return
			}
		}
	}
}

// within yields what f selects in one trie.
func (f DeclarationFilter) within(kind string, trie tree.Item) iter.Seq[Declaration] {
	node, depth := descend(trie, f.Prefix)
	after, selected := f.resume(kind, node.IsLeaf())
	if !selected || depth < len(f.Prefix) {
		return func(func(Declaration) bool) {}
	}
	return leaves(kind, node, f.Prefix, after)
}

// resume reports whether f selects any path of the given kind, and returns the path, relative to Prefix,
// behind which those start. leaf reports that Prefix itself is declared.
func (f DeclarationFilter) resume(kind string, leaf bool) (after tree.Path, selected bool) {
	switch {
	case f.Kind != "" && f.Kind != kind:
		return nil, false
	case f.After.Kind != kind:
		return nil, f.After.Kind == "" || tree.CompareKeys(f.After.Kind, kind) < 0
	case f.After.Path.HasPrefix(f.Prefix):
		return f.After.Path[len(f.Prefix):], !leaf
	}
	return nil, slices.CompareFunc(f.After.Path, f.Prefix, tree.CompareKeys) < 0
}

// Declared returns the innermost declaration at or above path, and reports whether there is one.
func (s State) Declared(path tree.Path) (Declaration, bool) { return s.declarations().covering(path) }

func declaredAt(kind string, path tree.Path) tree.Path {
	return append(append(make(tree.Path, 0, len(path)+3), protocol.IndexDeclared, kind), path...)
}

// declare records a declaration, unless its item is missing or another declaration is in the way.
func (d *Draft) declare(declaration Declaration) {
	index := d.declarations()
	if index.has(declaration) {
		return
	}
	_, exists := d.edit.Get(declaration.Path)
	if _, taken := index.obstacle(declaration.Path, d.level); !exists || taken || !index.admitsKind(declaration.Kind) {
		return
	}
	name := declaration.Kind
	trie, _ := index.Child(name)
	if node, _ := descend(trie, declaration.Path); node.Exists() {
		name = nestedTrie(declaration)
		if index.Len() >= maxTries && !has(index.Item, name) {
			return
		}
	}
	d.cost.charge(protocol.RecordCost + pathCost(declaration.Path))
	d.lifetimes.set(declaredAt(name, declaration.Path), tree.IntValue(int64(declaration.Class)))
}

// dropDeclarations removes the declarations of the items that o has just removed.
func (d *Draft) dropDeclarations(o protocol.Operation) {
	merges := o.Kind == protocol.OpSet || o.Kind == protocol.OpUpdate
	switch o.Kind {
	case protocol.OpSet, protocol.OpUpdate, protocol.OpReplace, protocol.OpPut, protocol.OpRemove, protocol.OpDelete, protocol.OpUnion, protocol.OpDifference, protocol.OpRemoveAt:
	case protocol.OpPersist:
		if d.level >= protocol.NestingLevel {
			above, _ := d.declarations().covering(o.Path)
			d.noteTouched(above)
		}
		return
	default:
		return
	}
	index := d.declarations()
	if !index.Exists() {
		return
	}
	var stale []tree.Path
	for kind, trie := range index.Children() {
		if node, depth := descend(trie, o.Path); node.Exists() && depth == len(o.Path) {
			item, _ := d.edit.Get(o.Path)
			stale = d.findStale(stale, declaredAt(kind, o.Path), node, item, o.Value, merges)
		} else if node.IsLeaf() {
			d.noteTouched(Declaration{Path: o.Path[:depth], Kind: kindOfTrie(kind), Class: classOf(node)})
		}
	}
	for _, at := range stale {
		d.cost.charge(protocol.RecordCost + pathCost(at))
		d.noteLost(at)
		d.undeclare(at)
	}
}

// undeclare removes the node at the location at, and the ancestors that have no other child.
func (d *Draft) undeclare(at tree.Path) {
	for ; len(at) > 1; at = at[:len(at)-1] {
		if parent, _ := d.lifetimes.edit.Get(at[:len(at)-1]); parent.Len() > 1 {
			break
		}
	}
	d.lifetimes.remove(at)
}

// findStale appends the locations of the topmost nodes at or below node, which is at the location at, whose
// items are missing. item is that of node. If merged is true, value was merged into item, which can remove
// something only below the keys of value.
func (d *Draft) findStale(stale []tree.Path, at tree.Path, node, item tree.Item, value tree.Value, merged bool) []tree.Path {
	d.cost.charge(protocol.LookupCost)
	switch {
	case !item.Exists(), !node.IsLeaf() && item.Len() == 0:
		return append(stale, slices.Clone(at))
	case node.IsLeaf() && classOf(node) == protocol.ClassSequence:
		d.noteLost(at)
	case node.IsLeaf():
		d.noteTouched(Declaration{Path: slices.Clone(at[2:]), Kind: kindOfTrie(at[1]), Class: classOf(node)})
	case merged && value.Kind() == tree.Object:
		for key, member := range value.Members() {
			if below, declared := node.Child(key); declared {
				child, _ := item.Child(key)
				stale = d.findStale(stale, append(at, key), below, child, member, true)
			}
		}
	default:
		for key, below := range node.Children() {
			child, _ := item.Child(key)
			stale = d.findStale(stale, append(at, key), below, child, tree.Value{}, false)
		}
	}
	return stale
}

// noteLost tracks the declarations at or below the location at for [Effects].Recipes.
func (d *Draft) noteLost(at tree.Path) {
	if d.journalLimit == 0 {
		return
	}
	kind, path := at[1], slices.Clone(at[2:])
	node, _ := d.lifetimes.edit.Get(at)
	for node.Len() == 1 {
		for key, child := range node.Children() {
			node, path = child, append(path, key)
		}
	}
	if node.IsLeaf() {
		d.removed.recipes = append(d.removed.recipes, Declaration{Path: path, Kind: kindOfTrie(kind), Class: classOf(node)})
		return
	}
	// The write has not paid for listing a subtree, and may still fail.
	node, _ = d.lifetimes.edit.Mark().Get(declaredAt(kind, path))
	d.removed.manyRecipes = append(d.removed.manyRecipes, leaves(kind, node, path, nil))
}

// lostRecipes returns [Effects].Recipes for the current change.
func (d *Draft) lostRecipes() []Declaration {
	recipes := d.removed.recipes
	for _, many := range d.removed.manyRecipes {
		recipes = slices.AppendSeq(recipes, many)
	}
	return recipes
}

// noteFinished lists item as temporary if it holds the progress of a recipe that the current write has
// declared, and is about to be deleted because it is empty. A revert then does not bring back the work
// that the recipe has finished, although the declaration is gone.
func (d *Draft) noteFinished(path tree.Path, item tree.Item) {
	if slices.ContainsFunc(d.declaring, func(declare protocol.Declare) bool {
		return declare.Class == protocol.ClassProgress && declare.Path.Equal(path)
	}) {
		d.removed.temporary = append(d.removed.temporary, lifetime{path: path, created: item.Created()})
	}
}
