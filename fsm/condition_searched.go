package fsm

import (
	"encoding/binary"
	"fmt"

	"example.com/gstate/tree"
)

// maxSearchWork is the total work allowed for the conditions of the kind CondSearched in one command, in the units of
// MaxQueryWork. That work depends on other writers, who must not be able to make a command too large. So it counts
// against neither MaxQueryWork nor MaxCost, and a condition that exceeds it is a conflict.
const maxSearchWork = 1 << 17

// maxFound is the most keys that a CondSearched lists.
const maxFound = 1 << 14

// evalSearched evaluates a CondSearched.
func (d *Draft) evalSearched(c *Condition) bool {
	before := d.searches.Work
	unchanged := d.searches.Unchanged(d.edit, c.Path, c.Searched, c.Revision)
	d.cost.finished += int64(before-d.searches.Work) * queryWorkCost
	return unchanged
}

func validateSearched(s *tree.Searched) error {
	switch {
	case s == nil:
		return fmt.Errorf("%w: a searched condition has no search", tree.ErrInvalid)
	case len(s.Found) > maxFound:
		return fmt.Errorf("%w: a searched condition has %d keys, the limit is %d", tree.ErrTooLarge, len(s.Found), maxFound)
	}
	return s.Filter.CheckPortable()
}

func appendSearched(dst []byte, s *tree.Searched) []byte {
	dst = binary.AppendUvarint(appendText(dst, s.Filter.String()), uint64(len(s.Found)))
	for _, key := range s.Found {
		dst = appendText(dst, key)
	}
	return appendBound(appendBound(dst, s.Low), s.High)
}

func appendBound(dst []byte, key *string) []byte {
	dst = append(dst, flagByte(key != nil))
	if key == nil {
		return dst
	}
	return appendText(dst, *key)
}

func decodeSearched(d *decoder) *tree.Searched {
	return &tree.Searched{Filter: d.query(), Found: decodeList(d, maxFound, decodeText), Low: decodeBound(d), High: decodeBound(d)}
}

func decodeBound(d *decoder) *string {
	if !d.flag() {
		return nil
	}
	return new(decodeText(d))
}

// searched skips what appendSearched has written, and adds its cost.
func (e *estimator) searched() {
	e.cost += int64(len(e.bytes(e.uvarint()))) * queryByteCost
	for range min(e.uvarint(), maxFound) {
		e.bytes(e.uvarint())
		e.cost += itemCost
	}
	for range 2 {
		if e.byte() != 0 {
			e.bytes(e.uvarint())
		}
	}
}

func appendText(dst []byte, text string) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(text))), text...)
}

func decodeText(d *decoder) string { return string(d.bytes(d.uvarint())) }
