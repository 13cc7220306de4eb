package recipe

import (
	"slices"
	"strings"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// A queue whose dead letters are at another path points there with a child "dead-at-HASH", whose value is that path as
// text. The pointer lets an operator find the letters, and keeps the queue declared while it has no tasks. There is one
// for each path, because the configuration may change.
const pointerPrefix = owned.PointerPrefix

// maxPointers is the most pointers of a queue that are followed.
const maxPointers = 8

// maxPointedBytes is the size of the largest task whose move has space for a pointer in a write of 4 MiB.
const maxPointedBytes = 4<<20 - 16<<10

func (q *Queue) pointerTo(dead tree.Path) tree.Path {
	return q.path.Child(owned.PointerKey(dead))
}

// pointToLetters returns the operations that must follow the insertion of a dead letter.
func (q *Queue) pointToLetters() []cluster.Op {
	if q.dead.Equal(q.path.Child(queuelayout.Dead)) {
		return nil
	}
	pointer := q.pointerTo(q.dead)
	return []cluster.Op{cluster.Put(pointer, q.dead.String()), cluster.KeepWhile(pointer, q.dead)}
}

// dropPointers returns the operations that remove the pointers to those of paths that have no letter of the queue in t.
func (q *Queue) dropPointers(t *tree.Tree, paths []tree.Path) (ops []cluster.Op) {
	if !slices.ContainsFunc(paths, func(path tree.Path) bool { return !path.Equal(q.path) }) {
		return nil // the usual case, after each task
	}
	stores, _ := q.letterStores(t, nil)
	for _, s := range stores[1:] {
		if slices.ContainsFunc(paths, s.path.Equal) && !s.hasLetters(t) {
			ops = append(ops, cluster.Remove(q.path.Child(s.name)).If(unchanged(t, s.path)))
		}
	}
	return ops
}

// letterStore is a path that has dead letters of a queue.
type letterStore struct {
	// name is the key of the pointer, or "" for the default path. queue is the queue's path as text.
	name, queue string
	path        tree.Path
	// unnamed reports that the letters which name no queue belong to this one. It is false for the target of a pointer.
	// Otherwise, whoever can write a pointer could make an operator purge unrelated data.
	unnamed bool
	// inside reports that path is the default one, where even a malformed item is a letter.
	inside bool
}

// ownLetters returns the store of the queue's configuration. A letter that names no queue belongs to the queue in whose
// default path it is, and otherwise to all queues that use its path.
func (q *Queue) ownLetters() letterStore {
	last := len(q.dead) - 1
	unnamed := q.dead.HasPrefix(q.path) || q.dead[last] != queuelayout.Dead || !hasQueueAt(q.node, q.dead[:last])
	return letterStore{queue: q.path.String(), path: q.dead, unnamed: unnamed, inside: q.dead.Equal(q.path.Child(queuelayout.Dead))}
}

// letterStores returns the default path and the targets of the pointers, in the order of their names. It omits those that
// access rejects, and then also returns an error.
func (q *Queue) letterStores(t *tree.Tree, access Access) (stores []letterStore, denied error) {
	stores = []letterStore{{queue: q.path.String(), path: q.path.Child(queuelayout.Dead), unnamed: true, inside: true}}
	item, _ := t.Get(q.path)
	examined := 0
	for key, pointer := range item.ChildrenFrom(item.Position(pointerPrefix)) {
		if examined++; examined > maxPointers || !strings.HasPrefix(key, pointerPrefix) {
			break
		}
		path, err := tree.ParsePath(pointer.Value().Str())
		if err != nil || len(path) == 0 || slices.ContainsFunc(stores, func(s letterStore) bool { return s.path.Equal(path) }) {
			continue
		}
		if access != nil {
			if err := access(path); err != nil {
				denied = err
				continue
			}
		}
		stores = append(stores, letterStore{name: key, queue: stores[0].queue, path: path})
	}
	return stores, denied
}

// owns reports whether a child of the store belongs to the queue.
func (s letterStore) owns(letter tree.Item) bool {
	name := queueNamedBy(letter)
	return (name == s.queue || name == "" && s.unnamed) && s.isLetter(letter)
}

// isLetter tells a letter of any queue from data, and from a path that another queue uses for its letters.
func (s letterStore) isLetter(child tree.Item) bool {
	if queuelayout.At(child, queuelayout.FieldDeliveries).Kind() == tree.Int {
		return s.inside || queuelayout.At(child, queuelayout.FieldValue).Exists() || hasGeneratedKey(child) || queueNamedBy(child) != ""
	}
	return s.inside && !holdsLetters(child)
}

// holdsLetters reports whether a letter that names its queue is among the first descendants of item.
func holdsLetters(item tree.Item) bool {
	return anyOfFirst(item, func(child tree.Item) bool { return owned.QueueOf(child) != nil || holdsLetters(child) })
}

func (s letterStore) hasLetters(t *tree.Tree) bool {
	letters, _ := t.Get(s.path)
	for _, letter := range letters.Children() {
		if s.owns(letter) {
			return true
		}
	}
	return false
}

func queueNamedBy(letter tree.Item) string {
	name, _ := letter.Child(fieldQueue)
	return name.Value().Str()
}

// countedStore has the fields of a letterStore that decide which children are letters.
type countedStore struct {
	path   string
	inside bool
}

// countLetters returns the number of letters that s owns.
func (in *Inspector) countLetters(s letterStore) int {
	letters, _ := in.tree.Get(s.path)
	if letters.Len() == 0 {
		return 0
	}
	key := countedStore{s.path.String(), s.inside}
	counts, known := in.letters[key]
	if !known {
		counts = map[string]int{}
		unnamed := 0
		for _, letter := range letters.Children() {
			if !s.isLetter(letter) {
				continue
			}
			if name := queueNamedBy(letter); name != "" {
				counts[name]++
			} else {
				unnamed++
			}
		}
		counts[""], in.letters[key] = unnamed, counts
		in.visited += letters.Len()
	}
	if s.unnamed {
		return counts[s.queue] + counts[""]
	}
	return counts[s.queue]
}
