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
// the data or is still new, and one member that can read the store is enough. Starting without data
// needs all members; see confirmEmpty.
type firstRestore struct {
	node *Node
	// failure is the error of the last attempt.
	failure atomic.Pointer[error]
	// retry ends the pause between attempts, and inspecting is a semaphore. Both have capacity 1.
	retry, inspecting chan struct{}
	// failed is done once an attempt has failed.
	failed     context.Context
	markFailed context.CancelFunc
}

func newFirstRestore(n *Node) *firstRestore {
	r := &firstRestore{node: n, retry: make(chan struct{}, 1), inspecting: make(chan struct{}, 1)}
	r.failed, r.markFailed = context.WithCancel(context.Background())
	return r
}

// firstStartHelp follows the reason that a new cluster is not ready.
const firstStartHelp = "to start without the store, restore a backup by hand, or restart all members without --restore-from (Backups.RestoreFrom)"

// archive returns the backups to restore from.
func (r *firstRestore) archive() *backup.Archive {
	archive := *r.node.cfg.Backups.RestoreFrom
	archive.Prefer = hashOf(r.node.cfg.Cluster)
	return &archive
}

// stagingPause is how long another member's upload must be idle before this one supersedes it.
const stagingPause = 3 * time.Second

// run returns when the cluster has data, all members have found the store empty, or ctx is done.
func (r *firstRestore) run(ctx context.Context) {
	n := r.node
	for pause := time.Second; ; pause = min(2*pause, 30*time.Second) {
		err := r.attempt(ctx)
		if errors.Is(err, backup.ErrEmpty) {
			if err = r.confirmEmpty(ctx); err == nil && n.applied.Withheld() {
				n.log.Info("starting without data, because the store holds no backups")
				n.applied.Release()
				r.announceStart(ctx)
			}
		}
		if ctx.Err() != nil || !n.applied.Withheld() {
			return
		}
		if err != nil {
			if !errors.Is(err, ErrNoLeader) && !errors.Is(err, ErrLevel) { // these would fail a manual restore too
				err = fmt.Errorf("%w; %s", err, firstStartHelp)
			}
			r.failure.Store(&err)
			r.markFailed()
			n.log.Error("the new cluster cannot restore its backup, and stays unready", "error", err, "retry_in", pause)
		}
		select {
		case <-time.After(pause):
		case <-r.retry:
		case <-ctx.Done():
		}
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
	archive := r.archive()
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
	b, name, skipped, err := n.loadBackup(ctx, job, archive)
	if err != nil {
		return err
	}
	job.Record(account.Snapshots, b.Tree.Root().Memory())
	// Below this level, a restore would issue the lost cluster's revisions and tokens again.
	level := max(fsm.KindRestoreAt.Level(), fsm.Backup{Lives: b.lifetimes}.Level())
	if err := n.levels.AwaitRestore(ctx, level); err != nil || !n.applied.Withheld() || n.applied.State().Staged() != staged {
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

// loadBackup is like archive.Load, and reserves the memory for the backup in job.
func (n *Node) loadBackup(ctx context.Context, job *account.Job, archive *backup.Archive) (b Backup, name string, skipped []error, err error) {
	name, skipped, err = archive.Load(ctx, func(content io.Reader, size int64) (err error) {
		needs := min(n.memory.ReadLimit(), size*account.RestoreGrowth)
		if err = job.Reserve(ctx, account.Snapshots, needs-job.Held(account.Snapshots)); err == nil {
			b, err = n.ReadBackup(content)
		}
		return err
	})
	return b, name, skipped, err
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
		if command, _ := fsm.DecodeCommand(commands[i]); command.Kind == fsm.KindApply || command.Kind == fsm.KindApplyStaged || command.Kind == fsm.KindRevert {
			return propose.NotProposed(r.err())
		}
	}
	return nil
}
