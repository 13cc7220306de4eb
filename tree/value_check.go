package tree

import (
	"fmt"
	"math"
	"unicode/utf8"
)

// Validate checks that v can be stored in a tree. The error is a [*PathError] with
// the position within v. It wraps [ErrTooLarge] for an oversized key or leaf or
// nesting deeper than [MaxDepth], and [ErrInvalid] for a reserved key, invalid
// UTF-8 or a number that is not finite. Link targets are checked with
// [Path.Validate].
//
// This package's decoders return only valid values. A query result may be invalid,
// for example because it contains the reserved key "#".
func (v Value) Validate() error { return strictRules.validate(v, MaxDepth) }

// ValidateAt is like [Value.Validate], but counts the length of p towards the depth
// limit. It does not validate the keys of p (see [Path.Validate]) and does not
// reject a leaf at the root.
func (v Value) ValidateAt(p Path) error { return strictRules.validate(v, MaxDepth-len(p)) }

// AssumeDecoded promises that all keys and leaves that the draft is given are valid, as those from
// Internals.ConsumePath and Internals.ConsumeValue are. Operations then check only the depth of what they write.
func (internals) AssumeDecoded(e *Edit) { e.decoded = true }

// nestsWithin reports whether v has at most the given levels of descendants.
func (v Value) nestsWithin(levels int) bool {
	if v.isLeaf() {
		return levels >= 0
	}
	for _, element := range v.elements() {
		if !element.nestsWithin(levels - 1) {
			return false
		}
	}
	for _, m := range v.members() {
		if !m.value.nestsWithin(levels - 1) {
			return false
		}
	}
	return levels >= 0
}

// validate is like Validate, with the given limit on the levels of descendants.
func (r rules) validate(v Value, maxDepth int) error {
	if err := r.check(v, maxDepth); err != nil {
		return err
	}
	return nil
}

// check implements validate. It returns a *PathError so that each level can prepend its key.
func (r rules) check(v Value, maxDepth int) *PathError {
	var err error
	switch v.Kind() {
	case Float:
		err = checkFloat(v.Float())
	case String:
		err = checkText(v.Str())
	case Bytes:
		err = checkLeafSize(v.Len())
	case Link:
		err = checkLink(v.target())
	case Array, Object:
		return r.checkChildren(v, maxDepth)
	}
	if err != nil {
		return &PathError{Op: "validate", Err: err}
	}
	return nil
}

// checkChildren validates the children of an array or object. An empty one adds no depth, so it is
// allowed wherever a leaf is.
func (r rules) checkChildren(v Value, maxDepth int) *PathError {
	if maxDepth <= 0 && v.Len() > 0 {
		return &PathError{Op: "validate", Err: errTooDeep}
	}
	for i, element := range v.elements() {
		if err := r.check(element, maxDepth-1); err != nil {
			return err.under(indexKey(i))
		}
	}
	for _, m := range v.members() {
		if err := r.checkKey(m.key); err != nil {
			return &PathError{Op: "validate", Path: Path{m.key}, Err: err}
		}
		if err := r.check(m.value, maxDepth-1); err != nil {
			return err.under(m.key)
		}
	}
	return nil
}

// under prepends key to e.Path.
func (e *PathError) under(key string) *PathError {
	e.Path = append(Path{key}, e.Path...)
	return e
}

// errNested prepends key to the path of err, first wrapping err in a PathError for op if necessary.
func errNested(op, key string, err error) error {
	if at, ok := err.(*PathError); ok { // a wrapped PathError belongs to a marshal method
		return at.under(key)
	}
	return &PathError{Op: op, Path: Path{key}, Err: err}
}

// errTooDeep means that a value's path and nesting together exceed MaxDepth.
var errTooDeep = fmt.Errorf("nested deeper than %d levels: %w", MaxDepth, ErrTooLarge)

// checkFloat rejects NaN and the infinities, which JSON cannot represent.
func checkFloat(f float64) error {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return fmt.Errorf("number %v is not finite: %w", f, ErrInvalid)
	}
	return nil
}

// checkText rejects a string that is too long or not UTF-8.
func checkText(s string) error {
	if !utf8.ValidString(s) {
		return fmt.Errorf("string is not UTF-8: %w", ErrInvalid)
	}
	return checkLeafSize(len(s))
}

// checkLeafSize rejects a string or bytes value longer than MaxValueBytes.
func checkLeafSize(size int) error {
	if size > MaxValueBytes {
		return fmt.Errorf("leaf has %d bytes, limit %d: %w", size, MaxValueBytes, ErrTooLarge)
	}
	return nil
}
