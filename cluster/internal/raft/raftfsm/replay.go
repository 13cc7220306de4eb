package raftfsm

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
)

// Raft applies nothing after a restart until a leader sends a commit index. Replay applies the entries up to
// the commit mark without Raft's knowledge, so the mark has no influence on elections or replication.
// Raft later delivers the same entries, and ApplyBatch skips them.

// A batch of the replay ends when it has reached one of these limits.
const replayEntries, replayBytes = 64, 1 << 20

var errOverwritten = errors.New("the leader lacks committed entries that this member has applied, which can happen if disks " +
	"ignore flushes or were restored from copies; restart the member to follow the leader")

// Replay applies the log up to Options.ReplayTo. It must be called once, after Raft has loaded the snapshot.
// Raft's calls wait until it has returned. If the log is unreadable, Replay exits the calling goroutine.
func (f *FSM) Replay() error {
	f.turn <- struct{}{}
	defer func() { <-f.turn }()
	var batch []*raft.Log
	for index, bytes := f.applied+1, 0; index <= f.ReplayTo; index++ {
		entry := new(raft.Log)
		if err := f.stores.Logs().GetLog(index, entry); err != nil {
			return fmt.Errorf("reading entry %d: %w", index, err)
		}
		if entry.Type == raft.LogCommand || entry.Type == raft.LogConfiguration { // Raft delivers only these
			batch, bytes = append(batch, entry), bytes+len(entry.Data)
		}
		if len(batch) < replayEntries && bytes < replayBytes && index < f.ReplayTo {
			continue
		}
		f.stopIfOverwritten()
		f.apply(batch)
		if err := f.Machine.State().Err; err != nil {
			return err
		}
		batch, bytes = nil, 0
	}
	return nil
}

// AheadOfRaft reports whether Raft has yet to deliver entries that Replay applies. Raft would
// label a snapshot of that state with too low an index.
func (f *FSM) AheadOfRaft() bool { return f.delivered.Load() < f.ReplayTo }

// countReplayed returns how many of the entries that Raft delivers are already applied.
func (f *FSM) countReplayed(logs []*raft.Log) (n int) {
	if !f.AheadOfRaft() {
		return 0
	}
	f.stopIfOverwritten()
	for n < len(logs) && logs[n].Index <= f.applied && f.Machine.State().Err == nil {
		n++
	}
	return n
}

// stopIfOverwritten stops the machine if a leader has replaced the replayed entries. The next start ignores the mark.
func (f *FSM) stopIfOverwritten() {
	if !f.Mark.InLog() {
		f.stop(errOverwritten)
	}
}
