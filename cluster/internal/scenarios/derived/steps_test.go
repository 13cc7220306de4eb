package derived

import (
	"bytes"
	"fmt"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// keys need escapes in a path, a JSON Pointer, JSON or a URL, or sort as numbers.
var keys = []string{"a", "b", "0", "1", "10", "x.y", "", `q"\`, "~0/ %", "*", "é\n"}

// steps verify the observers after each write, unless they say otherwise.
var steps = []func(*world){
	(*world).fill,
	(*world).putChild,
	(*world).deleteEachChild,
	(*world).backUp,
	(*world).restore,
	(*world).revert,
	(*world).partition,
	(*world).expire,
	(*world).link,
	(*world).linkRoot,
	func(w *world) { w.write(remove(w.someKey())) },
	func(w *world) { w.write(remove(w.someKey()), put(w.newRecord(), pick(w, keys))) },
	func(w *world) { w.write(put(w.random.IntN(60), w.someKey(), "age")) },
	func(w *world) { w.write(put(w.random.IntN(3), w.someKey(), "apps", pick(w, keys))) },
	func(w *world) { w.write(remove(w.someKey(), pick(w, []string{"age", "apps", "v"}))) },
	func(w *world) { w.write(put(pick(w, []any{nil, 7, "text", []any{1}, map[string]any{}}), w.someKey())) },
	func(w *world) { w.write(pick(w, rootKinds)(w)) },
	func(w *world) { w.write(pick(w, rootKinds)(w)) },
	func(w *world) {
		w.apply("make the parent a leaf", cluster.Put(root[:1], 1))
		w.verify()
	},
}

// rootKinds return the edits that give the root each kind.
var rootKinds = []func(*world) edit{
	func(*world) edit { return remove() },
	func(w *world) edit { return put(w.random.IntN(100)) },
	func(*world) edit { return put(nil) },
	func(w *world) edit { return put([]any{w.newRecord(), w.newRecord()}) },
	func(*world) edit { return put([]any{}) },
	func(w *world) edit { return put(w.newRecords()) },
	func(*world) edit { return put(map[string]any{}) },
}

func pick[T any](w *world, from []T) T { return from[w.random.IntN(len(from))] }

// record is the Go type of the root's children. Its field v makes it a CouchDB document.
type record struct {
	Age  int            `json:"age"`
	Team string         `json:"team"`
	Apps map[string]int `json:"apps,omitempty"`
	V    int            `json:"v"`
	// Members is a set. Only the tests of routed watches store it.
	Members map[string]bool `json:"members,omitempty"`
}

func (w *world) newRecord() record {
	r := record{Age: 10 * w.random.IntN(6), Team: pick(w, []string{"red", "blue"}), Apps: map[string]int{}, V: w.random.IntN(100)}
	for range w.random.IntN(3) {
		r.Apps[pick(w, keys)] = w.random.IntN(3)
	}
	return r
}

func (w *world) newRecords() map[string]record {
	records := map[string]record{"a": w.newRecord()}
	for range 5 {
		records[pick(w, keys)] = w.newRecord()
	}
	return records
}

// keys returns the keys of the root's children.
func (w *world) keys() (list []string) {
	item, _ := w.writer.Tree().Get(root)
	for key := range item.Children() {
		list = append(list, key)
	}
	return list
}

// someKey returns the key of a child, which exists unless it is "a", the child that single observers follow.
func (w *world) someKey() string { return pick(w, append(w.keys(), "a")) }

// edit is a put or a deletion at a path that is relative to the root.
type edit struct {
	path    tree.Path
	value   any
	deletes bool
}

func put(value any, path ...string) edit { return edit{path: path, value: value} }

func remove(path ...string) edit { return edit{path: path, deletes: true} }

func (e edit) at(base tree.Path) []cluster.Op {
	path := base.Child(e.path...)
	if e.deletes {
		return []cluster.Op{cluster.Delete(path)}
	}
	// The set changes nothing unless an ancestor is a leaf, which the put would not replace.
	return []cluster.Op{cluster.Set(path[:len(path)-1], map[string]any{}), cluster.Put(path, e.value)}
}

// write makes the edits in one revision, and verifies the observers.
func (w *world) write(edits ...edit) {
	w.t.Helper()
	w.writeUnverified(edits...)
	w.verify()
}

func (w *world) writeUnverified(edits ...edit) {
	w.t.Helper()
	var ops []cluster.Op
	for _, e := range edits {
		ops = append(append(ops, e.at(root)...), e.at(database)...)
	}
	w.apply("write", ops...)
}

func (w *world) apply(what string, ops ...cluster.Op) {
	w.t.Helper()
	_, err := w.writer.Apply(w.t.Context(), ops...)
	w.must(err)
	w.record(what)
}

// record adds the writer's tree to the past and to the log.
func (w *world) record(what string) {
	now := w.writer.Tree()
	w.past = append(w.past, now)
	w.log = append(w.log, fmt.Sprintf("%s: at revision %d the root is %s", what, now.Revision(), describe(tree.Subtree(root).Eval(now))))
}

func (w *world) putChild() { w.write(put(w.newRecord(), pick(w, keys))) }

func (w *world) fill() { w.write(put(w.newRecords())) }

func (w *world) deleteEachChild() {
	for _, key := range w.keys() {
		w.write(remove(key))
	}
}

func (w *world) backUp() {
	backup, err := w.writer.Backup(w.t.Context(), new(bytes.Buffer))
	w.must(err)
	w.backups = append(w.backups, backup)
}

// restore restores a recent backup, and then any one. The first backup is that of the empty cluster.
func (w *world) restore() {
	w.backUp()
	w.fill()
	for _, backup := range []cluster.Backup{w.backups[len(w.backups)-1], pick(w, w.backups)} {
		_, err := w.writer.Restore(w.t.Context(), backup, nil)
		w.must(err)
		w.restored = len(w.past)
		w.record(fmt.Sprint("restore revision ", backup.Tree.Revision()))
		w.verify()
	}
}

// revert takes the root back to a revision since the last restore.
func (w *world) revert() {
	if !w.hasHistory {
		return
	}
	w.fill()
	revision := pick(w, w.past[w.restored:len(w.past)-1]).Revision()
	for _, path := range []tree.Path{database, root} {
		plan, err := w.writer.PlanRevert(w.t.Context(), path, revision)
		w.must(err)
		plan.SkipTemporary() // an earlier step may have let an item expire
		_, err = plan.Apply(w.t.Context())
		w.must(err)
	}
	w.record(fmt.Sprint("revert to revision ", revision))
	w.verify()
}

// partition makes the observers' nodes miss several writes, and verifies only the last one.
func (w *world) partition() {
	w.log = append(w.log, "partition")
	w.cluster.Partition(w.hosts...)
	for range 3 {
		w.writeUnverified(pick(w, rootKinds)(w))
		w.writeUnverified(put(w.newRecord(), pick(w, keys)))
	}
	w.cluster.Advance(time.Second / 2)
	w.cluster.Heal()
	w.log = append(w.log, "heal")
	w.verify()
}

// expire lets the root or a child expire.
func (w *world) expire() {
	w.fill()
	path := pick(w, []tree.Path{root, root.Child(w.someKey())})
	w.apply("start a lease", cluster.Expire(path, time.Second))
	w.cluster.Advance(2 * time.Second)
	w.record(fmt.Sprint("expire ", path))
	w.verify()
}

// link makes a child and a field links, and then creates, changes and deletes the target.
func (w *world) link() {
	key := w.someKey()
	w.write(put(tree.LinkValue(target), key))
	w.write(put(map[string]any{"age": tree.LinkValue(target.Child("age"))}, "linked field"))
	for _, op := range []cluster.Op{cluster.Put(target, w.newRecord()), cluster.Put(target.Child("age"), 33), cluster.Delete(target)} {
		w.apply("change the target", op)
		w.verify()
	}
	w.write(remove(key), remove("linked field"))
}

// linkRoot makes the root a link to a map, and changes that map.
func (w *world) linkRoot() {
	w.write(put(tree.LinkValue(target)))
	for _, op := range []cluster.Op{cluster.Put(target, w.newRecords()), cluster.Delete(target.Child("a")), cluster.Delete(target)} {
		w.apply("change the target", op)
		w.verify()
	}
}
