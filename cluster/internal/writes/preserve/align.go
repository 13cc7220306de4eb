package preserve

import (
	"slices"
	"strings"
	"sync"

	"example.com/gstate/tree"
)

// none is the origin of an element that the change has added or edited.
const none = -1

// pairing finds the stored elements behind those of known and written arrays, for one merge.
type pairing struct {
	Type
	// keepsOrder reports whether the type has left every array of objects or arrays in its stored order.
	keepsOrder func() bool
	// fields returns the places, in lower case, of the fields that the type has, even if it omits them.
	fields func() map[string]bool
}

// newPairing returns the pairing for the two whole values. It converts them again only if a question needs it.
func newPairing(stored, known tree.Value, t Type) *pairing {
	return &pairing{
		Type: t,
		keepsOrder: sync.OnceValue(func() bool {
			probe := reversed(stored)
			for range orderProbes {
				if !mirrors(known, t.RoundTrip(probe)) {
					return false
				}
			}
			return true
		}),
		fields: sync.OnceValue(func() map[string]bool {
			fields := make(map[string]bool)
			eachField(t.FullRoundTrip(stored), "", func(at, _ string) { fields[strings.ToLower(at)] = true })
			return fields
		}),
	}
}

// eachField calls visit with the place and the key of each field in v, at any depth.
func eachField(v tree.Value, at string, visit func(at, key string)) {
	for key, member := range v.Members() {
		place := at + separator + key
		visit(place, key)
		eachField(member, place, visit)
	}
	for _, element := range v.Elements() {
		eachField(element, at+separator, visit)
	}
}

// origins returns, for each element of after, the index of an equal element of before, or none.
func (p *pairing) origins(before, after []tree.Value) []int {
	origin := slices.Repeat([]int{none}, len(after))
	// Most changes leave a long beginning and end as they are, which need no keys.
	start, endBefore, endAfter := 0, len(before), len(after)
	for ; start < min(endBefore, endAfter) && before[start].Equal(after[start]); start++ {
		origin[start] = start
	}
	for start < min(endBefore, endAfter) && before[endBefore-1].Equal(after[endAfter-1]) {
		endBefore, endAfter = endBefore-1, endAfter-1
		origin[endAfter] = endBefore
	}
	unused := make(map[uint64][]int)
	for j := start; j < endBefore; j++ {
		key := p.keyOf(before[j])
		unused[key] = append(unused[key], j)
	}
	for i := start; i < endAfter && len(unused) > 0; i++ {
		key := p.keyOf(after[i])
		if equal := unused[key]; len(equal) > 0 {
			origin[i], unused[key] = equal[0], equal[1:]
		}
	}
	return origin
}

// keyOf returns a hash that equal elements share. If the type may reorder lists, their order does not count.
func (p *pairing) keyOf(v tree.Value) uint64 {
	if p.Reorders {
		return setHash(v)
	}
	return exactHash(v)
}

// sources relates a stored array to its round trip through the type.
type sources struct {
	stored []tree.Value
	// of has the stored form of each known element, or that element itself if there is none.
	of []tree.Value
	// unseen has the ascending indexes of the stored elements that a method has filtered out, or that a Go array is too short for.
	unseen []int
	// lost means that a method has converted and moved the elements, so that their stored forms cannot be found.
	lost bool
}

// withUnseen inserts the unseen elements at their stored indexes.
func (s sources) withUnseen(elements []tree.Value) []tree.Value {
	if len(s.unseen) == 0 {
		return elements
	}
	all := make([]tree.Value, 0, len(elements)+len(s.unseen))
	for _, i := range s.unseen {
		n := min(i-len(all), len(elements))
		all, elements = append(append(all, elements[:n]...), s.stored[i]), elements[n:]
	}
	return append(all, elements...)
}

