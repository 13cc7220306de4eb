package tree

import (
	"encoding/binary"
	"io"
	"math"
)

// Tags are the first byte of an encoded value, and of an item's content in an encoded tree. They
// are part of the format: never change or reuse one.
const (
	tagNull   = 0
	tagFalse  = 1
	tagTrue   = 2
	tagInt    = 3 // zigzag varint
	tagFloat  = 4 // 8 bytes IEEE 754, big-endian
	tagString = 5 // length, bytes
	tagBytes  = 6 // length, bytes
	tagArray  = 7 // count, values
	tagObject = 8 // count, key-value pairs sorted by key
	tagLink   = 9 // count, keys, as AppendPath writes them
)

// AppendValue appends the binary encoding of v to dst and returns the extended
// slice. The encoding is self-delimiting and canonical: equal values have identical
// bytes. It has no version of its own; a new kind gets a new tag, which older
// decoders reject. AppendValue does not validate v; Internals.ConsumeValue rejects the
// encoding of an invalid value.
func (internals) AppendValue(dst []byte, v Value) []byte {
	switch v.Kind() {
	case Bool:
		return append(dst, tagFalse+byte(v.num))
	case Int:
		return binary.AppendVarint(append(dst, tagInt), v.Int())
	case Float:
		return binary.BigEndian.AppendUint64(append(dst, tagFloat), v.num)
	case String:
		return appendString(append(dst, tagString), v.Str())
	case Bytes:
		return appendString(append(dst, tagBytes), v.rawBytes())
	case Link:
		return Internals.AppendPath(append(dst, tagLink), v.target())
	case Array:
		dst = binary.AppendUvarint(append(dst, tagArray), v.num)
		for _, element := range v.elements() {
			dst = Internals.AppendValue(dst, element)
		}
		return dst
	case Object:
		dst = binary.AppendUvarint(append(dst, tagObject), v.num)
		for _, m := range v.members() {
			dst = Internals.AppendValue(appendString(dst, m.key), m.value)
		}
		return dst
	default:
		return append(dst, tagNull)
	}
}

// WriteValue writes the encoding of Internals.AppendValue to w in pieces, so its memory does
// not grow with v. It returns the first error of w.
func (internals) WriteValue(w io.Writer, v Value) error {
	buf, err := writeValue(w, nil, v)
	if err == nil {
		_, err = w.Write(buf)
	}
	return err
}

// writeValue appends v to buf, writes buf whenever it is large, and returns the
// unwritten part.
func writeValue(w io.Writer, buf []byte, v Value) (_ []byte, err error) {
	if len(buf) >= 32<<10 {
		if _, err := w.Write(buf); err != nil {
			return nil, err
		}
		buf = buf[:0]
	}
	switch v.Kind() {
	case Array:
		buf = binary.AppendUvarint(append(buf, tagArray), v.num)
		for _, element := range v.elements() {
			if buf, err = writeValue(w, buf, element); err != nil {
				return nil, err
			}
		}
	case Object:
		buf = binary.AppendUvarint(append(buf, tagObject), v.num)
		for _, m := range v.members() {
			if buf, err = writeValue(w, appendString(buf, m.key), m.value); err != nil {
				return nil, err
			}
		}
	default:
		buf = Internals.AppendValue(buf, v)
	}
	return buf, nil
}

// AppendItem is like Internals.AppendValue for the value of item, which it does not build.
// It gives up, and complete is false, once the result would be longer than limit.
func (internals) AppendItem(dst []byte, item Item, limit int) (result []byte, complete bool) {
	kind := item.Kind()
	if kind < Array {
		if len(dst)+item.Value().Len() > limit {
			return dst, false
		}
		dst = Internals.AppendValue(dst, item.Value())
		return dst, len(dst) <= limit
	}
	tag := byte(tagObject)
	if kind == Array {
		tag = tagArray
	}
	dst = binary.AppendUvarint(append(dst, tag), uint64(item.Len()))
	for key, child := range item.Children() {
		if kind == Object {
			dst = appendString(dst, key)
		}
		if dst, complete = Internals.AppendItem(dst, child, limit); !complete {
			return dst, false
		}
	}
	return dst, len(dst) <= limit
}

