package tree

import "unicode/utf8"

// A key and a leaf have the same encoding in a stream and in a block. The decoder therefore reads a flat
// parent, whose children are all leaves, straight into a block, without records or values for them.
//
// This is only a shortcut. It reads from a copy of the scanner, and leaves any input that it does not accept to
// decoder.children, which reports all errors. FuzzDecodeFlat compares the two.

// flatChildren reads the n children of r into a block, and reports whether it did. It consumes nothing unless they
// are valid leaves that can be packed, end in the current payload, and are within the decoder's limit.
func (d *decoder) flatChildren(s *scanner, r *record, n uint64, array bool) bool {
	level := d.level()
	if n == 0 || n > maxPackedChildren || level.notFlat || d.noShortcut {
		return false
	}
	var (
		scratch [scratchBytes]byte
		b       block
		base    uint64
		child   record // only its metadata
	)
	trial, sum, newest := *s, totals{count: int32(n)}, r.modified
	for i := range int(n) {
		key := trial.bytes(MaxKeyBytes, "key")
		d.metadata(&trial, &child)
		leaf, size, ok := trial.packableLeaf()
		sum.bytes += len(key) + size
		if !ok || !packLimits().fit(sum) || !level.acceptKey(i, key) {
			return false
		}
		if i == 0 {
			base = child.created
			b = appendHeader(scratch[:0], base)
		}
		b, newest = appendEncodedLeaf(b, key, &child, base, leaf), max(newest, child.modified)
	}
	if d.exceedsLimit(d.items+int(n), d.bytes+sum.bytes) {
		return false
	}
	s.at, d.items, d.bytes = trial.at, d.items+int(n), d.bytes+sum.bytes
	r.contents = noChildren(newest, array)
	r.contents.small = sum.small()
	r.contents.setBlock(b, int(n), false)
	return true
}

// packableLeaf reads a leaf, and returns its encoding and its logical size. ok is false if s has failed, and for
// a link, an array, an object and whatever scanner.leaf rejects.
func (s *scanner) packableLeaf() (encoded []byte, size int, ok bool) {
	start := s.at
	size, ok = scalarBytes, true
	switch tag := s.byte(); tag {
	case tagNull, tagFalse, tagTrue:
	case tagInt:
		s.uvarint()
	case tagFloat:
		s.float()
	case tagString, tagBytes:
		data := s.bytes(MaxValueBytes, "leaf")
		size, ok = len(data), len(data) <= maxPackedBytes && (tag == tagBytes || utf8.Valid(data))
	default:
		ok = false
	}
	return s.src[start:s.at], size, ok && s.err == nil
}

// acceptKey reports whether key is valid, and sorts after the i keys that were accepted for its siblings.
func (l *decoderLevel) acceptKey(i int, key []byte) bool {
	if i < len(l.keys) && l.keys[i] == string(key) {
		return true
	}
	text := string(key)
	if checkKey(text) != nil || i > 0 && CompareKeys(l.keys[i-1], text) >= 0 {
		return false
	}
	l.keys = append(l.keys[:i], text)
	return true
}
