package preserve

import (
	"cmp"
	"hash/maphash"
	"math"
	"reflect"
	"slices"
	"strings"
	"unicode"

	"example.com/gstate/tree"
)

// places says where and how two values differ. Each step of a key begins with separator. All elements of a
// list share one place, because an element of an unordered list has no position of its own.
type places map[string]difference

const separator = "\x00"

type difference int

const (
	inOrder difference = iota + 1
	inContent
)

func (p places) note(at string, d difference) { p[at] = max(p[at], d) }

func (p places) add(other places) {
	for at, d := range other {
		p.note(at, d)
	}
}

// beyond returns the differences that noise does not account for.
func (p places) beyond(noise places) places {
	rest := places{}
	for at, d := range p {
		covered := noise[at] >= d
		for above := at; !covered && above != ""; {
			above = above[:strings.LastIndex(above, separator)]
			covered = noise[above] == inContent
		}
		if !covered {
			rest[at] = d
		}
	}
	return rest
}

func (p places) onlyOrder() bool {
	for _, d := range p {
		if d != inOrder {
			return false
		}
	}
	return true
}

// formDifferences compares two stored values.
func formDifferences(a, b tree.Value) places {
	p := places{}
	p.compareForms(a, b, "")
	return p
}

func (p places) compareForms(a, b tree.Value, at string) {
	switch {
	case a.Equal(b):
	case a.Kind() != b.Kind() || a.Len() != b.Len():
		p.note(at, inContent)
	case a.Kind() == tree.Object:
		for key, member := range a.Members() {
			if other, exists := b.Get(key); exists {
				p.compareForms(member, other, at+separator+key)
			} else {
				p.note(at, inContent)
			}
		}
	case a.Kind() == tree.Array:
		as, bs := hashedElements(a), hashedElements(b)
		sameHash := func(x, y hashed) bool { return x.hash == y.hash }
		if !slices.EqualFunc(as, bs, sameHash) && unorderedHash(a) == unorderedHash(b) {
			p.note(at, inOrder)
			byHash := func(x, y hashed) int { return cmp.Compare(x.hash, y.hash) }
			slices.SortFunc(as, byHash)
			slices.SortFunc(bs, byHash)
		}
		for i := range as {
			p.compareForms(as[i].value, bs[i].value, at+separator)
		}
	case unorderedHash(a) == unorderedHash(b):
		p.note(at, inOrder)
	default:
		p.note(at, inContent)
	}
}

type hashed struct {
	value tree.Value
	hash  uint64
}

func hashedElements(array tree.Value) []hashed {
	list := make([]hashed, 0, array.Len())
	for _, element := range array.Elements() {
		list = append(list, hashed{element, unorderedHash(element)})
	}
	return list
}

var hashSeed = maphash.MakeSeed()

// unorderedHash returns a hash of v that ignores the order of the elements of each array, and of the words of each string.
func unorderedHash(v tree.Value) uint64 { return hashWith(v, hashWords) }

// equalUnordered reports whether a and b have the same unorderedHash. Of two objects, it hashes only the fields that differ.
func equalUnordered(a, b tree.Value) bool {
	if a.Kind() != tree.Object || b.Kind() != tree.Object {
		return a.Equal(b) || unorderedHash(a) == unorderedHash(b)
	}
	if a.Len() != b.Len() {
		return false
	}
	for key, member := range a.Members() {
		other, exists := b.Get(key)
		if !exists || !equalUnordered(member, other) {
			return false
		}
	}
	return true
}

// setHash is like unorderedHash, but tells 10.0.1.2 from 10.0.2.1. It suits a comparison that no sample confirms.
func setHash(v tree.Value) uint64 { return hashWith(v, hashString) }

// exactHash returns a hash of v to which every order matters.
func exactHash(v tree.Value) uint64 {
	var buf [256]byte
	return maphash.Bytes(hashSeed, tree.Internals.AppendValue(buf[:0], v))
}

