package cluster

import (
	"encoding/binary"
	"fmt"
	"runtime"

	"github.com/hashicorp/raft"
)

// stableStore guards the store of term and vote. The engine panics when it
// cannot store its term, which would end the process that we are embedded in.
// So a failure ends the goroutine instead: the engine stands still, as it must
// without a store, until the node, which has been told, shuts it down.
//
// Numbers are stored as values, so that both are sealed.
type stableStore struct {
	raft.StableStore
	// latch is closed also by a value that cannot be read. It is nil where nothing is written.
	latch *latch
}

// Set implements raft.StableStore.
func (s *stableStore) Set(key, value []byte) error {
	err := s.latch.guard(func() error { return s.StableStore.Set(key, sealedValue(key, value)) })
	if err != nil {
		runtime.Goexit()
	}
	return nil
}

// Get implements raft.StableStore. What was never set is nil, and no error.
func (s *stableStore) Get(key []byte) ([]byte, error) {
	value, err := s.StableStore.Get(key)
	if err != nil && err.Error() == "not found" { // by which the engine knows it, too
		return nil, nil
	}
	if err == nil && value != nil {
		value, err = unsealValue(key, value)
	}
	if err != nil && s.latch != nil {
		return nil, s.latch.close(err)
	}
	return value, err
}

// SetUint64 implements raft.StableStore.
func (s *stableStore) SetUint64(key []byte, value uint64) error {
	return s.Set(key, binary.BigEndian.AppendUint64(nil, value))
}

// GetUint64 implements raft.StableStore.
func (s *stableStore) GetUint64(key []byte) (uint64, error) {
	value, err := s.Get(key)
	if err != nil || value == nil {
		return 0, err
	}
	if len(value) != 8 {
		return 0, fmt.Errorf("%w: %s has %d bytes, expected an 8-byte number", ErrCorrupt, key, len(value))
	}
	return binary.BigEndian.Uint64(value), nil
}
