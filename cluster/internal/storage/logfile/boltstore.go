package logfile

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"example.com/gstate/cluster/internal/storage/journal"
)

// The buckets of a log. The first maps big-endian indexes to entries in MessagePack, and the second has the stable values.
const entriesBucket, valuesBucket = "logs", "conf"

// errNoValue has the text by which Raft recognizes a missing stable value.
var errNoValue = errors.New("not found")

// entryOverheadBytes exceeds what the encoding of an entry adds to its data and extensions.
const entryOverheadBytes = 128

// boltStore is a Store in a bbolt file, in the format of hashicorp/raft-boltdb. That package allocates
// more than twice the size of each entry to encode it, and offers no way to reuse a buffer.
type boltStore struct {
	db *bbolt.DB
	// encoding writes times in the old form, as raft-boltdb does by default. decoding reads both forms.
	encoding, decoding codec.MsgpackHandle
	// spare passes the buffer of one StoreLogs to the next. Its capacity is 1.
	spare chan *bytes.Buffer
}

// newBoltStore opens the file at path. Unless options says ReadOnly, it creates the file and its buckets as needed.
func newBoltStore(path string, options *bbolt.Options) (*boltStore, error) {
	db, err := bbolt.Open(path, 0o600, options)
	if err != nil {
		return nil, err
	}
	s := &boltStore{db: db, spare: make(chan *bytes.Buffer, 1)}
	s.encoding.TimeNotBuiltin = true
	if options.ReadOnly {
		return s, nil
	}
	err = s.transact(true, func(tx *bbolt.Tx) error {
		_, entriesErr := tx.CreateBucketIfNotExists([]byte(entriesBucket))
		_, valuesErr := tx.CreateBucketIfNotExists([]byte(valuesBucket))
		return errors.Join(entriesErr, valuesErr)
	})
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return s, nil
}

// transact is like DB.Update or DB.View. After a panic, DB.Update would walk the damaged file to rebuild
// its freelist, partly on a goroutine whose faults CatchFaults cannot recover.
func (s *boltStore) transact(writable bool, f func(*bbolt.Tx) error) error {
	tx, err := s.db.Begin(writable)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // it fails only after Commit
	err = f(tx)
	if err != nil || !writable {
		return err
	}
	return tx.Commit()
}

// inBucket is like transact for one bucket.
func (s *boltStore) inBucket(name string, writable bool, f func(*bbolt.Bucket) error) error {
	return s.transact(writable, func(tx *bbolt.Tx) error { return f(tx.Bucket([]byte(name))) })
}

func bigEndian(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }

// indexAt returns the index of the entry to which seek moves, or 0 if the log is empty.
func (s *boltStore) indexAt(seek func(*bbolt.Cursor) (key, value []byte)) (index uint64, err error) {
	err = s.inBucket(entriesBucket, false, func(entries *bbolt.Bucket) error {
		key, _ := seek(entries.Cursor())
		if key != nil {
			index = binary.BigEndian.Uint64(key)
		}
		return nil
	})
	return index, err
}

// takeBuffer returns an empty buffer with room for size bytes, which only the caller has.
func (s *boltStore) takeBuffer(size int) *bytes.Buffer {
	select {
	case buf := <-s.spare:
		// A buffer that is far too large is dropped, so that a burst of writes holds no memory for good.
		if size <= buf.Cap() && buf.Cap() <= 4*size {
			buf.Reset()
			return buf
		}
	default:
	}
	return bytes.NewBuffer(make([]byte, 0, size+min(size/4, journal.DefaultBytes/8))) // the next batch may be a little larger
}

// returnBuffer keeps buf for takeBuffer, unless it is larger than the batches of a journal.
func (s *boltStore) returnBuffer(buf *bytes.Buffer) {
	if buf.Cap() > journal.DefaultBytes {
		return
	}
	select {
	case s.spare <- buf:
	default:
	}
}

// The methods below implement Store.

func (s *boltStore) FirstIndex() (uint64, error) { return s.indexAt((*bbolt.Cursor).First) }

func (s *boltStore) LastIndex() (uint64, error) { return s.indexAt((*bbolt.Cursor).Last) }

func (s *boltStore) GetLog(index uint64, entry *raft.Log) error {
	return s.inBucket(entriesBucket, false, func(entries *bbolt.Bucket) error {
		encoded := entries.Get(bigEndian(index))
		if encoded == nil {
			return raft.ErrLogNotFound
		}
		// The decoder of a stream copies all data, so entry does not refer to the mapped file.
		return codec.NewDecoder(bytes.NewBuffer(encoded), &s.decoding).Decode(entry)
	})
}

func (s *boltStore) StoreLog(entry *raft.Log) error { return s.StoreLogs([]*raft.Log{entry}) }

func (s *boltStore) StoreLogs(batch []*raft.Log) error {
	size := 0
	for _, entry := range batch {
		size += entryOverheadBytes + len(entry.Data) + len(entry.Extensions)
	}
	// bbolt refers to a value only until its transaction ends, and a commit copies it into pages of its own.
	// So nothing refers to buf once inBucket has returned.
	buf := s.takeBuffer(size)
	defer s.returnBuffer(buf)
	encoder := codec.NewEncoder(buf, &s.encoding)
	return s.inBucket(entriesBucket, true, func(entries *bbolt.Bucket) error {
		for _, entry := range batch {
			start := buf.Len()
			err := encoder.Encode(entry)
			if err == nil {
				err = entries.Put(bigEndian(entry.Index), buf.Bytes()[start:])
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *boltStore) DeleteRange(first, last uint64) error {
	return s.inBucket(entriesBucket, true, func(entries *bbolt.Bucket) (err error) {
		cursor := entries.Cursor()
		for key, _ := cursor.Seek(bigEndian(first)); err == nil && key != nil && binary.BigEndian.Uint64(key) <= last; key, _ = cursor.Next() {
			err = cursor.Delete()
		}
		return err
	})
}

func (s *boltStore) Set(key, value []byte) error {
	return s.inBucket(valuesBucket, true, func(values *bbolt.Bucket) error { return values.Put(key, value) })
}

func (s *boltStore) Get(key []byte) (value []byte, err error) {
	err = s.inBucket(valuesBucket, false, func(values *bbolt.Bucket) error {
		value = bytes.Clone(values.Get(key))
		if value == nil {
			return errNoValue
		}
		return nil
	})
	return value, err
}

func (s *boltStore) SetUint64(key []byte, value uint64) error { return s.Set(key, bigEndian(value)) }

func (s *boltStore) GetUint64(key []byte) (uint64, error) {
	value, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(value), nil
}

func (s *boltStore) Close() error { return s.db.Close() }
