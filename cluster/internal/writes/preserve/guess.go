package preserve

import (
	"slices"
	"strings"

	"example.com/gstate/tree"
)

// noteGuess sets t.Guessed if the unknown fields of an array's element depend on a guess. That is so if equal
// content has not paired the element, or if the type cannot tell it from another one.
//
// stored returns the stored form of known[j]. guessed is a result of origins, and sourcesGuessed one of sourcesOf.
func (t Type) noteGuess(known []tree.Value, stored func(j int) tree.Value, guessed []int, sourcesGuessed bool) {
	if t.Guessed == nil || *t.Guessed {
		return
	}
	var extended []int
	for j := range known {
		if hasUnknownFields(stored(j), known[j]) {
			extended = append(extended, j)
		}
	}
	if len(extended) == 0 {
		return
	}
	alike := make(map[uint64]int, len(known))
	for _, element := range known {
		alike[setHash(element)]++
	}
	*t.Guessed = sourcesGuessed || slices.ContainsFunc(extended, func(j int) bool {
		_, unpaired := slices.BinarySearch(guessed, j)
		return unpaired || alike[setHash(known[j])] > 1
	})
}

// hasUnknownFields reports whether stored has a field that known lacks, at any depth.
// A zero field does not count, because the type may know and omit it.
func hasUnknownFields(stored, known tree.Value) bool {
	if stored.Len() == 0 || stored.Equal(known) {
		return false
	}
	if known.Kind() == tree.Array {
		was, old := children(stored), children(known)
		for j := range min(len(was), len(old)) {
			if hasUnknownFields(was[j], old[j]) {
				return true
			}
		}
		return false
	}
	for key, member := range stored.Members() {
		old, knows := fieldOf(known, key)
		if knows && hasUnknownFields(member, old) || !knows && !isZero(member) {
			return true
		}
	}
	return false
}

// fieldOf returns the member of object that has the key. Field names match regardless of case.
func fieldOf(object tree.Value, key string) (tree.Value, bool) {
	if member, exists := object.Get(key); exists {
		return member, true
	}
	for other, member := range object.Members() {
		if strings.EqualFold(other, key) {
			return member, true
		}
	}
	return tree.Value{}, false
}
