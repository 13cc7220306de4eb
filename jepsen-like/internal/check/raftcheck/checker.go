// Package raftcheck checks the safety properties of Raft (figure 3 of the Raft paper) while a
// simulated cluster runs. The other checkers see only what clients see, and so miss a violation
// whose effect no client happens to read. It also reports a commit that a power cut or an election
// could undo, whether or not one follows.
//
// A Checker keeps a copy of each node's log, with checksums in place of the data. It ignores the
// entries that a node's snapshot covers, because the log may legitimately hold stale ones there.
// The comparison of the nodes' digests checks the snapshots.
package raftcheck

import (
	"fmt"
	"hash/crc32"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Rule names a safety property. A mutant's Checker field uses these names.
type Rule string

// The rules that a Checker checks.
const (
	ElectionSafety     Rule = "election-safety"
	LogMatching        Rule = "log-matching"
	CommittedEntries   Rule = "committed-entries"
	LeaderCompleteness Rule = "leader-completeness"
	DurableCommits     Rule = "durable-commits"
)

var guarantees = map[Rule]string{
	ElectionSafety:     "a term has at most one leader",
	LogMatching:        "logs that share an entry's index and term are identical up to that entry",
	CommittedEntries:   "a committed entry never changes",
	LeaderCompleteness: "a leader has every committed entry",
	DurableCommits:     "a node commits only entries that are on the disks of a quorum",
}

// Violation is a broken rule. Detail says what was seen and what was expected.
type Violation struct {
	Rule   Rule
	Detail string
}

// String returns the rule, its guarantee and the detail.
func (v Violation) String() string {
	return fmt.Sprintf("%s: violated the guarantee that %s: %s", v.Rule, guarantees[v.Rule], v.Detail)
}

// Checker checks the nodes of one cluster. The zero value is ready to use, and is safe for
// concurrent use. Its memory grows with the number of entries.
type Checker struct {
	// KeepData makes the checker keep the entries themselves, for Log. Set it before the first Observe.
	KeepData bool

	// mu guards the fields below, and those of each process.
	mu sync.Mutex
	// processes holds the newest process of each node.
	processes []*process
	leaders   map[uint64]string
	// stored holds the first copy of each entry that any node has stored.
	stored map[position]storedEntry
	// committed is keyed by index, and lastCommitted is its highest key.
	committed     map[uint64]committedEntry
	lastCommitted uint64
	quorums       quorums
	violations    []Violation
	// data holds the stored entries if KeepData is set.
	data map[position]*raft.Log
}

type position struct{ index, term uint64 }

// entry identifies the log entry at a known index.
type entry struct {
	term     uint64
	kind     raft.LogType
	checksum uint32
}

func (e entry) String() string {
	if e.term == 0 {
		return "no entry"
	}
	return fmt.Sprintf("a %v of term %d with checksum %08x", e.kind, e.term, e.checksum)
}

type storedEntry struct {
	entry
	node string
	// previousTerm is the term of the preceding entry, or 0 if a snapshot covered that entry.
	previousTerm uint64
}

type committedEntry struct {
	entry
	node string
	// byTerm is the lowest term in which a node knew of the commit. A delayed leader of an earlier
	// term may lack the entry, and may overwrite it on a minority (figure 8 of the Raft paper).
	byTerm uint64
}

// progress is a node's current term, commit index and snapshot index, and the last index on its disk.
type progress struct{ term, commit, snapshot, flushed uint64 }

// process is one node from its start to its exit.
type process struct {
	checker *Checker
	node    string
	// poll returns the node's progress. It must not block.
	poll func() progress
	seen progress
	// log holds the entries after seen.snapshot.
	log map[uint64]entry
	// appended is the last entry that the process has stored in that entry's own term. On a leader, it may not be on disk yet.
	appended position
	// leaderTerm is the term in which the process leads, or 0.
	leaderTerm uint64
}

// start registers a node's new process, which has an empty log until stored is called.
func (c *Checker) start(node string, poll func() progress) *process {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leaders == nil {
		c.leaders, c.stored, c.committed = map[uint64]string{}, map[position]storedEntry{}, map[uint64]committedEntry{}
		c.data = map[position]*raft.Log{}
	}
	c.refreshAll()
	p := &process{checker: c, node: node, poll: poll, seen: progress{snapshot: poll().snapshot}, log: map[uint64]entry{}}
	c.processes = append(slices.DeleteFunc(c.processes, func(old *process) bool { return old.node == node }), p)
	return p
}

// TakeViolations returns the first violation of each rule since the previous call, oldest first.
// Later violations are usually consequences of the first.
func (c *Checker) TakeViolations() []Violation {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refreshAll()
	violations := c.violations
	c.violations = nil
	return violations
}

// Observed returns how many elections and committed entries the checker has seen.
func (c *Checker) Observed() (elections, commits int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.leaders), len(c.committed)
}

