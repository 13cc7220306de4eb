package raftfsm

import (
	"context"
	"encoding/json"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/fsm"
	"example.com/gstate/internal/logpace"
)

const (
	// maxErasureWait is how long an erasure leaves the log to lagging members. Staggering adds up to a third. A value
	// can have to wait for the erasure in progress and then for its own, and both must fit into two hours.
	maxErasureWait = 30 * time.Minute
	// erasureChecks is the number of checks during that wait.
	erasureChecks = 120
	// restartHurry divides the wait for what a member learns just after a restart, which may have been due for long.
	restartHurry = 6
)

// erasure is the stored record of the latest erasure, which covers the state at Index and Revision.
type erasure struct {
	Index    uint64    `json:"index"`
	Revision uint64    `json:"revision"`
	Began    time.Time `json:"began"`
	// Wait is the time from Began until the log is deleted. It is 0 once the erasure is complete.
	Wait time.Duration `json:"wait"`
}

// Eraser removes the values that have left the history from the member's snapshots and log; see DESIGN.md.
type Eraser struct {
	Snapshotter *Snapshotter
	Transport   raft.Transport
	// History is nil if the member stores none.
	History    *history.Store
	HistoryAge time.Duration

	latest erasure
	// caughtUp is when the member was first seen to have caught up. retryAt is when an erasure may continue.
	caughtUp, retryAt time.Time
	failures          logpace.Pacer
}

// Run begins and completes erasures until ctx is done. It blocks on the disk.
func (e *Eraser) Run(ctx context.Context) {
	s := e.Snapshotter
	record, err := s.Stores.ErasureRecord()
	if err != nil || json.Unmarshal(record, &e.latest) != nil {
		e.latest = erasure{} // which only causes an earlier erasure
	}
	for lifecycle.AwaitTick(ctx, e.interval()) {
		err = e.check(ctx)
		if err != nil && ctx.Err() == nil && e.failures.Due() {
			s.Log.Error("failed to erase removed values from the data directory; retrying", "error", err)
		}
	}
}

// wait returns the time that an erasure takes without staggering.
func (e *Eraser) wait() time.Duration { return min(e.Snapshotter.SnapshotAge/2, maxErasureWait) }

func (e *Eraser) interval() time.Duration {
	return max(e.wait()/erasureChecks, SnapshotCheck).Truncate(SnapshotCheck)
}

// check takes the next step that is due.
func (e *Eraser) check(ctx context.Context) error {
	s := e.Snapshotter
	state, behind := s.Applied.State(), s.Applied.IsBehind()
	if e.caughtUp.IsZero() && !behind {
		e.caughtUp = time.Now()
	}
	switch {
	case state.Err != nil || s.Applied.Unconfirmed():
		return nil
	case e.latest.Wait > 0:
		return e.advance(ctx, state)
	case !behind && e.needed(state) && s.CheckDisk() == nil:
		return e.begin(state)
	}
	return nil
}

// needed reports whether a change after the latest erasure has been compacted, or may have reached HistoryAge and left
// the history. The age keeps a busy member, whose history is limited by its size, from erasing all the time.
func (e *Eraser) needed(state fsm.State) bool {
	oldest := state.Tree.Revision()
	if e.History != nil {
		oldest = e.History.Stats().Oldest
	}
	return state.Compacted() > e.latest.Revision || oldest > e.latest.Revision && e.passed(e.HistoryAge)
}

// passed reports whether d has passed since the latest erasure began, or the clock has been set back to before then.
func (e *Eraser) passed(d time.Duration) bool {
	elapsed := time.Since(e.latest.Began)
	return elapsed >= d || elapsed < 0
}

func (e *Eraser) begin(state fsm.State) error {
	s, wait := e.Snapshotter, e.wait()
	if s.Place != nil {
		place := s.Place()
		wait += wait / 3 * time.Duration(place.Index) / time.Duration(place.Members)
	}
	if s.Stores.Restarted() && time.Since(e.caughtUp) < 2*e.interval() {
		wait /= restartHurry
	}
	return e.save(erasure{Index: state.Index, Revision: state.Tree.Revision(), Began: time.Now(), Wait: max(wait, 1)})
}

// advance continues the latest erasure. It asks for a snapshot halfway and for another at the end, unless
// the member has taken them anyway.
func (e *Eraser) advance(ctx context.Context, state fsm.State) error {
	s, index := e.Snapshotter, e.latest.Index
	newest := s.Stores.SnapshotIndex()
	switch {
	case state.Index < index || time.Now().Before(e.retryAt) || !e.passed(e.latest.Wait/2) || s.CheckDisk() != nil:
		return nil
	case !e.passed(e.latest.Wait):
		s.requested.Store(newest < index)
		return nil
	}
	// A step that does not have its effect, as when an old snapshot cannot be deleted, must not repeat at every check.
	e.retryAt = time.Now().Add(e.wait() / 30)
	older, err := s.Stores.OlderSnapshotIndex()
	if err != nil {
		return err
	}
	// The newest snapshot's last entry stays in the log, so that should be a later one.
	lacking := older < index || newest == index && state.Index > index
	idle := state.Index <= newest
	s.requested.Store(lacking && !idle)
	switch {
	case !lacking:
		return e.finish(ctx)
	case idle:
		return e.copySnapshot()
	}
	return nil
}

// copySnapshot replaces the older snapshot by a copy of the newest. Raft takes no snapshot until it has applied an entry
// since the start, which a follower in an idle cluster never does. Failures use at most a tenth of the time.
func (e *Eraser) copySnapshot() (err error) {
	stores, began := e.Snapshotter.Stores, time.Now()
	stores.WithSnapshotLock(func() { err = stores.CopyNewestSnapshot(e.Transport) })
	if err != nil {
		e.retryAt = e.retryAt.Add(10 * time.Since(began))
	}
	return err
}

// finish erases the log, once both snapshots are recent enough and no member or mirror is catching up from it.
func (e *Eraser) finish(ctx context.Context) error {
	s, done := e.Snapshotter, e.latest
	deleted, err := s.Stores.DeleteCovered(done.Index)
	if err != nil || !deleted {
		return err
	}
	err = s.Stores.EraseDeleted(ctx)
	if err != nil {
		return err
	}
	s.Log.Info("erased removed values from the log and the snapshots", "revision", done.Revision)
	done.Wait = 0
	return e.save(done)
}

func (e *Eraser) save(next erasure) error {
	record, err := json.Marshal(next)
	if err == nil {
		err = e.Snapshotter.Stores.SetErasureRecord(record)
	}
	if err == nil {
		e.latest = next
	}
	return err
}
