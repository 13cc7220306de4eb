package journal

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// lapped returns a store whose journal has been overwritten several times, and is drained.
func lapped(t *testing.T) *fixture {
	f := newFixture(t)
	for range 1 + 3*testBytes/blockBytes {
		f.add(100)
	}
	return f
}

func TestTornCommitIsDroppedWhicheverSectorsRemain(t *testing.T) {
	for _, c := range []struct{ earlier, size, sectors int }{{2, 3000, 8}, {15, 6000, tier.Pick(9, 16)}} {
		f := lapped(t)
		for range c.earlier { // 15 make the commit wrap around the end of the file
			f.add(100)
		}
		check(f.DeleteRange(1, 45))
		before := readAll(f)
		f.lazy = true
		f.disk.before = func() error {
			all := 1<<c.sectors - 1
			for kept := range all + 1 {
				got, err := f.view(f.disk.torn(func(nth int) bool { return nth >= c.sectors || kept>>nth&1 == 1 }))
				want := before
				if kept == all {
					want = slices.Concat(before, makeEntries(before[len(before)-1].Index+1, 1, c.size))
				}
				if err != nil || !equal(got, want) {
					t.Fatalf("sectors %b: the log is %s, error %v; want %s", kept, describe(got), err, describe(want))
				}
			}
			return nil
		}
		f.add(c.size)
	}
}

// TestStaleCommitsAreNotReplayed deletes entries whose commits remain in the file, at the place
// where the next commit belongs.
func TestStaleCommitsAreNotReplayed(t *testing.T) {
	f := lapped(t)
	last := must(f.LastIndex()) - testBytes/blockBytes
	check(f.DeleteRange(last+1, 1000))
	if got, err := f.view(f.disk.durable); uint64(len(got)) != last {
		t.Errorf("the log is %s, error %v; want %d entries", describe(got), err, last)
	}
}

// TestRemainsOfATornCommitAreErased matters because the next process writes to the same position,
// and two torn commits could add up to a whole one.
func TestRemainsOfATornCommitAreErased(t *testing.T) {
	f := newFixture(t)
	f.add(1)
	for term := range 2 {
		f.disk.before = func() error { return os.ErrClosed }
		if f.StoreLogs(makeEntries(2, uint64(term), 3000)) == nil {
			t.Fatal("the commit was acknowledged")
		}
		f.abandon()
		check(os.WriteFile(f.path, f.disk.torn(func(nth int) bool { return nth%2 == term }), 0o600))
		if f.open(); len(readAll(f)) != 1 {
			t.Fatalf("the log is %s", describe(readAll(f)))
		}
	}
}

func TestFlippedBitIsReportedOrHarmless(t *testing.T) {
	f := lapped(t)
	f.add(100, 5000)
	f.add(100)
	c := must(decodeCheckpoint(f.base.checkpoint))
	content, want := f.disk.durable, f.mu.pending
	for bit := 0; bit < 8*len(content); bit += tier.Pick(101, 1) {
		content[bit/8] ^= 1 << (bit % 8)
		got, _, err := c.scan(content)
		content[bit/8] ^= 1 << (bit % 8)
		if live := bit/8 < 3*blockBytes; live != (err != nil) || !live && !equal(got, want) {
			t.Fatalf("byte %d: the journal has %s, error %v", bit/8, describe(got), err)
		}
	}
}

func TestDamagedJournalIsCorrupt(t *testing.T) {
	f, other := lapped(t), lapped(t)
	old := slices.Clone(f.disk.durable)
	for range 3 {
		f.add(100)
		other.add(100)
	}
	whole := f.disk.durable
	with := func(at int, part []byte) []byte { return slices.Concat(whole[:at], part, whole[at+len(part):]) }
	for name, content := range map[string][]byte{
		"empty":                    {},
		"truncated":                whole[:testBytes-blockBytes],
		"extended":                 slices.Concat(whole, make([]byte, blockBytes)),
		"zeroed":                   make([]byte, testBytes),
		"foreign":                  other.disk.durable,
		"lost commit":              with(blockBytes, old[blockBytes:2*blockBytes]),
		"lost sector":              with(sectorBytes, old[sectorBytes:2*sectorBytes]),
		"zeroed last commit":       with(2*blockBytes, make([]byte, blockBytes)),
		"misdirected older sector": with(2*blockBytes, whole[:sectorBytes]),
	} {
		if got, err := f.view(content); !errors.Is(err, tree.ErrCorrupt) {
			t.Errorf("%s: the log is %s, error %v", name, describe(got), err)
		}
	}
	if _, err := Open(f.base, Options{Path: f.path + ".missing"}); !errors.Is(err, tree.ErrCorrupt) {
		t.Errorf("missing: %v", err)
	}
	check(f.base.DeleteRange(must(f.base.LastIndex()), must(f.base.LastIndex())))
	if _, err := f.view(whole); !errors.Is(err, tree.ErrCorrupt) {
		t.Errorf("gap before the journal: %v", err)
	}
	f.base.checkpoint[0]++
	if _, err := f.view(whole); !errors.Is(err, tree.ErrVersion) {
		t.Errorf("later format: %v", err)
	}
}

// sample returns a journal of four blocks with two commits, the second of which wraps around.
func sample() (c checkpoint, content []byte, entries []*raft.Log) {
	c = checkpoint{id: 0x01020304, sectors: 4 * blockSectors, tail: 6 * blockSectors}
	content = make([]byte, c.fileBytes())
	c.stamp(content, 0, 0, 0)
	f := &file{initial: c, device: &memoryDevice{cached: content, before: func() error { return nil }}}
	entries = append(makeEntries(7, 2, 0, 20, 4500), &raft.Log{Index: 10, Term: 3, Type: raft.LogNoop})
	check(f.commit(c.tail, entries[:2], encodedBytes(entries[:2])))
	check(f.commit(c.tail+blockSectors, entries[2:], encodedBytes(entries[2:])))
	return c, content, entries
}

func TestFormatIsFixed(t *testing.T) {
	c, content, want := sample()
	golden := must(os.ReadFile("testdata/format-1.golden"))
	if !bytes.Equal(slices.Concat(c.encode(), content), golden) {
		t.Error("the encoding has changed")
	}
	got, _, err := must(decodeCheckpoint(golden[:checkpointBytes])).scan(golden[checkpointBytes:])
	if err != nil || !equal(got, want) {
		t.Errorf("the golden file has %s, error %v", describe(got), err)
	}
}

// FuzzScan patches a journal and repairs its checksums, so that the input reaches the decoder.
func FuzzScan(f *testing.F) {
	c, whole, _ := sample()
	f.Add(c.encode(), uint16(0), []byte{})
	f.Add(c.encode(), uint16(2*blockBytes+12), []byte{0xff, 0xff, 0xff, 0xff})
	f.Add(c.encode(), uint16(2*blockBytes+headerBytes+25), []byte{0xff, 0xff, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, stored []byte, at uint16, patch []byte) {
		c, err := decodeCheckpoint(stored)
		if err != nil || c.fileBytes() != int64(len(whole)) {
			return
		}
		content := slices.Clone(whole)
		copy(content[int(at)%len(content):], patch)
		for position := range uint64(c.sectors) {
			sector := content[c.offset(position):]
			order.PutUint32(sector, c.checksum(sector, position))
		}
		entries, head, err := c.scan(content)
		if used := head - c.tail; err == nil && (used > uint64(c.sectors) || encodedBytes(entries) > used*payloadBytes) {
			t.Errorf("%d sectors hold %d bytes", used, encodedBytes(entries))
		}
	})
}
