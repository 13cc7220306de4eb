package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/propose"
	"example.com/gstate/fsm"
)

const (
	// partBytes is the size of one part of a backup. With its framing, a part fills one log entry.
	partBytes = propose.EntryBytes - 1<<10
	// partsInFlight is how many parts are uploaded at once: enough to keep the log busy, and few
	// enough not to delay other writes, which queue behind them.
	partsInFlight = 4
)

// Restore replaces the cluster's state with a backup, if all conditions hold, and
// returns the new revision. The cluster may be new or in use, and the backup may
// come from another cluster. The restore is one atomic write, and a watch of the
// latest result sees it as one change.
//
// The new revision is higher than any that this cluster or the backup's cluster can
// have issued, even after the backup was taken: it is at least the current Unix time
// in microseconds. Fencing tokens therefore keep increasing, conditions based on
// earlier reads fail, and resumed watches get a reset. Items that are equal in both
// states are left untouched only if the backup is evidently this cluster's own: it
// has the cluster's name and was taken while this node was running. Pass
// Unmodified(nil, n) to restore only if nothing has changed since revision n, or
// Equals(nil, map[string]any{}) to restore only into an empty cluster.
//
// A restore does not revoke leases, so a lock keeps its holder and its waiters: items
// that currently have a lease or are [Ephemeral] stay, unless the backup has
// permanent data in their place. The backup's other leases resume with the TTL that
// remained when it was taken. Its other ephemeral items expire immediately, because
// their owners may no longer be running.
//
// The restore keeps the declarations of recipes, and does not lower an item of [ClassSequence]. A backup
// that has declarations needs feature level 5. A cluster that was never written to reaches that level
// with a quorum of its members, after a few seconds; any other cluster needs all of them.
//
// Below feature level 3, that is until every member is upgraded, the new revision is
// only higher than those of the cluster and the backup, and current leased and
// ephemeral items are replaced like all others.
//
// The backup is uploaded in parts, interleaved with other writes, and the nodes then
// build the new tree in the background. Other writes wait only while the nodes switch to
// that tree and recreate the backup's leases. Below feature level 4, they also wait while
// it is built, which takes seconds per million items. If progress is not nil, it is called
// with the bytes uploaded and the total: after each part, and repeatedly while the tree is
// built. It is never called concurrently and must not block.
//
// A backup that, together with the items that stay, exceeds the memory limit (see
// [Node.Memory]) is rejected with [ErrQuota] before it is uploaded. If the state has been above
// the limit since this node started, as after an upgrade, a backup of that size is accepted.
//
// Restore blocks until it finishes or ctx is done, and fails as [Node.Apply] does:
// unless the error matches [ErrOutcomeUnknown], nothing has changed. It also fails
// with [ErrConflict] if another restore supersedes it. The parts of an unfinished
// restore are discarded by the next restore, or after an hour or more.
func (n *Node) Restore(ctx context.Context, b Backup, progress func(arrived, total int64), conditions ...Condition) (uint64, error) {
	command, err := Transaction{If: conditions}.command()
	if err != nil {
		return 0, &Error{Operation: "restore", Err: err}
	}
	if err := n.levels.AwaitRestore(ctx, fsm.Backup{Lives: b.lifetimes}.Level()); err != nil {
		return 0, &Error{Operation: "restore", Err: err}
	}
	if err := n.checkFits(b); err != nil {
		return 0, &Error{Operation: "restore", Err: err}
	}
	total, err := b.WriteTo(io.Discard)
	if err != nil {
		return 0, &Error{Operation: "restore", Err: err}
	}
	ctx = withAction(ctx, ownAction, fsm.ActionRestore, b.auditArguments())
	// b must not be used after it is staged, so that its memory is free while the restore is applied.
	origin := backupOrigin{b.Cluster, b.Time, b.Tree.Revision()}
	report := func(arrived int64) {
		if progress != nil {
			progress(arrived, total)
		}
	}
	parts, err := n.stage(ctx, func(w io.Writer) error {
		_, err := b.WriteTo(w)
		return err
	}, report)
	if err != nil {
		return 0, &Error{Operation: "restore", Err: err}
	}
	kind, body, err := n.restoreCommand(origin, parts, command.Conditions)
	if err == nil && kind == fsm.KindRestoreAt {
		err = n.prepare(ctx, fsm.KindPrepareRestore, body, func() { report(total) })
	}
	if err != nil {
		return 0, &Error{Operation: "restore", Err: err}
	}
	answer, err := n.submit(ctx, kind, body)
	if err == nil {
		err = stagingError(answer)
	}
	if err != nil {
		return 0, &Error{Operation: "restore", Err: err}
	}
	result, err := resultOf(answer, command)
	return result.Revision, err
}

