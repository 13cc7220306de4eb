package preserve

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"example.com/gstate/tree"
)

// ErrAmbiguous means that an array's elements have stored content that the type lacks, and that the
// change does not show to which elements that content belongs.
var ErrAmbiguous = fmt.Errorf("%w: cannot tell which element of an array is which after this change", tree.ErrInvalid)

// hidden is stored content that a round trip through the type loses.
type hidden struct {
	// path leads from the merged value to the content.
	path   tree.Path
	remedy string
}

const (
	remedyForField = "embed tree.Unknown in the struct that lacks it, or declare that field without omitempty if a JSON method converts that struct"
	remedyForLink  = "declare that link as a tree.Value"
	remedyForTail  = "let the Go type read every element"
)

// under prefixes the path of h, which may be nil.
func (h *hidden) under(key string) *hidden {
	if h != nil {
		h.path = slices.Insert(h.path, 0, key)
	}
	return h
}

// check fails with ErrAmbiguous if a merge could misplace or drop hidden content of an array.
// It includes the arrays that the change has left alone if rewrites is true.
func (p *pairing) check(stored, known, written tree.Value, rewrites bool) error {
	h := p.atRisk(stored, known, written, "", rewrites)
	if h == nil {
		return nil
	}
	return fmt.Errorf("%w, and the Go type would lose the stored %.200q; %s, or keep the elements in a map", ErrAmbiguous, h.path.String(), h.remedy)
}

// atRisk returns an example for check, or nil. at is the place of the three values.
func (p *pairing) atRisk(stored, known, written tree.Value, at string, rewrites bool) *hidden {
	if !isParent(stored) || !rewrites && written.Equal(known) || stored.Equal(known) {
		return nil
	}
	if known.Kind() == tree.Array && written.Kind() == tree.Array {
		return p.atRiskInArray(stored, children(known), children(written), at+separator, rewrites)
	}
	for key, member := range stored.Members() {
		name, old, _ := fieldOf(known, key)
		now, _ := written.Get(name)
		h := p.atRisk(member, old, now, at+separator+name, rewrites)
		if h != nil {
			return h.under(key)
		}
	}
	return nil
}

// atRiskInArray is atRisk for an array whose elements have the place at.
func (p *pairing) atRiskInArray(stored tree.Value, known, written []tree.Value, at string, rewrites bool) *hidden {
	s := p.sourcesOf(stored, known)
	if s.lost {
		if len(s.stored) > len(known) && slices.ContainsFunc(s.stored, isParent) {
			return &hidden{remedy: remedyForTail}
		}
		return p.hiddenInElements(s.stored, make([]tree.Value, len(s.stored)), at, func(int) bool { return false })
	}
	origin := p.origins(known, written)
	kept, moved, appended := 0, false, len(written) >= len(known)
	reordered := places{}
	for i, j := range origin {
		appended = appended && (i >= len(known) || i == j)
		if j == none {
			continue
		}
		kept, moved = kept+1, moved || i != j
		if !p.Reorders && !rewrites { // the pair is equal, and stays as it is stored
			continue
		}
		h := p.atRisk(s.of[j], known[j], written[i], at, rewrites)
		if h != nil {
			return h.under(strconv.Itoa(j))
		}
		reordered.compareForms(known[j], written[i], at)
	}
	// One element is gone and another is new. That is an edit or a replacement, which look the same.
	edited := kept < len(known) && kept < len(written)
	// An element that has moved may be another one that was edited, as when all ranks go up by 1.
	stays := func(j int) bool { return j < len(origin) && origin[j] == j }
	if edited || len(reordered) > 0 {
		h := p.hiddenInElements(s.of, known, at, func(j int) bool { return stays(j) && known[j].Equal(written[j]) })
		if h != nil && len(reordered) > 0 && p.Varies(reordered) { // the other orders are no edits
			h = p.hiddenInElements(s.of, known, at, func(j int) bool { return stays(j) || !edited })
		}
		if h != nil {
			return h
		}
	}
	if appended {
		return nil
	}
	return p.hiddenInTwins(s.of, known, written, at, func(j int) bool { return stays(j) && !moved }) // a sort can exchange twins
}

// hiddenInTwins returns hidden content of an element that equal content cannot identify, or nil. Such an element has
// a twin that is stored differently, and one of them is not safe. Or the change has added a twin.
func (p *pairing) hiddenInTwins(stored, known, written []tree.Value, at string, safe func(int) bool) *hidden {
	type twins struct {
		first, before, after int
		differ, unsafe       bool
	}
	groups, keys := make(map[uint64]twins, len(known)), make([]uint64, len(known))
	for j, element := range known {
		keys[j] = p.keyOf(element)
		group, exists := groups[keys[j]]
		if !exists {
			group.first = j
		}
		group.before++
		group.differ = group.differ || exists && !stored[j].Equal(stored[group.first])
		group.unsafe = group.unsafe || !safe(j)
		groups[keys[j]] = group
	}
	for _, element := range written {
		key := p.keyOf(element)
		group := groups[key]
		group.after++
		groups[key] = group
	}
	for j, key := range keys {
		group := groups[key]
		if isParent(known[j]) && (group.after > group.before || group.after > 0 && group.differ && group.unsafe) {
			h := p.hiddenIn(stored[j], known[j], at)
			if h != nil {
				return h.under(strconv.Itoa(j))
			}
		}
	}
	return nil
}

// hiddenInElements returns hidden content of an element whose index is not safe, or nil. A leaf has none: an edit
// replaces all of it.
func (p *pairing) hiddenInElements(stored, known []tree.Value, at string, safe func(int) bool) *hidden {
	for j, element := range stored {
		if !isParent(element) || safe(j) {
			continue
		}
		h := p.hiddenIn(element, known[j], at)
		if h != nil {
			return h.under(strconv.Itoa(j))
		}
	}
	return nil
}

// hiddenIn returns content of stored that the type loses, or nil. known is null if the type omits the value.
func (p *pairing) hiddenIn(stored, known tree.Value, at string) *hidden {
	switch {
	case stored.Kind() == tree.Link && known.Kind() != tree.Link:
		return &hidden{remedy: remedyForLink}
	case !isParent(stored) || stored.Equal(known):
		return nil
	case stored.Kind() == tree.Array || known.Kind() == tree.Array:
		old := children(known)
		for j, element := range children(stored) {
			var counterpart tree.Value
			if j < len(old) {
				counterpart = old[j]
			} else if known.Kind() == tree.Array {
				return &hidden{tree.Path{strconv.Itoa(j)}, remedyForTail}
			}
			h := p.hiddenIn(element, counterpart, at+separator)
			if h != nil {
				return h.under(strconv.Itoa(j))
			}
		}
		return nil
	}
	for key, member := range stored.Members() {
		name, old, written := fieldOf(known, key)
		if (!written || name != key) && p.respellsStrictName(key) {
			return &hidden{tree.Path{key}, remedyForField}
		}
		if written && member.Equal(old) {
			continue
		}
		place := at + separator + key
		if !written && !p.fields()[strings.ToLower(place)] {
			return &hidden{tree.Path{key}, remedyForField}
		}
		h := p.hiddenIn(member, old, place)
		if h != nil {
			return h.under(key)
		}
	}
	return nil
}

// fieldOf returns the member of object that receives the stored key. Field names match regardless of case.
func fieldOf(object tree.Value, key string) (name string, member tree.Value, exists bool) {
	member, exists = object.Get(key)
	if exists {
		return key, member, true
	}
	for name, member := range object.Members() {
		if strings.EqualFold(name, key) {
			return name, member, true
		}
	}
	return key, tree.Value{}, false
}
