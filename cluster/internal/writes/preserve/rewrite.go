package preserve

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"
	"strings"

	"example.com/gstate/tree"
)

// Rewrite returns all of written, together with the parts of stored that the type cannot represent.
// Unlike Merge, it also stores what only the type's marshal methods have changed.
//
// It drops a stored field with which the result would fail readsBack. The type does read such a
// field: it is, for example, a former name that an unmarshal method prefers to the current one.
func Rewrite(stored, known, written tree.Value, readsBack func(tree.Value) bool) tree.Value {
	if stored.Equal(written) {
		return stored
	}
	r := rewriter{stored: stored, known: known, written: written, readsBack: readsBack}
	return r.maximize(&r.keep)
}

// rewriter builds a value from written and a set of choices. Marshal methods are opaque, so only a
// trial shows whether a choice changes what the type reads. With no choice taken, the value is written.
type rewriter struct {
	stored, known, written tree.Value
	readsBack              func(tree.Value) bool
	// keep has a choice for each part of stored that written lacks.
	keep choices
	// omit has a choice for each unchanged field that stored lacks.
	omit choices
}

// choices lists decisions in the order in which a build meets them, which is the same in each build.
type choices struct {
	list []*choice
	next int
}

type choice struct {
	group group
	taken bool
}

// group identifies the same field in all elements of an array or a map.
type group struct {
	depth int
	key   string
}

// taken reports whether the next choice is taken. The first build creates the choices.
func (c *choices) taken(g group) bool {
	if c.next == len(c.list) {
		c.list = append(c.list, &choice{group: g})
	}
	c.next++
	return c.list[c.next-1].taken
}

// maxSplits bounds the search within one group. Each trial decodes the whole value, so a field that
// conflicts in every element of a long array would otherwise take quadratic time.
const maxSplits = 64

// maximize takes as many of the choices as readsBack allows, by bisection, and returns the value.
func (r *rewriter) maximize(c *choices) tree.Value {
	best := r.build()
	splits := make(map[group]int)
	var try func(list []*choice)
	try = func(list []*choice) {
		setTaken(list, true)
		if value := r.build(); r.readsBack(value) {
			best = value
			return
		}
		setTaken(list, false)
		if len(list) == 1 {
			return
		}
		if g := list[0].group; g == list[len(list)-1].group {
			if splits[g] == maxSplits {
				return
			}
			splits[g]++
		}
		try(list[:len(list)/2])
		try(list[len(list)/2:])
	}
	if len(c.list) > 0 {
		try(slices.SortedStableFunc(slices.Values(c.list), func(a, b *choice) int {
			return cmp.Or(a.group.depth-b.group.depth, strings.Compare(a.group.key, b.group.key))
		}))
	}
	return best
}

func setTaken(list []*choice, taken bool) {
	for _, c := range list {
		c.taken = taken
	}
}

func (r *rewriter) build() tree.Value {
	r.keep.next, r.omit.next = 0, 0
	return r.value(r.stored, r.known, r.written, group{})
}

// value builds one value. An absent stored or known value is null.
func (r *rewriter) value(stored, known, written tree.Value, at group) tree.Value {
	switch {
	case isOtherForm(stored, written) && written.Equal(known):
		if r.keep.taken(at) {
			return stored
		}
	case written.Kind() == tree.Object:
		return r.object(stored, known, written, at.depth+1)
	case written.Kind() == tree.Array && known.Kind() == tree.Array:
		return r.array(stored, known, written, at)
	}
	return written
}

// isOtherForm reports whether stored has a form that a round trip through Go loses, such as a link
// that is read as a string. That difference is not a conversion.
func isOtherForm(stored, written tree.Value) bool {
	return stored.Kind() != written.Kind() &&
		(stored.Kind() == tree.Link || bytes.Equal(stored.AppendEquivalenceKey(nil), written.AppendEquivalenceKey(nil)))
}

func (r *rewriter) object(stored, known, written tree.Value, depth int) tree.Value {
	members := make(map[string]tree.Value, max(stored.Len(), written.Len()))
	// Field names match regardless of case, so a stored key may be a written field in another spelling.
	absent := make(map[string]string)
	for key := range written.Members() {
		if _, exists := stored.Get(key); !exists {
			absent[strings.ToLower(key)] = key
		}
	}
	respelled := make(map[string]tree.Value)
	for key, was := range stored.Members() {
		if _, remains := written.Get(key); remains {
			continue
		}
		if old, knows := known.Get(key); knows {
			// The change has removed the field. A struct that became zero keeps its unknown fields.
			if was.Kind() != tree.Object || old.Kind() != tree.Object {
				continue
			}
			rest := merger{keepOmitted: true}.object(was, old, tree.Value{})
			if rest.Len() > 0 && r.keep.taken(group{depth: depth}) {
				members[key] = rest
			}
		} else if field, ok := absent[strings.ToLower(key)]; ok {
			respelled[field] = was
		} else if r.keep.taken(group{depth, key}) {
			members[key] = was
		}
	}
	for key, value := range written.Members() {
		was, exists := stored.Get(key)
		if !exists {
			was, exists = respelled[key]
		}
		if old, knows := known.Get(key); exists || !knows || !value.Equal(old) {
			members[key] = r.value(was, old, value, group{depth, key})
		} else if !r.omit.taken(group{}) {
			members[key] = value
		}
	}
	return tree.ObjectValue(members)
}

func (r *rewriter) array(stored, known, written tree.Value, at group) tree.Value {
	was, old, elements := children(stored), children(known), children(written)
	// An unmarshal method may have sorted or filtered the elements.
	sources := origins(was, old)
	for i, origin := range origins(old, elements) {
		if origin != none && sources[origin] != none {
			elements[i] = r.value(was[sources[origin]], old[origin], elements[i], group{at.depth + 1, at.key})
		}
	}
	// A Go array that is too short has not seen the last elements.
	unseen := len(was) > len(old) && !slices.ContainsFunc(sources, func(i int) bool { return i >= len(old) })
	if unseen && r.keep.taken(at) {
		elements = append(elements, was[len(old):]...)
	}
	// Closing the gaps of an unchanged array would separate its elements from their TTLs.
	if hasGaps(stored) && len(was) == len(old) && written.Equal(known) && r.keep.taken(at) {
		members := make(map[string]tree.Value, len(elements))
		for key := range stored.Members() {
			members[key] = elements[len(members)]
		}
		return tree.ObjectValue(members)
	}
	return tree.ArrayValue(elements...)
}

// hasGaps reports whether v is what remains of an array after the removal of an element.
func hasGaps(v tree.Value) bool {
	for key := range v.Members() {
		if _, err := strconv.ParseUint(key, 10, 63); err != nil {
			return false
		}
	}
	return v.Kind() == tree.Object && v.Len() > 0
}
