package disasters

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/jepsen-like/internal/load/client"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// The guarantees of reverts and of reads of the past.
const (
	realPast     = "a cluster serves only its own past"
	revertsExact = "a revert restores the data of its target, and neither removes nor restores a lock"
)

// A document is a child of documentsPath with any value. Its child lockKey is data at some times,
// and a lock at others.
var documentsPath = tree.Path{"documents"}

const lockKey = "lock"

func documentPath(c *world.Client) tree.Path {
	return documentsPath.Child(fmt.Sprint("d", c.Random.IntN(3)))
}

// entryKey matches the key of a lock's entry, and no key of data.
var entryKey = regexp.MustCompile(`[A-Z2-7]{26}`)

func isEntry(key string) bool { return entryKey.MatchString(key) }

// anyValue returns the JSON of a value with up to depth levels of objects and arrays.
func anyValue(c *world.Client, depth int) string {
	leaves := []string{"null", "null", "{}", "[]", "false", `""`, fmt.Sprint(c.Random.IntN(100)), "0.5", `"text"`}
	switch draw := c.Random.IntN(8); {
	case depth == 0 || draw < 3:
		return leaves[c.Random.IntN(len(leaves))]
	case draw == 3:
		return fmt.Sprintf("[%s,%s]", anyValue(c, depth-1), anyValue(c, depth-1))
	case draw < 6 || depth < 2:
		return fmt.Sprintf(`{"state":%s}`, anyValue(c, depth-1))
	}
	return fmt.Sprintf(`{"state":%s,%q:%s}`, anyValue(c, depth-1), lockKey, anyValue(c, c.Random.IntN(4)/3))
}

func statePath(path tree.Path) string { return "/v1/state/" + strings.Join(path, "/") }

// writeDocument overwrites a document, or only its state while it has a lock.
func (d *disasters) writeDocument(c *world.Client, id string) {
	path := documentPath(c)
	read := d.send(c, id, message(http.MethodGet, statePath(path), "", "read", "linearizable"))
	if read.open() {
		return
	}
	m := message(http.MethodPut, statePath(path), anyValue(c, 2), "merge", "false")
	switch {
	case entryKey.Match(read.Value):
		m.Path, m.Body = statePath(path.Child("state")), []byte(anyValue(c, 1))
	case read.ok():
		m.Header.Set("If-Match", fmt.Sprint(read.Modified))
	default:
		m.Header.Set("If-None-Match", "*")
	}
	if r := d.begin(c, id, d.withKey(func(int) client.Message { return m })); r.ok() {
		d.update(func() { d.mu.targets = append(d.mu.targets, r.Revision) })
	}
}

// drawPast returns a path and a revision to revert to or to read. The revision is a recent one, one
// at which a document changed, or one next to a recovery or restore. It is 0 before the first write.
func (d *disasters) drawPast(c *world.Client) (tree.Path, uint64) {
	document := documentPath(c)
	path := []tree.Path{documentsPath, document, document, document, document.Child(lockKey), document.Child("state")}[c.Random.IntN(6)]
	d.mu.Lock()
	defer d.mu.Unlock()
	recent := func(revisions []uint64, n int) uint64 {
		return revisions[len(revisions)-1-c.Random.IntN(min(n, len(revisions)))]
	}
	switch draw := c.Random.IntN(8); {
	case draw < 2 && len(d.mu.jumps) > 0:
		return path, recent(d.mu.jumps, 2) - []uint64{1, 1, 0}[c.Random.IntN(3)]
	case draw < 7 && len(d.mu.targets) > 0:
		return path, recent(d.mu.targets, 12)
	}
	return path, d.mu.newest - c.Random.Uint64N(min(d.mu.newest, 30)+1)
}

// revertRequest is what a revert asks for.
type revertRequest struct {
	path   tree.Path
	target uint64
	// since is a revision from before the request, or 0 if the path never has locks.
	since uint64
}

func (d *disasters) revert(c *world.Client, id string) {
	path, target := d.drawPast(c)
	if target == 0 {
		return
	}
	w := d.withKey(func(int) client.Message {
		return message(http.MethodPost, "/v1/history/revert", "", "path", path.String(), "rev", fmt.Sprint(target), "temporary", "skip")
	})
	d.mu.Lock()
	w.revert = &revertRequest{path, target, d.mu.newest}
	d.mu.Unlock()
	d.begin(c, id, w)
}