// Log returns a node's log from index 1, including the entries that its snapshot covers and those
// that are not committed. For a name that is no node's, it returns the committed entries. It needs
// KeepData, and ends before the first entry that the checker has not seen.
func (c *Checker) Log(node string) (logs []*raft.Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refreshAll()
	at := slices.IndexFunc(c.processes, func(p *process) bool { return p.node == node })
	for index := uint64(1); ; index++ {
		term := c.committed[index].term
		if at >= 0 && index > c.processes[at].seen.snapshot {
			term = c.processes[at].log[index].term
		}
		log := c.data[position{index, term}]
		if log == nil {
			return logs
		}
		logs = append(logs, log)
	}
}

func (c *Checker) report(rule Rule, format string, args ...any) {
	if !slices.ContainsFunc(c.violations, func(v Violation) bool { return v.Rule == rule }) {
		c.violations = append(c.violations, Violation{rule, fmt.Sprintf(format, args...)})
	}
}

func (c *Checker) refreshAll() {
	for _, p := range c.processes {
		p.refresh()
	}
}

// update calls change under the checker's lock, after it has recorded the node's progress.
func (p *process) update(change func(*Checker)) {
	p.checker.mu.Lock()
	defer p.checker.mu.Unlock()
	p.refresh()
	change(p.checker)
}

// refresh forgets the entries that a new snapshot covers, and records newly committed entries.
func (p *process) refresh() {
	now := p.poll()
	p.seen.term = now.term
	p.countFlushed(now.flushed)
	for p.seen.snapshot < now.snapshot {
		p.seen.snapshot++
		delete(p.log, p.seen.snapshot)
	}
	for p.seen.commit = max(p.seen.commit, p.seen.snapshot); p.seen.commit < now.commit; {
		p.seen.commit++
		if e, ok := p.log[p.seen.commit]; ok {
			p.checkDurable(position{p.seen.commit, e.term})
			p.checker.commit(p.seen.commit, committedEntry{e, p.node, now.term})
		}
	}
}

func (c *Checker) commit(index uint64, e committedEntry) {
	switch first, known := c.committed[index]; {
	case known && first.entry != e.entry:
		c.report(CommittedEntries, "node %s committed %v at index %d; expected %v, which node %s committed",
			e.node, e.entry, index, first.entry, first.node)
	case !known || e.byTerm < first.byTerm:
		c.committed[index], c.lastCommitted = e, max(c.lastCommitted, index)
		for _, p := range c.processes {
			p.checkLeaderHas(index)
		}
	}
}

func (p *process) checkLeaderHas(index uint64) {
	want, known := p.checker.committed[index]
	if known && p.leaderTerm >= want.byTerm && index > p.seen.snapshot && p.log[index] != want.entry {
		p.checker.report(LeaderCompleteness, "node %s, the leader of term %d, has %v at index %d; expected %v, which node %s had committed by term %d",
			p.node, p.leaderTerm, p.log[index], index, want.entry, want.node, want.byTerm)
	}
}

// elected records that the process has become the leader of its current term, with the given latest configuration.
func (p *process) elected(latest raft.Configuration) {
	p.update(func(c *Checker) {
		c.refreshAll()
		p.leaderTerm = p.seen.term
		if first, known := c.leaders[p.leaderTerm]; known {
			c.report(ElectionSafety, "node %s was elected in term %d; expected no election after that of node %s", p.node, p.leaderTerm, first)
		}
		c.leaders[p.leaderTerm] = p.node
		c.quorums.elected(p.leaderTerm, latest)
		for index := p.seen.snapshot + 1; index <= c.lastCommitted; index++ {
			p.checkLeaderHas(index)
		}
	})
}