// sourcesOf finds the elements of known in the stored array.
func (p *pairing) sourcesOf(array tree.Value, known []tree.Value) sources {
	stored := children(array)
	s := sources{stored: stored, of: stored}
	inPlace := !p.Reorders && array.Kind() != tree.Object // a slice closes gaps, and a Go array does not
	switch {
	case inPlace && len(stored) == len(known), slices.EqualFunc(stored, known, extends):
		return s
	case inPlace: // a Go array, which is cut off or padded with zeros
		shared := min(len(stored), len(known))
		s.of = slices.Concat(stored[:shared], known[shared:])
		for i := shared; i < len(stored); i++ {
			s.unseen = append(s.unseen, i)
		}
		return s
	}
	keys := make(map[string]bool)
	for _, element := range known {
		eachField(element, "", func(_, key string) { keys[strings.ToLower(key)] = true })
	}
	origin := p.origins(allReduced(stored, keys), allReduced(known, keys))
	if slices.Contains(origin, none) {
		if len(stored) != len(known) || len(stored) > 1 && !p.keepsOrder() {
			s.of, s.lost = known, true
		}
		return s
	}
	seen := make([]bool, len(stored))
	s.of = make([]tree.Value, len(known))
	for j, i := range origin {
		s.of[j], seen[i] = stored[i], true
	}
	for i := range stored {
		if !seen[i] {
			s.unseen = append(s.unseen, i)
		}
	}
	return s
}

// orderProbes is how often a type must repeat the order of known. A method that lists a Go map can do so by chance.
const orderProbes = 8

// reversed returns v with the opposite order in each array of objects or arrays.
func reversed(v tree.Value) tree.Value {
	if v.Kind() == tree.Object {
		members := make(map[string]tree.Value, v.Len())
		for key, member := range v.Members() {
			members[key] = reversed(member)
		}
		return tree.ObjectValue(members)
	}
	if v.Kind() != tree.Array || !slices.ContainsFunc(children(v), isParent) {
		return v
	}
	elements := make([]tree.Value, v.Len())
	for i, element := range v.Elements() {
		elements[len(elements)-1-i] = reversed(element)
	}
	return tree.ArrayValue(elements...)
}

// mirrors reports whether probe has the arrays that reversed would make of those in known.
func mirrors(known, probe tree.Value) bool {
	for key, member := range known.Members() {
		other, _ := probe.Get(key)
		if !mirrors(member, other) {
			return false
		}
	}
	if known.Kind() != tree.Array || !slices.ContainsFunc(children(known), isParent) {
		return true
	}
	others := children(probe)
	slices.Reverse(others)
	return slices.EqualFunc(children(known), others, func(a, b tree.Value) bool { return setHash(a) == setHash(b) && mirrors(a, b) })
}

// extends reports whether stored equals known, apart from additional fields, absent zero ones and other forms.
func extends(stored, known tree.Value) bool {
	if stored.Equal(known) || stored.Kind() == tree.Null && isZero(known) {
		return true
	}
	if known.Kind() == tree.Array && stored.Kind() != tree.Link {
		return slices.EqualFunc(children(stored), children(known), extends)
	}
	for key, member := range known.Members() {
		if was, _ := stored.Get(key); !extends(was, member) {
			return false
		}
	}
	if stored.Kind() == tree.Link && known.Kind() == tree.String {
		return stored.Link().String() == known.Str()
	}
	return known.Kind() == tree.Object || equivalent(stored, known)
}

// allReduced returns the values with only the fields that have one of the keys and are not zero.
// The keys are in lower case, because field names match regardless of case.
func allReduced(values []tree.Value, keys map[string]bool) []tree.Value {
	reduced := slices.Clone(values)
	for i, v := range values {
		switch v.Kind() {
		case tree.Array:
			reduced[i] = tree.ArrayValue(allReduced(children(v), keys)...)
		case tree.Object:
			members := make(map[string]tree.Value)
			for key, member := range v.Members() {
				if key = strings.ToLower(key); !keys[key] {
					continue
				}
				if rest := allReduced([]tree.Value{member}, keys)[0]; !isZero(rest) {
					members[key] = rest
				}
			}
			reduced[i] = tree.ObjectValue(members)
		}
	}
	return reduced
}

func isZero(v tree.Value) bool {
	return v.Kind() != tree.Link && v.Len() == 0 && v.Str() == "" && !v.Bool() && v.Int() == 0 && v.Float() == 0
}

func isParent(v tree.Value) bool { return v.Kind() == tree.Object || v.Kind() == tree.Array }
