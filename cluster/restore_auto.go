package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/internal/account"
	"example.com/gstate/cluster/internal/lifecycle"
	"example.com/gstate/cluster/internal/propose"
	"example.com/gstate/fsm"
)

// firstRestore implements BackupConfig.RestoreFrom. The node's publisher withholds a state at
// revision 0, and every member tries to restore on condition that the revision is still 0. That needs
// no coordinator and no stored progress: a restore is atomic, so after any crash the cluster either has
// the data or is still new, and one member that can read the store is enough.
type firstRestore struct {
	node *Node
	// failure is the error of the last attempt.
	failure atomic.Pointer[error]
}

// stagingPause is how long another member's upload must be idle before this one supersedes it.
const stagingPause = 3 * time.Second

// run returns when the cluster has data, the store was found empty, or ctx is done.
func (r *firstRestore) run(ctx context.Context) {
	n := r.node
	for pause := time.Second; ; pause = min(2*pause, 30*time.Second) {
		err := r.attempt(ctx)
		if errors.Is(err, backup.ErrEmpty) {
			n.log.Info("starting without data, because the store holds no backups")
			n.applied.Release()
		}
		if ctx.Err() != nil || !n.applied.Withheld() {
			return
		}
		if err != nil {
			r.failure.Store(&err)
			n.log.Error("the new cluster cannot restore its backup, and stays unready", "error", err, "retry_in", pause)
		}
		lifecycle.Sleep(ctx, pause)
	}
}

// attempt returns nil without a restore if the cluster has data, or another member is restoring.
func (r *firstRestore) attempt(ctx context.Context) error {
	n := r.node
	if _, err := n.reads.Read(ctx); !n.applied.Withheld() {
		n.log.Info("ignoring the store to restore from, because the cluster has data")
		return nil
	} else if err != nil {
		return err
	}
	staged := uint64(0)
	for now := n.applied.State().Staged(); now != staged; now = n.applied.State().Staged() {
		staged = now
		lifecycle.Sleep(ctx, stagingPause)
	}
	if !n.applied.Withheld() {
		return nil
	}
	ctx, job, done := n.account.Join(ctx)
	defer done()
	var b Backup
	archive := *n.cfg.Backups.RestoreFrom
	archive.Prefer = hashOf(n.cfg.Cluster)
	name, skipped, err := archive.Load(ctx, func(content io.Reader, size int64) (err error) {
		needs := min(n.memory.ReadLimit(), size*account.RestoreGrowth)
		if err = job.Reserve(ctx, account.Snapshots, needs-job.Held(account.Snapshots)); err == nil {
			b, err = n.ReadBackup(content)
		}
		return err
	})
	if err != nil {
		return err
	}
	job.Record(account.Snapshots, b.Tree.Root().Memory())
	// Below this level, a restore would issue the lost cluster's revisions and tokens again.
	if err := n.levels.Await(ctx, fsm.KindRestoreAt.Level()); err != nil || !n.applied.Withheld() || n.applied.State().Staged() != staged {
		return err
	}
	for _, reason := range skipped {
		n.log.Warn("skipping a newer backup", "error", reason)
	}
	if b.Cluster != n.cfg.Cluster {
		n.log.Warn("restoring a backup with another cluster name", "name", name, "cluster", b.Cluster)
	}
	revision, err := n.Restore(ctx, b, nil, Unmodified(nil, 0))
	if err == nil {
		n.log.Info("backup restored", "name", name, "revision", revision)
	} else if !errors.Is(err, ErrConflict) {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// err returns why the node withholds its state.
func (r *firstRestore) err() error {
	const waiting = "the cluster is new, and has yet to restore its backup"
	if failure := r.failure.Load(); failure != nil {
		return fmt.Errorf("%w: %s: %v", ErrNotReady, waiting, *failure)
	}
	return fmt.Errorf("%w: %s", ErrNotReady, waiting)
}

// await blocks while the node withholds its state.
func (r *firstRestore) await(ctx context.Context) error {
	n := r.node
	if !n.applied.Withheld() {
		return nil
	}
	_, err := n.applied.Await(ctx, func(fsm.State) bool { return !n.applied.Withheld() })
	if err == nil || errors.Is(err, ErrClosed) {
		return err
	}
	return fmt.Errorf("%w: %w", r.err(), n.leaders.ExplainWait(err))
}

// admitWrite is like await, but waits no longer than a write waits for a leader.
func (r *firstRestore) admitWrite(ctx context.Context) error {
	if !r.node.applied.Withheld() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.node.cfg.LeaderWait)
	defer cancel()
	return r.await(ctx)
}

// checkProposal makes a leader reject the writes of nodes that have no RestoreFrom themselves.
func (r *firstRestore) checkProposal(commands [][]byte) error {
	for i := 0; r.node.applied.Withheld() && i < len(commands); i++ {
		if command, _ := fsm.DecodeCommand(commands[i]); command.Kind == fsm.KindApply {
			return propose.NotProposed(r.err())
		}
	}
	return nil
}
