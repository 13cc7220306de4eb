package tree

import (
	"math/rand/v2"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// writeOneByOne is Edit.write without overwritePacked: it gives each item that it overwrites a record.
func writeOneByOne(e *Edit, p Path, v Value, exact bool) {
	root, changed := e.writer(exact).writeOneByOne(e.root, "", p, v)
	if !changed {
		return
	}
	form := formMerge
	if exact {
		form = formExact
	}
	e.root, e.changed = root, true
	e.appendJournal(p, v, form, 0)
}

func (w writer) writeOneByOne(old *record, key string, p Path, v Value) (*record, bool) {
	if old == nil || old.isLeaf() {
		*w.created++
	}
	if len(p) == 0 {
		return w.applyOneByOne(old, key, v)
	}
	saved := w.save(old, key, false)
	child := old.childToWrite(w.owner, p[0])
	before := child.totals()
	next, changed := w.writeOneByOne(child, p[0], p[1:], v)
	if saved.end(changed); !changed {
		return old, false
	}
	parent := w.parent(old, key)
	w.setChild(parent, child, before, next)
	return parent, true
}

func (w writer) applyOneByOne(old *record, key string, v Value) (r *record, changed bool) {
	if old == nil || old.isLeaf() || v.isLeaf() {
		return w.apply(old, key, v) // this overwrites no child
	}
	saved := w.save(old, key, false)
	r, w.exact = old, w.exact || v.Kind() == Array
	if w.exact {
		r, changed = w.dropSurplus(old, v)
	}
	for key, value := range v.children() {
		child := r.contents.get(key)
		before := child.totals()
		if next, childChanged := w.applyOneByOne(child, key, value); childChanged {
			r, changed = r.own(w.owner), true
			w.setChild(r, child, before, next)
		}
	}
	saved.end(changed)
	return r, changed
}

// steeredSource is a random source whose first numbers a fuzzer can change one at a time.
type steeredSource struct {
	*rand.PCG
	steering []byte
}

func (s *steeredSource) Uint64() uint64 {
	n := s.PCG.Uint64()
	if len(s.steering) > 0 {
		n, s.steering = n^uint64(s.steering[0])*0x0101010101010101, s.steering[1:]
	}
	return n
}

func compareOverwrites(t *testing.T, seed uint64, steering []byte) {
	got := newRecordWrites(&steeredSource{rand.NewPCG(seed, 12), steering}).run(t, (*Edit).write)
	want := newRecordWrites(&steeredSource{rand.NewPCG(seed, 12), steering}).run(t, writeOneByOne)
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			t.Fatalf("seed %d, line %d:\n got %s\nwant %s", seed, i, got[i], want[i])
		}
	}
	if len(got) != len(want) {
		t.Fatalf("seed %d: %d lines, want %d", seed, len(got), len(want))
	}
}

func TestOverwritingABlockEqualsWritingOneByOne(t *testing.T) {
	for seed := range uint64(tier.Pick(15, 500)) {
		compareOverwrites(t, seed, nil)
	}
}

// FuzzOverwrite compares the trees, the journals and the memory estimates of the two ways to write a record.
func FuzzOverwrite(f *testing.F) {
	f.Add(uint64(0), []byte("steering"))
	f.Add(uint64(1<<32), make([]byte, 500))
	f.Fuzz(compareOverwrites)
}
