package watches

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm"
	"example.com/gstate/jepsen-like/internal/sim/world"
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
		for _, log := range world.SplitEntry(e.at[index]) {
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
