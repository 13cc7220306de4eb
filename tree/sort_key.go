package tree

import (
	"encoding/binary"
	"math"
)

// radixKey is a sort value as a string of bytes: head[:length], then rest. Two keys compare by their
// ranks and then their bytes exactly as ordering.compare orders the values. Links have only a rank.
type radixKey struct {
	rank   int // 0 for a missing value, and otherwise its kindRank
	head   [radixHead + 8]byte
	length int
	rest   string
}

// radixHead is the length of the longest head. The array is longer, so that a digit is a single load.
const radixHead = len(timestampShape) + 1

// set makes k the key of one sort value of c.
func (k *radixKey) set(c *candidate, column int, order stringOrder) {
	v := c.by[column]
	*k = radixKey{rank: boolOrder(c.has[column]) * kindRank(v)}
	switch v.Kind() {
	case Bool:
		k.head[0], k.length = byte(boolOrder(v.Bool())), 1
	case Int:
		// Rounding keeps the order, and its error separates the integers that round alike.
		rounded := float64(v.Int())
		if rounded < 1<<63 {
			k.setNumber(rounded, v.Int()-int64(rounded))
		} else {
			k.setNumber(rounded, v.Int()-math.MaxInt64-1)
		}
	case Float:
		k.setNumber(v.Float(), 0)
	case Bytes:
		k.rest = v.rawBytes()
	case String:
		if order == bytewise {
			k.rest = v.Str()
			return
		}
		var text sortKey
		text.set(v.Str())
		copy(k.head[:], text.head[:])
		if k.length, k.rest = text.length, text.rest; k.length == len(text.head) {
			k.head[k.length], k.length = byte(boolOrder(text.timestamp)), radixHead
		}
	}
}

// setNumber sets the bytes of the number rounded+remainder. The remainder is from -512 to 512.
func (k *radixKey) setNumber(rounded float64, remainder int64) {
	bits := math.Float64bits(rounded) | 1<<63 // this also makes -0 equal to 0
	if rounded < 0 {
		bits = ^bits
	}
	binary.BigEndian.PutUint64(k.head[:], bits)
	binary.BigEndian.PutUint16(k.head[8:], uint16(remainder+512))
	k.length = 10
}

// digit is a piece of a radixKey. From its highest bits down, it holds the rank, digitBytes bytes that are
// padded with zeros, and in 4 bits the number of those bytes, or digitBytes+1 if the key continues.
type digit uint64

const digitBytes = 7

// digitAt returns the digit that starts at offset, which must not exceed the length of the key.
func (k *radixKey) digitAt(offset int) digit {
	var bytes uint64
	if offset < k.length {
		bytes = binary.BigEndian.Uint64(k.head[offset:]) | firstBytes(k.rest)>>(8*(k.length-offset))
	} else {
		bytes = firstBytes(k.rest[offset-k.length:])
	}
	return digit(k.rank)<<60 | digit(bytes>>8<<4) | digit(min(k.length+len(k.rest)-offset, digitBytes+1))
}

// continues reports whether the key has bytes after d.
func (d digit) continues() bool { return d&0xf > digitBytes }
