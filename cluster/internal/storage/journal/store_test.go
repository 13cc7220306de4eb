package journal

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/internal/testkit/tier"
)

// TestCrashAtAnyPointKeepsTheLog compares a store with raft.InmemStore. A crash before any write
// must leave the log as it was before or after the step, and a crash after the step as after it.
func TestCrashAtAnyPointKeepsTheLog(t *testing.T) {
	tier.Long(t)
	for seed := range uint64(tier.Pick(2, 100)) {
		random := rand.New(rand.NewPCG(seed, 0))
		f, model := newFixture(t), raft.NewInmemStore()
		var before, after []*raft.Log
		anySectors := func(int) bool { return random.IntN(8) > 0 }
		crash := func() error {
			content, _ := os.ReadFile(f.path) // while the store opens
			if f.disk != nil {
				content = f.disk.torn(anySectors)
			}
			if got, err := f.view(content); err != nil || !equal(got, before) && !equal(got, after) {
				t.Errorf("seed %d: a crash leaves %s, error %v; want %s or %s", seed, describe(got), err, describe(before), describe(after))
			}
			if last := must(f.base.LastIndex()); last == 0 && f.base.checkpoint != nil {
				t.Errorf("seed %d: an empty base has a checkpoint", seed)
			}
			return nil
		}
		f.base.before = crash
		for step := uint64(1); step < 400 && !t.Failed(); step++ {
			f.disk.before, f.lazy = crash, step/50%2 == 1
			first, last := must(model.FirstIndex()), must(model.LastIndex())
			var run func() error
			switch action := random.IntN(100); {
			case action < 84 || last == 0:
				sizes := make([]int, 1+random.IntN(3))
				for i := range sizes {
					sizes[i] = random.IntN([]int{10, 600, 600, 5000, 5000, 14000}[random.IntN(6)])
				}
				if last == 0 {
					last = random.Uint64N(3) * step
				}
				entries := makeEntries(last+1, step, sizes...)
				check(model.StoreLogs(entries))
				run = func() error { return f.StoreLogs(entries) }
			case action < 96:
				from, to := first, last
				if cut := first + random.Uint64N(last-first+1); action < 90 {
					to = cut
				} else if action < 95 {
					from = max(cut, last-min(last, 4))
				}
				check(model.DeleteRange(from, to))
				run = func() error { return f.DeleteRange(from, to) }
			default:
				run = func() error {
					if f.lazy = false; action < 98 {
						check(f.Close())
					} else {
						f.abandon()
						check(os.WriteFile(f.path, f.disk.durable, 0o600))
					}
					f.open()
					return nil
				}
			}
			after = readAll(model)
			check(run())
			f.background.Wait()
			if got := readAll(f); !equal(got, after) {
				t.Fatalf("seed %d, step %d: the log is %s, want %s", seed, step, describe(got), describe(after))
			}
			before = after
			check(crash())
		}
	}
}

func TestCloseLeavesTheWholeLogInTheBase(t *testing.T) {
	f := newFixture(t)
	for range 3 {
		f.add(10)
	}
	want := readAll(f)
	if moved := len(readAll(f.base)); moved != 1 {
		t.Errorf("the base has %d entries before Close, want only the first", moved)
	}
	check(f.Close())
	if _, err := os.Stat(f.path); !errors.Is(err, fs.ErrNotExist) || f.base.checkpoint != nil || !equal(readAll(f.base), want) {
		t.Errorf("journal: %v, checkpoint %x, base %s", err, f.base.checkpoint, describe(readAll(f.base)))
	}
}

func TestCloseKeepsAnotherFileWithTheJournalsName(t *testing.T) {
	f := newFixture(t)
	if err := os.Remove(f.path); err != nil {
		t.Skip("an open file cannot be removed here:", err)
	}
	check(os.WriteFile(f.path, nil, 0o600))
	check(f.Close())
	if _, err := os.Stat(f.path); err != nil {
		t.Error(err)
	}
}

func TestGapsAreRefused(t *testing.T) {
	f := newFixture(t)
	f.add(1, 1, 1)
	want := readAll(f)
	for name, err := range map[string]error{
		"after a gap":   f.StoreLogs(makeEntries(5, 1, 1)),
		"overwriting":   f.StoreLogs(makeEntries(3, 2, 1)),
		"with a gap":    f.StoreLogs(append(makeEntries(4, 1, 1), makeEntries(6, 1, 1)...)),
		"in the middle": f.DeleteRange(2, 2),
	} {
		if err == nil || !equal(readAll(f), want) {
			t.Errorf("%s: error %v, log %s", name, err, describe(readAll(f)))
		}
	}
}

