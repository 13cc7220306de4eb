package tree

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestFindAnyCaseAgreesWithEqualFold(t *testing.T) {
	r, path := rand.New(rand.NewPCG(1, 2)), Path{"record"}
	randomKey := func() string {
		const letters = "aAbBzZ09$[{"
		key := make([]byte, r.IntN(4))
		for i := range key {
			key[i] = letters[r.IntN(len(letters))]
		}
		return string(key) + strings.Repeat("x", []int{0, 0, 0, 0, 0, 0, 0, 0, 20, 130}[r.IntN(10)])
	}
	for range 200 {
		members := map[string]Value{}
		for range 1 + r.IntN(50) {
			members[randomKey()] = StringValue(strings.Repeat("v", r.IntN(2)*r.IntN(100)))
		}
		edit := New().Edit()
		must(t, edit.Set(path, ObjectValue(members)))
		for len(members) > 0 { // a block that shrinks keeps its directory
			keys := slices.Sorted(maps.Keys(members))
			record := edit.Tree().root.descend(path)
			for _, key := range []string{randomKey(), keys[r.IntN(len(keys))], strings.ToUpper(keys[r.IntN(len(keys))])} {
				if !record.isPacked() {
					break
				}
				b := record.contents.block()
				at, other := b.findAnyCase(key)
				want := slices.ContainsFunc(keys, func(stored string) bool { return stored != key && strings.EqualFold(stored, key) })
				if other != want || !other && at != b.find(key) {
					t.Fatalf("%q in %q: got %d, %v; want %d, %v", key, keys, at, other, b.find(key), want)
				}
			}
			gone := keys[r.IntN(len(keys))]
			delete(members, gone)
			edit = edit.Tree().Edit()
			must(t, edit.Remove(path.Child(gone)))
		}
	}
}
