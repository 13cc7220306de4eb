package logfile

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"runtime"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
)

func unsyncedOptions() *bbolt.Options {
	options := boltOptions(false)
	options.NoSync, options.NoGrowSync = true, true
	return options
}

func mustSucceed(t *testing.T, errs ...error) {
	t.Helper()
	err := errors.Join(errs...)
	if err != nil {
		t.Fatal(err)
	}
}

// storedBytes returns the values of a closed bbolt file, by bucket and key.
func storedBytes(t *testing.T, path string) map[[2]string]string {
	db, err := bbolt.Open(path, 0, boltOptions(true))
	mustSucceed(t, err)
	all := map[[2]string]string{}
	mustSucceed(t, db.View(func(tx *bbolt.Tx) error {
		return tx.ForEach(func(name []byte, bucket *bbolt.Bucket) error {
			return bucket.ForEach(func(key, value []byte) error {
				all[[2]string{string(name), string(key)}] = string(value)
				return nil
			})
		})
	}), db.Close())
	return all
}

// observe returns what each reading method of store returns, with errors as text.
func observe(store Store, last uint64) (seen []any) {
	note := func(result any, err error) { seen = append(seen, result, fmt.Sprint(err)) }
	note(store.FirstIndex())
	note(store.LastIndex())
	note(store.GetUint64([]byte("term")))
	note(store.Get([]byte("vote")))
	for index := range last + 2 {
		entry := new(raft.Log)
		note(entry, store.GetLog(index, entry))
	}
	return seen
}

// Earlier releases use raft-boltdb on the same files.
func TestBoltStoreEqualsRaftBoltDB(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	ownPath, theirPath := filepath.Join(t.TempDir(), "own"), filepath.Join(t.TempDir(), "their")
	own, err := newBoltStore(ownPath, unsyncedOptions())
	mustSucceed(t, err)
	their, err := raftboltdb.New(raftboltdb.Options{Path: theirPath, BoltOptions: unsyncedOptions(), NoSync: true})
	mustSucceed(t, err)
	both := func(change func(Store) error) { mustSucceed(t, change(own), change(their)) }
	first, last := uint64(1), uint64(0)
	for step := range 40 {
		if !reflect.DeepEqual(observe(own, last), observe(their, last)) {
			t.Fatalf("the stores differ before step %d", step)
		}
		batch := make([]*raft.Log, 1+random.IntN(6))
		for i := range batch {
			last++
			batch[i] = &raft.Log{Index: last, Term: random.Uint64() >> random.IntN(64), Type: raft.LogType(random.IntN(6))}
			if random.IntN(5) > 0 {
				batch[i].Data, batch[i].AppendedAt = bytes.Repeat([]byte{byte(last)}, random.IntN(1<<random.IntN(18))), time.Unix(0, random.Int64())
				batch[i] = ChecksummedEntry(batch[i])
			}
		}
		both(func(s Store) error { return s.StoreLogs(batch) })
		switch step % 8 {
		case 2:
			both(func(s Store) error { return s.DeleteRange(first, first+4) })
			first += 5
		case 4:
			both(func(s Store) error { return s.DeleteRange(last-1, last) })
			last -= 2
		case 6:
			both(func(s Store) error {
				return errors.Join(s.SetUint64([]byte("term"), last), s.Set([]byte("vote"), fmt.Append(nil, step)))
			})
		}
	}
	both(Store.Close)
	if !maps.Equal(storedBytes(t, ownPath), storedBytes(t, theirPath)) {
		t.Error("the files have different keys or values")
	}
}

func TestBoltStoreReusesItsBufferDuringABurst(t *testing.T) {
	const entries, entryBytes = 32, 16 << 10
	options := unsyncedOptions()
	options.InitialMmapSize = 4 << 20 // a remapping copies the batch
	store, err := newBoltStore(filepath.Join(t.TempDir(), "log"), options)
	mustSucceed(t, err)
	defer store.Close()
	data, last := make([]byte, entryBytes), uint64(0)
	allocated := func(entries int) uint64 {
		batch := make([]*raft.Log, entries)
		for i := range batch {
			last++
			batch[i] = &raft.Log{Index: last, Data: data}
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		mustSucceed(t, store.StoreLogs(batch))
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	allocated(entries)
	// bbolt itself allocates each page that it writes, and rewrites the last one.
	got := allocated(entries + 1)
	if got > 7*entries*entryBytes/4 {
		t.Errorf("a batch of %d bytes allocated %d", entries*entryBytes, got)
	}
	allocated(1)
	kept := (<-store.spare).Cap()
	if kept > 2*entryBytes {
		t.Errorf("after a small batch, the store keeps %d bytes", kept)
	}
}
