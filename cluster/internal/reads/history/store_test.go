package history

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

func inMemory() Files { return new(Memory).Mount() }

func TestRestartKeepsTheHistoryUpToTheSnapshot(t *testing.T) {
	for _, snapshot := range []uint64{0, 1, 13, 60} {
		dir := Dir(t.TempDir())
		first := newNode(t, dir)
		s := newSource(t, first)
		s.write(60)
		first.store.Sync()
		second := newNode(t, dir)
		second.install(s.states[snapshot])
		if second.tick(); second.store.Stats().Oldest != 0 || second.store.Stats().Newest != snapshot {
			t.Fatalf("snapshot %d: %+v", snapshot, second.store.Stats())
		}
		for _, state := range s.states[snapshot+1:] {
			second.apply(state)
		}
		second.has(s, 0)
		if stats := second.store.Stats(); stats.Damaged > 0 || len(Verify(dir)) > 0 {
			t.Errorf("snapshot %d: %+v, %v", snapshot, stats, Verify(dir))
		}
	}
}

// syncedFiles records which files a power failure would keep.
type syncedFiles struct {
	Files
	synced map[string]bool
}

func (f syncedFiles) Sync(names []string) error {
	for _, name := range names {
		f.synced[name] = true
	}
	return nil
}

func TestSyncMakesEveryChangeDurable(t *testing.T) {
	files := syncedFiles{inMemory(), make(map[string]bool)}
	first := newNode(t, files)
	s := newSource(t, first)
	s.write(50)
	if first.tick(); len(files.synced) > 0 {
		t.Errorf("recording synced %v", files.synced)
	}
	first.store.Sync()
	sizes, _ := files.List()
	for name := range sizes {
		if !files.synced[name] {
			_ = files.Remove(name)
		}
	}
	second := newNode(t, files)
	second.install(s.states[50])
	second.has(s, 0)
}

var damages = map[string]func(path string) error{
	"missing":   os.Remove,
	"empty":     func(path string) error { return os.Truncate(path, 0) },
	"truncated": func(path string) error { return os.Truncate(path, 5000) },
	"flipped": func(path string) error {
		content, _ := os.ReadFile(path)
		content[len(content)/2] ^= 1
		return os.WriteFile(path, content, 0o600)
	},
	"another segment": func(path string) error {
		others, _ := filepath.Glob(filepath.Join(filepath.Dir(path), "*"))
		return os.Rename(others[0], path)
	},
}

func TestDamageShortensTheHistory(t *testing.T) {
	for name, damage := range damages {
		t.Run(name, func(t *testing.T) {
			dir := Dir(t.TempDir())
			n := newNode(t, dir)
			s := newSource(t, n)
			s.write(60)
			n.store.Sync()
			victim := n.store.mu.files[3]
			if err := damage(dir.path(victim.name())); err != nil {
				t.Fatal(err)
			}
			n.verify(t.Context(), victim.last)
			n.beginsAt(s, victim.last)
			if n.store.Stats().Damaged == 0 || n.Oldest() != victim.last {
				t.Errorf("%+v", n.store.Stats())
			}
		})
	}
}

func TestDamageIsRepairedFromAPeer(t *testing.T) {
	dir := Dir(t.TempDir())
	n, intact, damaged := newNode(t, dir), newNode(t, inMemory()), newNode(t, Dir(t.TempDir()))
	s := newSource(t, n, intact, damaged)
	s.write(60)
	for _, victim := range []*node{n, damaged} {
		victim.store.Sync()
		if err := damages["flipped"](victim.store.opt.Files.(Dir).path(victim.store.mu.files[3].name())); err != nil {
			t.Fatal(err)
		}
	}
	n.peers = map[string]*node{"intact": intact, "damaged": damaged}
	n.has(s, 0)
	for n.fillGap(t.Context()) {
	}
	if n.Oldest() != 0 {
		t.Fatalf("the gap remains: %+v", n.store.Stats())
	}
	intact.down.Store(true)
	n.has(s, 0)
}

// failingFiles fails while err is set.
type failingFiles struct {
	Files
	err *error
}

func (f failingFiles) Write(name string, content func(io.Writer) error) error {
	if *f.err != nil {
		return *f.err
	}
	return f.Files.Write(name, content)
}