func hashString(s string) uint64 { return maphash.String(hashSeed, s) }

func hashWords(s string) (sum uint64) {
	for word := range strings.FieldsFuncSeq(s, func(c rune) bool { return !unicode.IsLetter(c) && !unicode.IsDigit(c) }) {
		sum += hashString(word)
	}
	for _, c := range s { // includes what separates the words
		sum += uint64(c)
	}
	return sum
}

// hashWith returns a hash of v that ignores the order of the elements of each array. It hashes strings with ofString.
func hashWith(v tree.Value, ofString func(string) uint64) uint64 {
	var sum uint64
	switch v.Kind() {
	case tree.Object:
		for key, member := range v.Members() {
			sum += maphash.Comparable(hashSeed, [2]uint64{hashString(key), hashWith(member, ofString)})
		}
	case tree.Array:
		for _, element := range v.Elements() {
			sum += hashWith(element, ofString)
		}
	case tree.String:
		sum = ofString(v.Str())
	default:
		var buf [32]byte
		sum = maphash.Bytes(hashSeed, tree.Internals.AppendValue(buf[:0], v))
	}
	return maphash.Comparable(hashSeed, [2]uint64{uint64(v.Kind()), sum})
}

// valueDifferences compares two Go values as reflect.DeepEqual does, except that NaN equals NaN, and that
// functions and channels differ only if one is nil. Any difference inside slices of one length counts as inOrder, which it may be.
func valueDifferences(a, b any) places {
	c := valueComparison{found: places{}, visited: map[visit]bool{}}
	c.compare(reflect.ValueOf(&a).Elem(), reflect.ValueOf(&b).Elem(), "", inContent)
	return c.found
}

type valueComparison struct {
	found places
	// visited ends the comparison of cyclic values.
	visited map[visit]bool
}

type visit struct {
	a, b uintptr
	typ  reflect.Type
}

// compare notes each difference between a and b, which have the same type, as d.
func (c valueComparison) compare(a, b reflect.Value, at string, d difference) {
	if !sameOutline(a, b) {
		c.found.note(at, d)
		return
	}
	if kind := a.Kind(); kind == reflect.Pointer || kind == reflect.Map || kind == reflect.Slice {
		pair := visit{a.Pointer(), b.Pointer(), a.Type()}
		if pair.a == pair.b || c.visited[pair] {
			return
		}
		c.visited[pair] = true
	}
	switch a.Kind() {
	case reflect.Pointer, reflect.Interface:
		if !a.IsNil() {
			c.compare(a.Elem(), b.Elem(), at, d)
		}
	case reflect.Struct:
		for i := range a.NumField() {
			c.compare(a.Field(i), b.Field(i), at+separator+string(rune('0'+i)), d)
		}
	case reflect.Slice, reflect.Array:
		at += separator
		for i := range a.Len() {
			c.compare(a.Index(i), b.Index(i), at, inOrder)
		}
	case reflect.Map:
		for key, member := range a.Seq2() {
			if other := b.MapIndex(key); other.IsValid() {
				c.compare(member, other, at+separator, d)
			} else {
				c.found.note(at, d)
			}
		}
	}
}

// sameOutline compares two values of one type, without their fields, elements and targets.
func sameOutline(a, b reflect.Value) bool {
	switch a.Kind() {
	case reflect.Struct, reflect.Array:
		return true
	case reflect.Pointer, reflect.Func, reflect.Chan:
		return a.IsNil() == b.IsNil()
	case reflect.Map, reflect.Slice:
		return a.IsNil() == b.IsNil() && a.Len() == b.Len()
	case reflect.Interface:
		return a.IsNil() == b.IsNil() && (a.IsNil() || a.Elem().Type() == b.Elem().Type())
	case reflect.Float32, reflect.Float64:
		return a.Float() == b.Float() || math.IsNaN(a.Float()) && math.IsNaN(b.Float())
	}
	return a.Equal(b)
}
