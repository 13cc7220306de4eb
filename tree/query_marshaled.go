package tree

import (
	"reflect"
	"slices"
)

// The declaration of a type with a marshal method does not show which keys it stores. Its typed shape returns the keys that
// it declares or writes. Samples show the usual ones. For any other key, the stored item is decoded and encoded again,
// because a method may write a key for only some values. A child's presence in the result thus depends on
// its siblings, so the result of such a shape is computed and compared whole.

// isMarshaled reports whether the typed shape s is of that sort. A struct that has only an unmarshal method writes the keys
// that it declares, but such a map or slice may read another form.
func (s *shape) isMarshaled() bool {
	p := s.plan
	return p.marshal != byKind || p.unmarshal != byKind && p.kind != reflect.Struct
}

// writtenKeys has the keys of some values, at any depth. The nil pointer has none.
type writtenKeys struct {
	members map[string]*writtenKeys
	// elements has the keys of all elements together, because a method may sort or filter them. It is nil if no value is an array.
	elements *writtenKeys
	// scalar is set if a value is a leaf other than null.
	scalar bool
}

func (k *writtenKeys) add(v Value) {
	k.scalar = k.scalar || v.Kind() != Null && v.Kind() != Array && v.Kind() != Object
	for key, member := range v.Members() {
		if k.members == nil {
			k.members = map[string]*writtenKeys{}
		}
		if k.members[key] == nil {
			k.members[key] = new(writtenKeys)
		}
		k.members[key].add(member)
	}
	if v.Kind() == Array && k.elements == nil {
		k.elements = new(writtenKeys)
	}
	for _, element := range v.Elements() {
		k.elements.add(element)
	}
}

func (k *writtenKeys) clone() *writtenKeys {
	if k == nil {
		return nil
	}
	cloned := &writtenKeys{make(map[string]*writtenKeys, len(k.members)), k.elements.clone(), k.scalar}
	for key, inner := range k.members {
		cloned.members[key] = inner.clone()
	}
	return cloned
}

// child returns the keys inside a child, or nil if the values have no such child.
func (k *writtenKeys) child(key string) *writtenKeys {
	switch {
	case k == nil:
		return nil
	case k.elements != nil && isIndex(key):
		return k.elements
	}
	return k.members[key]
}

// declaredChild returns the plan that the declaration of p, which may be nil, has for a child, or nil if it has none.
func (p *typePlan) declaredChild(key string) *typePlan {
	if p == nil {
		return nil
	}
	switch p = p.pointee(); {
	case p.isDynamic():
		return p
	case p.kind == reflect.Struct:
		return p.memberPlan(key)
	case p.kind == reflect.Map || p.isList() && isIndex(key):
		return p.elem
	}
	return nil
}

// declaredBy reports whether p, which may be nil, declares all of k.
func (k *writtenKeys) declaredBy(p *typePlan) bool {
	if k == nil {
		return true
	}
	for key, inner := range k.members {
		child := p.declaredChild(key)
		if child == nil || !inner.declaredBy(child) {
			return false
		}
	}
	return k.elements.declaredBy(p.declaredChild("0"))
}

// hasOnlyScalars reports whether k, which may be nil, is known to have no objects inside. Null and an empty array do not show that.
func (k *writtenKeys) hasOnlyScalars() bool {
	switch {
	case k == nil || k.members != nil:
		return false
	case k.elements != nil:
		return k.elements.hasOnlyScalars()
	}
	return k.scalar
}

// prune returns i with only the keys that p declares or k has. Either may be nil. It sets *omitted if there are others.
func (k *writtenKeys) prune(p *typePlan, i Item, omitted *bool) Value {
	if i.IsLeaf() || p != nil && p.pointee().isDynamic() {
		return i.Value()
	}
	if i.Kind() == Array {
		elements := make([]Value, 0, i.Len())
		for key, child := range i.Children() {
			elements = append(elements, k.child(key).prune(p.declaredChild(key), child, omitted))
		}
		return arrayOf(elements)
	}
	var members []member
	for key, child := range i.Children() {
		declared, written := p.declaredChild(key), k.child(key)
		if declared == nil && written == nil {
			*omitted = true
			continue
		}
		members = append(members, member{key, written.prune(declared, child, omitted)})
	}
	return objectOf(slices.Clone(members)) // the result must keep no spare room
}

// marshaledValue implements typedValue for an array or object, if s.isMarshaled.
func (s *shape) marshaledValue(i Item) Value {
	p, omitted := s.plan, false
	v := p.marshaledForm().keys.prune(p, i, &omitted)
	if omitted {
		v = p.keysWrittenFor(i).prune(p, i, &omitted)
	}
	if !s.onlyLeaves {
		return v
	}
	var leaves []member
	for key, child := range i.Children() {
		leaf, returned := v.Get(key)
		if returned && child.IsLeaf() {
			leaves = append(leaves, member{key, leaf})
		}
	}
	return objectOf(leaves)
}

// largeCollection is the number of items from which an unknown child is not decoded just in case.
const largeCollection = 256

// keysWrittenFor returns the keys that the type writes after it has read the array or object i, and those of its samples.
//
// A collection can lie below a record, and must not be decoded for each of its changes. Its first child stands in for it, unless
// the type turns out to write its key.
func (p *typePlan) keysWrittenFor(i Item) *writtenKeys {
	form := p.marshaledForm()
	var shortened []string
	members := make([]member, 0, min(i.Len(), largeCollection))
	for key, child := range i.Children() {
		if child.Count() < largeCollection || i.Kind() == Array || p.declaredChild(key) != nil || form.keys.child(key) != nil {
			members = append(members, member{key, child.Value()})
			continue
		}
		shortened = append(shortened, key)
		members = append(members, member{key, firstBranch(child)})
	}
	probe := objectOf(members)
	if i.Kind() == Array {
		probe = i.Value()
	}
	written := p.roundTrip(probe)
	if slices.ContainsFunc(shortened, func(key string) bool { _, has := written.Get(key); return has }) {
		written = p.roundTrip(i.Value())
	}
	keys := form.keys.clone()
	keys.add(written)
	return keys
}

// firstBranch returns i with only its first child, and likewise inside that child while it is large.
func firstBranch(i Item) Value {
	if i.Count() < largeCollection {
		return i.Value()
	}
	for key, child := range i.Children() {
		if i.Kind() == Array {
			return arrayOf([]Value{firstBranch(child)})
		}
		return objectOf([]member{{key, firstBranch(child)}})
	}
	return Value{}
}

// roundTrip returns what the type writes of as much as it can read of stored, or null if it writes nothing.
func (p *typePlan) roundTrip(stored Value) Value {
	v := reflect.New(p.typ).Elem()
	succeeds(func() error { return valueSource(stored).decode(p, v, 0) })
	written, _ := goEncoder{}.emptyField(&fieldPlan{plan: p}, v, 0)
	return written
}

// marshaledKey implements typedKey for a struct, if s.isMarshaled, where the siblings of the child are unknown.
// It returns false unless the declaration or the samples show what the child can contain.
func (s *shape) marshaledKey(key string) (inner *shape, read bool) {
	declared, written := s.plan.memberPlan(key), s.plan.marshaledForm().keys.child(key)
	if declared == nil {
		return nil, written.hasOnlyScalars()
	}
	inner = declared.typedShape()
	return inner, inner != nil && inner.isMarshaled() || written.declaredBy(declared)
}

// has reports whether v has a descendant at p.
func (v Value) has(p Path) (exists bool) {
	for _, key := range p {
		v, exists = v.Get(key)
	}
	return exists
}
