package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/cluster/internal/storage/logfile"
	"example.com/gstate/cluster/wal"
	"example.com/gstate/internal/testkit/tier"
)

// forEachLogFile calls f with the backend of each log store that the platform supports.
func forEachLogFile(tb testing.TB, f func(name string, backend *logfile.Backend)) {
	f("bolt", nil)
	scenarios.SkipIfUnsupported(tb, wal.Storage)
	f("wal", &logfile.Backend{Name: wal.Storage.Name, Open: func(path string, log hclog.Logger) (logfile.Store, error) {
		return wal.Storage.Open(path, log)
	}})
}

func openLogFile(tb testing.TB, backend *logfile.Backend, dir string, snapshot uint64) logfile.Store {
	tb.Helper()
	store, err := backend.OpenVerified(dir, snapshot, true, func(write func() error) error { return write() }, hclog.NewNullLogger())
	if err != nil {
		tb.Fatal(err)
	}
	return store
}

// appendText appends count entries, each with text repeated to about the given size.
func appendText(store logfile.Store, text string, count, size int) error {
	last, err := store.LastIndex()
	var entries []*raft.Log
	for i := range uint64(count) {
		data := bytes.Repeat([]byte(text), 1+size/len(text))
		entries = append(entries, logfile.ChecksummedEntry(&raft.Log{Index: last + 1 + i, Term: 1, Type: raft.LogNoop, Data: data}))
	}
	return errors.Join(err, store.StoreLogs(entries))
}

// Opening a log verifies its structure and the checksum of every entry.
func TestErasureOfALogInUse(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	forEachLogFile(t, func(name string, backend *logfile.Backend) {
		for seed := range uint64(tier.Pick(3, 30)) {
			t.Run(fmt.Sprint(name, seed), func(t *testing.T) {
				dir, random := t.TempDir(), rand.New(rand.NewPCG(seed, 0))
				store := openLogFile(t, backend, dir, 0)
				write := func(text string, batches int) {
					for range batches {
						err := appendText(store, text, 1+random.IntN(5), 1<<random.IntN(19))
						if err != nil {
							t.Error(err)
						}
					}
				}
				write(address, []int{5, 40, 100}[seed%3])
				deleted := scenarios.Must(store.LastIndex())
				write("kept", []int{1, 100}[seed%2])
				err := store.DeleteRange(1, deleted)
				if err != nil {
					t.Fatal(err)
				}
				if seed%4 >= 2 {
					store.Close()
					store = openLogFile(t, backend, dir, deleted)
				}
				var users sync.WaitGroup
				users.Go(func() { write("kept", 20) })
				users.Go(func() {
					for range 200 {
						var entry raft.Log
						err := errors.Join(store.GetLog(deleted+1, &entry), logfile.VerifyEntry(deleted+1, &entry))
						gone := store.GetLog(deleted, new(raft.Log))
						if err != nil || !errors.Is(gone, raft.ErrLogNotFound) {
							t.Errorf("reading the first entry: %v, and the one before: %v", err, gone)
						}
					}
				})
				err = datadir.EraseDeleted(store, func(part func() error) error { return part() })
				users.Wait()
				write("kept", 1)
				last := scenarios.Must(store.LastIndex())
				err = errors.Join(err, datadir.CheckFiles(store))
				found := filesWithAddress(t, dir)
				err = errors.Join(err, store.Close())
				if err != nil || len(found) > 0 {
					t.Errorf("the address is still in %v; error %v", found, err)
				}
				store = openLogFile(t, backend, dir, deleted)
				defer store.Close()
				if first, end := scenarios.Must(store.FirstIndex()), scenarios.Must(store.LastIndex()); first != deleted+1 || end != last {
					t.Errorf("the log has the entries %d to %d, want %d to %d", first, end, deleted+1, last)
				}
			})
		}
	})
}

// BenchmarkAppendsDuringErasure reports the longest append while 64 MiB are erased beside 64 MiB of log.
func BenchmarkAppendsDuringErasure(b *testing.B) {
	forEachLogFile(b, func(name string, backend *logfile.Backend) {
		for _, erases := range []bool{false, true} {
			b.Run(fmt.Sprintf("%s/erases=%v", name, erases), func(b *testing.B) {
				var longest time.Duration
				var appends int
				for b.Loop() {
					b.StopTimer()
					store := openLogFile(b, backend, b.TempDir(), 0)
					for range 128 {
						scenarios.Must(0, appendText(store, strings.Repeat("x", 16), 512, 2000))
					}
					scenarios.Must(0, store.DeleteRange(1, 64*512+100))
					b.StartTimer()
					ctx, done := context.WithCancel(b.Context())
					go func() {
						defer done()
						if !erases {
							time.Sleep(3 * time.Second)
							return
						}
						scenarios.Must(0, datadir.EraseDeleted(store, func(part func() error) error {
							began := time.Now()
							defer func() { time.Sleep(4 * time.Since(began)) }()
							return part()
						}))
					}()
					for ; ctx.Err() == nil; appends++ {
						began := time.Now()
						scenarios.Must(0, appendText(store, "x", 1, 200))
						longest = max(longest, time.Since(began))
					}
					b.StopTimer()
					store.Close()
					b.StartTimer()
				}
				b.ReportMetric(longest.Seconds()*1000, "max-ms")
				b.ReportMetric(float64(appends)/b.Elapsed().Seconds(), "appends/s")
			})
		}
	})
}
