package tree

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// listModel is a list as a plain slice.
type listModel []*listEntry

func compareByKey(a, b *listEntry) int { return CompareKeys(a.record.key, b.record.key) }

// edited makes random changes on a list and on the model: mostly additions or mostly
// removals, so that chunks split and join.
func (m listModel) edited(t *testing.T, random *rand.Rand, l entryList, growing bool) (listModel, entryList) {
	m, edit := slices.Clone(m), l.edit(compareByKey)
	for range 1 + random.IntN(300) {
		key := fmt.Sprint("k", random.IntN(3000))
		if !growing && len(m) > 0 {
			key = m[random.IntN(len(m))].record.key
		}
		one := &listEntry{record: &record{key: key}}
		position, found := slices.BinarySearchFunc(m, one, compareByKey)
		var displaced, want *listEntry
		if found {
			want = m[position]
		}
		switch {
		case found && (!growing || random.IntN(4) == 0):
			displaced = edit.remove(one)
			m = slices.Delete(m, position, position+1)
		case found:
			displaced = edit.put(one)
			m[position] = one
		default:
			displaced = edit.put(one)
			m = slices.Insert(m, position, one)
		}
		if displaced != want {
			t.Fatalf("the edit of %s displaced %p, want %p", key, displaced, want)
		}
	}
	return m, edit.list()
}

// checked returns the entries in and below c, after checking the invariants of each chunk.
func (c *chunk) checked(t *testing.T) []*listEntry {
	if c == nil {
		return nil
	}
	all := slices.Clone(c.entries)
	for i, inner := range c.chunks {
		if inner.height() != c.height()-1 || i > 0 && c.chunks[i-1].width()+inner.width() <= joinChunk/4 {
			t.Fatalf("chunk %d has height %d and width %d", i, inner.height(), inner.width())
		}
		all = append(all, inner.checked(t)...)
	}
	if c.width() == 0 || c.width() > maxChunk || c.size != len(all) {
		t.Fatalf("a chunk of width %d and size %d holds %d choices", c.width(), c.size, len(all))
	}
	return all
}

// check compares a list with the model.
func (m listModel) check(t *testing.T, random *rand.Rand, l entryList) {
	t.Helper()
	if got := l.root.checked(t); !slices.Equal(got, m) || l.length() != len(m) {
		t.Fatalf("%d choices, of which the length is said to be %d, are not the %d of the model", len(got), l.length(), len(m))
	}
	for range 10 {
		if len(m) == 0 {
			return
		}
		position, step := random.IntN(len(m)), random.IntN(200)
		if l.at(position) != m[position] {
			t.Fatalf("another choice at %d", position)
		}
		cursor := l.cursor(position)
		if cursor.skip(step); position+step < len(m) && cursor.entry() != m[position+step] || position+step >= len(m) && cursor.entry() != nil {
			t.Fatalf("another choice %d after %d", step, position)
		}
		if got := l.search(func(one *listEntry) bool { return compareByKey(one, m[position]) >= 0 }); got != position {
			t.Fatalf("found at %d, not %d", got, position)
		}
	}
	l.checkWindows(t, random, m)
	end := l.cursor(len(m))
	if none := l.search(func(*listEntry) bool { return false }); none != len(m) || end.entry() != nil {
		t.Fatal("something is beyond the end")
	}
}

// checkWindows checks that merging two windows of a list yields, in order, exactly the entries that
// are in only one of them.
func (l entryList) checkWindows(t *testing.T, random *rand.Rand, m listModel) {
	t.Helper()
	window := func() (from, to int) {
		from = random.IntN(len(m))
		return from, from + random.IntN(len(m)-from+1)
	}
	from, to := window()
	otherFrom, otherTo := window()
	var want, got listModel
	for i, one := range m {
		if (from <= i && i < to) != (otherFrom <= i && i < otherTo) {
			want = append(want, one)
		}
	}
	w := windowPair{listWindow{l.cursor(from), to - from}, listWindow{l.cursor(otherFrom), otherTo - otherFrom}}
	for x, y := w.next(nil); x != nil || y != nil; x, y = w.next(nil) {
		if x == nil {
			x = y
		} else if y != nil {
			t.Fatal("a choice is in both windows, and is not passed over")
		}
		got = append(got, x)
	}
	if !slices.Equal(got, want) {
		t.Fatalf("%d choices are in one window alone, want %d", len(got), len(want))
	}
}

// Edited lists match the model, and earlier versions stay unchanged.
func TestEntryListMatchesModel(t *testing.T) {
	for seed := range uint64(6) {
		random := rand.New(rand.NewPCG(seed, 7))
		var m listModel
		l := newEntryList(nil)
		if seed%2 == 0 {
			for i := range 1000 + 500*seed {
				m = append(m, &listEntry{record: &record{key: fmt.Sprintf("k%04d", i)}})
			}
			l = newEntryList(m)
		}
		for round := range 40 {
			wasModel, was := m, l
			m, l = m.edited(t, random, l, round%20 < 12)
			m.check(t, random, l)
			wasModel.check(t, random, was)
		}
	}
}

func TestEntryListGrowsAndShrinksThroughThreeLevels(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 8))
	var m listModel
	for i := range 4000 {
		m = append(m, &listEntry{record: &record{key: indexKey(i)}})
	}
	edit := entryList{}.edit(compareByKey)
	for _, i := range random.Perm(len(m)) {
		edit.put(m[i])
	}
	full := edit.list()
	edit = full.edit(compareByKey)
	for n, i := range random.Perm(len(m)) {
		if edit.remove(m[i]); n%500 == 0 {
			edit.root.checked(t)
		}
	}
	if m.check(t, random, full); full.root.height() != 2 || edit.list().root != nil {
		t.Errorf("height %d, and %d choices are left", full.root.height(), edit.length())
	}
}

// A result keeps an earlier value to patch, but only for a limited number of changes.
func TestPatchBasisIsRetainedForLimitedChanges(t *testing.T) {
	edit := New().Edit()
	must(t, edit.Set(Path{"a", "b"}, IntValue(-1)))
	tr := edit.Tree()
	r := Subtree(Path{"a"}).Result(tr)
	r.Value()
	for i := range 2 * basisAge {
		must(t, edit.Set(Path{"a", "b"}, IntValue(int64(i))))
		next := edit.Tree()
		r, tr = r.Next(tr, next), next
		if kept := r.root.basis.Load() != nil; kept != (i <= basisAge) {
			t.Fatalf("after %d changes an earlier value is kept: %v", i+1, kept)
		}
	}
	if v, _ := r.Value(); v.String() != fmt.Sprintf(`{"b":%d}`, 2*basisAge-1) {
		t.Errorf("value %v", v)
	}
	must(t, edit.Set(Path{"a", "b"}, IntValue(-2)))
	r = r.Next(tr, edit.Tree())
	if r.Value(); r.root.basis.Load() != nil {
		t.Error("an earlier value is kept beside the value")
	}
}
