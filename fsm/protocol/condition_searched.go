package protocol

import (
	"encoding/binary"
	"fmt"

	"example.com/gstate/tree"
)

// maxFound is the most keys that a CondSearched lists.
const maxFound = 1 << 14

func validateSearched(s *tree.Searched) error {
	switch {
	case s == nil:
		return fmt.Errorf("%w: a searched condition has no search", tree.ErrInvalid)
	case len(s.Found) > maxFound:
		return fmt.Errorf("%w: a searched condition has %d keys, the limit is %d", tree.ErrTooLarge, len(s.Found), maxFound)
	}
	return tree.Internals.CheckPortable(s.Filter)
}

func appendSearched(dst []byte, s *tree.Searched) []byte {
	dst = binary.AppendUvarint(appendText(dst, s.Filter.String()), uint64(len(s.Found)))
	for _, key := range s.Found {
		dst = appendText(dst, key)
	}
	return append(appendBound(appendBound(dst, s.Low), s.High), FlagByte(s.OnlySpelling))
}

func appendBound(dst []byte, key *string) []byte {
	dst = append(dst, FlagByte(key != nil))
	if key == nil {
		return dst
	}
	return appendText(dst, *key)
}

func decodeSearched(d *Decoder) *tree.Searched {
	return &tree.Searched{Filter: d.query(), Found: ReadList(d, maxFound, decodeText), Low: decodeBound(d), High: decodeBound(d), OnlySpelling: d.Flag()}
}

func decodeBound(d *Decoder) *string {
	if !d.Flag() {
		return nil
	}
	return new(decodeText(d))
}

// searched skips what appendSearched has written, and adds its cost.
func (e *Estimator) searched() {
	e.Cost += int64(len(e.Bytes(e.Uvarint()))) * queryByteCost
	for range min(e.Uvarint(), maxFound) {
		e.Bytes(e.Uvarint())
		e.Cost += ItemCost
	}
	for range 2 {
		if e.byte() != 0 {
			e.Bytes(e.Uvarint())
		}
	}
	e.byte()
}

func appendText(dst []byte, text string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(text))), text...)
}

func decodeText(d *Decoder) string { return string(d.Bytes(d.Uvarint())) }
