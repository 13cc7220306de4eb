package tree

import (
	"math/rand/v2"
	"strings"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

func sectionsOf(n int, section Value) Value { return fieldsOf(n, func(int) Value { return section }) }

func TestOutermostBlockOfACollectionIsSmall(t *testing.T) {
	entry := fieldsOf(4, mixedField)
	for name, c := range map[string]struct {
		value Value
		paged int // the number of unpacked levels, from the value down
	}{
		"a wide record":         {fieldsOf(40, mixedField), 0},
		"its ancestors":         {sectionsOf(1, sectionsOf(1, fieldsOf(40, mixedField))), 2},
		"a record with a list":  {sectionsOf(1, ArrayValue(series(20, func() Value { return sectionsOf(1, entry) })...)), 0},
		"the most sections":     {sectionsOf(maxSections, entry), 0},
		"one more":              {sectionsOf(maxSections+1, entry), 1},
		"many in a small block": {sectionsOf(30, fieldsOf(1, mixedField)), 0},
		"a queue":               {sectionsOf(1, sectionsOf(30, entry)), 2},
		"several short queues":  {sectionsOf(5, sectionsOf(5, entry)), 1},
	} {
		e, paged := New().Edit(), 0
		must(t, e.Set(Path{"map"}, c.value))
		for r := e.root.child("map"); !r.isPacked(); r = r.child(fieldKey(0)) {
			paged++
		}
		if paged != c.paged {
			t.Errorf("%s: %d levels are not packed, want %d", name, paged, c.paged)
		}
	}
}

// Random writes keep a map near maxSections and narrowLimits, with and without indexes as keys.
func TestMemoryOfSectionsDependsOnlyOnTheContent(t *testing.T) {
	for seed := range uint64(8) {
		r, e := rand.New(rand.NewPCG(seed, 13)), New().Edit()
		leaf := func(int) Value { return StringValue(strings.Repeat("x", r.IntN(10<<(seed%4)))) }
		value := func(int) Value {
			return []Value{leaf(0), fieldsOf(r.IntN(4), leaf), sectionsOf(r.IntN(3), fieldsOf(1, leaf))}[r.IntN(3)]
		}
		for range tier.Pick(70, 1000) {
			p := Path{"map", fieldKey(r.IntN(16)), fieldKey(r.IntN(2))}[:2+r.IntN(2)]
			if seed >= 4 && p[1] != fieldKey(0) {
				p[1] = indexKey(r.IntN(30))
			}
			switch before := e.Tree().Root().Memory(); r.IntN(8) {
			case 0:
				if must(t, e.Delete(p)); e.Tree().Root().Memory() > before {
					t.Fatalf("seed %d: the removal of %v adds memory", seed, p)
				}
			case 1:
				if seed < 4 {
					must(t, e.Set(p[:1], fieldsOf(r.IntN(16), value)))
				} else {
					must(t, e.Delete(Path{"map", fieldKey(0)}))
				}
			default:
				must(t, e.Set(p, value(0)))
			}
			checkCopiesAgree(t, e.Tree(), e.Tree())
			rebuilt := New().Edit()
			must(t, rebuilt.Set(nil, e.Tree().Root().Value()))
			check(t, rebuilt.Tree())
		}
	}
}