func TestFailedWriteIsFinalAndLosesNothing(t *testing.T) {
	for _, part := range []string{"journal", "base"} {
		f := newFixture(t)
		f.add(1)
		var reported error
		f.guard = func(write func() error) error { reported = write(); return reported }
		failing := map[string]*func() error{"journal": &f.disk.before, "base": &f.base.before}[part]
		*failing = func() error {
			*failing = func() error { t.Errorf("the %s was used after its failure", part); return nil }
			return syscall.EIO
		}
		last := uint64(1)
		for ; f.StoreLogs(makeEntries(last+1, 1, 1)) == nil; last++ {
			f.background.Wait()
		}
		if (reported != nil) != (part == "base") {
			t.Errorf("%s: the guard saw %v", part, reported)
		}
		for _, err := range []error{f.StoreLogs(makeEntries(last+1, 1, 1)), f.DeleteRange(1, 1), f.Set([]byte("k"), nil), f.SetUint64([]byte("k"), 1)} {
			if !errors.Is(err, syscall.EIO) {
				t.Errorf("%s: a later write returns %v", part, err)
			}
		}
		check(f.Close())
		must(os.Stat(f.path))
		if got := must(f.view(f.disk.durable)); uint64(len(got)) != last {
			t.Errorf("%s: %d entries were acknowledged, but the log is %s", part, last, describe(got))
		}
	}
}

// TestSpaceIsReusedOnlyWhenTheBaseHasItsEntries also shows that appends do not wait for the base.
func TestSpaceIsReusedOnlyWhenTheBaseHasItsEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.add(1)
		release := make(chan struct{})
		f.base.before = func() error { <-release; return nil }
		const capacity = testBytes / blockBytes
		for index := range uint64(capacity) {
			check(f.StoreLogs(makeEntries(index+2, 1, 1)))
			synctest.Wait()
		}
		if got, err := f.view(f.disk.durable); len(got) != 1+capacity || f.mu.head-f.mu.tail != f.capacity() {
			t.Errorf("positions %d to %d are in use for %s, error %v", f.mu.tail, f.mu.head, describe(got), err)
		}
		close(release)
		f.add(1)
		if got, err := f.view(f.disk.durable); len(got) != 2+capacity {
			t.Errorf("the log is %s, error %v", describe(got), err)
		}
	})
}

func TestAppendsContinueWhileAPrefixIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.add(1)
		f.add(1, 1)
		release := make(chan struct{})
		f.base.before = func() error { <-release; return nil }
		go func() { check(f.DeleteRange(1, 2)) }()
		synctest.Wait()
		f.add(1)
		close(release)
		synctest.Wait()
		if got := must(f.view(f.disk.durable)); !equal(got, makeEntries(3, 1, 1, 1)) {
			t.Errorf("the log is %s", describe(got))
		}
	})
}

func TestConcurrentReadsSeeEveryEntry(t *testing.T) {
	f := newFixture(t)
	f.add(1)
	const entries = 3000
	var workers sync.WaitGroup
	workers.Go(func() {
		for index := uint64(2); index <= entries; index++ {
			check(f.StoreLogs(makeEntries(index, 1, 1)))
		}
	})
	for last := uint64(0); last < entries; {
		last = must(f.LastIndex())
		check(f.DeleteRange(0, last-min(last, 20)))
		for index := must(f.FirstIndex()); index <= last; index++ {
			var entry raft.Log
			if err := f.GetLog(index, &entry); err != nil || entry.Index != index {
				t.Errorf("entry %d is %d, error %v", index, entry.Index, err)
			}
		}
	}
	workers.Wait()
}

func TestCommitAllocatesNothing(t *testing.T) {
	f := newFixture(t)
	entries := makeEntries(1, 1, 100, 5000)
	if n := testing.AllocsPerRun(10, func() { check(f.file.commit(f.mu.head, entries, encodedBytes(entries))) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkOpen(b *testing.B) {
	opt := Options{Path: filepath.Join(b.TempDir(), "journal"), Bytes: DefaultBytes, Log: hclog.NewNullLogger()}
	opt.Guard = func(write func() error) error { return write() }
	for b.Loop() {
		check(must(Open(newBase(), opt)).Close())
	}
}
