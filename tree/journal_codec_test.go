package tree

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// The sizes lie on both sides of 128, from which a length takes two bytes.
func TestEncodedWriteOverlaps(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	keys := []string{"a", "b", "ab", "é"}
	for _, size := range []int{127, 128, 129, MaxKeyBytes} {
		keys = append(keys, strings.Repeat("a", size), strings.Repeat("a", size-1)+"b")
	}
	extend := func(p Path, count int) Path {
		p = slices.Clone(p)
		for range count {
			p = append(p, keys[random.IntN(len(keys))])
		}
		return p
	}
	for range 5000 {
		written := extend(nil, []int{0, 1, 2, 3, 4, MaxDepth}[random.IntN(6)])
		p := extend(written[:random.IntN(min(len(written), 3)+1)], random.IntN(3))
		w := EncodedWrite(Internals.AppendPath(nil, written))
		if got, want := w.Overlaps(p), p.HasPrefix(written) || written.HasPrefix(p); got != want {
			t.Fatalf("a write at %.8q overlaps %.8q: got %v, want %v", written, p, got, want)
		}
		if cut := w[:random.IntN(len(w))]; !cut.Overlaps(written) {
			t.Fatalf("the first %d bytes of %.8q do not overlap that path", len(cut), written)
		}
		w[random.IntN(min(len(w), 8))] = []byte{0, 1, 2, 0x7f, 0x80, 0x81, 0xff}[random.IntN(7)]
		read, _, err := Internals.ConsumePath(w)
		if got := w.Overlaps(p); err == nil && got != (p.HasPrefix(read) || read.HasPrefix(p)) {
			t.Fatalf("the damaged write at %.8q overlaps %.8q: got %v", read, p, got)
		}
	}
}
