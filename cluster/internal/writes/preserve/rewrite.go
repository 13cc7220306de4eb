package preserve

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"

	"example.com/gstate/tree"
)

// ErrUndecided means that too many stored fields override the result to tell them from the others.
var ErrUndecided = fmt.Errorf("%w: too many stored fields would override the result in an unmarshal method; "+
	"let the method prefer the new field, or change fewer elements at once", tree.ErrTooLarge)

// Rewrite returns all of written, together with the parts of stored that the type cannot represent.
// Unlike Merge, it also stores what only the type's marshal methods have changed.
//
// It drops a stored field with which the result would fail t.ReadsBack. The type does read such a
// field: it is, for example, a former name that an unmarshal method prefers to the current one.
// It fails with ErrUndecided if there are too many such fields to tell them from the others, and with
// ErrAmbiguous as Merge does.
func Rewrite(stored, known, written tree.Value, t Type) (tree.Value, error) {
	if stored.Equal(written) {
		return stored, nil
	}
	if isPartOf(stored, known) {
		return written, nil // there is nothing to preserve
	}
	r := rewriter{stored: stored, known: known, written: written, pairing: newPairing(stored, known, t)}
	err := r.keepUnknown()
	return r.best, err
}

// isPartOf reports whether known equals stored, apart from additional fields outside arrays.
func isPartOf(stored, known tree.Value) bool {
	if stored.Equal(known) {
		return true
	}
	for key, member := range stored.Members() {
		other, exists := known.Get(key)
		if !exists || !isPartOf(member, other) {
			return false
		}
	}
	return stored.Kind() == tree.Object && known.Kind() == tree.Object
}

// rewriter builds a value from written and a set of choices. Marshal methods are opaque, so only a
// trial shows whether a choice changes what the type reads. With no choice taken, the value is written.
//
// The lists of choices are decided in the order below. Which choices a list has may depend on earlier lists only.
type rewriter struct {
	stored, known, written tree.Value
	pairing                *pairing
	// best is the value for the choices that have passed a trial.
	best tree.Value
	// keep has a choice for each part of stored that the type does not write.
	keep choices
	// salvage has a choice for each part of a removed object that the type may not have read.
	salvage choices
	// splits is set if the latest build has met an unknown object that cannot stay as a whole.
	splits bool
	// leave has a choice for each unchanged field that stored lacks or has in another form.
	leave choices
}

// choices lists decisions in the order in which a build meets them.
type choices struct {
	list []bool
	// met is the number of choices that the latest build has met.
	met int
}

// taken reports whether the next choice is taken.
func (c *choices) taken() bool {
	c.met++
	return c.met <= len(c.list) && c.list[c.met-1]
}

// Each trial decodes the whole value, so a field that conflicts in every element of a long array takes
// quadratic time. A search gets baseTrials. A search whose failure is an error gets as many more as decode extraItems.
const (
	baseTrials = 128
	extraItems = 1 << 19
)

// keepUnknown sets best to written with the stored parts that ReadsBack allows.
func (r *rewriter) keepUnknown() error {
	err := r.pairing.check(r.stored, r.known, r.written, true)
	if err != nil {
		return err
	}
	r.best = r.build()
	trials := baseTrials + extraItems/r.stored.Size().Items
	if !r.maximize(&r.keep, trials) {
		return ErrUndecided
	}
	if !r.splits { // only objects that the change has removed are left, and dropping those is no error
		r.maximize(&r.salvage, baseTrials)
	} else if !r.maximize(&r.salvage, trials) {
		return ErrUndecided
	}
	return nil
}

// maximize takes as many of the choices as ReadsBack allows, by bisection, and reports whether the
// trials sufficed to decide them all. Before and after the call, the latest build is that of best.
func (r *rewriter) maximize(c *choices, trials int) bool {
	rejected := false
	var try func(list []bool) bool
	try = func(list []bool) bool {
		if trials == 0 {
			return false
		}
		trials--
		for i := range list {
			list[i] = true
		}
		if value := r.build(); r.pairing.ReadsBack(value) {
			r.best = value
			return true
		}
		rejected = true
		clear(list)
		return len(list) == 1 || try(list[:len(list)/2]) && try(list[len(list)/2:])
	}
	c.list = make([]bool, c.met)
	decided := c.met == 0 || try(c.list)
	if rejected {
		r.best = r.build()
	}
	return decided
}