func (f failingFiles) Read(name string, offset int64, buffer []byte) ([]byte, error) {
	if *f.err != nil {
		return nil, *f.err
	}
	return f.Files.Read(name, offset, buffer)
}

func TestFailuresOfTheFilesAreNotFatal(t *testing.T) {
	var failure error
	n := newNode(t, failingFiles{inMemory(), &failure})
	s := newSource(t, n)
	s.write(20)
	n.store.Sync()
	failure = syscall.EMFILE
	if _, err := n.treeAt(0); !errors.Is(err, syscall.EMFILE) || !errors.Is(err, errs.ErrBusy) {
		t.Errorf("without file descriptors: %v", err)
	}
	failure = nil
	n.has(s, 0) // the files were not taken for damaged
	failure = syscall.ENOSPC
	s.write(20)
	n.store.Sync()
	failure = nil
	s.write(20)
	n.beginsAt(s, 40)
}

func TestLimitsOfAgeBytesAndDiskSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, inMemory())
		s := newSource(t, n)
		s.write(400)
		if n.tick(); n.store.Stats().Bytes > testBytes || n.store.Stats().Bytes < testBytes*3/4 {
			t.Fatalf("beyond the size: %+v", n.store.Stats())
		}
		n.beginsAt(s, n.Oldest())

		before := n.store.Stats().Bytes
		n.shortage = 100 << 10
		if n.tick(); n.store.Stats().Bytes > before-n.shortage || n.store.Stats().Bytes == 0 {
			t.Fatalf("with a low disk: %+v", n.store.Stats())
		}
		n.shortage = 0

		time.Sleep(testAge / 2)
		n.tick()
		s.write(1)
		n.tick()
		time.Sleep(testAge/2 + time.Second)
		n.tick()
		n.beginsAt(s, 400)
		time.Sleep(testAge / 2)
		n.tick()
		n.beginsAt(s, 401)
	})
}

func TestCursorHoldsTheHistoryUpToTheHardLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, cursor := newNode(t, inMemory()), tree.Path{"cursor"}
		s := newSource(t, n)
		s.write(100)
		s.do(protocol.Operation{Kind: protocol.OpPut, Path: cursor, Value: tree.IntValue(50)}, protocol.Operation{Kind: protocol.OpHoldHistory, Path: cursor})
		s.write(300)
		n.tick()
		time.Sleep(2 * testAge)
		if n.tick(); n.Oldest() > 50 || n.Oldest() == 0 || n.store.Stats().Held < 0.5 || n.store.Stats().Overruns > 0 {
			t.Fatalf("below the limit: %+v", n.store.Stats())
		}
		n.has(s, 50)
		s.write(300)
		n.tick()
		if n.tick(); n.Oldest() <= 50 || n.store.Stats().Bytes > testBytes || n.store.Stats().Overruns != 1 {
			t.Fatalf("beyond the limit: %+v", n.store.Stats())
		}
	})
}

func TestCompactionErasesExactlyTheOlderValues(t *testing.T) {
	for _, fill := range []int{0, 30} { // the values are in the open segment, or in a file
		files, path := inMemory(), tree.Path{"key"}
		n := newNode(t, files)
		s := newSource(t, n)
		for _, value := range []string{"secret", "replacement", "last"} {
			s.do(protocol.Operation{Kind: protocol.OpPut, Path: path, Value: tree.StringValue(value)})
		}
		s.write(fill)
		cursor := tree.Path{"cursor"}
		s.do(protocol.Operation{Kind: protocol.OpPut, Path: cursor, Value: tree.IntValue(1)}, protocol.Operation{Kind: protocol.OpHoldHistory, Path: cursor})
		s.do(protocol.Operation{Kind: protocol.OpCompactHistory, Value: tree.IntValue(2)})
		if n.tick(); n.store.Stats().Overruns > 0 {
			t.Error("the compaction counts as an overrun")
		}
		n.store.Sync()
		n.beginsAt(s, 2)
		sizes, _ := files.List()
		for name, size := range sizes {
			if content, _ := files.Read(name, 0, make([]byte, size)); bytes.Contains(content, []byte("secret")) {
				t.Errorf("%s still has the value", name)
			}
		}
	}
}

