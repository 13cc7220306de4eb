package recipe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

// A deleted entry is not in the tree, so the next owner of its partition finds it in the history. DESIGN.md gives the reasons.

const (
	// deletionPeriod is how long an owner has for the call of a deletion. If the partition moves earlier, the next owner
	// repeats that call. If it moves later and the call is still needed, the owner reports that in reportDropped,
	// or after a crash the next owner does in reportCrashes.
	deletionPeriod = time.Minute
	// replayPause separates two reads of the history. Partitions arrive one by one, as their former owner's calls return.
	replayPause = 5 * time.Second
	// maxFormerOwners bounds the search for an owner that has stayed long enough, as when instances keep crashing.
	maxFormerOwners = 16
	// maxDroppedKeys bounds the keys that one error of reportDropped lists.
	maxDroppedKeys = 10
)

// takeover is a partition whose earlier deletions are yet to be read from the history.
type takeover struct {
	owner *reconciledPartition
	// revision is the one after which follow queues the partition's deletions.
	revision uint64
}

// replayDeletions queues the deletions that the former owners of this instance's partitions may have missed, until
// ctx is done. The partitions that arrive during one read of the history, or the pause after it, share the next read.
func (r *reconcilerRun) replayDeletions(ctx context.Context, s *Partitions) {
	for {
		select {
		case <-r.tookOver:
		case <-ctx.Done():
			return
		}
		r.mu.Lock()
		batch := r.takeovers
		r.takeovers = nil
		r.mu.Unlock()
		if len(batch) == 0 { // the previous batch had the takeover of this signal
			continue
		}
		_ = retry(ctx, func() error { return r.replay(ctx, s, batch) }, func(err error) {
			if !errors.Is(err, cluster.ErrClosed) {
				logFailure(r.node, "cannot read the deleted entries from the history; retrying", s.path, err)
			}
		})
		ctxutil.Sleep(ctx, replayPause)
	}
}

// replay queues the deletions of one batch of takeovers.
func (r *reconcilerRun) replay(ctx context.Context, s *Partitions, batch map[int]takeover) error {
	var newest uint64
	claims := make(map[uint64][]int)
	for p, t := range batch {
		newest, claims[t.owner.token] = max(newest, t.revision), append(claims[t.owner.token], p)
	}
	handled, expiries, err := handledUntil(ctx, s, claims, newest)
	if err != nil {
		return err
	}
	err = r.queueDeletions(ctx, s, batch, handled.since, newest)
	if err != nil {
		return err
	}
	err = r.reportCrashes(ctx, s, expiries)
	if err != nil {
		return err
	}
	return r.reportGap(ctx, handled.needed)
}

// queueDeletions queues the deletions of a batch's partitions from revision since+1 to newest, as far as the history has them.
func (r *reconcilerRun) queueDeletions(ctx context.Context, s *Partitions, batch map[int]takeover, since, newest uint64) error {
	if since == newest || !writtenAfter(r.node.Tree(), r.entries.root, since) {
		return nil
	}
	for change, err := range unwrapped(r.node).History(ctx, r.entries.root, newest+1) {
		if err != nil || change.Revision <= since {
			return err
		}
		for entry := range r.entries.Diff(r.entries.asRoot(change.Old), r.entries.asRoot(change.New)) {
			_, item := entry.Items()
			if item.Exists() {
				continue
			}
			t, inBatch := batch[partitionOf(entry.Key, s.cfg.Count)]
			if inBatch && change.Revision <= t.revision {
				r.queueDeleted(t.owner, entry.Key)
			}
		}
		if change.Old.Exists() && change.Old.Newest() <= since {
			break // the search for the previous change could read the whole history
		}
	}
	return nil
}

// queueDeleted queues a key that was deleted before owner's takeover, unless it has an entry again or awaits a call already.
func (r *reconcilerRun) queueDeleted(owner *reconciledPartition, key string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.owners[owner.index] != owner || r.byPartition[owner.index][key] != nil {
		return
	}
	e := r.entry(key)
	e.deletedAt, r.deleted[e] = int32(owner.since/time.Second), true
	r.queue.add(e, causeTakeover, 0)
	r.signal()
}

