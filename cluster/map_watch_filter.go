package cluster

import (
	"slices"
	"sync"

	"example.com/gstate/tree"
)

// entryFilter is the compiled condition of a WatchWhere. The results of its events can have other entries too, which their
// methods must hide. They do so when they are called, because a result of its own would cost each watch memory for each entry.
type entryFilter struct {
	entries tree.Group
	// mu guards the calls of passes, because the consumer may hand an event to another goroutine.
	mu     sync.Mutex
	passes func(tree.Item) (bool, error)
}

// selects reports whether an entry satisfies the condition.
func (f *entryFilter) selects(entry tree.Item) (bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.passes(entry)
}

// only returns r without the entries that f rejects, and without the children that r shares with other, unless that is nil.
// A nil filter returns r itself.
func (f *entryFilter) only(r, other *tree.Result) *tree.Result {
	if f == nil {
		return r
	}
	return f.entries.Only(r, other, f.shows)
}

// differing returns two results that differ as the event's do in the eyes of its consumer.
func (e Event) differing() (current, previous *tree.Result) {
	return e.filter.only(e.result, e.before), e.filter.only(e.before, e.result)
}

// restrict hides the entries in e that f rejects.
func (f *entryFilter) restrict(e *Event) {
	e.filter = f
	all := e.Expelled
	e.Expelled = nil
	if e.before != nil && len(all) > 0 {
		e.Expelled = f.ownExpelled(all, e.before.Item(), e.result.Item())
	}
	// A dependent goes in the same change as its owner, and a routed watch does not list the deletions of other entries.
	e.Reasons &^= reasonsOf(all).With(ReasonKeeper) &^ reasonsOf(e.Expelled)
}

func reasonsOf(expelled []Expelled) (reasons Reasons) {
	for _, gone := range expelled {
		reasons = reasons.With(gone.Reason)
	}
	return reasons
}

// ownExpelled returns the deletions at, above or inside an entry that differs in old and now, and that f selects in either.
// old and now are the items at the root of the entries. It does not modify expelled.
func (f *entryFilter) ownExpelled(expelled []Expelled, old, now tree.Item) []Expelled {
	own, depth := map[string]bool{}, 0 // own has the paths of those entries and of their ancestors
	for _, path := range f.changedPaths(f.entries, old, now) {
		depth = len(path)
		for n := range path {
			own[path[:n+1].String()] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(expelled), func(gone Expelled) bool {
		return !own[gone.Path[:min(len(gone.Path), depth)].String()]
	})
}

// changedPaths returns the paths of the entries that differ in old and now, and that f selects in either. A nil filter selects all.
func (f *entryFilter) changedPaths(entries tree.Group, old, now tree.Item) (paths []tree.Path) {
	for child := range entries.Diff(old, now) {
		was, is := child.Items()
		if f == nil || f.shows(was) || f.shows(is) {
			path, _ := entries.Path(child.Key)
			paths = append(paths, path)
		}
	}
	return paths
}

// shows reports whether entry exists and satisfies the condition. An error of the condition ends the watch elsewhere.
func (f *entryFilter) shows(entry tree.Item) bool {
	if !entry.Exists() {
		return false
	}
	selected, err := f.selects(entry)
	return selected && err == nil
}
