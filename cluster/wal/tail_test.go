//go:build !windows

package wal_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/wal"
	"example.com/gstate/internal/testkit/tier"
)

// segmentOf stores entries 1 to 20, one per write. It returns the log's directory, and the path and
// content of its only segment.
func segmentOf(t *testing.T) (dir, path string, content []byte) {
	t.Helper()
	dir = t.TempDir()
	store := openStore(t, dir)
	for i := range 20 {
		if err := store.StoreLog(&raft.Log{Index: uint64(i + 1), Term: 1, Data: []byte(fmt.Sprintf("entry %04d", i+1))}); err != nil {
			t.Fatal(err)
		}
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	segments, err := filepath.Glob(filepath.Join(dir, "*.wal"))
	if err != nil || len(segments) != 1 {
		t.Fatalf("segments %q, error %v", segments, err)
	}
	content, err = os.ReadFile(segments[0])
	if err != nil {
		t.Fatal(err)
	}
	return dir, segments[0], content[:end(content)]
}

// end returns the offset of a segment's trailing zeros.
func end(content []byte) int {
	for i, b := range slices.Backward(content) {
		if b != 0 {
			return i + 1
		}
	}
	return 0
}

func openStore(t *testing.T, dir string) cluster.LogStore {
	t.Helper()
	store, err := wal.Storage.Open(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	return store
}

// TestCorruptionIsDetectedAtStartup flips a bit in each byte before the last write. A few bytes are unused, so
// the log may still open, but then it must have all its entries.
func TestCorruptionIsDetectedAtStartup(t *testing.T) {
	tier.Long(t)
	dir, path, content := segmentOf(t)
	write := (len(content) - 32) / 20
	for at := 32; at < len(content)-2*write; at++ {
		damaged := slices.Clone(content)
		damaged[at] ^= 1 << (at % 8)
		if err := os.WriteFile(path, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		store, err := wal.Storage.Open(dir, nil)
		if errors.Is(err, cluster.ErrCorrupt) {
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		var entry raft.Log
		if err := store.GetLog(20, &entry); err != nil || string(entry.Data) != "entry 0020" {
			t.Errorf("with byte %d of %d damaged the last entry is %q, error %v", at, len(content), entry.Data, err)
		}
		if err := store.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestLogOpensAfterItsEndWasReplaced replaces the log's tail, as a follower does with conflicting
// entries. raft-wal 0.4.0 lost all earlier entries in that case.
func TestLogOpensAfterItsEndWasReplaced(t *testing.T) {
	dir, _, _ := segmentOf(t)
	store := openStore(t, dir)
	if err := store.DeleteRange(15, 20); err != nil {
		t.Fatal(err)
	}
	if err := store.StoreLog(&raft.Log{Index: 15, Term: 2, Data: []byte("another")}); err != nil {
		t.Fatal(err)
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	store = openStore(t, dir)
	defer store.Close()
	for index, want := range map[uint64]string{1: "entry 0001", 14: "entry 0014", 15: "another"} {
		var entry raft.Log
		if err := store.GetLog(index, &entry); err != nil || string(entry.Data) != want {
			t.Errorf("entry %d is %q, error %v, want %q", index, entry.Data, err, want)
		}
	}
}

// TestTornWriteIsNotCorruption truncates the last write, as a power failure may.
func TestTornWriteIsNotCorruption(t *testing.T) {
	dir, path, content := segmentOf(t)
	write := (len(content) - 32) / 20
	for left := range write {
		torn := slices.Clone(content)
		clear(torn[len(torn)-left:])
		if err := os.WriteFile(path, torn, 0o600); err != nil {
			t.Fatal(err)
		}
		store := openStore(t, dir)
		last, err := store.LastIndex()
		if want := uint64(20 - min(left, 1)); err != nil || last != want {
			t.Errorf("without its last %d bytes the log ends with entry %d, want %d (%v)", left, last, want, err)
		}
		if err := store.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestCorruptionIsDetectedInTheLastSegment replaces the log's tail, which starts a new segment.
func TestCorruptionIsDetectedInTheLastSegment(t *testing.T) {
	dir, first, _ := segmentOf(t)
	store := openStore(t, dir)
	err := store.DeleteRange(15, 20)
	for i := range 3 {
		err = errors.Join(err, store.StoreLog(&raft.Log{Index: uint64(15 + i), Term: 2, Data: []byte("another")}))
	}
	if err := errors.Join(err, store.Close()); err != nil {
		t.Fatal(err)
	}
	segments, err := filepath.Glob(filepath.Join(dir, "*.wal"))
	if err != nil || len(segments) != 2 || segments[0] != first {
		t.Fatalf("segments %q, error %v", segments, err)
	}
	content, err := os.ReadFile(segments[1])
	if err != nil {
		t.Fatal(err)
	}
	content[40] ^= 1
	if err := os.WriteFile(segments[1], content, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := wal.Storage.Open(dir, nil); !errors.Is(err, cluster.ErrCorrupt) {
		t.Errorf("opened with %v", err)
	}
}

// TestTornWriteResemblingLaterWritesIsNotCorruption uses small integers, which resemble frame headers.
func TestTornWriteResemblingLaterWritesIsNotCorruption(t *testing.T) {
	dir, path, before := segmentOf(t)
	var data []byte
	for range 8 { // try every alignment of the data
		for _, number := range []uint64{3, 1, 3} {
			data = binary.LittleEndian.AppendUint64(data, number)
		}
		data = append(data, 0)
	}
	store := openStore(t, dir)
	if err := errors.Join(store.StoreLog(&raft.Log{Index: 21, Term: 1, Data: data}), store.Close()); err != nil {
		t.Fatal(err)
	}
	torn, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	clear(torn[len(before) : len(before)+8])
	if err := os.WriteFile(path, torn, 0o600); err != nil {
		t.Fatal(err)
	}
	store = openStore(t, dir)
	defer store.Close()
	if last, err := store.LastIndex(); err != nil || last != 20 {
		t.Errorf("the log ends with entry %d, error %v", last, err)
	}
}

// TestUnsyncedTailIsRewrittenAtStartup also checks that rewriting does not
// change them.
func TestUnsyncedTailIsRewrittenAtStartup(t *testing.T) {
	dir, path, _ := segmentOf(t)
	before := time.Unix(1, 0)
	if err := os.Chtimes(path, before, before); err != nil {
		t.Fatal(err)
	}
	store := openStore(t, dir)
	defer store.Close()
	if info, err := os.Stat(path); err != nil || !info.ModTime().After(before) {
		t.Errorf("the segment was not written, error %v", err)
	}
	if last, err := store.LastIndex(); last != 20 || err != nil {
		t.Errorf("the last entry is %d, error %v", last, err)
	}
}