func TestLargeChangeIsFetchedInChunksOrEndsTheHistory(t *testing.T) {
	n, late := newNode(t, inMemory()), newNode(t, inMemory())
	s := newSource(t, n)
	n.store.opt.Bytes = 16 << 20
	fill := func(megabytes int) {
		for i := range megabytes {
			s.do(protocol.Operation{Kind: protocol.OpPut, Path: tree.Path{"big", fmt.Sprint(i)}, Value: tree.StringValue(strings.Repeat("x", 1<<20))})
		}
		s.do(protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"big"}})
	}
	fill(2*chunkBytes>>20 + 1)
	late.install(s.Machine.State())
	late.peers = map[string]*node{"n": n}
	late.has(s, s.revision()-1)

	n.store.opt.ChangeBytes = 3 << 20
	fill(4)
	s.write(1)
	n.beginsAt(s, s.revision()-1)
}

func TestReaderWaitsForAPeerThatMayHaveTheChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, full, empty := newNode(t, inMemory()), newNode(t, inMemory()), newNode(t, inMemory())
		s := newSource(t, full)
		s.write(30)
		n.install(s.states[30])
		empty.install(s.states[30])
		n.peers = map[string]*node{"full": full, "empty": empty}

		full.down.Store(true)
		began := time.Now()
		if _, err := n.treeAt(0); !errors.As(err, new(*CompactedError)) || time.Since(began) < patienceRounds*time.Second {
			t.Errorf("with one member down: %v after %v", err, time.Since(began))
		}
		if n.fillGap(t.Context()) || n.store.Stats().Floor > 0 {
			t.Errorf("the gap was given up: %+v", n.store.Stats())
		}

		empty.down.Store(true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		ctx, session := n.Begin(ctx)
		defer session.End()
		if _, err := session.Rewind(ctx, 0, nil, nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("cut off: %v", err)
		}

		full.down.Store(false)
		n.has(s, 0)
	})
}

// FuzzSegment checks that no content with a valid checksum makes a reader panic.
func FuzzSegment(f *testing.F) {
	var seg segment
	edit := tree.New().Edit()
	tree.Internals.KeepJournal(edit)
	_ = edit.Set(tree.Path{"a", "b"}, tree.IntValue(1))
	_ = edit.Remove(tree.Path{"a"})
	edit.Tree()
	change := fsm.Change{Revision: 1, Writes: tree.Internals.Journal(edit), Time: 1, Author: "a"}
	change.SetEffects(fsm.Effects{Expelled: []fsm.Expelled{{Path: tree.Path{"a"}}}})
	seg.add(change)
	f.Add(seg.body)
	f.Fuzz(func(t *testing.T, body []byte) {
		seg, err := decodeSegment(segment{span{last: 1}, body}.encode())
		ctx, session := NewReader(ReaderOptions{}).Begin(t.Context())
		for _, scope := range []Scope{nil, {{"a", "b", "c"}}} {
			draft, p := session.newDraft(scope), page{}
			if draft.Adopt(noTree); err == nil {
				p, err = draft.pageOf(ctx, &seg, 0, 1, &scanSlot{scans: make(chan struct{}, 2)})
			}
			for _, change := range p.changes {
				if _, err = change.decode(); err == nil && change.decodedMemory() > 0 {
					draft.replacedBy(change)
					err = draft.undo(ctx, change)
				}
			}
		}
		if err != nil && !errors.Is(err, tree.ErrCorrupt) && !errors.As(err, new(*CompactedError)) {
			t.Fatal(err)
		}
	})
}

func (f failingFiles) Sync(names []string) error { return cmp.Or(*f.err, f.Files.Sync(names)) }

func TestHistorySurvivesALackOfDescriptors(t *testing.T) {
	for _, cause := range []error{syscall.EMFILE, syscall.ENFILE} {
		var failure error
		disk := inMemory()
		n := newNode(t, failingFiles{disk, &failure})
		n.store.opt.Bytes = 16 << 20
		s := newSource(t, n)
		s.write(20)
		n.store.Sync()
		failure = &fs.PathError{Op: "open", Path: partialName, Err: cause}
		s.write(20)
		n.store.Sync()
		for i := range 2 { // the second change has a segment of its own
			s.do(protocol.Operation{Kind: protocol.OpPut, Path: tree.Path{"large"}, Value: tree.StringValue(strings.Repeat(fmt.Sprint(i), 600<<10))})
		}
		n.tick()
		n.has(s, 20)
		failure = nil
		n.has(s, 0)
		if n.tick(); n.store.Stats().Damaged > 0 || n.store.files.bytes > 0 {
			t.Errorf("%v: %d bytes are still in memory: %+v", cause, n.store.files.bytes, n.store.Stats())
		}
		restarted := newNode(t, disk)
		restarted.store.opt.Bytes = n.store.opt.Bytes
		restarted.install(s.Machine.State())
		restarted.has(s, 0)
	}
}