// handledDeletions says how far former owners have had deletionPeriod for each deletion.
type handledDeletions struct {
	// since is the revision after which a takeover reads the history. It is 0 if the history does not show that revision.
	since uint64
	// needed is the revision after which a deletion may lack its call. It equals since, unless that is 0.
	needed uint64
}

func (h handledDeletions) earliest(other handledDeletions) handledDeletions {
	return handledDeletions{min(h.since, other.since), min(h.needed, other.needed)}
}

// handledUntil returns how far the deletions in some partitions are handled, which is at most up to revision newest. claims lists
// those partitions by the tokens of their current claims. At the reconciler's first start, all deletions count as handled.
// expiries has the revisions at which the leases of former owners ended.
func handledUntil(ctx context.Context, s *Partitions, claims map[uint64][]int, newest uint64) (limit handledDeletions, expiries []uint64, err error) {
	limit = handledDeletions{newest, newest}
	for range maxFormerOwners {
		releases, unowned, err := formerClaims(ctx, s, claims)
		if err != nil {
			return limit, nil, err
		}
		if unowned {
			started, missing, err := startBeforeHistory(ctx, s)
			if err != nil {
				return limit, nil, err
			}
			if missing {
				limit = limit.earliest(handledDeletions{needed: started})
			}
		}
		// The search continues before each claim that was too brief to make up for the earlier ones.
		claims = make(map[uint64][]int)
		for _, ended := range releases {
			if ended.expiry > 0 {
				expiries = append(expiries, ended.expiry)
			}
			handled, err := ended.handled(ctx, s)
			if errors.Is(err, cluster.ErrCompacted) { // all of the history is recent
				limit = limit.earliest(handledDeletions{needed: cmp.Or(handled, ended.began(newest))})
				continue
			}
			if err != nil {
				return limit, nil, err
			}
			limit = limit.earliest(handledDeletions{handled, handled})
			for p, token := range ended.tokens {
				if token > handled {
					claims[token] = append(claims[token], p)
				}
			}
		}
	}
	return limit, expiries, nil
}

// endedClaims describes the claims that one change has ended. tokens is indexed by partition.
type endedClaims struct {
	at time.Time
	// expiry is the revision of that change if a lease ended in it, and otherwise 0.
	expiry uint64
	tokens map[int]uint64
}

// began returns the revision of the oldest claim, but at most limit.
func (e endedClaims) began(limit uint64) uint64 {
	for _, token := range e.tokens {
		limit = min(limit, token)
	}
	return limit
}

// handled returns the last revision for whose deletions the claims' owner has had deletionPeriod. With ErrCompacted, the
// result is 0, or the revision at which the history begins if that precedes the owner's crash.
func (e endedClaims) handled(ctx context.Context, s *Partitions) (uint64, error) {
	node := unwrapped(s.node)
	// A claim outlasts the start of the last call by the grace period, and after a crash by the TTL.
	lastCall := e.at.Add(-max(s.stopGrace, 0)).Add(-s.cfg.TTL)
	if e.expiry > 0 {
		// A TTL pauses while the cluster is down, so the owner may have crashed right after the last change before then.
		last, err := node.RevisionAt(ctx, lastCall)
		if err != nil || last == 0 {
			return 0, err
		}
		lastCall, _, err = node.Origin(ctx, last)
		if err != nil {
			return last, err
		}
	}
	return node.RevisionAt(ctx, lastCall.Add(-deletionPeriod))
}

