package wal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"syscall"

	"example.com/gstate/cluster/internal/storage/datadir"
)

// raft-wal deletes only whole segments, so the first segment keeps its deleted entries, on a quiet cluster for
// years. Overwriting them in place would not be atomic, and the checksums of the last segment are verified at each
// start. The segment is therefore replaced by a copy in which those entries are zeros. All offsets stay the same.

// erasingName is the name of that copy while it is written. raft-wal ignores it.
const erasingName = "erasing.tmp"

// EraseDeleted implements datadir.Eraser.
func (s *store) EraseDeleted(step datadir.Step) error {
	first, err := s.FirstIndex()
	if err != nil {
		return err
	}
	for _, segment := range s.files.openSegments() {
		var base uint64
		_, err = fmt.Sscanf(filepath.Base(segment.path), "%d-", &base)
		if err == nil && base < first {
			err = step(func() error { return segment.eraseEntries(first - base) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// eraseEntries replaces the file by a copy without its first count entries.
func (s *segmentFile) eraseEntries(count uint64) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.closed || s.failure != nil {
		return s.failure
	}
	info, err := s.file.Stat()
	if err != nil {
		return err
	}
	content := make([]byte, info.Size())
	_, err = s.file.ReadAt(content, 0)
	if err != nil {
		return err
	}
	erased := withoutEntries(content, count)
	if s.end > 0 {
		clear(erased[s.end:]) // the remains of a write that a crash has torn
	}
	if bytes.Equal(erased, content) {
		return nil
	}
	return s.replace(erased, info.Mode())
}

// withoutEntries returns a copy of a segment in which the first count entries are zeros. A write's checksum
// is valid in the copy exactly if it is valid in the original.
func withoutEntries(segment []byte, count uint64) []byte {
	erased := bytes.Clone(segment)
	for write, at := 0, headerBytes; ; {
		next := frameEnd(segment, at)
		switch {
		case next == 0:
			return erased
		case segment[at] == frameEntry && count > 0:
			clear(erased[at+frameBytes : min(next, len(erased))])
			count--
		case segment[at] == frameCommit:
			change := crc32.Checksum(segment[write:at], castagnoli) ^ crc32.Checksum(erased[write:at], castagnoli)
			binary.LittleEndian.PutUint32(erased[at+4:], binary.LittleEndian.Uint32(segment[at+4:])^change)
			write = next
		}
		at = next
	}
}

// replace durably gives the segment a new file with this content. s.writing must be held.
func (s *segmentFile) replace(content []byte, mode os.FileMode) error {
	temporary := filepath.Join(filepath.Dir(s.path), erasingName)
	fd, err := syscall.Open(temporary, syscall.O_RDWR|syscall.O_CREAT|syscall.O_TRUNC|syscall.O_CLOEXEC, uint32(mode.Perm()))
	if err != nil {
		return &os.PathError{Op: "open", Path: temporary, Err: err}
	}
	file := os.NewFile(uintptr(fd), s.path) // datadir.OpenFile.Check needs the final name
	_, err = file.Write(content)
	if err == nil {
		err = file.Sync()
	}
	if err == nil {
		err = s.owner.rename(temporary, s.file, file)
	}
	if err != nil {
		return errors.Join(err, file.Close(), datadir.RemoveFile(temporary))
	}
	s.reading.Lock()
	old := s.file
	s.file = file
	s.reading.Unlock()
	// A power failure could bring the old file back, so the new one must get no entries unless its name is durable.
	s.failure = s.owner.dir.Sync()
	return errors.Join(s.failure, old.Close())
}

// rename puts the file at temporary, which is open as replacement, in the place of old.
func (f *segmentFiles) rename(temporary string, old, replacement *os.File) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	err := datadir.Track(old).Check()
	if err == nil {
		err = os.Rename(temporary, old.Name())
	}
	if err == nil && f.tail != nil && f.tail.File == old {
		f.tail = datadir.Track(replacement)
	}
	return err
}