func TestUnwrittenSegmentsAreBounded(t *testing.T) {
	failure := error(syscall.EMFILE)
	n := newNode(t, failingFiles{inMemory(), &failure})
	n.store.files.limit = 50 << 10
	s := newSource(t, n)
	s.write(60)
	if n.store.Sync(); n.store.files.bytes == 0 || n.store.files.bytes > n.store.files.limit || n.store.Stats().Damaged == 0 {
		t.Errorf("%d bytes are in memory: %+v", n.store.files.bytes, n.store.Stats())
	}
	failure = nil
	s.write(20)
	n.beginsAt(s, 60)
	if n.store.giveUp(60); n.store.files.bytes > 0 {
		t.Errorf("%d bytes of dropped segments are in memory", n.store.files.bytes)
	}
}

func TestCompactionAndSyncWaitForDescriptors(t *testing.T) {
	var failure error
	n := newNode(t, failingFiles{inMemory(), &failure})
	s := newSource(t, n)
	s.write(20)
	n.tick()
	failure = syscall.EMFILE
	n.store.giveUp(3) // within the first file
	if n.store.Sync(); len(n.store.mu.unsynced) == 0 {
		t.Error("the next Sync would skip the files")
	}
	failure = nil
	n.tick()
	n.beginsAt(s, 3)
}

// smallDisk records the least free space that its files have left.
type smallDisk struct {
	Files
	capacity, leastFree int64
}

func (d *smallDisk) free() int64 {
	free := d.capacity
	sizes, _ := d.List()
	for _, size := range sizes {
		free -= size
	}
	return free
}

func (d *smallDisk) Write(name string, content func(io.Writer) error) error {
	defer func() { d.leastFree = min(d.leastFree, d.free()) }()
	return d.Files.Write(name, content)
}

func TestLargeChangeDoesNotFillTheDisk(t *testing.T) {
	// Each value is stored once when it is written. The removal stores all of them again, in one change.
	const values, valueBytes = 8, 500 << 10
	for _, test := range []struct{ free, oldest int64 }{
		{(values + 1) * valueBytes, 0},
		{(values - 1) * valueBytes, 2},
		{-1 << 20, values + 1}, // another program has filled the disk
	} {
		disk := &smallDisk{Files: inMemory(), capacity: 1 << 30}
		n := newNode(t, disk)
		n.store.opt.Bytes = 64 << 20
		n.store.opt.ShortageFor = func(bytes int64) int64 { return bytes - disk.free() }
		s := newSource(t, n)
		for i := range values {
			s.do(protocol.Operation{Kind: protocol.OpPut, Path: tree.Path{"large", fmt.Sprint(i)}, Value: tree.StringValue(strings.Repeat("x", valueBytes))})
			n.store.Sync()
		}
		disk.capacity += test.free - disk.free()
		s.do(protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"large"}})
		n.tick()
		if stats := n.store.Stats(); disk.leastFree < 0 || stats.Floor != uint64(test.oldest) || stats.Damaged > 0 {
			t.Errorf("%+v: %d bytes were left: %+v", test, disk.leastFree, stats)
		}
		n.has(s, uint64(test.oldest))
	}
}

func TestDiskThatReportsFreedSpaceLateKeepsItsHistory(t *testing.T) {
	const values, valueBytes = 8, 500 << 10
	n := newNode(t, inMemory())
	n.store.opt.Bytes = 64 << 20
	n.store.opt.ShortageFor = func(int64) int64 { return valueBytes / 2 }
	s := newSource(t, n)
	for i := range values {
		s.do(protocol.Operation{Kind: protocol.OpPut, Path: tree.Path{"large", fmt.Sprint(i)}, Value: tree.StringValue(strings.Repeat("x", valueBytes))})
		n.store.Sync()
	}
	s.do(protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"large"}})
	if n.tick(); n.store.Stats().Oldest != 1 {
		t.Fatalf("want only the first file dropped: %+v", n.store.Stats())
	}
	n.has(s, 1)
}
