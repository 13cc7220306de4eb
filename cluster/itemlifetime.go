package cluster

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// The operations in this file control an item's lifetime. Their effects attach to
// the item, not its path: they end when the item is deleted, and other writes leave
// them unchanged.

// Written is a placeholder path for [Expire], [Persist], [KeepWhile], [Ephemeral]
// and [OnLeave]. It refers to the item written by the preceding operation of the
// same write. Use it with [Create], whose key is not known in advance:
//
//	node.Apply(ctx, Create(jobs, job), Expire(Written, time.Minute))
var Written tree.Path

// Expire returns an operation that gives the item at path a lease: the item is
// deleted after ttl, which is rounded up to a millisecond. Another Expire renews
// the lease and [Persist] cancels it. Other writes to the item keep the lease, and
// deleting the item ends it. The operation fails with [ErrNotFound] if the item
// does not exist, and with [ErrWrongKind] if it would give a first lease to an item
// inside an array, whose elements can be renumbered. To create an item and its lease atomically:
//
//	node.Apply(ctx, Insert(path, value), Expire(path, ttl))
//
// The TTL is a lower bound. It runs on a replicated clock that pauses while there
// is no leader, so the item can outlive it by the time without a leader, plus up to
// 1 s per leader change, plus up to 250 ms of clock granularity. Restarting all
// members does not shorten a lease. While any lease exists, the leader writes a log
// entry at least once a second.
//
// The clock follows the leader's monotonic clock. If that runs fast, leases are
// shorter in proportion; a forward jump shortens them by at most 2 s.
func Expire(path tree.Path, ttl time.Duration) Op {
	return newOp(protocol.OpExpire, path, milliseconds(ttl))
}

func milliseconds(d time.Duration) int64 {
	whole := d / time.Millisecond
	if d%time.Millisecond > 0 {
		whole++
	}
	return int64(whole)
}

// Persist returns an operation that makes the item at path permanent, by undoing
// [Expire], [KeepWhile], [Ephemeral] and [DeleteWhenEmpty]. It fails with
// [ErrNotFound] if the item does not exist, and with [ErrWrongKind] for the entry of a recipe, such as
// the holder of a lock, a party of a barrier, or the claim of a partition or a task. Data beside those entries can
// become permanent. The exception is a leased or owned child of a lock, of a list of members or of a program's own
// recipe of [ClassLive], which always counts as an entry.
func Persist(path tree.Path) Op { return bareOp(protocol.OpPersist, path) }

// KeepWhile returns an operation that makes the item at path depend on the item at
// keeper, similar to an owner reference in Kubernetes. When the keeper is deleted
// for any reason, the item is deleted in the same revision. Repeated calls add
// keepers, and deleting any one of them deletes the item. Deletions cascade. The
// operation fails with [ErrNotFound] unless both items exist, and with [ErrWrongKind]
// if either is inside an array.
//
// If more than 1,024 dependents must be deleted at once, the rest follow in later
// revisions, at up to 20,000 per second, and later cascades queue behind them.
// Until its turn a dependent remains readable, and [Persist] can still save it.
func KeepWhile(path, keeper tree.Path) Op {
	op := bareOp(protocol.OpKeepWhile, path)
	op.operation.Keeper = slices.Clone(keeper)
	return op
}

// MinSessionTTL is the shortest TTL that [Ephemeral] accepts.
const MinSessionTTL = time.Second

// Ephemeral returns an operation that ties the item at path to the session of the
// writing node, like an ephemeral node in ZooKeeper. The item is deleted when the
// node is closed, or when the cluster has had no keepalive from the node for ttl.
// While it owns ephemeral items, the node sends three keepalives per ttl in the
// background. Time is measured as for [Expire].
//
// ttl should be longer than an election. The operation fails with [ErrInvalid] if
// ttl is less than [MinSessionTTL], with [ErrNotFound] if the item does not
// exist, and with [ErrWrongKind] if it is inside an array.
//
// Each item has its own ttl, which counts from this write or a later keepalive.
// The items of one node can have 64 different TTLs. Further TTLs are rounded up by at
// most an eighth.
//
// Expiry only deletes the items: the node keeps working, and its next Ephemeral
// starts a new lease. Another session, such as that of a restarted node, takes an item
// over by applying Ephemeral to it. If a write is still in flight when the node
// closes, its item may be deleted only after ttl.
//
// A partitioned node does not see that its items have expired. For locks, where the
// holder must stop before others take over, use package recipe.
func Ephemeral(path tree.Path, ttl time.Duration) Op {
	op := newOp(protocol.OpEphemeral, path, milliseconds(ttl))
	if ttl < MinSessionTTL {
		op.err = fmt.Errorf("%w: session TTL is %v, the minimum is %v", ErrInvalid, ttl, MinSessionTTL)
	}
	return op
}

