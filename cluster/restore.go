package cluster

import (
	"context"
	"errors"

	"example.com/gstate/fsm/protocol"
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
// If this node's clock is implausible, or more than 1 minute earlier than the time of the
// backup, the revision is instead raised to at least 2^32 above the backup's. Revisions
// can then repeat if another restore has taken place since this backup.
//
// A restore does not revoke leases, so a lock keeps its holder and its waiters: items
// that currently have a lease or are [Ephemeral] stay, unless the backup has
// permanent data in their place, or a leaf at an ancestor. If the backup has the same
// temporary item, that item gets the backup's value and the longer lease, and keeps its
// fencing token. The backup's other leases resume with the TTL that
// remained when it was taken. Its other ephemeral items expire immediately, because
// their owners may no longer be running.
//
// The restore keeps the declarations of recipes, and does not lower an item of [ClassSequence].
//
// The backup is uploaded in parts, interleaved with other writes, and the nodes then
// build the new tree in the background. Other writes wait only while the nodes switch to
// that tree and recreate the backup's leases. If progress is not nil, it is called
// with the bytes uploaded and the total: after each part, and repeatedly while the tree is
// built. While a large backup is being measured, it is also called each second with 0 and the
// size so far. It is never called concurrently and must not block.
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
	ctx = withAction(ctx, ownAction, protocol.ActionRestore, b.auditArguments())
	// b must not be used after this call, so that its memory is free while the restore is applied.
	answer, err := n.restorer.Restore(ctx, b.contents(), progress, command.Conditions)
	if err != nil {
		return 0, &Error{Operation: "restore", Err: err}
	}
	result, err := resultOf(answer, command)
	return result.Revision, err
}

// sendStaging implements restore.Stager.Send.
func (n *Node) sendStaging(ctx context.Context, kind protocol.Kind, body []byte) (protocol.Answer, error) {
	answer, err := n.outbox.Submit(ctx, kind, body)
	if unknown, ok := errors.AsType[*UnknownOutcome](err); ok {
		err = unknown.Err
	}
	return answer, err
}

// stagingRejection implements restore.Stager.Rejection.
func stagingRejection(answer protocol.Answer) error {
	_, err := resultOf(answer, protocol.Transaction{})
	return errors.Unwrap(err)
}