func (r *rewriter) build() tree.Value {
	r.keep.met, r.salvage.met, r.leave.met = 0, 0, 0
	r.splits = false
	return r.value(r.stored, r.known, r.written)
}

// value builds one value. An absent stored or known value is null.
func (r *rewriter) value(stored, known, written tree.Value) tree.Value {
	switch {
	case isOtherForm(stored, written) && written.Equal(known):
		if r.keep.taken() {
			return stored
		}
	case written.Kind() == tree.Object:
		return r.object(stored, known, written)
	case written.Kind() == tree.Array && known.Kind() == tree.Array:
		return r.array(stored, known, written)
	}
	return written
}

// isOtherForm reports whether stored has a form that a round trip through Go loses, such as a link
// that is read as a string. That difference is not a conversion.
func isOtherForm(stored, written tree.Value) bool {
	return stored.Kind() != written.Kind() && (stored.Kind() == tree.Link || equivalent(stored, written))
}

func equivalent(a, b tree.Value) bool {
	return bytes.Equal(tree.Internals.AppendEquivalenceKey(a, nil), tree.Internals.AppendEquivalenceKey(b, nil))
}

func (r *rewriter) object(stored, known, written tree.Value) tree.Value {
	members := make(map[string]tree.Value, max(stored.Len(), written.Len()))
	// Field names match regardless of case, so a stored key may be a written field in another spelling.
	absent := make(map[string]string)
	for key := range written.Members() {
		_, exists := stored.Get(key)
		if !exists && !r.pairing.StrictNames[key] {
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
			rest := merger{keepOmitted: true, pairing: r.pairing}.object(was, old, tree.Value{})
			if rest.Len() > 0 && r.salvage.taken() {
				members[key] = rest
			}
		} else if field, ok := absent[strings.ToLower(key)]; ok {
			respelled[field] = was
		} else if r.keep.taken() {
			members[key] = was
		} else if rest, ok := r.salvaged(was); ok {
			members[key] = rest
		}
	}
	for key, value := range written.Members() {
		was, exists := stored.Get(key)
		if !exists {
			was, exists = respelled[key]
		}
		old, knows := known.Get(key)
		unchanged := knows && value.Equal(old)
		if unchanged && !exists {
			if !r.leave.taken() {
				members[key] = value
			}
			continue
		}
		members[key] = r.value(was, old, value) // in every build, so that each meets the same choices
		if unchanged && !was.Equal(value) && r.leave.taken() {
			members[key] = was
		}
	}
	return tree.ObjectValue(members)
}

// salvaged returns the chosen fields of an object that cannot stay as a whole, and false if there are none.
func (r *rewriter) salvaged(stored tree.Value) (tree.Value, bool) {
	members := make(map[string]tree.Value)
	for key, was := range stored.Members() {
		r.splits = true
		rest, ok := r.salvaged(was)
		if r.salvage.taken() {
			members[key] = was
		} else if ok {
			members[key] = rest
		}
	}
	return tree.ObjectValue(members), len(members) > 0
}

func (r *rewriter) array(stored, known, written tree.Value) tree.Value {
	old, elements := children(known), children(written)
	sources := r.pairing.sourcesOf(stored, old)
	for i, origin := range r.pairing.origins(old, elements) {
		if origin != none {
			elements[i] = r.value(sources.of[origin], old[origin], elements[i])
		}
	}
	if len(sources.unseen) > 0 && r.keep.taken() {
		elements = sources.withUnseen(elements)
	}
	// Closing the gaps of an unchanged array would separate its elements from their TTLs.
	if hasGaps(stored) && stored.Len() == len(old) && written.Equal(known) && r.keep.taken() {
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
