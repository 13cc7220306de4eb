package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/cluster/internal/writes/author"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

const (
	// MinHistoryBytes is the smallest valid [Config].HistoryBytes.
	MinHistoryBytes = 64 << 10
	// maxHistoryBytes keeps the hard limit from overflowing.
	maxHistoryBytes = 1 << 60
	// reactionHoldFactor times Config.HistoryAge is the default of Config.ReactionHold.
	reactionHoldFactor = 7
)

// MemoryHistory keeps a node's history in memory, for [Engine].History. The history survives a
// restart if the same value is passed again, together with the same Raft stores. The zero value
// is empty and ready to use.
type MemoryHistory struct{ files history.Memory }

// TreeAt returns the tree as it was at exactly the given revision, with the metadata of its
// items. Use [Node.ReadAt] to read at least a revision. The revisions that a large revert skips have the tree
// before it, until the next restore. A restore skips revisions too: the one just before it
// has the tree that it replaced, and the others count as compacted. If the restore is the cluster's first
// change, as after [Recover], they all count as compacted, and so does revision 0.
//
// With queries, the tree is complete only where they read it, and may lack all other
// items. That is much cheaper, because writes to other paths are skipped:
//
//	old, err := node.TreeAt(ctx, revision, tree.Subtree(path))
//
// TreeAt takes time proportional to the revisions since, and memory proportional to what has
// changed where the queries read. Neither depends on the size of the tree. It first blocks as
// [Node.ReadAt] does, and then while it fetches changes that this node lacks from another member, or
// waits its turn for the node's memory; see [Node.BeginRequest].
//
// The error matches [ErrCompacted] if no member retains the revision; see [Config].HistoryAge.
// Otherwise it matches the cause of ctx or [ErrClosed], or comes from the operating system. If ctx
// ended during a wait for memory, the error also matches [ErrBusy]. While the process has no free file descriptor,
// reading the history that is on disk fails, which can be all but the newest 2 MiB.
//
// A member skips the files of its history that have no change of the requested items, once it has read them
// since its start. If a change is missing and a member that may have it is down, TreeAt waits three election
// timeouts for that member before it treats the change as lost.
func (n *Node) TreeAt(ctx context.Context, revision uint64, queries ...tree.Query) (*tree.Tree, error) {
	if _, err := n.ReadAt(ctx, revision); err != nil {
		return nil, err
	}
	var scope history.Scope
	for _, query := range queries {
		scope = append(scope, tree.Internals.QueryReads(query, tree.New(), tree.MaxAfreshWork)...)
	}
	ctx, session := n.history.Begin(ctx)
	defer session.End()
	if err := session.CheckScope(ctx, revision, scope); err != nil {
		return nil, &Error{Operation: "read", Err: err}
	}
	for ; ; scope = nil {
		draft, err := session.Rewind(ctx, revision, scope, nil)
		if err != nil {
			return nil, &Error{Operation: "read", Err: err}
		}
		past := draft.Extract(revision)
		if scope == nil || !slices.ContainsFunc(queries, func(q tree.Query) bool { return tree.Internals.MayFollowLinks(q, past) }) {
			return past, nil // the draft stays reserved until the job ends
		}
		draft.Close()
	}
}

// maxClockSkew is how far in the future the time of a read may be.
const maxClockSkew = time.Minute

// RevisionAt returns the revision that was current at the given time: the last one whose
// [ItemChange].Time is not after it. Pass it to [Node.TreeAt] or [Node.Revert]. Unless this node has applied
// a later change, RevisionAt first blocks as [Node.Read] does, so that all nodes return the same revision.
//
// The error matches [ErrCompacted] if the history does not reach back to that time, or has no times
// there, and [ErrInvalid] for a time that is more than a minute in the future. Otherwise it is as for TreeAt.
func (n *Node) RevisionAt(ctx context.Context, at time.Time) (revision uint64, err error) {
	switch {
	case time.Until(at) > maxClockSkew:
		err = fmt.Errorf("%w: the time %s is in the future", ErrInvalid, at.Format(time.RFC3339))
	case n.applied.State().Time <= at.UnixMicro():
		if _, err := n.Read(ctx); err != nil {
			return 0, err
		}
	}
	if err = cmp.Or(err, n.awaitServing(ctx)); err == nil {
		ctx, session := n.history.Begin(ctx)
		defer session.End()
		if revision, err = session.RevisionAt(ctx, at.UnixMicro()); err == nil {
			return revision, nil
		}
	}
	return 0, &Error{Operation: "read", Err: err}
}

// WithAuthor returns a context whose writes have the given author in the history, instead of the
// node's ID. A name is cut to [fsm.MaxAuthorBytes].
func WithAuthor(ctx context.Context, name string) context.Context { return author.With(ctx, name) }

// HistoryLimit returns the size of the largest change that the history keeps, as the estimated size of
// the encoding of the items that the change removes or overwrites. A larger change ends the history of the
// paths that it writes, or of all paths if it is a restore. Rarely, so does a small
// command whose effects are too large to record.
//
// Earlier revisions then become unreadable for those paths, for their ancestors, and for queries that follow links.
// If the change wrote more than a few hundred paths, their parents count as written. Watches, reactions, past reads and
// reverts of other paths are not affected.
//
// The limit is the smallest of [Config].HistoryBytes, a quarter of the memory budget and 256 MiB.
// It is 0 if the node keeps no history. HistoryLimit does not block.
func (n *Node) HistoryLimit() int64 { return n.history.Reach().Limit }

