package tree

import (
	"cmp"
	"encoding/binary"
)

// A write to an ancestor can be far larger than its effect on one item: it may load or remove a
// million siblings. Narrowing reduces it to a write of that item, so that a reader of the past builds
// only what it asked for.

// Narrow returns a write that has the effect of w on the item at p and its descendants, and
// none beside them. It returns w itself if its path is p or below p, and false if w cannot
// affect the item. It does not allocate.
func (w Write) Narrow(p Path) (Write, bool) {
	if len(w.Path) >= len(p) || !p.HasPrefix(w.Path) {
		return w, w.Path.HasPrefix(p)
	}
	if w.diff != nil {
		return Write{Revision: w.Revision, Path: p, form: w.form, diff: w.diff}, wasWritten(w.diff.items(p))
	}
	v := w.Value
	form, _, affects := w.descend(p, func() Kind { return v.Kind() }, func(key string) (found bool) {
		v, found = v.Get(key)
		return found
	})
	if form == formRemoval {
		v = Value{}
	}
	return Write{Revision: w.Revision, Path: p, Value: v, form: form, existingDepth: w.existingDepth}, affects
}

// descend follows p, which is below w.Path, through the written value. kind returns the kind of the
// current value, and enter moves to its child. form is what w amounts to at p, and written is the
// length of the longest prefix of p that w gives a value.
func (w Write) descend(p Path, kind func() Kind, enter func(key string) bool) (form writeForm, written int, affects bool) {
	form = w.form
	for written = len(w.Path); written < len(p); written++ {
		key := p[written]
		if i, ok := parseIndex(key); ok && form == formSplice {
			if i < w.from {
				return form, written, false
			}
			key = indexKey(i - w.from)
		}
		switch kind := kind(); {
		case form == formRemoval || kind != Array && kind != Object:
			return formRemoval, written, true
		case kind == Array && written > 0: // the root merges an array
			form = formExact
		}
		if !enter(key) {
			return formRemoval, written, form == formExact
		}
	}
	return form, written, true
}

// AppendNarrowed is like [Write.Narrow], and appends the encoding of the result to dst. It appends
// nothing if w cannot affect the item at p. It skips the rest of w without decoding it.
//
// Undoing the narrowed writes in reverse order reproduces the item at p with its metadata, but
// not its ancestors. The error wraps [ErrCorrupt].
func (w EncodedWrite) AppendNarrowed(dst []byte, p Path) ([]byte, error) {
	switch {
	case !w.Overlaps(p):
		return dst, nil
	case w.Depth() >= len(p):
		return append(dst, w...), nil
	}
	path, steps, body, records, err := w.split()
	if err != nil {
		return dst, err
	}
	value := skipper{src: body}
	write := value.writeHeader(path)
	form, written, affects := write.descend(p, value.kind, value.enter)
	if !affects || value.err != nil {
		return dst, value.err
	}
	content := []byte{tagNull}
	if form != formRemoval {
		start := value.at
		value.skip(0)
		content = body[start:value.at]
	}
	cursor := newUndoCursor(steps, records)
	steps, records = cursor.seek(p, written)
	if err := cmp.Or(value.err, cursor.err()); err != nil {
		return dst, err
	}
	dst = appendString(Internals.AppendPath(dst, p), stepsAround(p, steps))
	header := []byte{byte(form), byte(write.existingDepth), 0}
	dst = append(binary.BigEndian.AppendUint32(dst, uint32(len(header)+len(content))), header...)
	return append(append(dst, content...), records...), nil
}

// AppendKeys appends the keys of the write's path to dst, and returns their number as depth. If w merges an object of at most
// maxMembers members, it also appends their keys. [EncodedWrite.AppendNarrowed] then finds nothing below any other child.
// The keys share memory with w. The error wraps [ErrCorrupt].
//
// It is exported for gstate's own packages.
func (w EncodedWrite) AppendKeys(dst [][]byte, maxMembers int) (keys [][]byte, depth int, err error) {
	s := skipper{src: w}
	for n := s.uvarint(); n > 0 && s.err == nil; n-- {
		dst, depth = append(dst, s.bytes(MaxKeyBytes, "key")), depth+1
	}
	s.bytes(len(w), "undo steps")
	s.take(lengthBytes)
	header := s.writeHeader(nil)
	if header.form != formMerge || s.kind() != Object {
		return dst, depth, s.err
	}
	s.byte()
	for n := s.uvarint(); n > 0 && n <= uint64(maxMembers) && s.err == nil; n-- {
		dst = append(dst, s.bytes(MaxKeyBytes, "key"))
		s.skip(1)
	}
	return dst, depth, s.err
}

// stepsAround returns the undo steps of a write, given those for the item at p. The metadata of the
// ancestors is arbitrary.
func stepsAround(p Path, item []byte) (steps []byte) {
	key := ""
	for _, next := range p {
		steps, key = append(appendString(append(steps, undoObject), key), 0, 0, 1), next
	}
	steps = append(steps, item...)
	for range p {
		steps = append(steps, undoEnd)
	}
	return steps
}

// Depth returns the length of the write's path.
func (w EncodedWrite) Depth() int {
	s := scanner{src: w}
	return int(min(s.uvarint(), MaxDepth+1))
}

