package eventframe

import (
	"strconv"
	"strings"

	"example.com/gstate/tree"
)

// lookahead is how far Patch looks ahead for a shifted array element. Runs of up to this many insertions or
// deletions in the middle of an array are detected.
const lookahead = 8

// step is one operation of a JSON Patch (RFC 6902).
type step struct {
	Op, Path string
	// Value is the added or replacement value. It is nil for a remove.
	Value *tree.Value
}

// Patch returns the JSON Patch that transforms before into now, which is empty if they are equal. The
// result is deterministic.
func Patch(before, now tree.Value) []step {
	p := patcher{steps: []step{}}
	p.value(make([]byte, 0, 128), before, now)
	return p.steps
}

// splicePatch is like Patch, for two results of which only the differences are given.
func splicePatch(splices []tree.Splice) []step {
	var p patcher
	place := make([]byte, 0, 128)
	for _, s := range splices {
		place = place[:0]
		for _, key := range s.Path {
			place = memberPointer(place, key)
		}
		switch {
		case s.Elements:
			p.array(place, s.Index, elementsOf(s.Old), elementsOf(s.New))
		case !s.Is:
			p.remove(place)
		case !s.Was:
			p.put("add", place, s.New)
		default:
			p.value(place, s.Old, s.New)
		}
	}
	return p.steps
}

// patcher accumulates the steps of a patch. Each place argument is a JSON Pointer (RFC 6901). Pointers to
// children reuse its spare capacity, so it is copied only when a step is recorded.
type patcher struct {
	steps []step
}

// value diffs two values. It skips equal values before allocating any lists. All leaves are replaced
// whole, including bytes: a pointer into their JSON form would match no path in the tree.
func (p *patcher) value(place []byte, before, now tree.Value) {
	switch kind := now.Kind(); {
	case now.Equal(before):
	case kind == tree.Object && before.Kind() == kind:
		p.object(place, membersOf(before), membersOf(now))
	case kind == tree.Array && before.Kind() == kind:
		p.array(place, 0, elementsOf(before), elementsOf(now))
	default:
		p.put("replace", place, now)
	}
}

// object diffs two objects by merging their members, which are sorted by key.
func (p *patcher) object(place []byte, before, now []keyed) {
	for len(before) > 0 || len(now) > 0 {
		switch order := compareFirst(before, now); {
		case order < 0:
			p.remove(memberPointer(place, before[0].key))
			before = before[1:]
		case order > 0:
			p.put("add", memberPointer(place, now[0].key), now[0].value)
			now = now[1:]
		default:
			p.value(memberPointer(place, now[0].key), before[0].value, now[0].value)
			before, now = before[1:], now[1:]
		}
	}
}

// array diffs two runs of array elements that begin at index first. It works from left to right: the
// elements before at already match now, and the next step applies at at. The common suffix is trimmed
// first, so that its elements are never mistaken for shifted ones.
func (p *patcher) array(place []byte, first int, before, now []tree.Value) {
	for len(before) > 0 && len(now) > 0 && before[len(before)-1].Equal(now[len(now)-1]) {
		before, now = before[:len(before)-1], now[:len(now)-1]
	}
	for at := 0; len(before) > 0 || at < len(now); {
		gone, come := moved(before, now[at:])
		for range gone {
			p.remove(elementPointer(place, first+at))
		}
		for i := range come {
			p.put("add", elementPointer(place, first+at+i), now[at+i])
		}
		before, at = before[gone:], at+come
		if len(before) > 0 && at < len(now) {
			p.value(elementPointer(place, first+at), before[0], now[at])
			before, at = before[1:], at+1
		}
	}
}

func (p *patcher) remove(place []byte) { p.steps = append(p.steps, step{"remove", string(place), nil}) }

func (p *patcher) put(op string, place []byte, value tree.Value) {
	p.steps = append(p.steps, step{op, string(place), &value})
}

// moved returns how many elements were deleted (gone) or inserted (come) at the front of the array. Both
// are 0 if the first elements are equal, or if one is treated as a modification of the other.
func moved(before, now []tree.Value) (gone, come int) {
	if len(before) == 0 || len(now) == 0 {
		return len(before), len(now)
	}
	if before[0].Equal(now[0]) {
		return 0, 0
	}
	for n := 1; n <= lookahead; n++ {
		switch {
		case n < len(before) && before[n].Equal(now[0]):
			return n, 0
		case n < len(now) && before[0].Equal(now[n]):
			return 0, n
		}
	}
	return 0, 0
}

type keyed struct {
	key   string
	value tree.Value
}

func membersOf(object tree.Value) []keyed {
	members := make([]keyed, 0, object.Len())
	for key, value := range object.Members() {
		members = append(members, keyed{key, value})
	}
	return members
}

func elementsOf(array tree.Value) []tree.Value {
	elements := make([]tree.Value, 0, array.Len())
	for _, element := range array.Elements() {
		elements = append(elements, element)
	}
	return elements
}

// compareFirst compares the first keys of two lists. An empty list sorts last.
func compareFirst(before, now []keyed) int {
	switch {
	case len(before) == 0:
		return 1
	case len(now) == 0:
		return -1
	}
	return tree.CompareKeys(before[0].key, now[0].key)
}

// pointerEscapes escapes a key as RFC 6901 requires.
var pointerEscapes = strings.NewReplacer("~", "~0", "/", "~1")

func memberPointer(place []byte, key string) []byte {
	return append(append(place, '/'), pointerEscapes.Replace(key)...)
}

func elementPointer(place []byte, i int) []byte {
	return strconv.AppendInt(append(place, '/'), int64(i), 10)
}
