package tree

import (
	"iter"
	"math"
	"slices"
	"strings"
	"unsafe"
)

// MaxValueBytes is the maximum length in bytes of one String or Bytes value. A leaf
// is copied in full into the log, across the network and into every snapshot, and
// any change rewrites all of it. Keep larger content in a blob store and its name
// in the tree.
const MaxValueBytes = 1 << 20

// Kind is the type of a [Value] or an [Item].
type Kind uint8

// The kinds of values. Array and Object have children; the others are leaves.
const (
	Null   Kind = iota // JSON null; the zero Kind
	Bool               // true or false
	Int                // an exact 64-bit integer
	Float              // a finite 64-bit floating-point number, never equal to an Int
	String             // UTF-8 text
	Bytes              // arbitrary bytes
	Link               // a reference to another path, which queries follow
	Array              // values by position
	Object             // values by key
)

// kindNames is indexed by Kind.
var kindNames = [...]string{"null", "bool", "int", "float", "string", "bytes", "link", "array", "object"}

// String returns the kind's name in lower case, or "unknown".
func (k Kind) String() string {
	if int(k) < len(kindNames) {
		return kindNames[k]
	}
	return "unknown"
}

// Value is an immutable JSON value, byte string or link. Values are written to
// trees and returned by queries. The zero Value is null. Values may share memory
// and are safe for concurrent use. Compare them with [Value.Equal]; == does not
// compile.
//
// Accessors such as Bool, Int and Str return their zero value if v has another
// kind.
type Value struct {
	_   [0]func() // forbids ==, which would compare pointers
	num uint64    // Bool: 0 or 1; Int, Float: the bits; Link: the number of keys; otherwise the length
	ref any       // Null: nil; Bool, Int, Float: the Kind; otherwise one of the types below
}

// These types point to the first element of a value's data, whose length is Value.num. The type
// also identifies the kind. A slice would make Value larger or cost another allocation.
type (
	stringData *byte
	bytesData  *byte
	linkData   *string
	arrayData  *Value
	objectData *member
)

// lazyObject returns the members of an object that is built on demand; see Internals.LazyValue.
type lazyObject func() []member

// lazyArray is like lazyObject for the elements of an array.
type lazyArray func() []Value

// member is one key of an object with its value. The members of an object are
// sorted by CompareKeys and have distinct keys.
type member struct {
	key   string
	value Value
}

// NullValue returns null, the zero Value.
func NullValue() Value { return Value{} }

// BoolValue returns a Bool value.
func BoolValue(b bool) Value {
	v := Value{ref: Bool}
	if b {
		v.num = 1
	}
	return v
}

// IntValue returns an Int value.
func IntValue(i int64) Value { return Value{num: uint64(i), ref: Int} }

// FloatValue returns a Float value. NaN and the infinities are rejected later, by
// [Value.Validate] or when the value is written.
func FloatValue(f float64) Value { return Value{num: math.Float64bits(f), ref: Float} }

// StringValue returns a String value that shares memory with s, so a substring
// keeps its whole original string alive. Invalid UTF-8 and strings over
// [MaxValueBytes] are rejected later, by [Value.Validate] or when the value is
// written.
func StringValue(s string) Value {
	return Value{num: uint64(len(s)), ref: stringData(unsafe.StringData(s))}
}

// BytesValue returns a Bytes value that holds a copy of b. Nil and empty slices
// produce the same value.
func BytesValue(b []byte) Value {
	s := string(b)
	return Value{num: uint64(len(s)), ref: bytesData(unsafe.StringData(s))}
}

// ArrayValue returns an Array that holds a copy of elements.
func ArrayValue(elements ...Value) Value { return arrayOf(slices.Clone(elements)) }

// ObjectValue returns an Object that holds a copy of members. Invalid keys are
// rejected later, by [Value.Validate] or when the value is written.
func ObjectValue(members map[string]Value) Value {
	list := make([]member, 0, len(members))
	for key, value := range members {
		list = append(list, member{key, value})
	}
	sortMembers(list)
	return objectOf(list)
}

// arrayOf returns an array that takes ownership of elements.
func arrayOf(elements []Value) Value {
	return Value{num: uint64(len(elements)), ref: arrayData(unsafe.SliceData(elements))}
}

// objectOf returns an object that takes ownership of members, which must be sorted.
func objectOf(members []member) Value {
	return Value{num: uint64(len(members)), ref: objectData(unsafe.SliceData(members))}
}

// sortMembers sorts members in CompareKeys order.
func sortMembers(members []member) {
	slices.SortFunc(members, func(a, b member) int { return CompareKeys(a.key, b.key) })
}

// Kind returns the kind of v.
func (v Value) Kind() Kind {
	switch ref := v.ref.(type) {
	case Kind:
		return ref
	case stringData:
		return String
	case bytesData:
		return Bytes
	case linkData:
		return Link
	case arrayData, lazyArray:
		return Array
	case objectData, lazyObject:
		return Object
	default:
		return Null
	}
}

