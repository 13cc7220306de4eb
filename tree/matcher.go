package tree

// Matcher finds the query results that a write may have changed. It keeps a trie of
// the paths that the queries read, so results that read other paths add no cost.
// Each registered result carries a caller-defined value of type T.
//
// The zero Matcher is empty and ready to use. A Matcher is not safe for concurrent
// use.
//
// It is exported for gstate's own packages.
type Matcher[T any] struct {
	root matchNode[T]
}

// matchNode is a trie node. Its slots list the results that read its path.
type matchNode[T any] struct {
	children map[string]*matchNode[T]
	slots    []slot[T]
}

// slot registers one path of one result, by its index in entry.paths.
type slot[T any] struct {
	entry     *Match[T]
	pathIndex int
}

// Match is the handle of a result registered with [Matcher.Add].
//
// It is exported for gstate's own packages.
type Match[T any] struct {
	value       T
	paths       []readPath
	slotIndexes []int // for each path, the index of its slot in its trie node
}

// readPath is a path that a query reads.
type readPath struct {
	path Path
	// deep reports that the query reads the item's descendants. Otherwise only the
	// item's existence and leaf value matter.
	deep bool
}

// Add registers r with the given value and returns its handle. It takes time
// proportional to the paths that the query names and the link targets that it
// followed.
func (m *Matcher[T]) Add(r *Result, value T) *Match[T] {
	entry := &Match[T]{value: value}
	m.put(entry, r)
	return entry
}

// Follow updates entry after its result has advanced from r to next by
// [Result.Next]. It does nothing unless one of the two results followed links.
func (m *Matcher[T]) Follow(entry *Match[T], r, next *Result) {
	if r != next && (r.Follows() || next.Follows()) {
		m.Remove(entry)
		m.put(entry, next)
	}
}

// put adds the paths that r reads to the trie.
func (m *Matcher[T]) put(entry *Match[T], r *Result) {
	entry.paths = r.readPaths()
	entry.slotIndexes = make([]int, len(entry.paths))
	for i, p := range entry.paths {
		node := m.root.getOrCreate(p.path)
		entry.slotIndexes[i] = len(node.slots)
		node.slots = append(node.slots, slot[T]{entry, i})
	}
}

// Remove unregisters entry, which must currently be registered in m.
func (m *Matcher[T]) Remove(entry *Match[T]) {
	for i, p := range entry.paths {
		m.root.remove(p.path, entry.slotIndexes[i])
	}
}

// Concerned calls yield, in no particular order, with the value of every result
// that w may have changed. A result that reads several paths may be yielded more
// than once. Results that are not yielded are unaffected by w.
func (m *Matcher[T]) Concerned(w Write, yield func(T)) {
	node := &m.root
	for i, key := range w.Path {
		node.yield(yield, i > w.existingDepth)
		if node = node.children[key]; node == nil {
			return
		}
	}
	if w.diff != nil {
		before, after := w.diff.items(w.Path)
		node.differing(before, after, yield)
	} else if w.form == formMerge && w.Value.Kind() == Object {
		node.yield(yield, len(w.Path) > w.existingDepth)
		node.merged(w.Value, yield)
	} else if w.form == formRemoval && w.removed == 1 {
		node.yield(yield, true) // the item had no children, so the paths below it were missing already
	} else {
		node.replaced(yield)
	}
}

// Containing calls yield with the value of every result that reads the item at p and its descendants, also
// through an ancestor.
func (m *Matcher[T]) Containing(p Path, yield func(T)) {
	node := &m.root
	node.yield(yield, false)
	for _, key := range p {
		node = node.children[key]
		if node == nil {
			return
		}
		node.yield(yield, false)
	}
}

// yield yields the results registered at n: all of them if the item itself changed, and otherwise
// only those that read its descendants.
func (n *matchNode[T]) yield(yield func(T), includeSelf bool) {
	for _, s := range n.slots {
		if includeSelf || s.entry.paths[s.pathIndex].deep {
			yield(s.entry.value)
		}
	}
}

// replaced yields every result registered at or below n.
func (n *matchNode[T]) replaced(yield func(T)) {
	n.yield(yield, true)
	for _, child := range n.children {
		child.replaced(yield)
	}
}

// merged yields the results below n that merging the object v at n may have changed. It iterates
// over the members of v or the children of n, whichever are fewer.
func (n *matchNode[T]) merged(v Value, yield func(T)) {
	if v.Len() > len(n.children) {
		for key, child := range n.children {
			if member, given := v.Get(key); given {
				child.mergedMember(member, yield)
			}
		}
		return
	}
	for key, member := range v.Members() {
		if child := n.children[key]; child != nil {
			child.mergedMember(member, yield)
		}
	}
}

// mergedMember handles the member v of a merged object, which may have created the item at n.
func (n *matchNode[T]) mergedMember(v Value, yield func(T)) {
	if v.Kind() != Object {
		n.replaced(yield)
		return
	}
	n.yield(yield, true)
	n.merged(v, yield)
}

// getOrCreate returns the node at p below n, creating missing nodes.
func (n *matchNode[T]) getOrCreate(p Path) *matchNode[T] {
	for _, key := range p {
		child := n.children[key]
		if child == nil {
			child = new(matchNode[T])
			if n.children == nil {
				n.children = make(map[string]*matchNode[T])
			}
			n.children[key] = child
		}
		n = child
	}
	return n
}

// remove deletes the given slot from the node at p below n by moving the node's last slot into its
// position. It reports whether n is now empty.
func (n *matchNode[T]) remove(p Path, position int) (empty bool) {
	if len(p) == 0 {
		last := len(n.slots) - 1
		moved := n.slots[last]
		n.slots[position] = moved
		moved.entry.slotIndexes[moved.pathIndex] = position
		n.slots[last] = slot[T]{}
		n.slots = n.slots[:last]
	} else if n.children[p[0]].remove(p[1:], position) {
		delete(n.children, p[0])
	}
	return len(n.slots) == 0 && len(n.children) == 0
}

// readPaths returns the paths on which r depends.
func (r *Result) readPaths() []readPath {
	var list readPathList
	list.add(r.query.shape, r.query.at)
	if r.full != nil {
		for _, p := range r.full.followed {
			list.paths = append(list.paths, readPath{p, true})
		}
	}
	return list.paths
}

// readPathList collects the paths that a query reads.
type readPathList struct {
	paths []readPath
	keys  int // total keys in the collected paths
}

// maxReadPathKeys bounds the memory of a readPathList. Beyond it, the fields of an item are
// replaced by one path for the whole item.
const maxReadPathKeys = 1 << 18

// add adds the paths that s reads of the item at p.
func (l *readPathList) add(s *shape, p Path) {
	if s == nil || s.form != formFields || len(s.fields) > (maxReadPathKeys-l.keys)/(len(p)+1) {
		l.paths = append(l.paths, readPath{p, true})
		l.addAnchors(s)
		return
	}
	l.paths = append(l.paths, readPath{p, false})
	l.keys += len(s.fields) * (len(p) + 1)
	for _, f := range s.fields {
		if f.key == anchorKey {
			l.add(f.shape, nil)
		} else {
			l.add(f.shape, p.Child(f.key))
		}
	}
}

// addAnchors adds the paths that s reads from the root, at any depth.
func (l *readPathList) addAnchors(s *shape) {
	if s == nil {
		return
	}
	for _, f := range s.fields {
		if f.key == anchorKey {
			l.add(f.shape, nil)
		} else {
			l.addAnchors(f.shape)
		}
	}
	l.addAnchors(s.each)
}
