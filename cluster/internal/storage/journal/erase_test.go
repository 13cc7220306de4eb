package journal

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

func TestErasureLosesNothingInAPowerCut(t *testing.T) {
	const size = 300
	for seed := range uint64(40) {
		f, random := newFixture(t), rand.New(rand.NewPCG(seed, 0))
		for range 3 + random.IntN(40) {
			f.add(size)
		}
		deleted := readAll(f)
		deleted = deleted[:len(deleted)-1-random.IntN(2)]
		check(f.DeleteRange(1, uint64(len(deleted))))
		check(f.EraseDeleted(func(part func() error) error {
			for range random.IntN(10) {
				f.add(size)
			}
			want := readAll(f)
			f.disk.before = func() error {
				got, err := f.view(f.disk.torn(func(int) bool { return random.IntN(2) == 0 }))
				if err != nil || !equal(got, want) {
					t.Fatalf("seed %d: a power cut leaves %s, want %s; error %v", seed, describe(got), describe(want), err)
				}
				return nil
			}
			defer func() { f.disk.before = func() error { return nil } }()
			return part()
		}))
		for _, entry := range deleted {
			if bytes.Contains(f.disk.durable, entry.Data) {
				t.Errorf("seed %d: the journal still has entry %d", seed, entry.Index)
			}
		}
		f.add(size)
		got, err := f.view(f.disk.durable)
		if err != nil || !equal(got, readAll(f)) {
			t.Errorf("seed %d: the log is %s, want %s; error %v", seed, describe(got), describe(readAll(f)), err)
		}
	}
}