// ItemChange is one past change of an item or its descendants; see [Node.History].
type ItemChange struct {
	// Revision is the revision of the change.
	Revision uint64
	// Reasons lists its causes.
	Reasons Reasons
	// Time is the leader's clock when it proposed the change, in UTC. It never decreases from one
	// revision to the next. Author is who made the change; see [WithAuthor]. For an automatic removal it is
	// "gstate:" and the cause, such as "gstate:lease". Both are the same on all nodes, and zero for
	// a change from before feature level 4.
	Time   time.Time
	Author string
	// Old and New are the item before and after the change. Old does not exist if the
	// change created the item, and New does not exist if it removed the item.
	Old, New tree.Item

	before, after *tree.Result
}

// Changes returns the differences between Old and New, in the form of [tree.Result.Deltas].
// It takes time proportional to the change, not to the size of the item.
func (c ItemChange) Changes() []tree.Delta { return c.after.Deltas(c.before) }

// History returns an iterator over the changes of the item at path and its descendants, newest
// first. These are the changes that a watch of [tree.Subtree] with [EveryChange] reports. It starts
// with the last change before the revision before, or with the last change of all if before is 0
// or in the future. It ends without an error at the oldest retained revision.
//
// To list in pages, stop the iterator, and pass the last change's revision as before. Within a few
// seconds, that costs no more than not having stopped.
//
// The iterator blocks and fails as [Node.TreeAt] does, except that it never fails with
// [ErrCompacted]. After an error it ends.
func (n *Node) History(ctx context.Context, path tree.Path, before uint64) iter.Seq2[ItemChange, error] {
	return func(yield func(ItemChange, error) bool) {
		if err := n.listChanges(ctx, path, before-1, yield); err != nil && !errors.Is(err, ErrCompacted) {
			yield(ItemChange{}, &Error{Operation: "history", Path: path, Err: err})
		}
	}
}

// listChanges yields the changes of the item at path up to revision, newest first.
func (n *Node) listChanges(ctx context.Context, path tree.Path, revision uint64, yield func(ItemChange, error) bool) error {
	if err := cmp.Or(path.Validate(), n.awaitServing(ctx)); err != nil {
		return err
	}
	query := tree.Subtree(path)
	ctx, session := n.history.Begin(ctx)
	defer session.End()
	return session.Backward(ctx, 0, revision, history.Scope{path}, func(step history.Step) bool {
		change := ItemChange{Revision: step.Revision, Reasons: step.Reasons, before: query.Result(step.Before)}
		if step.Time != 0 {
			change.Time, change.Author = time.UnixMicro(step.Time).UTC(), step.Author
		}
		change.after = change.before.Next(step.Before, step.After)
		change.Old, _ = step.Before.Get(path)
		change.New, _ = step.After.Get(path)
		return change.after.Equal(change.before) || yield(change, nil)
	})
}

// HoldHistory returns an operation that registers the existing item at path as a cursor: an
// integer that holds the revision up to which a consumer has processed the changes. Every member
// then retains the history after that revision beyond [Config].HistoryAge and HistoryBytes, up to
// four times HistoryBytes and as long as the disk is not low. Write to the item to advance the
// cursor, and remove it to release the history. recipe.Reaction does this for its cursor, whose hold
// also ends after [Config].ReactionHold without an instance. Other cursors have no such limit.
//
// The operation is idempotent and does not change the revision. It fails with [ErrNotFound] if the
// item does not exist, and with [ErrTooLarge] beyond [fsm.MaxCursors].
// Backups do not include the registration, and it may end when the item is removed.
func HoldHistory(path tree.Path) Op { return bareOp(protocol.OpHoldHistory, path) }

// CompactHistory discards the history before the given revision on all members, including those
// that are down, and regardless of cursors. The revision itself stays readable. Members stop
// serving the older revisions when they apply the call, and delete them within a second or so.
// Within two hours, the values that were removed up to the revision have also left the Raft log and
// the snapshots of every running member. The values remain in backups.
//
// A member takes longer while another node is catching up from its log. One that was down, cut off from
// the quorum or without disk space for a snapshot finishes within 45 minutes after it has caught up and
// has space. To erase values, a member keeps only two snapshots and the log since the older one, so a
// node that was away for more than 30 minutes may need a snapshot.
//
// CompactHistory is idempotent, and blocks and fails as [Node.Apply] does. The error matches
// [ErrInvalid] for a future revision.
func (n *Node) CompactHistory(ctx context.Context, revision uint64) error {
	_, err := n.write(ctx, newOp(protocol.OpCompactHistory, nil, revision))
	return err
}

// historyAges returns the limits of the history's age. c must have its defaults.
func (c Config) historyAges() history.Ages {
	hold := min(c.HistoryAge, math.MaxInt64/reactionHoldFactor) * reactionHoldFactor
	return history.Ages{Age: c.HistoryAge, ReactionHold: cmp.Or(c.ReactionHold, hold)}
}

// newHistoryReader returns the node's reader of the history. store is nil if the node has none.
func (n *Node) newHistoryReader(store *history.Store) *history.Reader {
	return history.NewReader(history.ReaderOptions{
		Applied: n.applied, Account: n.account, Store: store, Peers: n.peers, Others: n.historySources, Ages: n.cfg.historyAges(),
	})
}

// expireRecent applies the limits of the history's age on a node without a store, until ctx is done.
func (n *Node) expireRecent(ctx context.Context) { n.history.ExpireRecent(ctx, n.log) }

// historySources returns the members from which this node may fetch history.
func (n *Node) historySources() []string {
	if n.cfg.NoHistory {
		return nil
	}
	return slices.DeleteFunc(membership.IDs(n.members.Latest()), func(id string) bool { return id == n.part.memberID() })
}
