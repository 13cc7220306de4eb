package cluster

import (
	"context"
	"fmt"
	"io"
	"math"
	"time"

	"example.com/gstate/cluster/internal/audit"
	"example.com/gstate/cluster/internal/recovery/restore"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Backup is a copy of a cluster's state at one revision. [Node.Backup] and
// [ReadBackup] return one, and [Node.Restore] restores it. It contains all items
// with their remaining TTLs and other lifetime rules, and all quotas. It contains
// no sessions, settings or Raft state, so unlike a Raft snapshot it is not tied to
// a member or a cluster.
//
// A Backup with only Tree set is valid; its items never expire.
type Backup struct {
	// Cluster is the name of the cluster that the backup was taken from.
	Cluster string
	// Time is when the backup was taken, by the clock of the node that took it.
	Time time.Time
	// Tree holds the items, and gives the backup's revision, size and digest. Use
	// [tree.Diff] to compare two backups.
	Tree *tree.Tree

	lifetimes []protocol.Operation
}

// Backup streams a consistent copy of the cluster's state to w, in chunks of about
// 64 KiB, and returns the backup that it wrote. The copy includes every write that was
// acknowledged before the call, and concurrent writes do not affect it. A complete backup
// is added to the audit trail (see [Node.Audit]), for which Backup waits at most the
// election timeout.
//
// Backup needs a quorum, and waits up to [Config].LeaderWait for it. It then fails as
// [Node.Read] does, and writes nothing. Its other errors are those of [Node.BackupLocal].
func (n *Node) Backup(ctx context.Context, w io.Writer) (Backup, error) {
	if !nodehook.HasRead(ctx) {
		err := n.readForBackup(ctx)
		if err != nil {
			return Backup{}, err
		}
	}
	return n.BackupLocal(ctx, w)
}

func (n *Node) readForBackup(ctx context.Context) error {
	waiting, cancel := context.WithTimeout(ctx, n.cfg.LeaderWait)
	defer cancel()
	err := n.awaitStart(waiting, n.isCaughtUp)
	if err != nil {
		return err
	}
	_, err = n.Read(waiting)
	if err != nil && ctx.Err() == nil && waiting.Err() != nil {
		return fmt.Errorf("%w; BackupLocal saves this node's state, which may lack acknowledged writes", err)
	}
	return err
}

// BackupLocal is like [Node.Backup], but saves this node's own state. It works without
// a quorum, and may lack acknowledged writes.
//
// On a node that has not caught up since it started (see [Node.ReadLocal]), it
// waits up to [Config].LeaderWait. It then fails with [ErrNotReady] and writes
// nothing. It waits as long for memory (see [Node.WorkMemory]), and then fails with [ErrBusy].
//
// Any other error is [ErrClosed], that of w or the cause of ctx, not an [*Error].
// After an error the output is incomplete, and [ReadBackup] rejects it.
func (n *Node) BackupLocal(ctx context.Context, w io.Writer) (written Backup, _ error) {
	err := n.withBackup(ctx, 0, func(_ fsm.State, b restore.Backup) error {
		written = backupOf(b)
		sized, needsLength := w.(nodehook.LengthWriter)
		if needsLength {
			length, err := b.WriteTo(contextWriter{ctx, io.Discard})
			if err != nil {
				return err
			}
			sized.SetLength(length)
		}
		_, err := b.WriteTo(contextWriter{ctx, w})
		return err
	})
	if err == nil {
		n.audit.Record(ctx, audit.NewAction(protocol.ActionBackup, written.auditArguments()))
	}
	return written, err
}

// withBackup calls write with the current state and its backup. Meanwhile it holds the memory for
// encoding them, and for the given bytes of the caller's buffers.
func (n *Node) withBackup(ctx context.Context, buffers int64, write func(fsm.State, restore.Backup) error) error {
	waiting, cancel := context.WithTimeout(ctx, n.cfg.LeaderWait)
	defer cancel()
	if err := n.awaitStart(waiting, n.isCaughtUp); err != nil {
		return err
	}
	_, job, done := n.account.Join(ctx)
	defer done()
	// The lifetimes are listed, and then encoded, in memory. The tree is streamed.
	state := n.applied.State()
	// The model of level 6 omits what on-leave operations reserve for wide records, which takes no memory here.
	lifetimes := state.MemoryUnder(protocol.MemoryModel(6)) - tree.Internals.NarrowMemory(state.Tree.Root())
	needs := buffers + restore.EncodeBytes + lifetimes
	if err := job.Reserve(waiting, account.Snapshots, needs); err != nil {
		return err
	}
	defer job.Release(account.Snapshots, needs)
	state = n.applied.State()
	job.Keep(state.Tree)
	defer job.Drop(state.Tree)
	return write(state, restore.Backup{Cluster: n.cfg.Cluster, Time: time.Now(), Tree: state.Tree, Lifetimes: state.Lasting()})
}

// WriteTo implements [io.WriterTo]. It writes the backup in the format that
// [ReadBackup] reads, and returns the number of bytes written and any error from w.
func (b Backup) WriteTo(w io.Writer) (int64, error) { return b.contents().WriteTo(w) }

// ReadBackup reads a whole backup from r and verifies its checksums and the tree's
// digest. The backup may be compressed with gzip. ReadBackup uses memory proportional
// to the uncompressed input, even if the input is malformed.
// The error matches [ErrCorrupt] if the backup is damaged or truncated and
// [ErrVersion] if a newer release wrote it, or it comes from r.
func ReadBackup(r io.Reader) (Backup, error) { return readBackup(r, math.MaxInt64) }

// ReadBackup is like the function [ReadBackup], but stops reading as soon as the
// backup is too large for [Node.Restore] on this cluster, before it has exhausted this
// node's memory. The error then matches [ErrQuota].
func (n *Node) ReadBackup(r io.Reader) (Backup, error) {
	return readBackup(r, n.memory.ReadLimit())
}

func readBackup(r io.Reader, limit int64) (Backup, error) {
	b, err := restore.ReadBackup(r, limit)
	return backupOf(b), err
}

func backupOf(b restore.Backup) Backup {
	return Backup{Cluster: b.Cluster, Time: b.Time, Tree: b.Tree, lifetimes: b.Lifetimes}
}

// contents is the inverse of backupOf.
func (b Backup) contents() restore.Backup {
	return restore.Backup{Cluster: b.Cluster, Time: b.Time, Tree: b.Tree, Lifetimes: b.lifetimes}
}

// TemporaryItem is an item of a [Backup] that is removed automatically at some point,
// together with its descendants.
type TemporaryItem struct {
	// Path is the item's path. The caller must not modify it.
	Path tree.Path
	// Leased, Ephemeral and Dependent report that the item has a lease, is [Ephemeral],
	// or has an owner given by [KeepWhile]. At least one is true. An item whose owner
	// was already gone counts as ephemeral.
	Leased, Ephemeral, Dependent bool
}

// Temporary returns the backup's temporary items, in no particular order. Tree alone
// does not distinguish them, so a program that copies Tree makes them permanent
// unless it leaves them out.
func (b Backup) Temporary() []TemporaryItem {
	var items []TemporaryItem
	places := map[string]int{}
	for _, o := range b.lifetimes {
		if o.Kind != protocol.OpExpire && o.Kind != protocol.OpDelete && o.Kind != protocol.OpKeepWhile {
			continue
		}
		key := o.Path.String()
		if _, ok := places[key]; !ok {
			places[key] = len(items)
			items = append(items, TemporaryItem{Path: o.Path})
		}
		item := &items[places[key]]
		item.Leased = item.Leased || o.Kind == protocol.OpExpire
		item.Ephemeral = item.Ephemeral || o.Kind == protocol.OpDelete
		item.Dependent = item.Dependent || o.Kind == protocol.OpKeepWhile
	}
	return items
}

// contextWriter is a writer that fails once ctx is done.
type contextWriter struct {
	ctx    context.Context
	target io.Writer
}

func (w contextWriter) Write(p []byte) (int, error) {
	if w.ctx.Err() != nil {
		return 0, context.Cause(w.ctx)
	}
	return w.target.Write(p)
}
