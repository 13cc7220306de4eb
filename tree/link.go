package tree

import (
	"fmt"
	"slices"
	"strings"
	"unsafe"
)

// The special form of a link in JSON: {"_": "$ref", "path": "users.anna"}.
const (
	linkForm    = "$ref"
	linkContent = "path"
)

// LinkValue returns a link to the item at p, which need not exist. It copies p; a
// nil path links to the root. An invalid path is rejected later, by
// [Value.Validate] or when the link is written.
//
// Queries follow links, as described at [ParseQuery]. Path lookups, writes and
// diffs treat a link as an ordinary leaf.
func LinkValue(p Path) Value { return linkOf(slices.Clone(p)) }

// linkOf returns a link that takes ownership of p.
func linkOf(p Path) Value {
	return Value{num: uint64(len(p)), ref: linkData(unsafe.SliceData(p))}
}

// Link returns a copy of a Link's target path. It is empty for a link to the root
// and nil for other kinds.
func (v Value) Link() Path { return slices.Clone(v.target()) }

// target returns the path of a Link. The caller must not modify it.
func (v Value) target() Path {
	data, _ := v.ref.(linkData)
	if data == nil {
		return nil
	}
	return unsafe.Slice(data, v.num)
}

// checkLink validates a link's target path.
func checkLink(p Path) error {
	if err := p.Validate(); err != nil {
		return fmt.Errorf("link: %w", err)
	}
	return nil
}

// parseLink parses a link's target as ParsePath does. It ignores a leading "#", with which the
// original GState marks absolute paths, because all targets are absolute here.
func parseLink(text string) (Value, error) {
	rest, marked := strings.CutPrefix(text, anchorKey+".")
	switch {
	case text == anchorKey:
		text = ""
	case marked && rest != "":
		text = rest
	}
	p, err := ParsePath(text)
	if err != nil {
		return Value{}, fmt.Errorf("link: %w", err)
	}
	return linkOf(p), nil
}

// comparePaths orders paths key by key, parents first. Links and items sort in this order.
func comparePaths(a, b Path) int { return slices.CompareFunc(a, b, CompareKeys) }
