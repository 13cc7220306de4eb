package tree

import (
	"maps"
	"slices"
)

// OmitLargeWrites sets what happens at the limit of Internals.LimitJournal. If omit is true, the draft keeps its
// journal and records only the paths of large writes; see [Write.Omitted]. Small writes and those paths may
// then exceed the limit by a half, before the draft discards the journal.
func (internals) OmitLargeWrites(e *Edit, omit bool) { e.omitting = omit }

// Omitted reports whether w has only the path of a write. It can be encoded and matched, but neither redone
// nor undone.
func (w Write) Omitted() bool { return w.form == formOmitted }

// Outline returns omitted writes, sorted by path, that cover every item which the writes of one change have
// modified. It shortens the paths until their encoding fits in about limit bytes. The writes must come from
// Internals.Journal. Outline takes time proportional to what they wrote, not to what they removed.
func (internals) Outline(writes []Write, limit int) []Write {
	o := outline{limit: limit, depth: MaxDepth, paths: make(map[string]Path)}
	for _, w := range writes {
		o.addWrite(w)
	}
	var omitted []Write
	for _, p := range slices.SortedFunc(maps.Values(o.paths), slices.Compare[Path]) {
		omitted = append(omitted, Write{Revision: writes[0].Revision, Path: p, form: formOmitted})
	}
	return omitted
}

// outline is a set of paths of at most depth keys, which take the given bytes.
type outline struct {
	paths               map[string]Path // by encoding
	depth, bytes, limit int
	buffer              []byte
}

// addWrite follows the undo steps, because a write to an ancestor may leave most of its descendants alone.
func (o *outline) addWrite(w Write) {
	if w.Omitted() || len(w.Path) >= o.depth {
		o.add(w.Path)
		return
	}
	steps, old := skipper{src: w.undo.steps}, oldKeys{rest: w.undo.old}
	at := make(Path, 0, MaxDepth+2) // begins with the root's empty key
	modified := func(p Path) {
		if p = p[1:]; len(p) < len(w.Path) {
			p = w.Path
		}
		o.add(p)
	}
	for previous, step := undoEnd, undoEnd; len(steps.rest()) > 0 && steps.err == nil; previous = step {
		switch step = steps.byte(); step {
		case undoObject, undoArray:
			peek := steps.scanner
			at = append(at, string(peek.bytes(MaxKeyBytes, "key")))
			steps.header()
		case undoEnd:
			if previous == undoObject || previous == undoArray { // only the parent itself has changed
				modified(at)
			}
			at = at[:len(at)-1]
		case undoRemove:
			modified(append(at, string(steps.bytes(MaxKeyBytes, "key"))))
		case undoRestore:
			modified(append(at, old.next()))
		case undoRefill:
			modified(at)
			old.next()
		}
	}
}

func (o *outline) add(p Path) {
	for o.insert(p); o.bytes > o.limit && o.depth > 0; {
		longer, longest := o.paths, 1
		for _, p := range longer {
			longest = max(longest, len(p))
		}
		o.paths, o.depth, o.bytes = make(map[string]Path), longest-1, 0
		for _, p := range longer { // the resulting set does not depend on the order
			o.insert(p)
		}
	}
}

func (o *outline) insert(p Path) {
	// writeBytes is the encoding of an omitted write without its path.
	const writeBytes = 16
	p = p[:min(len(p), o.depth)]
	o.buffer = Internals.AppendPath(o.buffer[:0], p)
	if _, known := o.paths[string(o.buffer)]; !known {
		o.paths[string(o.buffer)], o.bytes = slices.Clone(p), o.bytes+len(o.buffer)+writeBytes
	}
}
