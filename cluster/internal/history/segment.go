package history

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"iter"
	"time"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// The segment format; docs/formats.md specifies it. Fixed-width integers are big-endian.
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
	// at is the Unix time in milliseconds at which the newest change was recorded. It
	// determines the segment's age.
	at int64
}

func (s span) name() string { return fmt.Sprintf(nameFormat, s.after, s.last, s.at) }

func parseName(name string) (s span, ok bool) {
	_, err := fmt.Sscanf(name, nameFormat, &s.after, &s.last, &s.at)
	return s, err == nil && s.after < s.last && s.name() == name
}

func (s span) has(revision uint64) bool { return s.after < revision && revision <= s.last }

func (s span) age() time.Duration { return time.Since(time.UnixMilli(s.at)) }

// segment is a run of encoded changes with consecutive revisions.
type segment struct {
	span
	// body has the changes, each preceded by its length.
	body []byte
}

// parts returns the content of the segment's file, without copying the body.
func (s segment) parts() [][]byte {
	header := append(make([]byte, 0, headerBytes), segmentMagic...)
	for _, number := range []uint64{s.after, s.last, uint64(s.at)} {
		header = binary.BigEndian.AppendUint64(header, number)
	}
	checksum := crc32.Update(crc32.Checksum(header, castagnoli), castagnoli, s.body)
	return [][]byte{header, s.body, binary.BigEndian.AppendUint32(nil, checksum)}
}

// encode returns the content of the segment's file.
func (s segment) encode() []byte { return bytes.Join(s.parts(), nil) }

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
	if s.after >= s.last || count != s.last-s.after {
		return segment{}, fmt.Errorf("%w: a history segment has %d changes for revisions %d to %d", tree.ErrCorrupt, count, s.after+1, s.last)
	}
	return s, nil
}

// changes returns an iterator over the changes in order.
func (s segment) changes() iter.Seq[storedChange] {
	return func(yield func(storedChange) bool) {
		rest := s.body
		for revision := s.after + 1; revision <= s.last; revision++ {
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

// add appends the next change. It returns false, and s is unchanged, if the change takes more
// than about limit bytes.
func (s *segment) add(change fsm.Change, limit int) bool {
	start := len(s.body)
	body := append(s.body, 0, 0, 0, 0, byte(change.Reasons))
	body = binary.AppendUvarint(body, uint64(len(change.Writes)))
	for _, write := range change.Writes {
		at, complete := len(body), false
		if body, complete = tree.AppendWrite(append(body, 0, 0, 0, 0), write, start+limit); !complete {
			return false
		}
		setLength(body, at)
	}
	for _, gone := range change.Expelled {
		body = tree.AppendPath(append(body, byte(gone.Reason)), gone.Path)
	}
	setLength(body, start)
	s.body, s.last = body, change.Revision
	return true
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

// storedChange is one encoded change: its reasons, its writes, and its automatic removals.
type storedChange struct {
	revision uint64
	data     []byte
}

// split appends the change's writes to dst, and returns the encoded automatic removals.
func (c storedChange) split(dst []tree.EncodedWrite) (writes []tree.EncodedWrite, expelled []byte, err error) {
	count, size := binary.Uvarint(c.data[min(1, len(c.data)):])
	if size <= 0 {
		return nil, nil, c.malformed()
	}
	rest := c.data[1+size:]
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

// reasons may be called only after split has succeeded.
func (c storedChange) reasons() fsm.Reasons { return fsm.Reasons(c.data[0]) }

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

// decode returns the change, which shares no memory with c.
func (c storedChange) decode() (fsm.Change, error) {
	writes, expelled, err := c.split(nil)
	if err != nil {
		return fsm.Change{}, err
	}
	change := fsm.Change{Revision: c.revision, Reasons: c.reasons(), Writes: make([]tree.Write, 0, len(writes))}
	for _, encoded := range writes {
		write, err := encoded.Decode(c.revision)
		if err != nil {
			return fsm.Change{}, err
		}
		change.Writes = append(change.Writes, write)
	}
	for len(expelled) > 0 && err == nil {
		gone := fsm.Expelled{Revision: c.revision, Reason: fsm.Reason(expelled[0])}
		gone.Path, expelled, err = tree.ConsumePath(expelled[1:])
		change.Expelled = append(change.Expelled, gone)
	}
	return change, err
}
