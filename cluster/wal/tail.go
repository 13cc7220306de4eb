package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"

	"example.com/gstate/cluster"
)

// The library reads the last segment up to the first frame that makes no sense, and
// takes what follows for a write that a crash has torn. That is right only if
// nothing was stored after it: a damage further ahead would cost all entries from
// there on, in silence. So what lies behind is searched for later writes.
//
// A segment is a header and frames, each a multiple of 8 bytes: entries, and after
// those of one write a commit with the checksum of what lies between it and the
// commit before.
const (
	headerBytes = 32
	frameBytes  = 8

	frameEntry  = 1
	frameIndex  = 2
	frameCommit = 3
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// recoverTail checks the last segment of a log that nobody uses, and sees that it is on disk.
func recoverTail(dir string) error {
	segments, err := filepath.Glob(filepath.Join(dir, "*.wal"))
	if err != nil || len(segments) == 0 {
		return err
	}
	path := slices.Max(segments) // names begin with the first index
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if at := damage(content); at > 0 {
		return fmt.Errorf("%w: %s: corrupt record at byte %d, followed by valid records", cluster.ErrCorrupt, path, at)
	}
	return rewrite(path, content[:soundBytes(content)])
}

// rewrite writes the beginning of a file again as it is, and flushes it and its name. What a
// process wrote last may be in the system's cache alone, and the engine tells its leader that
// it has stored all that it can read. A flush is not enough: after one has failed, Linux takes
// the pages for written.
func rewrite(path string, content []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = file.Write(content)
	if err = errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// damage returns where the first write begins that is not as it was made though
// later ones follow, or 0.
func damage(segment []byte) int {
	sound := soundBytes(segment)
	for at := sound; at+frameBytes <= len(segment); at += frameBytes {
		if segment[at] == frameCommit && followed(segment, at+frameBytes) {
			return max(sound, headerBytes)
		}
	}
	return 0
}

// soundBytes returns where the writes end that follow each other from the beginning
// and have their checksums. That of the first one is also of the header.
func soundBytes(segment []byte) int {
	sound := 0
	for at := headerBytes; ; {
		next := frameEnd(segment, at)
		if next == 0 {
			return sound
		}
		if segment[at] == frameCommit {
			if !hasSum(segment, sound, at) {
				return sound
			}
			sound = next
		}
		at = next
	}
}

// hasSum reports whether the commit at a place has the checksum of what lies between
// it and the former one.
func hasSum(segment []byte, from, commit int) bool {
	return binary.LittleEndian.Uint32(segment[commit+4:]) == crc32.Checksum(segment[from:commit], castagnoli)
}

// followed reports whether a whole write begins here.
func followed(segment []byte, from int) bool {
	for at := from; ; {
		next := frameEnd(segment, at)
		if next == 0 {
			return false
		}
		if segment[at] == frameCommit {
			return at > from && hasSum(segment, from, at)
		}
		at = next
	}
}

// frameEnd returns where the frame at a place ends, or 0 if there is none. The zeros that
// fill up the last frame of a segment may be missing.
func frameEnd(segment []byte, at int) int {
	if at+frameBytes > len(segment) {
		return 0
	}
	end := at + frameBytes
	switch segment[at] {
	case frameCommit:
		return end
	case frameEntry, frameIndex:
		length := binary.LittleEndian.Uint32(segment[at+4:])
		if uint64(length) > uint64(len(segment)-end) {
			return 0
		}
		return end + (int(length)+frameBytes-1)/frameBytes*frameBytes
	}
	return 0
}