// formerClaims returns the claim before each of the given ones, as far as the history has them. claims is as for handledUntil.
// unowned reports that the history has no such claim for one of the partitions.
func formerClaims(ctx context.Context, s *Partitions, claims map[uint64][]int) (found []endedClaims, unowned bool, err error) {
	if len(claims) == 0 {
		return nil, false, nil
	}
	node, tokens := unwrapped(s.node), slices.Sorted(maps.Keys(claims))
	// visit notes the claims that owners has for some partitions, and returns the other partitions.
	visit := func(partitions []int, owners tree.Item, at time.Time, expiry uint64, wasLast bool) []int {
		ended := endedClaims{at, expiry, make(map[int]uint64)}
		partitions = slices.DeleteFunc(partitions, func(p int) bool {
			claim, exists := owners.Child(strconv.Itoa(p))
			if exists {
				ended.tokens[p] = claim.Created()
			}
			return exists || wasLast // with a lower Count, the last instance had the partition's keys in other partitions
		})
		if len(ended.tokens) > 0 || wasLast {
			found = append(found, ended)
		}
		return partitions
	}
	// pending has the partitions whose given claim the search has passed, and whose former claim it has not reached.
	var pending []int
	passTo := func(revision uint64) error {
		for len(tokens) > 0 && tokens[len(tokens)-1] >= revision {
			token := tokens[len(tokens)-1]
			tokens = tokens[:len(tokens)-1]
			partitions := claims[token]
			// A resumed lease replaces its claims with equal ones, which History does not list as a change.
			if token > revision {
				owners, at, err := ownersBefore(ctx, s, token)
				if err != nil && !errors.Is(err, cluster.ErrCompacted) {
					return err
				}
				partitions = visit(slices.Clone(partitions), owners, at, 0, false)
			}
			pending = append(pending, partitions...)
		}
		return nil
	}
	for change, err := range node.History(ctx, s.owners, slices.Max(tokens)+1) {
		if err == nil {
			err = passTo(change.Revision)
		}
		if err != nil {
			return nil, false, err
		}
		if len(pending) > 0 {
			var expiry uint64
			if change.Reasons.Has(cluster.ReasonLease) {
				expiry = change.Revision
			}
			pending = visit(pending, change.Old, change.Time, expiry, change.Old.Len() > 0 && change.New.Len() == 0)
		}
		if len(pending) == 0 && len(tokens) == 0 {
			break
		}
	}
	err = passTo(0)
	return found, len(pending) > 0, err
}

// ownersBefore returns the claims as they were just before a revision, and the time of that revision.
func ownersBefore(ctx context.Context, s *Partitions, revision uint64) (owners tree.Item, at time.Time, err error) {
	node := unwrapped(s.node)
	at, _, err = node.Origin(ctx, revision)
	if err != nil {
		return owners, at, err
	}
	before, err := node.TreeAt(ctx, revision-1, tree.Subtree(s.owners))
	if err == nil {
		owners, _ = before.Get(s.owners)
	}
	return owners, at, err
}

// reportDropped reports the deletions that a former owner leaves without their call, unless the next owner will repeat them.
// After a lost lease that is unknown, because the claim can outlast the lease by a whole outage.
// There is one report for all keys, because the partition's next owner waits for Failed.
func (r *reconcilerRun) reportDropped(owner *reconciledPartition) {
	lost := errors.Is(context.Cause(owner.stopping), ErrLost) || errors.Is(context.Cause(owner.ctx), ErrLost)
	var keys []string
	for _, e := range owner.dropped {
		if lost || r.now()-time.Duration(e.deletedAt)*time.Second >= deletionPeriod {
			keys = append(keys, e.key)
		}
	}
	if len(keys) == 0 {
		return
	}
	slices.Sort(keys)
	r.cfg.Failed("", fmt.Errorf("%w: the instance no longer owns partition %d, where %d deleted entries still need a call and may get none, including %q",
		ErrLost, owner.index, len(keys), keys[:min(len(keys), maxDroppedKeys)]))
}

// reportCrashes reports the overdue deletions that instances had published when their leases ended at the given revisions.
// A crashed instance cannot call reportDropped.
func (r *reconcilerRun) reportCrashes(ctx context.Context, s *Partitions, expiries []uint64) error {
	slices.Sort(expiries)
	for _, revision := range expiries {
		if revision <= r.crashReported {
			continue
		}
		for change, err := range unwrapped(r.node).History(ctx, s.instances, revision+1) {
			if err != nil {
				return err
			}
			for name, instance := range change.Old.Children() {
				_, remains := change.New.Child(name)
				published, _ := instance.Child(backlogKey)
				overdue := childValue(published, deletionsKey).Int()
				if !remains && overdue > 0 {
					r.crashReported = revision
					r.cfg.Failed("", fmt.Errorf("%w: the lease of instance %q has expired while %d deleted entries still needed a call, and they may get none",
						ErrLost, name, overdue))
				}
			}
			break // the first change is that of revision
		}
	}
	return nil
}
