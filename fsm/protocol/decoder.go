package protocol

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"example.com/gstate/tree"
)

// Decoder reads from the front of rest. After the first error all reads return zero
// values, so callers check for errors once, at the end.
type Decoder struct {
	Rest []byte
	Err  error
	// last is the last result of shortPath.
	last tree.Path
}

// Errors for malformed input.
var (
	ErrShort  = fmt.Errorf("%w: unexpected end of data", tree.ErrCorrupt)
	errNumber = fmt.Errorf("%w: varint is out of range or not minimally encoded", tree.ErrCorrupt)
	errFlag   = fmt.Errorf("%w: boolean byte is neither 0 nor 1", tree.ErrCorrupt)
	errQuery  = fmt.Errorf("%w: query is not in canonical form", tree.ErrCorrupt)
)

// Fail records err, unless d has failed already.
func (d *Decoder) Fail(err error) {
	if d.Err == nil {
		d.Err = err
	}
	d.Rest = nil
}

func (d *Decoder) byte() byte {
	if len(d.Rest) == 0 {
		d.Fail(ErrShort)
		return 0
	}
	b := d.Rest[0]
	d.Rest = d.Rest[1:]
	return b
}

// Uvarint rejects non-minimal encodings, so that each number has exactly one.
func (d *Decoder) Uvarint() uint64 {
	if rest := d.Rest; len(rest) > 0 && rest[0] < 0x80 {
		d.Rest = rest[1:]
		return uint64(rest[0])
	}
	v, n := binary.Uvarint(d.Rest)
	switch {
	case n == 0:
		d.Fail(ErrShort)
		return 0
	case n < 0 || n > 1 && d.Rest[n-1] == 0:
		d.Fail(errNumber)
		return 0
	}
	d.Rest = d.Rest[n:]
	return v
}

func (d *Decoder) uint32() uint32 {
	v := d.Uvarint()
	if v > math.MaxUint32 {
		d.Fail(errNumber)
		return 0
	}
	return uint32(v)
}

// Flag reads a byte that must be 0 or 1.
func (d *Decoder) Flag() bool {
	b := d.byte()
	if b > 1 {
		d.Fail(errFlag)
	}
	return b == 1
}

// FlagByte encodes a boolean as [Decoder.Flag] reads it.
func FlagByte(flag bool) byte {
	if flag {
		return 1
	}
	return 0
}

// Bytes returns the next n bytes, which share memory with the input.
func (d *Decoder) Bytes(n uint64) []byte {
	if n > uint64(len(d.Rest)) {
		d.Fail(ErrShort)
		return nil
	}
	b := d.Rest[:n]
	d.Rest = d.Rest[n:]
	return b
}

// Header reads the Header that follows a command's kind. It skips the version byte and the author, which
// CheckKind validates.
func (d *Decoder) Header() Header {
	if d.byte() == authoredVersion {
		d.Bytes(uint64(d.byte()))
	}
	return Header{Session: d.Uvarint(), Sequence: d.Uvarint(), Floor: d.Uvarint()}
}

// shortPath reads a valid path whose keys have less than 128 bytes, and otherwise returns nil. It shares equal
// keys with the last path, because consecutive operations mostly differ in one key.
func (d *Decoder) shortPath() tree.Path {
	if len(d.Rest) == 0 || d.Rest[0] == 0 || d.Rest[0] > tree.MaxDepth {
		return nil
	}
	path, rest := make(tree.Path, d.Rest[0]), d.Rest[1:]
	for i := range path {
		if len(rest) == 0 || rest[0] >= 0x80 || int(rest[0]) >= len(rest) {
			return nil
		}
		key := rest[1 : 1+rest[0]]
		rest = rest[1+len(key):]
		if i < len(d.last) && d.last[i] == string(key) {
			path[i] = d.last[i]
			continue
		}
		path[i] = string(key)
		err := path[i : i+1].Validate()
		if err != nil {
			return nil
		}
	}
	d.Rest, d.last = rest, path
	return path
}

func (d *Decoder) path() tree.Path {
	if path := d.shortPath(); path != nil {
		return path
	}
	path, rest, err := tree.Internals.ConsumePath(d.Rest)
	if err != nil {
		d.Fail(err)
		return nil
	}
	d.Rest = rest
	return path
}

func (d *Decoder) value() tree.Value {
	value, rest, err := tree.Internals.ConsumeValue(d.Rest)
	if err != nil {
		d.Fail(err)
		return tree.Value{}
	}
	d.Rest = rest
	return value
}

// query reads a query and rejects any text but its canonical JSON.
func (d *Decoder) query() tree.Query {
	text := d.Bytes(d.Uvarint())
	query, err := tree.ParseQuery(text)
	if err != nil {
		d.Fail(err)
	} else if query.String() != string(text) {
		d.Fail(errQuery)
	}
	return query
}

// End returns the first decoding error, or an error if input remains.
func (d *Decoder) End() error {
	if d.Err == nil && len(d.Rest) > 0 {
		return fmt.Errorf("%w: %d unexpected trailing bytes", tree.ErrCorrupt, len(d.Rest))
	}
	return d.Err
}

// Unlimited is the limit for a list that is bounded only by the size of the input.
const Unlimited = math.MaxUint64

// ReadList reads a count and that many elements, each of at least one byte. It rejects a count
// above limit before allocating.
func ReadList[T any](d *Decoder, limit uint64, element func(*Decoder) T) []T {
	return decodeListInto(nil, d, limit, element)
}

// decodeListInto is like ReadList, but reuses the memory of the given slice.
func decodeListInto[T any](previous []T, d *Decoder, limit uint64, element func(*Decoder) T) []T {
	n := d.Uvarint()
	if n > limit {
		d.Fail(fmt.Errorf("%w: list has %d elements, the limit is %d: %w", tree.ErrCorrupt, n, limit, tree.ErrTooLarge))
	}
	if n == 0 || d.Err != nil {
		return nil
	}
	list := slices.Grow(previous[:0], int(min(n, listCapacityMax)))
	for range n {
		list = append(list, element(d))
		if d.Err != nil {
			return nil
		}
	}
	return list
}

// listCapacityMax caps the capacity preallocated for a list, so that a corrupt
// count cannot cause a huge allocation.
const listCapacityMax = 1024