// OnLeave returns an operation that registers ops to be applied when the item at
// path is deleted for any reason: by a write, by lease or session expiry, or with
// its keeper. They replace any operations registered before, and an empty list
// clears them. OnLeave fails with [ErrNotFound] if the item does not exist. This
// example counts nodes that shut down or crash:
//
//	node.Apply(ctx, Insert(me, info), Ephemeral(me, ttl), OnLeave(me, Add(left, 1)))
//
// The operations are applied atomically in the revision that deletes the item,
// after its dependents are deleted. One whose item is missing is skipped. After any other
// failure none is applied, which each node counts in the metric gstate_on_leave_failures_total.
// It also logs a warning, at most once in 10 s.
// OnLeave fails with [ErrWrongKind] for an item inside an array.
//
// There may be at most 64 operations, totaling 1 MiB. They cannot have conditions,
// or include KeepWhile, Ephemeral, DeleteWhenEmpty, Declare or OnLeave.
func OnLeave(path tree.Path, ops ...Op) Op {
	op := bareOp(protocol.OpOnLeave, path)
	for _, later := range ops {
		op.operation.Leave = append(op.operation.Leave, later.operation)
		op.err = errors.Join(op.err, later.err)
		if len(later.conditions) > 0 {
			op.err = errors.Join(op.err, fmt.Errorf("%w: %v in OnLeave cannot have conditions", ErrInvalid, later.operation.Kind))
		}
	}
	return op
}

// Expelled describes an item that was deleted automatically, because its lease or
// session expired or its keeper was deleted. It has the item's Path, the Revision
// that deleted it, and the Reason.
type Expelled = fsm.Expelled

// Reason is the cause of a change or of an automatic deletion.
type Reason = fsm.Reason

// Values of [Reason].
const (
	// ReasonLease means that the item's lease expired; see Expire.
	ReasonLease = fsm.ReasonLease
	// ReasonSession means that the owning node's session ended; see Ephemeral.
	ReasonSession = fsm.ReasonSession
	// ReasonKeeper means that the item's keeper was deleted; see KeepWhile.
	ReasonKeeper = fsm.ReasonKeeper
	// ReasonWrite means a write with one operation.
	ReasonWrite = fsm.ReasonWrite
	// ReasonTransaction means a write with several operations.
	ReasonTransaction = fsm.ReasonTransaction
)

// Lease returns the remaining TTL of the item at path, according to this node's
// copy of the replicated clock. ok is false if the item has no lease. The item may
// live slightly longer; see [Expire]. Lease does not block.
func (n *Node) Lease(path tree.Path) (left time.Duration, ok bool) {
	milliseconds, ok := n.applied.State().Lease(path)
	return time.Duration(milliseconds) * time.Millisecond, ok
}

// Owners reports whether the item at path is [Ephemeral], and whether it has an owner given
// by [KeepWhile], according to this node's state. Owners does not block.
func (n *Node) Owners(path tree.Path) (ephemeral, dependent bool) {
	return n.applied.State().Owners(path)
}

// DeleteWhenEmpty returns an operation that marks the object at path to be deleted
// as soon as a write or an expiry leaves it without children, in the same revision.
// Use it for a container of short-lived items:
//
//	node.Apply(ctx, Insert(entry, value), Expire(entry, ttl), DeleteWhenEmpty(container))
//
// Up to 8 parents that the same write created are deleted with the object, if they
// have no other children by then. [Persist] removes the mark, and backups have it only within a recipe.
// The operation fails with [ErrNotFound] if the item does not exist, and with
// [ErrWrongKind] if it is not an object or is inside an array.
func DeleteWhenEmpty(path tree.Path) Op { return bareOp(protocol.OpDeleteWhenEmpty, path) }
