package storage

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"example.com/gstate/cluster/internal/storage/logfile"
)

// storedBytes returns the values of a closed bbolt file, by bucket and key.
func storedBytes(t *testing.T, path string) map[[2]string]string {
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true})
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

// readWholeLog returns what each reading method of store returns, with errors as text.
func readWholeLog(store logfile.Store, last uint64) (seen []any) {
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

// Earlier releases use raft-boltdb on the same file.
func TestDefaultLogHasTheFormatOfRaftBoltDB(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var backend *logfile.Backend
	dir, theirPath := t.TempDir(), filepath.Join(t.TempDir(), "log")
	own, err := backend.OpenVerified(dir, 0, false, func(write func() error) error { return write() }, hclog.NewNullLogger())
	mustSucceed(t, err)
	their, err := raftboltdb.New(raftboltdb.Options{Path: theirPath, NoSync: true})
	mustSucceed(t, err)
	both := func(change func(logfile.Store) error) { mustSucceed(t, change(own), change(their)) }
	if !reflect.DeepEqual(readWholeLog(own, 0), readWholeLog(their, 0)) {
		t.Error("the empty logs differ")
	}
	first, last := uint64(1), uint64(0)
	for step := range 8 {
		batch := make([]*raft.Log, 10+random.IntN(20))
		for i := range batch {
			last++
			entry := &raft.Log{Index: last, Term: random.Uint64() >> random.IntN(64), Type: raft.LogType(random.IntN(6))}
			if random.IntN(5) > 0 {
				entry.Data, entry.AppendedAt = bytes.Repeat([]byte{byte(last)}, random.IntN(1<<random.IntN(18))), time.Unix(0, random.Int64())
			}
			batch[i] = logfile.ChecksummedEntry(entry)
		}
		both(func(s logfile.Store) error { return s.StoreLogs(batch) })
		switch step % 4 {
		case 0:
			both(func(s logfile.Store) error { return s.DeleteRange(first, first+4) })
			first += 5
		case 1:
			both(func(s logfile.Store) error { return s.DeleteRange(last-1, last) })
			last -= 2
		case 2:
			both(func(s logfile.Store) error {
				return s.Set([]byte("vote"), logfile.ChecksummedValue([]byte("vote"), fmt.Append(nil, step)))
			})
		}
	}
	want := readWholeLog(their, last)
	both(logfile.Store.Close)
	if !maps.Equal(storedBytes(t, backend.Path(dir)), storedBytes(t, theirPath)) {
		t.Error("the files have different keys or values")
	}
	own, err = backend.OpenReadOnly(dir)
	mustSucceed(t, err)
	defer own.Close()
	if !reflect.DeepEqual(readWholeLog(own, last), want) {
		t.Error("the logs differ when they are read")
	}
}