// Replaces reports whether undoing w gives the same item at p in any draft, because w has
// recorded all of the old item or its absence. The path of w must be p or below p.
func (w EncodedWrite) Replaces(p Path) bool {
	_, steps, _, records, err := w.split()
	cursor := newUndoCursor(steps, records)
	steps, _ = cursor.seek(p, len(p))
	return err == nil && cursor.err() == nil && len(steps) > 0 && (steps[0] == undoRemove || steps[0] == undoRestore)
}

// IsFirst reports whether w, a write of the change with the given revision, was applied to a tree that
// had never been modified. w must not be narrowed.
func (w EncodedWrite) IsFirst(revision uint64) bool {
	_, steps, _, _, err := w.split()
	s := scanner{src: steps}
	s.byte()
	s.bytes(0, "key of the root")
	modifiedAge, newestAge := s.uvarint(), s.uvarint()
	return err == nil && s.err == nil && modifiedAge == revision && newestAge == revision
}

// kind returns Array or Object if the next value is one, and otherwise Null.
func (s *skipper) kind() Kind {
	switch peek := s.scanner; peek.byte() {
	case tagArray:
		return Array
	case tagObject:
		return Object
	}
	return Null
}

// enter moves from an array or object to its child with the given key, if it has one.
func (s *skipper) enter(key string) bool {
	tag, n := s.byte(), s.uvarint()
	index, isIndex := parseIndex(key)
	for i := uint64(0); i < n && s.err == nil; i++ {
		if tag == tagArray && isIndex && i == uint64(index) || tag == tagObject && string(s.bytes(MaxKeyBytes, "key")) == key {
			return true
		}
		s.skip(1)
	}
	return false
}

// undoCursor moves through the undo steps of a write and their old records, and builds nothing.
// steps.items counts the steps that it has skipped, and old.items the records.
type undoCursor struct{ steps, old skipper }

func newUndoCursor(steps, records []byte) undoCursor {
	return undoCursor{skipper{src: steps}, skipper{src: records}}
}

func (c *undoCursor) err() error { return cmp.Or(c.steps.err, c.old.err) }

// seek returns the steps and records that revert the item at p, or nil if the write has not changed
// it. written is as Write.descend returns it.
func (c *undoCursor) seek(p Path, written int) (steps, records []byte) {
	c.steps.byte()
	c.steps.header()
	for depth := 0; depth < len(p) && c.err() == nil; {
		start, oldStart, peek := c.steps.at, c.old.at, c.steps.scanner
		step := peek.byte()
		if step == undoRestore {
			peek = c.old.scanner
		}
		switch {
		case step == undoEnd:
			return nil, nil
		case step == undoRefill && written <= depth: // a child that the value has was not dropped
			return c.restore(p, depth)
		case step == undoRefill || string(peek.bytes(MaxKeyBytes, "key")) != p[depth]:
			c.skipStep(depth)
		case step == undoRemove:
			return removalStep(p), nil
		case step == undoRestore:
			return c.restore(p, depth+1)
		case depth == len(p)-1:
			c.skipStep(depth)
			return c.steps.src[start:c.steps.at], c.old.src[oldStart:c.old.at]
		default:
			c.steps.byte()
			c.steps.header()
			depth++
		}
	}
	return nil, nil
}

// restore implements seek when the next old record is that of the item at p[:depth].
func (c *undoCursor) restore(p Path, depth int) (steps, records []byte) {
	for _, key := range p[depth:] {
		if !c.old.enterRecord(key) {
			return removalStep(p), nil
		}
	}
	start := c.old.at
	c.old.skipRecord(len(p))
	return []byte{undoRestore}, c.old.src[start:c.old.at]
}

func removalStep(p Path) []byte { return appendString([]byte{undoRemove}, p[len(p)-1]) }

// skipStep passes over one step, with those for the children and all their records.
func (c *undoCursor) skipStep(depth int) {
	if c.steps.items++; depth > MaxDepth {
		c.steps.fail(errTooDeep)
	}
	switch step := c.steps.byte(); step {
	case undoObject, undoArray:
		c.steps.header()
		c.steps.parents++
		for c.err() == nil && (len(c.steps.rest()) == 0 || c.steps.rest()[0] != undoEnd) {
			c.skipStep(depth + 1)
		}
		c.steps.byte()
	case undoRemove:
		c.steps.bytes(MaxKeyBytes, "key")
	case undoRestore, undoRefill:
		c.old.skipRecord(depth)
	default:
		c.steps.failf("unknown undo step %d", step)
	}
}

// header passes over a key and three numbers, with which both a record and the step for a parent begin.
func (s *skipper) header() {
	s.bytes(MaxKeyBytes, "key")
	s.uvarint()
	s.uvarint()
	s.uvarint()
}

// skipRecord passes over an encoded record and its descendants.
func (s *skipper) skipRecord(depth int) {
	s.items++
	if s.header(); s.kind() == Null || depth > MaxDepth {
		s.skip(depth)
		return
	}
	s.byte()
	s.parents++
	for n := s.uvarint(); n > 0 && s.err == nil; n-- {
		s.skipRecord(depth + 1)
	}
}

// enterRecord moves from a record to its child with the given key, if it has one.
func (s *skipper) enterRecord(key string) bool {
	if s.header(); s.kind() == Null {
		return false
	}
	s.byte()
	for n := s.uvarint(); n > 0 && s.err == nil; n-- {
		if peek := s.scanner; string(peek.bytes(MaxKeyBytes, "key")) == key {
			return true
		}
		s.skipRecord(1)
	}
	return false
}
