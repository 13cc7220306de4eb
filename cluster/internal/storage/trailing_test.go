package storage

import (
	"math/rand/v2"
	"testing"
)

// TestTrailingLogIsBoundedByBytes compares logSizeIndex with a plain list of sizes.
func TestTrailingLogIsBoundedByBytes(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for run := range 100 {
		var index logSizeIndex
		var sizes []uint64 // of entries 1, 2 and so on
		limit := logSizeMarkInterval * (2 + random.Uint64N(20))
		cuts := run%2 == 1
		for range 300 {
			if cuts && len(sizes) > 5 && random.IntN(10) == 0 {
				sizes = sizes[:len(sizes)-1-random.IntN(5)]
				index.cut(uint64(len(sizes) + 1))
			}
			sizes = append(sizes, random.Uint64N(logSizeMarkInterval/2))
			index.add(uint64(len(sizes)), sizes[len(sizes)-1])
		}
		first := index.within(limit)
		if first == 0 {
			t.Fatal("300 entries of 256 KiB have no more than 20 MiB")
		}
		kept := uint64(0)
		for _, size := range sizes[first-1:] {
			kept += size
		}
		if kept > limit || !cuts && kept+2*logSizeMarkInterval < limit { // truncated entries may still count
			t.Errorf("run %d: %d bytes are kept, the limit is %d", run, kept, limit)
		}
	}
}

func TestShortLogIsRetainedEntirely(t *testing.T) {
	var index logSizeIndex
	index.add(1, 100)
	index.add(2, 100)
	if first := index.within(200); first != 0 {
		t.Errorf("the trailing log begins with entry %d", first)
	}
	if first := index.within(50); first != 1 {
		t.Errorf("the trailing log begins with entry %d, and the last megabyte stays", first)
	}
}
