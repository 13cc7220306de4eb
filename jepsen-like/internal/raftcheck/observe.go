package raftcheck

import (
	"fmt"
	"reflect"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Observe makes the checker observe the gstate node that is about to start Raft with cfg.
//
// The library has no test hooks, and its API cannot wrap the stores in a data directory. But Raft
// passes itself to its logger whenever it enters a role, on its main goroutine, and first does so
// before it handles any request. Observe therefore replaces the logger, which then reaches the
// stores through three unexported fields. It panics if one of them is missing.
func (c *Checker) Observe(node string, cfg *raft.Config) {
	cfg.Logger = &observer{Logger: cfg.Logger, checker: c, node: node}
}

// stores is the part of the library's storage.Stores that the checker reads.
type stores interface {
	Logs() raft.LogStore
	SnapshotIndex() uint64
	DurableCommitIndex(commit uint64) uint64
}

type observer struct {
	hclog.Logger
	checker *Checker
	node    string
	// process is nil until Raft has entered its first role.
	process atomic.Pointer[process]
}

// Info implements hclog.Logger.
func (o *observer) Info(message string, args ...any) {
	o.Logger.Info(message, args...)
	var r *raft.Raft
	if len(args) > 1 {
		r, _ = args[1].(*raft.Raft)
	}
	switch p := o.process.Load(); {
	case p == nil && r == nil:
	case p == nil:
		o.process.Store(o.attach(r))
	case r == nil:
		// Raft logs the start of a snapshot, which is the last chance to see its entries committed.
		p.update(func(*Checker) {})
	case r.State() == raft.Leader:
		p.elected()
	default:
		p.notLeading()
	}
}

// attach copies the log that r has started with, and intercepts r's writes to the log.
func (o *observer) attach(r *raft.Raft) *process {
	s := field(field(r, "fsm").Interface(), "stores").Interface().(stores)
	p := o.checker.start(o.node, func() progress {
		// A leader's Raft counts entries that are not on its own disk yet. The commit index is read
		// first, so that the term is not older than the commit.
		commit := s.DurableCommitIndex(r.CommitIndex())
		return progress{commit: commit, term: r.CurrentTerm(), snapshot: s.SnapshotIndex()}
	})
	// Raft has just read the same entries, so these reads meet no new storage error.
	for index := s.SnapshotIndex() + 1; index <= r.LastIndex(); index++ {
		if log := new(raft.Log); s.Logs().GetLog(index, log) == nil {
			p.stored([]*raft.Log{log})
		}
	}
	logs := field(r, "logs")
	logs.Set(reflect.ValueOf(observedLog{logs.Interface().(raft.LogStore), p}))
	return p
}

// field returns a settable field of the struct that pointer points to, even an unexported one.
func field(pointer any, name string) reflect.Value {
	f := reflect.ValueOf(pointer).Elem().FieldByName(name)
	if !f.IsValid() {
		panic(fmt.Sprintf("raftcheck: %T has no field %s; update observe.go", pointer, name))
	}
	return reflect.NewAt(f.Type(), f.Addr().UnsafePointer()).Elem()
}

// observedLog reports Raft's writes. Raft calls StoreLog only to bootstrap, which gstate does earlier.
type observedLog struct {
	raft.LogStore
	process *process
}

// StoreLogs implements raft.LogStore.
func (l observedLog) StoreLogs(logs []*raft.Log) error {
	err := l.LogStore.StoreLogs(logs)
	if err == nil {
		l.process.stored(logs)
	}
	return err
}

// DeleteRange implements raft.LogStore.
func (l observedLog) DeleteRange(first, last uint64) error {
	l.process.deleted(first, last)
	return l.LogStore.DeleteRange(first, last)
}