// checkFits returns an error if the state after restoring b would exceed the memory limit. The leased
// items that a restore keeps have a headroom of their own, so that locks do not prevent it.
func (n *Node) checkFits(b Backup) error {
	state, backup := n.applied.State(), fsm.Backup{Tree: b.Tree, Lives: b.lifetimes}
	for _, m := range n.memory.Bounds(state) {
		limit := n.memory.RestoreLimitOf(m)
		needs := m.Model.Restored(state, backup, limit+m.Headroom())
		if needs > limit && (needs > limit+m.Headroom() || m.Model.Backup(backup) > limit) {
			return fmt.Errorf("the backup and the leased items that a restore keeps need at least %d bytes of memory, too much for member %s: %w",
				needs, m.LimitedBy, m.Full(needs))
		}
	}
	return nil
}

// backupOrigin says where and when a backup was taken.
type backupOrigin struct {
	cluster  string
	time     time.Time
	revision uint64
}

// restoreCommand returns the command that applies the staged backup b. A new cluster
// goes from level 0 to the highest level in one step, so only a cluster with members
// of an earlier release gets KindRestore.
func (n *Node) restoreCommand(b backupOrigin, parts fsm.Parts, conditions []fsm.Condition) (fsm.Kind, []byte, error) {
	state := n.applied.State()
	if state.Level < fsm.KindRestoreAt.Level() {
		body, err := fsm.EncodeRestore(parts, conditions)
		return fsm.KindRestore, body, err
	}
	// A cluster that replaces a lost one usually has the same name and ID, but its nodes
	// were started after the backup was taken.
	own := b.cluster == n.cfg.Cluster && b.time.After(n.opened) && b.revision <= state.Tree.Revision()
	point := fsm.RestorePoint{Floor: revisionFloor(time.Now(), b.time, b.revision), Foreign: !own}
	body, err := fsm.EncodeRestoreAt(parts, point, conditions)
	return fsm.KindRestoreAt, body, err
}

// stagingError returns ErrConflict if the result shows that the staged parts were discarded.
func stagingError(answer fsm.Answer) error {
	if answer.Code == fsm.CodeNotFound && answer.At == 0 {
		return fmt.Errorf("%w: another restore or large revert has superseded this one", ErrConflict)
	}
	return nil
}

// stage uploads the output of write through the log to all members, and returns the reference to its parts.
func (n *Node) stage(ctx context.Context, write func(io.Writer) error, progress func(int64)) (fsm.Parts, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s := &stager{
		node: n, ctx: ctx, cancel: cancel, progress: progress,
		parts: fsm.Parts{Restore: rand.Uint64()},
		slots: make(chan struct{}, partsInFlight),
	}
	err := write(s)
	if err == nil && len(s.buffer) > 0 {
		err = s.flush()
	}
	s.wg.Wait()
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return s.parts, err
}

// stager is an io.Writer that uploads its input to the state machine in parts.
type stager struct {
	node     *Node
	ctx      context.Context
	cancel   context.CancelCauseFunc
	parts    fsm.Parts
	buffer   []byte
	progress func(int64)

	// slots is a semaphore with capacity partsInFlight. wg tracks the uploading goroutines.
	slots chan struct{}
	wg    sync.WaitGroup
	mu    sync.Mutex
	// arrived is guarded by mu.
	arrived int64
}

// Write implements io.Writer.
func (s *stager) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		n := min(partBytes-len(s.buffer), len(rest))
		s.buffer, rest = append(s.buffer, rest[:n]...), rest[n:]
		if len(s.buffer) < partBytes {
			break
		}
		if err := s.flush(); err != nil {
			return len(p) - len(rest), err
		}
	}
	return len(p), nil
}

// flush sends the buffer as the next part. The first part must be applied before any other is sent.
func (s *stager) flush() error {
	body, err := fsm.EncodePart(fsm.Part{Restore: s.parts.Restore, Number: s.parts.Count, Bytes: s.buffer})
	if err != nil {
		return err
	}
	size := int64(len(s.buffer))
	s.buffer = s.buffer[:0]
	if s.parts.Count++; s.parts.Count == 1 {
		s.send(body, size)
		return context.Cause(s.ctx)
	}
	select {
	case s.slots <- struct{}{}:
	case <-s.ctx.Done():
		return context.Cause(s.ctx)
	}
	s.wg.Go(func() {
		defer func() { <-s.slots }()
		s.send(body, size)
	})
	return nil
}

// send uploads one part, and cancels the whole upload if that fails. An unknown outcome is reported
// as a plain failure, because a staged part does not change the tree.
func (s *stager) send(body []byte, size int64) {
	answer, err := s.node.outbox.Submit(s.ctx, fsm.KindStage, body)
	if unknown, ok := errors.AsType[*UnknownOutcome](err); ok {
		err = unknown.Err
	}
	if err == nil {
		err = stagingError(answer)
	}
	if err == nil {
		err = errors.Unwrap(busyIfDiskFull(answer.Explain(fsm.Transaction{})))
	}
	if err != nil {
		s.cancel(err)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.arrived += size
	s.progress(s.arrived)
}
