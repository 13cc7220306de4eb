package sim

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// entries holds the log entries that any node stored. Of two with the same index it keeps the one
// with the later term, because the other was never committed.
type entries struct {
	mu *sync.Mutex
	at map[uint64]*raft.Log
}

func newEntries() entries { return entries{new(sync.Mutex), map[uint64]*raft.Log{}} }

// seen is a log store that records its entries.
type seen struct {
	raft.LogStore
	entries entries
}

func (s seen) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

func (s seen) StoreLogs(logs []*raft.Log) error {
	s.entries.note(logs)
	return s.LogStore.StoreLogs(logs)
}

func (e entries) note(logs []*raft.Log) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, log := range logs {
		if old := e.at[log.Index]; old == nil || old.Term < log.Term {
			e.at[log.Index] = log
		}
	}
}

// moment is the state after one change.
type moment struct {
	tree *tree.Tree
	fsm.Change
}

// replay applies the entries one command at a time, and returns the state at every revision.
func (e entries) replay() (moments []moment, err error) {
	machine := fsm.New(nil)
	moments = []moment{{tree: machine.State().Tree}}
	for _, index := range slices.Sorted(maps.Keys(e.at)) {
		for _, log := range single(e.at[index]) {
			machine.Apply(log)
			state := machine.State()
			if state.Err != nil {
				return nil, state.Err
			}
			if state.Tree.Revision() == uint64(len(moments)) {
				moments = append(moments, moment{state.Tree, state.Changes[0]})
			}
			if state.Tree.Revision() != uint64(len(moments)-1) {
				return nil, fmt.Errorf("a command of entry %d makes more than one change", index)
			}
		}
	}
	return moments, nil
}

// An entry whose version byte is stampedEntry has its time at entryTimeOffset; see docs/formats.md.
const stampedEntry, entryTimeOffset = 2, 5

// authoredCommand is the version byte of a command whose author follows that byte.
const authoredCommand = 2

// stampOf returns the time of a valid stamped entry, and each command's author with its length in front.
func stampOf(entry []byte) (micros int64, authors [][]byte) {
	rest := entry[entryTimeOffset:]
	number := func() uint64 {
		n, size := binary.Uvarint(rest)
		rest = rest[size:]
		return n
	}
	micros = int64(number())
	for range number() {
		commands := number()
		author := rest[:1+int(rest[0])]
		authors, rest = append(authors, slices.Repeat([][]byte{author}, int(commands))...), rest[len(author):]
	}
	return micros, authors
}

// single splits an entry into entries of one command each. They keep its time, from which session IDs are
// derived, and their authors, which the audit trail stores.
func single(log *raft.Log) (logs []*raft.Log) {
	commands, err := fsm.DecodeEntry(log.Data)
	if log.Type != raft.LogCommand || err != nil {
		return []*raft.Log{log}
	}
	var micros int64
	var authors [][]byte
	if log.Data[0] == stampedEntry {
		micros, authors = stampOf(log.Data)
	}
	for i, command := range commands {
		one := *log
		if one.Data = fsm.EncodeEntry([][]byte{command}); authors != nil {
			one.Data = fsm.EncodeEntryAt(micros, [][]byte{slices.Concat([]byte{command[0], authoredCommand}, authors[i], command[2:])})
		}
		logs = append(logs, &one)
	}
	return logs
}
