package tree

import (
	"fmt"
	"math/bits"
	"slices"
)

// pattern is an immutable path with wildcards. It has 1 to MaxDepth segments, and never two
// consecutive ** segments.
type pattern []segment

// segment is a literal key or a wildcard.
type segment struct {
	key  string // for oneKey only
	wild wildcard
}

// wildcard specifies which keys a segment matches.
type wildcard uint8

const (
	oneKey  wildcard = iota // the segment's literal key
	anyKey                  // "*": any one key
	anyKeys                 // "**": zero or more keys
)

// The texts of the wildcards.
const (
	anyKeyText  = "*"
	anyKeysText = "**"
)

// parsePattern parses a path in which unquoted * and ** are wildcards.
func parsePattern(text string) (pattern, error) {
	var p pattern
	err := eachKey(text, func(at int, key string, quoted bool) error {
		s := segment{key: key}
		switch {
		case quoted || isBare(key):
			if err := checkKey(key); err != nil {
				return fmt.Errorf("path byte %d: %w", at, err)
			}
		case key == anyKeyText:
			s = segment{wild: anyKey}
		case key == anyKeysText:
			s = segment{wild: anyKeys}
		default:
			return errBare(at, key)
		}
		p = p.with(s)
		return nil
	})
	return p, err
}

// with appends s to p, collapsing consecutive ** segments.
func (p pattern) with(s segment) pattern {
	if s.wild == anyKeys && len(p) > 0 && p[len(p)-1].wild == anyKeys {
		return p
	}
	return append(p, s)
}

// isAnyChild reports whether p is "*", the pattern of all children.
func (p pattern) isAnyChild() bool { return len(p) == 1 && p[0].wild == anyKey }

// hasAnyKeys reports whether p contains **, and so matches paths of unbounded length.
func (p pattern) hasAnyKeys() bool {
	return slices.ContainsFunc(p, func(s segment) bool { return s.wild == anyKeys })
}

// String is the inverse of parsePattern.
func (p pattern) String() string { return p.text(isBare) }

// text formats p, quoting the keys for which bare returns false.
func (p pattern) text(bare func(key string) bool) string {
	var b []byte
	for i, s := range p {
		if i > 0 {
			b = append(b, '.')
		}
		switch s.wild {
		case anyKey:
			b = append(b, anyKeyText...)
		case anyKeys:
			b = append(b, anyKeysText...)
		default:
			b = appendKey(b, s.key, bare)
		}
	}
	return string(b)
}

// patternState is the set of pattern segments that the next key may match, one bit per
// segment. Tracking all of them at once keeps matching linear however many ** there
// are.
type patternState uint64

// start returns the state before the first key.
func (p pattern) start() patternState {
	at, _ := p.addState(0, 0)
	return at
}

// addState adds segment i to the state, and the segment after it if segment i is **, which may match
// no keys. It also reports whether the pattern can end here.
func (p pattern) addState(at patternState, i int) (_ patternState, ends bool) {
	for ; i < len(p); i++ {
		at |= 1 << i
		if p[i].wild != anyKeys {
			return at, false
		}
	}
	return at, true
}

// step returns the state after key, and whether the path up to key matches. The state is empty if
// no longer path can match.
func (p pattern) step(at patternState, key string) (next patternState, matches bool) {
	for ; at != 0; at &= at - 1 {
		i := bits.TrailingZeros64(uint64(at))
		if p[i].wild == oneKey && p[i].key != key {
			continue
		}
		if p[i].wild != anyKeys {
			i++
		}
		var ends bool
		next, ends = p.addState(next, i)
		matches = matches || ends
	}
	return next, matches
}

// onlyKey returns the next key if the state accepts exactly one literal key.
func (p pattern) onlyKey(at patternState) (key string, only bool) {
	s := p[bits.TrailingZeros64(uint64(at))]
	return s.key, s.wild == oneKey && at&(at-1) == 0
}