// pastRead is a read of an exact revision that the cluster of an era has served.
type pastRead struct {
	era      *era
	on       string
	path     tree.Path
	revision uint64
	response
}

func (d *disasters) readPast(c *world.Client, id string) {
	path, revision := d.drawPast(c)
	asked := d.era()
	r := d.send(c, id, message(http.MethodGet, statePath(path), "", "rev", fmt.Sprint(revision)))
	if revision > 0 && asked == d.era() && (r.ok() || r.Code == api.CodeNotFound) {
		d.update(func() { d.mu.pastReads = append(d.mu.pastReads, pastRead{asked, id, path, revision, r}) })
	}
}

// check describes what is wrong with the read, or returns "".
func (r pastRead) check() string {
	past := r.era.past.at(r.revision)
	if past == nil {
		return world.Violation(realPast, "%s served %v at revision %d, which precedes %s; want a rejection", r.on, r.path, r.revision, r.era.origin)
	}
	want, exists := past.Get(r.path)
	if got, _ := tree.ParseJSON(r.Value); exists != r.ok() || exists && got.String() != want.Value().String() {
		return world.Violation(realPast, "%s served %v at revision %d as %d %s; want%s", r.on, r.path, r.revision, r.status, r.Value, world.DescribeItem(want))
	}
	return ""
}

// checkRevert describes what is wrong with an acknowledged revert, or returns "".
func (d *disasters) checkRevert(w *keyedWrite) string {
	path, revision := w.revert.path, w.first.Revision
	e := d.eraOf(revision)
	if e == nil {
		return "" // a recovery may keep the key of a revert that was never committed
	}
	target, after := e.past.at(w.revert.target), e.past.at(revision)
	if target == nil {
		return world.Violation(realPast, "%v was applied at revision %d, but its target precedes %s; want a rejection", w, revision, e.origin)
	}
	got, want := contentOf(after, path), contentOf(target, path)
	before := got
	if len(w.first.Changes)+w.first.Omitted > 0 {
		if before = contentOf(e.past.at(revision-1), path); !maps.Equal(before.entries, got.entries) {
			return world.Violation(revertsExact, "%v changed the lock entries and their tokens from %v to %v at revision %d", w, before.entries, got.entries, revision)
		}
	}
	want.locks = append(want.locks, e.past.emptiedLocks(target, revision)...)
	// An unlock does not make a revert conflict, so a lock that was held when the revert was planned keeps its ancestors too.
	for _, then := range e.past {
		if w.revert.since > 0 && then.Revision() >= w.revert.since && then.Revision() < revision {
			got.locks = append(got.locks, contentOf(then, path).locks...)
		}
	}
	for at := range e.past.unguardedOnLockPaths(w.revert, revision) {
		if got.data[at] == before.data[at] { // any difference is the work of a concurrent write
			delete(got.data, at)
			delete(want.data, at)
		}
	}
	e.past.dropAddedBesideLocks(got, w.revert, revision)
	if problem := got.differences(want); problem != "" {
		return world.Violation(revertsExact, "after %v, at revision %d, %s", w, revision, problem)
	}
	return ""
}

// unguardedOnLockPaths returns the paths of past locks and their ancestors that needed no change at some time during a
// revert, because they were missing or containers without data, as in its target. A lock changes such items,
// so the revert has no condition on them. A lock also turns an array into an object, so the revert has
// conditions on the children of a container that is not empty, but none on its kind.
func (t timeline) unguardedOnLockPaths(r *revertRequest, revision uint64) map[string]bool {
	if r.since == 0 {
		return nil
	}
	target, unguarded := t.at(r.target), map[string]bool{}
	var locks []tree.Path
	for _, then := range t {
		if then.Revision() < r.target || then.Revision() >= revision {
			continue
		}
		if locks = append(locks, contentOf(then, r.path).locks...); then.Revision() < r.since {
			continue
		}
		for _, lock := range locks {
			for n := len(lock); n >= len(r.path) && len(lock) > len(r.path); n-- {
				wanted, _ := target.Get(lock[:n])
				item, exists := then.Get(lock[:n])
				last, _ := t.at(revision).Get(lock[:n])
				empty := !hasData(item) && !hasData(wanted)
				sameContainer := item.Len() > 0 && !last.IsLeaf() && last.Created() == item.Created()
				if exists == wanted.Exists() && (!exists || item.Kind() == wanted.Kind() && (empty || sameContainer)) {
					unguarded[lock[:n].String()] = true
				}
			}
		}
	}
	return unguarded
}

