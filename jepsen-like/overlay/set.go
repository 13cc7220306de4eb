package overlay

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Set is a group of changes that are applied together or not at all.
type Set struct {
	// Name identifies the set in errors.
	Name string
	// Edits change existing files, in this order.
	Edits []Edit
	// Throughout are applied after Edits, to every occurrence of their anchors.
	// Each anchor must occur at least once.
	Throughout []Edit
	// Files are added, or replace existing files.
	Files []File
	// Versions lists the Go versions that the set supports, such as "go1.26",
	// each with the additional changes that it needs. A set that changes the
	// standard library must list them, because matching anchors do not prove that
	// a newer runtime behaves the same. If Versions is nil, any version is accepted.
	Versions map[string]Set
}

// Edit replaces an anchor with other text.
type Edit struct {
	// Package is an import path, and File the name of a file in its directory.
	Package, File string
	// Anchor is text that occurs in the file exactly once, and New replaces it.
	// Prefer a few whole lines, so that the anchor stops matching when the code
	// changes.
	Anchor, New string
}

// File is the whole content of a file.
type File struct {
	// Package is an import path, and Name the name of a file in its directory.
	Package, Name string
	Content       string
}

// supported returns the Versions of a set that needs the same changes in every
// supported version of Go.
func supported() map[string]Set { return map[string]Set{"go1.26": {}, "go1.27": {}} }

// resolve returns the changes of the set for a toolchain.
func (s Set) resolve(t toolchain) (Set, error) {
	if s.Versions == nil {
		return s, nil
	}
	extra, ok := s.Versions[t.language()]
	if !ok {
		return Set{}, fmt.Errorf("%w: the go command is %s, and the overlay supports %s",
			ErrToolchain, t.GOVERSION, strings.Join(slices.Sorted(maps.Keys(s.Versions)), ", "))
	}
	return Set{
		Name:       s.Name,
		Edits:      slices.Concat(s.Edits, extra.Edits),
		Throughout: slices.Concat(s.Throughout, extra.Throughout),
		Files:      slices.Concat(s.Files, extra.Files),
	}, nil
}
