package history

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"math"
	"slices"
	"time"

	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// The segment format; docs/internals/formats.md specifies it. Fixed-width integers are big-endian.
const (
	// segmentMagic ends with the format version.
	segmentMagic = "gs-history\n\x01"
	// headerBytes covers the magic, after, last and the time.
	headerBytes   = len(segmentMagic) + 3*8
	checksumBytes = 4
	lengthBytes   = 4
	// nameFormat has after, last and the time, so that listing the files is enough at startup.
	nameFormat = "%020d-%020d-%d.history"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// span is the range of a segment: the changes from revision after+1 to last.
type span struct {
	after, last uint64
	// at is the Unix time in milliseconds of the newest change. It
	// determines the segment's age.
	at int64
}

func (s span) name() string { return fmt.Sprintf(nameFormat, s.after, s.last, s.at) }

func parseName(name string) (s span, ok bool) {
	_, err := fmt.Sscanf(name, nameFormat, &s.after, &s.last, &s.at)
	return s, err == nil && s.after < s.last && s.name() == name
}

func (s span) has(revision uint64) bool { return s.after < revision && revision <= s.last }

// clip returns the part of s from after+1 to last, without a time.
func (s span) clip(after, last uint64) span {
	return span{after: max(after, s.after), last: min(last, s.last)}
}

func (s span) age() time.Duration { return time.Since(time.UnixMilli(s.at)) }

// segment is a run of encoded changes with consecutive revisions.
type segment struct {
	span
	// body has the changes, each preceded by its length. It is empty if a restore or a large revert has skipped the revisions.
	body []byte
}

// writeFile writes the file of a segment. body writes the changes, and may ignore errors.
func (s span) writeFile(out io.Writer, body func(io.Writer)) error {
	header := append(make([]byte, 0, headerBytes), segmentMagic...)
	for _, number := range []uint64{s.after, s.last, uint64(s.at)} {
		header = binary.BigEndian.AppendUint64(header, number)
	}
	checksum := crc32.New(castagnoli)
	w := bufio.NewWriter(io.MultiWriter(out, checksum))
	_, _ = w.Write(header) // Flush returns the first error
	body(w)
	err := w.Flush()
	if err == nil {
		_, err = out.Write(checksum.Sum(nil))
	}
	return err
}

func (s segment) memory() int64 { return int64(cap(s.body)) }

func (s segment) writeBody(w io.Writer) { _, _ = w.Write(s.body) }

// encode returns the content of the segment's file.
func (s segment) encode() []byte {
	file := bytes.NewBuffer(make([]byte, 0, headerBytes+len(s.body)+checksumBytes))
	_ = s.writeFile(file, s.writeBody) // cannot fail
	return file.Bytes()
}

// decodeSegment verifies the content of a file. The segment shares memory with it.
func decodeSegment(file []byte) (segment, error) {
	end := len(file) - checksumBytes
	switch {
	case end < headerBytes || !bytes.HasPrefix(file, []byte(segmentMagic)):
		return segment{}, fmt.Errorf("%w: not a history segment of this release", tree.ErrCorrupt)
	case crc32.Checksum(file[:end], castagnoli) != binary.BigEndian.Uint32(file[end:]):
		return segment{}, fmt.Errorf("%w: checksum mismatch in a history segment", tree.ErrCorrupt)
	}
	number := func(i int) uint64 { return binary.BigEndian.Uint64(file[len(segmentMagic)+8*i:]) }
	s := segment{span{number(0), number(1), int64(number(2))}, file[headerBytes:end]}
	count, rest := uint64(0), s.body
	for ok := true; ok && len(rest) > 0; count++ {
		if _, rest, ok = cutField(rest); !ok {
			return segment{}, fmt.Errorf("%w: truncated change in a history segment", tree.ErrCorrupt)
		}
	}
	if s.after >= s.last || count != s.last-s.after && count != 0 {
		return segment{}, fmt.Errorf("%w: a history segment has %d changes for revisions %d to %d", tree.ErrCorrupt, count, s.after+1, s.last)
	}
	return s, nil
}

// changes returns an iterator over the changes in order.
func (s segment) changes() iter.Seq[storedChange] {
	return func(yield func(storedChange) bool) {
		rest := s.body
		for revision := s.after + 1; len(rest) > 0; revision++ {
			var data []byte
			if data, rest, _ = cutField(rest); !yield(storedChange{revision, data}) {
				return
			}
		}
	}
}

// within returns the part of s that has the changes from after+1 to last. It may be empty.
func (s segment) within(after, last uint64) segment {
	after, last = max(after, s.after), min(last, s.last)
	from, to := 0, 0
	for change := range s.changes() {
		if change.revision <= last {
			to += lengthBytes + len(change.data)
		}
		if change.revision <= after {
			from = to
		}
	}
	return segment{span{min(after, last), last, s.at}, s.body[from:to]}
}

// add appends the next change.
func (s *segment) add(change fsm.Change) {
	start := len(s.body)
	body := appendHead(append(s.body, 0, 0, 0, 0), change)
	for _, write := range change.Writes {
		at := len(body)
		body, _ = tree.Internals.AppendWrite(append(body, 0, 0, 0, 0), write, math.MaxInt)
		setLength(body, at)
	}
	body = appendRemovals(body, change)
	setLength(body, start)
	s.body, s.last = body, change.Revision
}

// streamChange is like segment.add for a change that is too large to encode in memory. It returns the size of
// the encoding and a function that writes it. The lengths come first, so each write is encoded twice.
func streamChange(change fsm.Change) (int64, func(io.Writer)) {
	head, removals := appendHead(nil, change), appendRemovals(nil, change)
	size, lengths := int64(len(head)+len(removals)), make([]byteCounter, len(change.Writes))
	for i, write := range change.Writes {
		_ = write.Encode(&lengths[i])
		size += lengthBytes + int64(lengths[i])
	}
	return lengthBytes + size, func(w io.Writer) {
		_, _ = w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(size)), head...))
		for i, write := range change.Writes {
			_, _ = w.Write(binary.BigEndian.AppendUint32(nil, uint32(lengths[i])))
			_ = write.Encode(w)
		}
		_, _ = w.Write(removals)
	}
}