// hasData reports whether item is or contains a leaf or an array with elements, outside the entries of locks.
func hasData(item tree.Item) bool {
	for key, child := range item.Children() {
		if !isEntry(key) && hasData(child) {
			return true
		}
	}
	return item.IsLeaf() || item.Kind() == tree.Array && item.Len() > 0
}

// dropAddedBesideLocks deletes from got the items that other writes added during a revert, where a lock was at or below
// their parent. A revert tolerates the work of a lock, and its conditions cannot tell those items from that work.
func (t timeline) dropAddedBesideLocks(got content, r *revertRequest, revision uint64) {
	if r.since == 0 {
		return
	}
	var visit func(tree.Path, tree.Item)
	visit = func(parent tree.Path, item tree.Item) {
		if !slices.ContainsFunc(t, func(then *tree.Tree) bool {
			return then.Revision() >= r.target && then.Revision() <= revision && len(contentOf(then, parent).entries) > 0
		}) {
			return
		}
		for key, child := range item.Children() {
			path := parent.Child(key)
			if len(contentOf(t.at(r.target), path).data) > 0 || child.Created() <= r.since {
				visit(path, child)
				continue
			}
			for added := range contentOf(t.at(revision), path).data {
				delete(got.data, added)
			}
		}
	}
	item, _ := t.at(revision).Get(r.path)
	visit(r.path, item)
}

// emptiedLocks returns the objects that are empty in target, and that the write of a revision has deleted
// because they have served as locks. Such an object keeps its DeleteWhenEmpty mark while it holds data.
func (t timeline) emptiedLocks(target *tree.Tree, revision uint64) (locks []tree.Path) {
	documents, _ := target.Get(documentsPath)
	for key := range documents.Children() {
		lock := documentsPath.Child(key).Child(lockKey)
		wanted, _ := target.Get(lock)
		_, remains := t.at(revision).Get(lock)
		if remains || wanted.Kind() != tree.Object || wanted.Len() > 0 || t.at(revision-1) == nil {
			continue
		}
		deleted, existed := t.at(revision - 1).Get(lock)
		if existed && slices.ContainsFunc(t, func(earlier *tree.Tree) bool {
			item, exists := earlier.Get(lock)
			return exists && item.Created() == deleted.Created() && len(contentOf(earlier, lock).entries) > 0
		}) {
			locks = append(locks, lock)
		}
	}
	return locks
}

// content is a subtree, split into its data and the entries of its locks.
type content struct {
	// data has each leaf's value and each container's kind, and entries each entry's token, by path.
	data    map[string]string
	entries map[string]uint64
	// locks has the parent of each entry.
	locks []tree.Path
}

func contentOf(t *tree.Tree, path tree.Path) content {
	c := content{data: map[string]string{}, entries: map[string]uint64{}}
	if item, exists := t.Get(path); exists {
		c.add(path, item)
	}
	return c
}

func (c *content) add(path tree.Path, item tree.Item) {
	switch {
	case len(path) > 0 && isEntry(path[len(path)-1]):
		c.entries[path.String()], c.locks = item.Created(), append(c.locks, path[:len(path)-1])
	case item.IsLeaf():
		c.data[path.String()] = item.Value().String()
	default:
		c.data[path.String()] = "an " + item.Kind().String()
		for key, child := range item.Children() {
			c.add(path.Child(key), child)
		}
	}
}

// differences describes the first difference between the data of c and want, or returns "". An entry
// needs its ancestors to be objects, so those may differ where either content has an entry.
func (c content) differences(want content) string {
	excused := map[string]bool{}
	for _, lock := range slices.Concat(c.locks, want.locks) {
		for n := range lock {
			excused[lock[:n+1].String()] = true
		}
	}
	all := maps.Clone(c.data)
	maps.Copy(all, want.data)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		if c.data[path] != want.data[path] && !excused[path] {
			return fmt.Sprintf("%s is %q; want %q", path, c.data[path], want.data[path])
		}
	}
	return ""
}
