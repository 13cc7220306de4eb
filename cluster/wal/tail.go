package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/fsync"
)

// raft-wal reads the last segment up to the first invalid frame, and treats the rest as a write torn by a
// crash. That is correct only if nothing was written afterwards: corruption earlier in the segment would
// silently drop all later entries. readTail therefore searches the rest for complete writes.
//
// A segment is a header followed by frames, each a multiple of 8 bytes. A write consists of entry frames
// and a commit frame, which holds the checksum of all bytes since the previous commit frame.
const (
	headerBytes = 32
	frameBytes  = 8

	frameEntry  = 1
	frameIndex  = 2
	frameCommit = 3
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// recoverTail checks the last segment of a closed log for corruption, and makes it durable.
func recoverTail(dir string) error {
	path, valid, err := readTail(dir)
	if err != nil || path == "" {
		return err
	}
	return rewrite(path, valid)
}

// readTail checks the last segment of a closed log for corruption, and returns its path and its
// complete writes. The path is empty if there is no segment.
func readTail(dir string) (path string, valid []byte, err error) {
	files, err := os.ReadDir(dir) // unlike filepath.Glob, reports a directory that cannot be read
	for _, file := range files {
		if filepath.Ext(file.Name()) == ".wal" {
			path = filepath.Join(dir, file.Name()) // sorted names begin with the segment's first index
		}
	}
	if err != nil || path == "" {
		return "", nil, err
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return "", nil, err
	}
	if at := corruptionOffset(content); at > 0 {
		return "", nil, fmt.Errorf("%w: %s: corrupt record at byte %d, followed by valid records", cluster.ErrCorrupt, path, at)
	}
	return path, content[:validPrefixLen(content)], nil
}

// rewrite writes content back to the start of the file, and syncs the file and its directory. The
// previous process's last write may be only in the page cache, yet Raft acknowledges to the leader every
// entry that it can read. An fsync alone is not enough: after a failed fsync, Linux marks the pages as
// clean.
func rewrite(path string, content []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = file.Write(content)
	if err = errors.Join(err, file.Sync(), file.Close()); err != nil {
		return err
	}
	return fsync.Dir(filepath.Dir(path))
}

// corruptionOffset returns the offset of the first corrupt write if a valid write follows it, and otherwise 0.
func corruptionOffset(segment []byte) int {
	validLen := validPrefixLen(segment)
	for at := validLen; at+frameBytes <= len(segment); at += frameBytes {
		if segment[at] == frameCommit && validWriteAt(segment, at+frameBytes) {
			return max(validLen, headerBytes)
		}
	}
	return 0
}

// validPrefixLen returns the length of the longest prefix of complete writes with valid checksums. The first
// write's checksum also covers the header.
func validPrefixLen(segment []byte) int {
	validLen := 0
	for at := headerBytes; ; {
		next := frameEnd(segment, at)
		if next == 0 {
			return validLen
		}
		if segment[at] == frameCommit {
			if !checksumMatches(segment, validLen, at) {
				return validLen
			}
			validLen = next
		}
		at = next
	}
}

// checksumMatches reports whether the commit frame at offset commit holds the checksum of segment[from:commit].
func checksumMatches(segment []byte, from, commit int) bool {
	return binary.LittleEndian.Uint32(segment[commit+4:]) == crc32.Checksum(segment[from:commit], castagnoli)
}

// validWriteAt reports whether a complete write with a valid checksum begins at offset from.
func validWriteAt(segment []byte, from int) bool {
	for at := from; ; {
		next := frameEnd(segment, at)
		if next == 0 {
			return false
		}
		if segment[at] == frameCommit {
			return at > from && checksumMatches(segment, from, at)
		}
		at = next
	}
}

// frameEnd returns the end offset of the frame at offset at, or 0 if there is no valid frame. The padding
// of a segment's last frame may be missing.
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
