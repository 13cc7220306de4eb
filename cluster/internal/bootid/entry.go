package bootid

import (
	"bytes"
	"slices"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/fsm"
)

// entry is the content of an identity entry. Its only command is a raise to level 0 with trailing
// bytes, which the state machine of every release rejects without effect, and no node can forward.
type entry struct {
	// step is proposes or confirms.
	step     byte
	identity string
}

const (
	proposes, confirms = 'p', 'c'
	// maxEntryBytes exceeds the size of every identity entry.
	maxEntryBytes = 64
)

var commandPrefix = fsm.EncodeRaise(0)

func (e entry) encode() []byte {
	return fsm.EncodeEntry([][]byte{slices.Concat(commandPrefix, []byte{e.step}, []byte(e.identity))})
}

// decode returns the content of an identity entry, or zero for any other entry.
func decode(log *raft.Log) entry {
	if log.Type != raft.LogCommand || len(log.Data) > maxEntryBytes || !bytes.Contains(log.Data, commandPrefix) {
		return entry{}
	}
	if commands, _ := fsm.DecodeEntry(log.Data); len(commands) == 1 {
		if rest, ok := bytes.CutPrefix(commands[0], commandPrefix); ok && len(rest) > 1 {
			return entry{rest[0], string(rest[1:])}
		}
	}
	return entry{}
}

// In returns the identity that a log entry proposes or confirms, or "".
func In(log *raft.Log) string { return decode(log).identity }

// Received adopts the identity that one of the leader's entries confirms, before they are stored.
func (s *Store) Received(logs []*raft.Log) error {
	if s.Get() != "" {
		return nil
	}
	for _, log := range logs {
		if e := decode(log); e.step == confirms {
			return s.Adopt(e.identity)
		}
	}
	return nil
}

// Committed notes the identity entries among committed ones, before they are applied. It does not block.
func (s *Store) Committed(logs []*raft.Log) {
	for _, log := range logs {
		if e := decode(log); e.identity != "" && s != nil {
			s.applied.Store(&entry{e.step, e.identity})
		} else if log.Type == raft.LogCommand && s.Founders() != nil {
			s.TrustAll() // only an earlier release commits a command before the identity
		}
	}
}

// beginsWithoutIdentity reports whether the log still has the cluster's first command, and that is
// not an identity entry.
func beginsWithoutIdentity(logs raft.LogStore) bool {
	var log raft.Log
	for index := uint64(storage.BootstrapIndex + 1); logs.GetLog(index, &log) == nil; index++ {
		if log.Type == raft.LogCommand {
			return In(&log) == ""
		}
	}
	return false
}