// isLeaf reports whether v is neither an array nor an object.
func (v Value) isLeaf() bool { return v.Kind() < Array }

// Bool returns the content of a Bool, or false for other kinds.
func (v Value) Bool() bool { return v.Kind() == Bool && v.num == 1 }

// Int returns the content of an Int, or 0 for other kinds, including Float.
func (v Value) Int() int64 {
	if v.Kind() != Int {
		return 0
	}
	return int64(v.num)
}

// Float returns the content of a Float, or 0 for other kinds, including Int.
func (v Value) Float() float64 {
	if v.Kind() != Float {
		return 0
	}
	return math.Float64frombits(v.num)
}

// Str returns the content of a String, or "" for other kinds. To format a value of
// any kind, use [Value.String].
func (v Value) Str() string {
	data, _ := v.ref.(stringData)
	if data == nil {
		return ""
	}
	return unsafe.String(data, v.num)
}

// Bytes returns a copy of the content of a Bytes value, or an empty slice for other
// kinds.
func (v Value) Bytes() []byte { return []byte(v.rawBytes()) }

// Reader returns a reader over the content of a Bytes value without copying it. For
// other kinds the reader is empty.
func (v Value) Reader() *strings.Reader { return strings.NewReader(v.rawBytes()) }

// rawBytes returns the content of a Bytes value without copying it.
func (v Value) rawBytes() string {
	data, _ := v.ref.(bytesData)
	if data == nil {
		return ""
	}
	return unsafe.String(data, v.num)
}

// elements returns the content of an Array. The caller must not modify it.
func (v Value) elements() []Value {
	switch data := v.ref.(type) {
	case arrayData:
		return unsafe.Slice(data, v.num)
	case lazyArray:
		return data()
	}
	return nil
}

// members returns the content of an Object. The caller must not modify it.
func (v Value) members() []member {
	switch data := v.ref.(type) {
	case objectData:
		return unsafe.Slice(data, v.num)
	case lazyObject:
		return data()
	}
	return nil
}

// Len returns the number of elements of an Array, the number of members of an
// Object, or the length in bytes of a String or Bytes value. It returns 0 for other
// kinds.
func (v Value) Len() int {
	switch v.Kind() {
	case String, Bytes, Array, Object:
		return int(v.num)
	default:
		return 0
	}
}

// Elements returns an iterator over the indexes and elements of an Array. For other
// kinds it yields nothing.
func (v Value) Elements() iter.Seq2[int, Value] {
	// With slices.All, this method would be too large to inline, and each loop would allocate.
	return func(yield func(int, Value) bool) {
		for i, element := range v.elements() {
			if !yield(i, element) {
				return
			}
		}
	}
}

// Members returns an iterator over the keys and values of an Object, in
// [CompareKeys] order. For other kinds it yields nothing.
func (v Value) Members() iter.Seq2[string, Value] {
	return func(yield func(string, Value) bool) {
		for _, m := range v.members() {
			if !yield(m.key, m.value) {
				return
			}
		}
	}
}

// Get returns the member of an Object with the given key, or the element of an
// Array whose decimal index is key, and reports whether it exists.
func (v Value) Get(key string) (Value, bool) {
	switch v.Kind() {
	case Object:
		members := v.members()
		i, found := slices.BinarySearchFunc(members, key, func(m member, key string) int { return CompareKeys(m.key, key) })
		if found {
			return members[i].value, true
		}
	case Array:
		if i, ok := parseIndex(key); ok && i < v.Len() {
			return v.elements()[i], true
		}
	}
	return Value{}, false
}

// shared reports whether a and b are the same non-empty slice. Successive results share their
// unchanged parts, so Equal can skip them.
func shared[E any](a, b []E) bool {
	return len(a) == len(b) && len(a) > 0 && &a[0] == &b[0]
}

// Equal reports whether v and other have the same kind and content, which is the
// case exactly when they have the same binary encoding. An Int never equals a
// Float, and -0.0 does not equal 0.0.
func (v Value) Equal(other Value) bool {
	kind := v.Kind()
	if kind != other.Kind() || v.num != other.num {
		return false
	}
	switch kind {
	case String:
		return v.Str() == other.Str()
	case Bytes:
		return v.rawBytes() == other.rawBytes()
	case Link:
		return v.target().Equal(other.target())
	case Array:
		a, b := v.elements(), other.elements()
		return shared(a, b) || slices.EqualFunc(a, b, Value.Equal)
	case Object:
		a, b := v.members(), other.members()
		return shared(a, b) || slices.EqualFunc(a, b, func(a, b member) bool {
			return a.key == b.key && a.value.Equal(b.value)
		})
	default:
		return true
	}
}
