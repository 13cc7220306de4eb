package wal

import (
	"encoding/binary"
	"hash/crc32"
	"testing"
)

// FuzzSegment scans arbitrary segment contents.
func FuzzSegment(f *testing.F) {
	entry := []byte{frameEntry, 0, 0, 0, 3, 0, 0, 0, 'a', 'b', 'c', 0, 0, 0, 0, 0}
	whole := make([]byte, headerBytes)
	for from := 0; len(whole) < 200; from = len(whole) {
		whole = append(whole, entry...)
		sum := crc32.Checksum(whole[from:], castagnoli)
		whole = binary.LittleEndian.AppendUint32(append(whole, frameCommit, 0, 0, 0), sum)
	}
	f.Add(whole)
	f.Add(whole[:len(whole)-9])
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, segment []byte) {
		validLen, at := validPrefixLen(segment), corruptionOffset(segment)
		if validLen > len(segment) || at > len(segment) {
			t.Errorf("%d bytes are sound and %d are damaged of %d", validLen, at, len(segment))
		}
		if validLen == len(segment) && at != 0 {
			t.Errorf("all is sound, and byte %d is damaged", at)
		}
	})
}
