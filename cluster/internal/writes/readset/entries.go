package readset

import (
	"slices"

	"example.com/gstate/tree"
)

// Entries follows which children of one item a transaction has written. Each write is examined once, however
// many searches follow it. The zero value has seen no write.
type Entries struct {
	seen int
	// children is the result of writtenChildren for the writes that have been seen, and past counts its true values.
	children map[string]bool
	past     int
	keeps    bool
	untaken  []string
}

// Follow examines the writes that have been appended since the last call. It reports false if the children of at whose
// earlier state can show are too many for one condition each, or if they depend on the content of the children.
func (e *Entries) Follow(at tree.Path, writes []Write) bool {
	added := writes[e.seen:]
	e.seen, e.keeps = len(writes), e.keeps || keepsChildren(added, at)
	if e.children == nil {
		e.children = map[string]bool{}
	}
	for key, hasPast := range writtenChildren(added, at) {
		_, known := e.children[key]
		if known {
			continue
		}
		e.children[key] = hasPast
		if hasPast {
			e.past++
			e.untaken = append(e.untaken, key)
		}
	}
	return !e.keeps && e.past <= maxSubtrees
}

// Has reports whether the earlier state of a written child can show after the writes.
func (e *Entries) Has(key string) bool { return e.children[key] }

// Take returns the sorted keys for which Has is true, except those that it has returned before.
func (e *Entries) Take() []string {
	keys := e.untaken
	e.untaken = nil
	slices.Sort(keys)
	return keys
}