// ConsumeValue decodes a value written by Internals.AppendValue from the start of src and
// returns it with the remaining bytes. It accepts only canonical encodings of valid
// values, and allocates in proportion to len(src). The error wraps [ErrCorrupt].
// The value shares no memory with src, but rest does.
func (internals) ConsumeValue(src []byte) (v Value, rest []byte, err error) {
	s := scanner{src: src}
	v = s.wholeValue()
	if s.err != nil {
		return Value{}, src, s.err
	}
	return v, s.rest(), nil
}

// wholeValue reads an outermost value.
func (s *scanner) wholeValue() Value {
	v := s.value(0)
	s.releaseKeys()
	return v
}

// value reads a value that is depth levels below the outermost one.
func (s *scanner) value(depth int) Value {
	if depth > MaxDepth {
		s.fail(errTooDeep)
		return Value{}
	}
	switch tag := s.byte(); tag {
	case tagArray:
		return s.array(depth)
	case tagObject:
		return s.object(depth)
	default:
		return s.leaf(tag)
	}
}

// leaf reads what follows the tag of a leaf.
func (s *scanner) leaf(tag byte) Value {
	switch tag {
	case tagNull:
		return Value{}
	case tagFalse, tagTrue:
		return BoolValue(tag == tagTrue)
	case tagInt:
		zigzag := s.uvarint()
		return IntValue(int64(zigzag>>1) ^ -int64(zigzag&1))
	case tagFloat:
		return s.float()
	case tagString:
		text := string(s.bytes(MaxValueBytes, "string"))
		if err := checkText(text); err != nil {
			s.fail(err)
		}
		return StringValue(text)
	case tagBytes:
		return BytesValue(s.bytes(MaxValueBytes, "bytes"))
	case tagLink:
		return linkOf(s.path())
	default:
		s.failf("unknown value tag %d", tag)
		return Value{}
	}
}

// float reads a finite IEEE 754 number.
func (s *scanner) float() Value {
	b := s.take(8)
	if b == nil {
		return Value{}
	}
	f := math.Float64frombits(binary.BigEndian.Uint64(b))
	if err := checkFloat(f); err != nil {
		s.fail(err)
	}
	return FloatValue(f)
}

// preallocate returns a slice with capacity for n children, or nil if the input
// cannot hold that many in addition to those of earlier calls. A corrupt count
// therefore allocates no more than valid input of the same length.
func preallocate[T any](s *scanner, n uint64) []T {
	if n == 0 || n > uint64(min(len(s.rest()), len(s.src)-s.preallocated)) {
		return nil
	}
	s.preallocated += int(n)
	return make([]T, 0, n)
}

// array reads a count and that many values.
func (s *scanner) array(depth int) Value {
	n := s.uvarint()
	elements := preallocate[Value](s, n)
	for ; n > 0 && s.err == nil; n-- {
		elements = append(elements, s.value(depth+1))
	}
	return arrayOf(elements)
}

// object reads a count and that many members, which must be sorted.
func (s *scanner) object(depth int) Value {
	n := s.uvarint()
	members := preallocate[member](s, n)
	isRecord := n <= maxPackedChildren // the keys of a collection would only evict field names
	for ; n > 0 && s.err == nil; n-- {
		var key string
		if isRecord {
			key = s.fieldName()
		} else {
			key = s.key()
		}
		if last := len(members) - 1; last >= 0 && CompareKeys(members[last].key, key) >= 0 {
			s.failf("key %.40q out of order", key)
		}
		members = append(members, member{key, s.value(depth + 1)})
	}
	return objectOf(members)
}
