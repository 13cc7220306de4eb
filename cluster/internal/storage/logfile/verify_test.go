package logfile

import (
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm/protocol"
)

// readThrough is a store that decodes into the caller's buffer and then caches that buffer.
type readThrough struct {
	raft.LogStore
	kept map[uint64]raft.Log
}

func (s readThrough) GetLog(index uint64, entry *raft.Log) error {
	buf := entry.Data[:0]
	err := s.LogStore.GetLog(index, entry)
	entry.Data = append(buf, entry.Data...)
	s.kept[index] = *entry
	return err
}

func TestVerificationDoesNotOverwriteRetainedEntries(t *testing.T) {
	store := readThrough{raft.NewInmemStore(), map[uint64]raft.Log{}}
	for index := uint64(1); index <= 3; index++ {
		entry := &raft.Log{Index: index, Term: 1, Data: protocol.EncodeEntry([][]byte{protocol.EncodeTick(index)})}
		if err := store.StoreLog(ChecksummedEntry(entry)); err != nil {
			t.Fatal(err)
		}
	}
	if err := checkEntries(store, 0); err != nil || len(store.kept) != 3 {
		t.Fatalf("%d entries were read, error %v", len(store.kept), err)
	}
	for index, entry := range store.kept {
		if err := VerifyEntry(index, &entry); err != nil {
			t.Error(err)
		}
	}
}