// notLeading records that the process has become a follower or a candidate.
func (p *process) notLeading() { p.update(func(*Checker) { p.leaderTerm = 0 }) }

// stored records entries that the node has written to its log, or has found there at its start.
// If all copies of each entry have the same content and the same previous term, then the logs
// match by induction. term is the node's term before the write.
func (p *process) stored(logs []*raft.Log, term uint64) {
	p.update(func(c *Checker) {
		for _, log := range logs {
			if log.Index <= p.seen.snapshot {
				continue
			}
			e := storedEntry{entry{log.Term, log.Type, crc32.ChecksumIEEE(log.Data)}, p.node, p.log[log.Index-1].term}
			if p.log[log.Index] != e.entry {
				p.remove(log.Index)
			}
			p.log[log.Index] = e.entry
			at := position{log.Index, log.Term}
			if log.Term == term {
				p.appended = at
			}
			if log.Type == raft.LogConfiguration && log.Term == p.leaderTerm {
				c.quorums.reconfigured(at, raft.DecodeConfiguration(log.Data))
			}
			if c.KeepData && c.data[at] == nil {
				kept := *log
				kept.Data = slices.Clone(log.Data)
				c.data[at] = &kept
			}
			switch first, known := c.stored[at]; {
			case known && first.entry != e.entry:
				c.report(LogMatching, "node %s stored %v at index %d; expected %v, which node %s stored",
					p.node, e.entry, log.Index, first.entry, first.node)
			case first.previousTerm == 0:
				c.stored[at] = e
			case e.previousTerm != 0 && e.previousTerm != first.previousTerm:
				c.report(LogMatching, "node %s stored entry %d of term %d after an entry of term %d; expected one of term %d, as on node %s",
					p.node, log.Index, log.Term, e.previousTerm, first.previousTerm, first.node)
			}
		}
	})
}

// deleted records that the node deletes the entries from first to last.
func (p *process) deleted(first, last uint64) {
	p.update(func(*Checker) {
		for index := max(first, p.seen.snapshot+1); index <= last; index++ {
			p.remove(index)
		}
	})
}

func (p *process) remove(index uint64) {
	if want, known := p.checker.committed[index]; known && p.log[index] == want.entry && p.seen.term >= want.byTerm {
		p.checker.report(CommittedEntries, "node %s removed %v from index %d in term %d; expected it to stay, because node %s had committed it by term %d",
			p.node, want.entry, index, p.seen.term, want.node, want.byTerm)
	}
	delete(p.log, index)
}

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
	LastStored() (uint64, <-chan struct{})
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
		p.elected(r.GetConfiguration().Configuration())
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
		flushed, _ := s.LastStored()
		return progress{commit: commit, term: r.CurrentTerm(), snapshot: s.SnapshotIndex(), flushed: flushed}
	})
	// Raft has just read the same entries, so these reads meet no new storage error.
	for index := s.SnapshotIndex() + 1; index <= r.LastIndex(); index++ {
		if log := new(raft.Log); s.Logs().GetLog(index, log) == nil {
			p.stored([]*raft.Log{log}, r.CurrentTerm())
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
		panic(fmt.Sprintf("raftcheck: %T has no field %s; update observer.attach", pointer, name))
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
	term := l.process.poll().term
	err := l.LogStore.StoreLogs(logs)
	if err == nil {
		l.process.stored(logs, term)
	}
	return err
}

// GetLog implements raft.LogStore. A follower reads each committed entry before it applies it, so the
// checker sees the commit while the other disks are still as they were.
func (l observedLog) GetLog(index uint64, log *raft.Log) error {
	l.process.update(func(*Checker) {})
	return l.LogStore.GetLog(index, log)
}

// DeleteRange implements raft.LogStore.
func (l observedLog) DeleteRange(first, last uint64) error {
	l.process.deleted(first, last)
	return l.LogStore.DeleteRange(first, last)
}
