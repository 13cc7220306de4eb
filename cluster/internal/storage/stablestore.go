package storage

import (
	"encoding/binary"
	"fmt"
	"runtime"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage/logfile"
	"example.com/gstate/tree"
)

// stableStore wraps the store for the term and vote. Raft panics if it cannot store its term, which
// would crash the host process. So a failed write reports the error to the node and exits the
// calling goroutine instead. Raft then makes no progress, as safety requires, until the node shuts
// it down.
//
// Numbers are stored as byte values, so that they get a checksum too.
type stableStore struct {
	raft.StableStore
	// sticky is set by a failed read as well as a failed write. It is nil for a read-only store.
	sticky *stickyError
}

func (s *stableStore) Set(key, value []byte) error {
	err := s.set(key, value)
	if err != nil {
		runtime.Goexit()
	}
	return nil
}

// set is like Set, but returns the error.
func (s *stableStore) set(key, value []byte) error {
	return s.sticky.guard(func() error { return s.StableStore.Set(key, logfile.ChecksummedValue(key, value)) })
}

// Get implements raft.StableStore. It returns nil and no error for a missing key.
func (s *stableStore) Get(key []byte) ([]byte, error) {
	value, err := s.StableStore.Get(key)
	if err != nil && err.Error() == "not found" { // Raft also matches on this text
		return nil, nil
	}
	if err == nil && value != nil {
		value, err = logfile.VerifyValue(key, value)
	}
	if err != nil && s.sticky != nil {
		return nil, s.sticky.fail(err)
	}
	return value, err
}

func (s *stableStore) SetUint64(key []byte, value uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

func (s *stableStore) GetUint64(key []byte) (uint64, error) {
	value, err := s.Get(key)
	if err != nil || value == nil {
		return 0, err
	}
	if len(value) != 8 {
		return 0, fmt.Errorf("%w: %s has %d bytes, expected an 8-byte number", tree.ErrCorrupt, key, len(value))
	}
	return binary.BigEndian.Uint64(value), nil
}

// KeyTerm, KeyVoteTerm and KeyVotedFor are the keys that hashicorp/raft uses in the stable store.
var KeyTerm, KeyVoteTerm, KeyVotedFor = []byte("CurrentTerm"), []byte("LastVoteTerm"), []byte("LastVoteCand")

// KeyIdentity is the key of the cluster's identity (package bootid). Earlier releases ignore it,
// whereas they would reject another field in the identity file.
var KeyIdentity = []byte("BootstrapIdentity")
