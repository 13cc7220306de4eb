package autobackup

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/backup"
	"example.com/gstate/cluster/internal/leader/leadertask"
	"example.com/gstate/cluster/internal/recovery/restore"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/progress"
	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/internal/errtext"
)

// FirstRestoreOptions are the dependencies of a [FirstRestore].
type FirstRestoreOptions struct {
	Env
	// RestoreFrom holds the backups. It may be nil if Applied does not withhold its state.
	RestoreFrom *backup.Archive
	// To receives the cluster's own backups. It may be nil.
	To     *backup.Archive
	Levels *leadertask.Raiser
	// RestoreIfNew restores b and returns the new revision. It fails with protocol.ErrConflict unless the cluster is at revision 0.
	RestoreIfNew func(ctx context.Context, b restore.Backup) (uint64, error)
}

// FirstRestore implements cluster.BackupConfig.RestoreFrom. The node's publisher withholds a state at
// revision 0, and every member tries to restore on condition that the revision is still 0. That needs
// no coordinator and no stored progress: a restore is atomic, so after any crash the cluster either has
// the data or is still new, and one member that can read the store is enough. Starting without data
// needs all members; see confirmEmpty.
type FirstRestore struct {
	FirstRestoreOptions
	// failure is the error of the last attempt.
	failure atomic.Pointer[error]
	// retry ends the pause between attempts, and inspecting is a semaphore. Both have capacity 1.
	retry, inspecting chan struct{}
	// failed is done once an attempt has failed.
	failed     context.Context
	markFailed context.CancelFunc
}

// NewFirstRestore returns a FirstRestore. The caller must run it if the state is withheld.
func NewFirstRestore(opt FirstRestoreOptions) *FirstRestore {
	r := &FirstRestore{FirstRestoreOptions: opt, retry: make(chan struct{}, 1), inspecting: make(chan struct{}, 1)}
	r.failed, r.markFailed = context.WithCancel(context.Background())
	return r
}

// Failed returns a context that is done once an attempt has failed.
func (r *FirstRestore) Failed() context.Context { return r.failed }

// firstStartHelp follows the reason that a new cluster is not ready.
const firstStartHelp = "to start without the store, restore a backup by hand, or restart all members without --restore-from (Backups.RestoreFrom)"

// archive returns the backups to restore from.
func (r *FirstRestore) archive() *backup.Archive {
	archive := *r.RestoreFrom
	archive.Prefer = hashOf(r.Cluster)
	return &archive
}

// stagingPause is how long another member's upload must be idle before this one supersedes it.
const stagingPause = 3 * time.Second

// Run returns when the cluster has data, all members have found the store empty, or ctx is done.
func (r *FirstRestore) Run(ctx context.Context) {
	for pause := time.Second; ; pause = min(2*pause, 30*time.Second) {
		err := r.attempt(ctx)
		if errors.Is(err, backup.ErrEmpty) {
			if err = r.confirmEmpty(ctx); err == nil && r.Applied.Withheld() {
				r.Log.Info("starting without data, because the store holds no backups")
				r.Applied.Release()
				r.announceStart(ctx)
			}
		}
		if ctx.Err() != nil || !r.Applied.Withheld() {
			return
		}
		if err != nil {
			if !errors.Is(err, errs.ErrNoLeader) && !errors.Is(err, errs.ErrLevel) { // these would fail a manual restore too
				err = fmt.Errorf("%w; %s", err, firstStartHelp)
			}
			r.failure.Store(&err)
			r.markFailed()
			r.Log.Error("the new cluster cannot restore its backup, and stays unready", "error", err, "retry_in", pause)
		}
		select {
		case <-time.After(pause):
		case <-r.retry:
		case <-ctx.Done():
		}
	}
}

// LogIgnored tells the operator that RestoreFrom has no effect on this start.
func (r *FirstRestore) LogIgnored() {
	r.Log.Info("ignoring the store to restore from, because the cluster has data")
}

// attempt returns nil without a restore if the cluster has data, or another member is restoring.
func (r *FirstRestore) attempt(ctx context.Context) error {
	if _, err := r.Reads.Read(ctx); !r.Applied.Withheld() {
		r.LogIgnored()
		return nil
	} else if err != nil {
		return err
	}
	archive := r.archive()
	staged := r.awaitIdleUpload(ctx)
	if !r.Applied.Withheld() {
		return nil
	}
	ctx, job, done := r.Account.Join(ctx)
	defer done()
	b, name, skipped, err := r.loadBackup(ctx, job, archive)
	if err != nil {
		return err
	}
	job.Record(account.Snapshots, b.Tree.Root().Memory())
	if err := r.Levels.Await(ctx, fsm.Backup{Lives: b.Lifetimes}.Level()); err != nil || !r.Applied.Withheld() || r.Applied.State().Staged() != staged {
		return err
	}
	for _, reason := range skipped {
		r.Log.Warn("skipping a newer backup", "error", reason)
	}
	if b.Cluster != r.Cluster {
		r.Log.Warn("restoring a backup with another cluster name", "name", name, "cluster", b.Cluster)
	}
	revision, err := r.RestoreIfNew(ctx, b)
	if err == nil {
		r.Log.Info("backup restored", "name", name, "revision", revision)
	} else if !errors.Is(err, protocol.ErrConflict) {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// awaitIdleUpload waits while another member uploads a backup, and returns the bytes that are staged.
func (r *FirstRestore) awaitIdleUpload(ctx context.Context) (staged uint64) {
	step := r.Steps.Begin("receiving the backup that another node uploads", progress.Bytes, 0)
	defer step.End()
	step.Poll(func() int64 { return int64(r.Applied.State().Staged()) })
	for now := r.Applied.State().Staged(); now != staged; now = r.Applied.State().Staged() {
		if staged = now; !r.Applied.Withheld() {
			step.End() // the restore has succeeded
		}
		ctxutil.Sleep(ctx, stagingPause)
	}
	return staged
}

// Err returns why the node withholds its state.
func (r *FirstRestore) Err() error {
	if failure := r.failure.Load(); failure != nil {
		return fmt.Errorf("%w: %s: %v", errs.ErrNotReady, errtext.RestorePending, *failure)
	}
	return fmt.Errorf("%w: %s", errs.ErrNotReady, errtext.RestorePending)
}

// Await blocks while the node withholds its state.
func (r *FirstRestore) Await(ctx context.Context) error {
	if !r.Applied.Withheld() {
		return nil
	}
	_, err := r.Applied.Await(ctx, func(fsm.State) bool { return !r.Applied.Withheld() })
	if err == nil || errors.Is(err, errs.ErrClosed) {
		return err
	}
	return fmt.Errorf("%w: %w", r.Err(), r.Leaders.ExplainWait(err))
}

// AdmitWrite is like Await, but waits no longer than a write waits for a leader.
func (r *FirstRestore) AdmitWrite(ctx context.Context) error {
	if !r.Applied.Withheld() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.LeaderWait)
	defer cancel()
	return r.Await(ctx)
}

// CheckProposal makes a leader reject the writes of nodes that have no RestoreFrom themselves.
func (r *FirstRestore) CheckProposal(commands [][]byte) error {
	for i := 0; r.Applied.Withheld() && i < len(commands); i++ {
		if command, _ := protocol.DecodeCommand(commands[i]); command.Kind == protocol.KindApply || command.Kind == protocol.KindApplyStaged || command.Kind == protocol.KindRevert {
			return propose.NotProposed(r.Err())
		}
	}
	return nil
}