type byteCounter int64

func (c *byteCounter) Write(p []byte) (int, error) {
	*c += byteCounter(len(p))
	return len(p), nil
}

const (
	// stampedBit, which is no reason, says that a length byte and a stamp follow the reasons of a change.
	stampedBit = 1
	// These marks replace the reason of an automatic removal for a path of fsm.Effects.Temporary, Leased, Recipes or Bound.
	temporaryMark, leasedMark, recipeMark, boundMark = 0, 255, 254, 253
)

// appendHead appends all that precedes the writes of a change.
func appendHead(dst []byte, change fsm.Change) []byte {
	at := len(dst)
	if dst = append(dst, byte(change.Reasons)); change.Time != 0 || change.Opaque {
		dst = binary.AppendUvarint(append(dst, 0, byte(peer.Flag(change.Opaque))), uint64(change.Time))
		dst = append(binary.AppendUvarint(dst, uint64(change.Time-change.Previous)), change.Author...)
		dst[at], dst[at+1] = dst[at]|stampedBit, byte(len(dst)-at-2)
		if change.Incomplete() {
			dst[at+2] = outlineFlag
		}
	}
	return binary.AppendUvarint(dst, uint64(len(change.Writes)))
}

// appendRemovals appends all that follows the writes of a change.
func appendRemovals(dst []byte, change fsm.Change) []byte {
	effects := change.Effects()
	for _, gone := range effects.Expelled {
		dst = tree.Internals.AppendPath(append(dst, byte(gone.Reason)), gone.Path)
	}
	temporary, size := change.AllTemporary(), 0
	for _, path := range temporary {
		size += 2 + len(path) // the mark, and most lengths have one byte
		for _, key := range path {
			size += len(key)
		}
	}
	dst = slices.Grow(dst, size)
	for _, path := range temporary {
		dst = tree.Internals.AppendPath(append(dst, temporaryMark), path)
	}
	for _, path := range change.AllBound() {
		dst = tree.Internals.AppendPath(append(dst, boundMark), path)
	}
	for _, path := range effects.Leased {
		dst = tree.Internals.AppendPath(append(dst, leasedMark), path)
	}
	for _, d := range effects.Recipes {
		dst = tree.Internals.AppendPath(append(dst, recipeMark), d.Path)
		dst = append(append(dst, byte(d.Class), byte(len(d.Kind))), d.Kind...)
	}
	return dst
}

// removal is one element that appendRemovals has encoded. Only one with recipeMark has a kind and a class.
type removal struct {
	mark byte
	protocol.Declaration
}

// consumeRemoval decodes the first removal in data, which must not be empty.
func consumeRemoval(data []byte) (r removal, rest []byte, err error) {
	r.mark = data[0]
	if r.Path, rest, err = tree.Internals.ConsumePath(data[1:]); err != nil || r.mark != recipeMark {
		return r, rest, err
	}
	if len(rest) < 2 || len(rest) < 2+int(rest[1]) {
		return r, nil, fmt.Errorf("%w: truncated recipe in the history", tree.ErrCorrupt)
	}
	r.Class, r.Kind = protocol.Class(rest[0]), string(rest[2:][:rest[1]])
	return r, rest[2+len(r.Kind):], nil
}

