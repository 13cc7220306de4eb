package journal

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

const testBytes = 16 * blockBytes

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// memoryBase is a Base that calls before ahead of each write, which it skips after an error.
type memoryBase struct {
	*raft.InmemStore
	checkpoint []byte
	before     func() error
}

func newBase() *memoryBase {
	return &memoryBase{InmemStore: raft.NewInmemStore(), before: func() error { return nil }}
}

func (b *memoryBase) Append(entries []*raft.Log, checkpoint []byte) error {
	if err := b.before(); err != nil {
		return err
	}
	if checkpoint != nil {
		b.checkpoint = checkpoint
	}
	return b.StoreLogs(entries)
}

func (b *memoryBase) DeleteRange(first, last uint64) error {
	if err := b.before(); err != nil {
		return err
	}
	return b.InmemStore.DeleteRange(first, last)
}

func (b *memoryBase) DeleteCheckpoint() error {
	err := b.before()
	if err == nil {
		b.checkpoint = nil
	}
	return err
}

func (b *memoryBase) Checkpoint() ([]byte, error) { return b.checkpoint, nil }
func (b *memoryBase) Close() error                { return nil }

// memoryDevice is a disk with a write cache. It calls before ahead of each sync.
type memoryDevice struct {
	cached, durable []byte
	before          func() error
}

func (d *memoryDevice) WriteAt(b []byte, offset int64) (int, error) {
	return copy(d.cached[offset:][:len(b)], b), nil
}

func (d *memoryDevice) Sync() error {
	err := d.before()
	if err == nil {
		copy(d.durable, d.cached)
	}
	return err
}

// torn returns the file after a power cut that keeps the unsynced sectors for which keep is true.
func (d *memoryDevice) torn(keep func(nth int) bool) []byte {
	content, nth := slices.Clone(d.durable), 0
	for at := 0; at < len(content); at += sectorBytes {
		if sector := d.cached[at:][:sectorBytes]; !bytes.Equal(sector, content[at:][:sectorBytes]) {
			if keep(nth) {
				copy(content[at:], sector)
			}
			nth++
		}
	}
	return content
}

// fixture is a store on a memoryBase and a memoryDevice.
type fixture struct {
	*Store
	base *memoryBase
	disk *memoryDevice
	path string
	// lazy skips background moves, as if they were very slow.
	lazy bool
}

func newFixture(t testing.TB) *fixture {
	f := &fixture{base: newBase(), path: filepath.Join(t.TempDir(), "journal")}
	f.open()
	t.Cleanup(f.abandon)
	return f
}

func (f *fixture) open() {
	f.disk = nil
	f.Store = must(Open(f.base, Options{Path: f.path, Bytes: testBytes, Log: hclog.NewNullLogger(), Guard: func(write func() error) error {
		if f.lazy {
			return nil
		}
		return write()
	}}))
	content := must(os.ReadFile(f.path))
	f.disk = &memoryDevice{cached: content, durable: slices.Clone(content), before: func() error { return nil }}
	f.file.device = f.disk
}

// abandon ends the store as the death of its process would.
func (f *fixture) abandon() {
	f.background.Wait()
	_ = f.file.handle.Close()
}

// view returns the log that the base and a journal with the given content hold.
func (f *fixture) view(content []byte) ([]*raft.Log, error) {
	// Truncating the file for each view would take most of the tests' time.
	file := must(os.OpenFile(f.path+".copy", os.O_WRONLY|os.O_CREATE, 0o600))
	must(file.Write(content))
	check(file.Truncate(int64(len(content))))
	check(file.Close())
	view, err := View(f.base, file.Name())
	if err != nil {
		return nil, err
	}
	return readAll(view), nil
}

// add stores one commit that has an entry of each size, and waits for a move that it starts.
func (f *fixture) add(sizes ...int) {
	check(f.StoreLogs(makeEntries(must(f.LastIndex())+1, 1, sizes...)))
	f.background.Wait()
}

func makeEntries(index, term uint64, sizes ...int) (entries []*raft.Log) {
	for _, size := range sizes {
		entries = append(entries, &raft.Log{
			Index: index, Term: term, Type: raft.LogType(index % 3), AppendedAt: time.Unix(int64(term), int64(index)),
			Data: bytes.Repeat([]byte{byte(index + term)}, size), Extensions: fmt.Append(nil, index),
		})
		index++
	}
	return entries
}

type readable interface {
	FirstIndex() (uint64, error)
	LastIndex() (uint64, error)
	GetLog(uint64, *raft.Log) error
}

func readAll(log readable) (entries []*raft.Log) {
	for index, last := must(log.FirstIndex()), must(log.LastIndex()); last > 0 && index <= last; index++ {
		entry := new(raft.Log)
		check(log.GetLog(index, entry))
		entries = append(entries, entry)
	}
	return entries
}

func equal(a, b []*raft.Log) bool {
	return slices.EqualFunc(a, b, func(a, b *raft.Log) bool {
		return a.Index == b.Index && a.Term == b.Term && a.Type == b.Type && a.AppendedAt.Equal(b.AppendedAt) &&
			bytes.Equal(a.Data, b.Data) && bytes.Equal(a.Extensions, b.Extensions)
	})
}

func describe(entries []*raft.Log) (text string) {
	for _, entry := range entries {
		text += fmt.Sprintf(" %d/%d", entry.Index, entry.Term)
	}
	return "[" + text + " ]"
}
