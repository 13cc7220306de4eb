package tree

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"math/bits"
	"slices"
)

// EncodedWrite is a [Write] as Internals.AppendWrite encodes it. It includes what the write
// overwrote, so it can be reverted with Internals.Undo. The encoding does not include
// the revision and has no checksum.
//
//	path      as AppendPath writes it
//	steps     length and bytes: the modified items and their old metadata
//	write     length and bytes: form, existing depth, splice index, value
//	records   the overwritten items, as Tree.Encode writes items
//
// It is exported for gstate's own packages.
type EncodedWrite []byte

// AppendWrite appends the encoding of w to dst and returns the extended slice. w must come
// from Internals.Journal, and the draft must have published a tree since. Its cost is
// proportional to the items that w wrote and removed. It gives up, and complete is
// false, if these would make the result longer than about limit bytes.
func (internals) AppendWrite(dst []byte, w Write, limit int) (result []byte, complete bool) {
	size, items := int64(len(dst)), int64(0)
	for _, old := range w.undo.old {
		n, bytes := old.size()
		size, items = size+bytes, items+n
	}
	if size > int64(limit) {
		return dst, false
	}
	begin := len(dst)
	dst = w.appendHead(dst)
	// Growing a large buffer in append's small steps would leave five times its size in holes that
	// the next step cannot use. Each item also has a revision, of up to 8 bytes.
	if needs := size + int64(len(dst)-begin) + 8*items; needs > int64(cap(dst)) {
		dst = slices.Grow(dst, int(min(max(needs, 2*int64(cap(dst))), int64(max(limit, len(dst)))))-len(dst))
	}
	e := encoder{buf: dst}
	for _, old := range w.undo.old {
		old.encode(&e)
	}
	return e.buf, len(e.buf) <= limit
}

// appendHead appends all of the encoding but the records.
func (w Write) appendHead(dst []byte) []byte {
	dst = appendString(Internals.AppendPath(dst, w.Path), w.undo.steps)
	start := len(dst) + lengthBytes
	dst = append(dst, 0, 0, 0, 0, byte(w.form), byte(w.existingDepth))
	dst = Internals.AppendValue(binary.AppendUvarint(dst, uint64(w.from)), w.Value)
	binary.BigEndian.PutUint32(dst[start-lengthBytes:], uint32(len(dst)-start))
	return dst
}

// Encode writes what Internals.AppendWrite appends to out. It streams the overwritten items, so it needs little
// memory however many there are. It fails only if out fails.
func (w Write) Encode(out io.Writer) error {
	_, err := out.Write(w.appendHead(nil))
	e := encoder{w: payloads{out}, err: err}
	e.begin()
	for _, old := range w.undo.old {
		old.encode(&e)
	}
	e.flush()
	return e.err
}

// payloads writes each block of an encoder without its length and checksum.
type payloads struct{ io.Writer }

func (p payloads) Write(block []byte) (int, error) {
	_, err := p.Writer.Write(block[lengthBytes : len(block)-crc32.Size])
	return len(block), err
}

// EncodedBytes estimates the size of the write's encoding, without visiting what it removed.
func (w Write) EncodedBytes() int64 {
	return int64(len(w.undo.steps)+w.Value.Size().Bytes) + w.undo.oldBytes
}

// EncodedBytes estimates what removing or overwriting the item adds to [Write.EncodedBytes], in constant time.
func (internals) EncodedBytes(i Item) int64 {
	if !i.Exists() {
		return 0
	}
	return encodedBytes(i.Bytes(), i.Count()+1, i.Newest())
}

// encodedBytes estimates the encoding of items with the given logical size and newest revision.
func encodedBytes(bytes, items int, newest uint64) int64 {
	// Beyond its key and content, an item has two revisions, and a byte or two for each of four numbers.
	return int64(bytes) + int64(items)*int64(8+2*(bits.Len64(newest)/7))
}

// encodedItemBytes is the usual encoded size of an item, beyond its key and content.
const encodedItemBytes = 8

// Overlaps reports whether the write's path is p, an ancestor of p or a descendant of p.
// Other writes cannot affect the item at p. Overlaps does not allocate for a valid path. It returns
// true for a malformed one, so that the caller continues and finds the error.
func (w EncodedWrite) Overlaps(p Path) bool {
	if len(w) == 0 || w[0] >= 0x80 { // a valid depth has one byte
		return true
	}
	rest, keys := w[1:], p[:min(int(w[0]), len(p))]
	for i, key := range keys {
		// A scan of the history calls this for every write, so a length of one byte is read without a scanner.
		if len(rest) == 0 || rest[0] >= 0x80 || int(rest[0]) >= len(rest) {
			return beginsWithKeys(rest, keys[i:])
		}
		end := 1 + int(rest[0])
		if string(rest[1:end]) != key {
			return false
		}
		rest = rest[end:]
	}
	return true
}

// beginsWithKeys reports whether src begins with the encoded keys, or is malformed before the first difference.
func beginsWithKeys(src []byte, keys Path) bool {
	s := scanner{src: src}
	for _, key := range keys {
		if string(s.bytes(MaxKeyBytes, "key")) != key {
			return s.err != nil
		}
	}
	return true
}

// split returns the parts of the encoding.
func (w EncodedWrite) split() (p Path, steps, write, records []byte, err error) {
	s := scanner{src: w}
	p, steps = s.path(), s.bytes(len(w), "undo steps")
	if length := s.take(lengthBytes); length != nil {
		write = s.take(int(min(binary.BigEndian.Uint32(length), math.MaxInt32)))
	}
	return p, steps, write, s.rest(), s.err
}

// Decode returns the write for Internals.Redo and [Matcher.Concerned], given the revision of
// its change. The result shares no memory with w and cannot be encoded again. The error wraps
// [ErrCorrupt].
func (w EncodedWrite) Decode(revision uint64) (Write, error) {
	p, _, body, _, err := w.split()
	if err != nil {
		return Write{}, err
	}
	s := scanner{src: body}
	write := s.writeHeader(p)
	write.Revision, write.Value = revision, s.wholeValue()
	switch {
	case write.form > formSplice, write.form == formSplice && write.Value.Kind() != Array:
		s.failf("invalid form %d of a write", write.form)
	case len(p) == 0 && (write.form != formMerge || write.Value.isLeaf()):
		s.failf("invalid write to the root")
	}
	return write, s.err
}

// writeHeader reads what precedes the value of a write to p.
func (s *scanner) writeHeader(p Path) Write {
	return Write{Path: p, form: writeForm(s.byte()), existingDepth: int(int8(s.byte())), from: int(min(s.uvarint(), math.MaxInt32))}
}

// Undo reverts a write of the change with the given revision, and sets the draft's revision
// to the one before. Undoing all writes in reverse order reproduces every earlier tree, with
// its metadata and digest. To reproduce one item, undo what [EncodedWrite.AppendNarrowed]
// leaves of them.
//
// The draft must not keep a journal. The error wraps [ErrCorrupt], and the draft must then be
// discarded.
func (internals) Undo(e *Edit, w EncodedWrite, revision uint64) error {
	_, steps, _, records, err := w.split()
	if err == nil {
		u := newUndoer(e.owner, revision, steps, records)
		e.root, e.revision, e.changed = u.root(e.root), revision-1, false
		err = u.steps.err
	}
	if err != nil {
		return fmt.Errorf("undo a write of revision %d: %w", revision, err)
	}
	return nil
}

// Path returns the path of the write without decoding its values. It fails if w is malformed.
func (w EncodedWrite) Path() (Path, error) {
	p, _, _, _, err := w.split()
	return p, err
}