// setLength fills in the length of the field that starts at the given offset and ends with data.
func setLength(data []byte, at int) {
	binary.BigEndian.PutUint32(data[at:], uint32(len(data)-at-lengthBytes))
}

// cutField splits a field with a length prefix off data.
func cutField(data []byte) (field, rest []byte, ok bool) {
	if len(data) < lengthBytes || uint64(binary.BigEndian.Uint32(data)) > uint64(len(data)-lengthBytes) {
		return nil, nil, false
	}
	end := lengthBytes + int(binary.BigEndian.Uint32(data))
	return data[lengthBytes:end], data[end:], true
}

// storedChange is one encoded change: its reasons and stamp, its writes, and its automatic removals.
type storedChange struct {
	revision uint64
	data     []byte
}

// split appends the change's writes to dst, and returns the encoded automatic removals.
func (c storedChange) split(dst []tree.EncodedWrite) (writes []tree.EncodedWrite, expelled []byte, err error) {
	count, size := binary.Uvarint(c.data[len(c.head()):])
	if size <= 0 {
		return nil, nil, c.malformed()
	}
	rest := c.data[len(c.head())+size:]
	for ; count > 0; count-- {
		write, after, ok := cutField(rest)
		if !ok {
			return nil, nil, c.malformed()
		}
		dst, rest = append(dst, write), after
	}
	return dst, rest, nil
}

func (c storedChange) malformed() error {
	return fmt.Errorf("%w: malformed change at revision %d of the history", tree.ErrCorrupt, c.revision)
}

// head returns the encoded reasons and stamp.
func (c storedChange) head() []byte {
	size := 1
	if len(c.data) > 1 && c.data[0]&stampedBit != 0 {
		size = 2 + int(c.data[1])
	}
	return c.data[:min(size, len(c.data))]
}

// summary returns the change without its writes and removals.
func (c storedChange) summary() (fsm.Change, error) {
	change, head := fsm.Change{Revision: c.revision}, c.head()
	if len(head) > 0 {
		change.Reasons = fsm.Reasons(head[0] &^ stampedBit)
	}
	if len(head) > 2 {
		var at, since uint64
		author, err := peer.ConsumeNumbers(head[3:], &at, &since)
		if err != nil {
			return change, c.malformed()
		}
		change.Opaque, change.Stamp = head[2] != 0, fsm.Stamp{Time: int64(at), Previous: int64(at - since), Author: string(author)}
	}
	return change, nil
}

// decodedMemory estimates the memory of the result of decode.
func (c storedChange) decodedMemory() (bytes int64) {
	// An automatic removal has at least 4 bytes, and each of its keys at least 2.
	const expelledGrowth = 16
	var few [4]tree.EncodedWrite
	writes, expelled, _ := c.split(few[:0])
	for _, write := range writes {
		bytes += write.DecodeMemory()
	}
	return bytes + int64(len(expelled))*expelledGrowth
}

// describe returns the change without its writes, and the encoded writes.
func (c storedChange) describe() (change fsm.Change, writes []tree.EncodedWrite, err error) {
	writes, expelled, err := c.split(nil)
	if err == nil {
		change, err = c.summary()
	}
	var effects fsm.Effects
	for len(expelled) > 0 && err == nil {
		var r removal
		switch r, expelled, err = consumeRemoval(expelled); r.mark {
		case temporaryMark:
			effects.Temporary = append(effects.Temporary, r.Path)
		case boundMark:
			effects.Bound = append(effects.Bound, r.Path)
		case leasedMark:
			effects.Leased = append(effects.Leased, r.Path)
		case recipeMark:
			effects.Recipes = append(effects.Recipes, r.Declaration)
		default:
			effects.Expelled = append(effects.Expelled, fsm.Expelled{Path: r.Path, Revision: c.revision, Reason: fsm.Reason(r.mark)})
		}
	}
	change.SetEffects(effects)
	return change, writes, err
}

// decode returns the change for a replay, without writes if it is opaque. It shares no memory with c.
func (c storedChange) decode() (fsm.Change, error) {
	change, writes, err := c.describe()
	switch {
	case change.Reasons.Has(fsm.ReasonRestore), c.isOutline():
		return change, c.impassable()
	case change.Opaque:
		return change, err
	}
	change.Writes = make([]tree.Write, len(writes))
	for i := 0; i < len(writes) && err == nil; i++ {
		change.Writes[i], err = writes[i].Decode(c.revision)
	}
	return change, err
}
