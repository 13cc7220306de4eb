package recipe

import (
	"context"
	"errors"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

const (
	// backlogKey is the field of an instance's entry that has its backlog. Only the instances of a Reconciler have it.
	backlogKey    = "backlog"
	backlogPeriod = 5 * time.Second
	// givenUpKey is the field that counts the given-up entries in a backlog, and lists them in its stuck entries.
	// Releases that do not know it ignore it.
	givenUpKey = "given-up"
	// deletionsKey is the field that counts the overdue deletions in a backlog. Releases that do not know it ignore it.
	deletionsKey = "deletions"
	// overdueDeletion is the age from which a deletion that needs a call is counted there. The count is then published
	// before the deletion is too old for the next owner to repeat it.
	overdueDeletion = deletionPeriod - 2*backlogPeriod
	// stuckRetryDelay is how long an instance publishes only its numbers after a limit has rejected its list of entries.
	stuckRetryDelay = time.Minute
)

// backlog describes the entries of a Reconciler that wait for a call or for the end of a long one, or whose last call has
// failed or given up.
type backlog struct {
	waiting, failing, givenUp int
	// deletions counts the deleted entries that have needed a call for overdueDeletion.
	deletions int
	// oldest is since when the oldest waiting or failing entry has waited or failed, or zero.
	oldest time.Time
	// stuck is the stored list of the oldest hung, failing and given-up entries, or null.
	stuck tree.Value
}

// value returns the stored form, which does not change while the same entries keep failing.
func (b backlog) value() tree.Value {
	var oldest int64
	if !b.oldest.IsZero() {
		oldest = b.oldest.UnixMilli()
	}
	fields := map[string]tree.Value{
		"waiting": tree.IntValue(int64(b.waiting)), "failing": tree.IntValue(int64(b.failing)), "oldest": tree.IntValue(oldest),
	}
	if b.givenUp > 0 {
		fields[givenUpKey] = tree.IntValue(int64(b.givenUp))
	}
	if b.deletions > 0 {
		fields[deletionsKey] = tree.IntValue(int64(b.deletions))
	}
	if b.stuck.Kind() == tree.Object {
		fields[stuckKey] = b.stuck
	}
	return tree.ObjectValue(fields)
}

// age returns for how long the oldest entry has waited or failed.
func (b backlog) age(now time.Time) time.Duration {
	if b.oldest.IsZero() {
		return 0
	}
	return max(now.Sub(b.oldest), 0)
}

// backlogAt returns the sum of the instances' backlogs, and whether the partitions at path belong to a running Reconciler.
func backlogAt(t *tree.Tree, path tree.Path) (sum backlog, isReconciler bool) {
	instances, _ := t.Get(path.Child("instances"))
	for _, instance := range instances.Children() {
		stored, exists := instance.Child(backlogKey)
		field := func(key string) int64 {
			item, _ := stored.Child(key)
			return item.Value().Int()
		}
		isReconciler = isReconciler || exists
		sum.waiting, sum.failing = sum.waiting+int(field("waiting")), sum.failing+int(field("failing"))
		sum.givenUp += int(field(givenUpKey))
		if oldest := time.UnixMilli(field("oldest")); field("oldest") != 0 && (sum.oldest.IsZero() || oldest.Before(sum.oldest)) {
			sum.oldest = oldest
		}
	}
	return sum, isReconciler
}

// publishBacklog stores the current backlog in an instance's entry whenever the two differ, as they also do after a restore.
// It does so in the background, until the lease ends or stop is called.
func publishBacklog(entry *lease, current func() backlog) (stop func()) {
	ctx, cancel := context.WithCancel(entry.ctx)
	var publishing sync.WaitGroup
	publishing.Go(func() {
		var rejectedAt time.Time
		// The next period repeats a failed write.
		for ctxutil.Sleep(ctx, backlogPeriod) {
			b := current()
			if b.stuck.Kind() == tree.Object && time.Since(rejectedAt) >= stuckRetryDelay {
				if err := b.store(ctx, entry, cluster.ConsumeSpare(optional(entry.recipe))); !errors.Is(err, cluster.ErrQuota) {
					continue
				}
				rejectedAt = time.Now()
			}
			b.stuck = tree.Value{}
			_ = b.store(ctx, entry, entry.consume())
		}
	})
	return func() {
		cancel()
		publishing.Wait()
	}
}

// store writes b to an instance's entry, unless it is there already. room gets the write its room beyond a limit.
func (b backlog) store(ctx context.Context, entry *lease, room cluster.Op) error {
	path, value := entry.path.Child(backlogKey), b.value()
	if stored, _ := entry.node.Tree().Get(path); stored.Value().Equal(value) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, backlogPeriod)
	defer cancel()
	_, err := entry.node.Apply(ctx, cluster.Put(path, value).If(entry.held()), room)
	return err
}

// backlog returns the entries that wait, fail or are given up. A short wait is normal, and reporting it would make each resync write.
func (r *reconcilerRun) backlog() (b backlog) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.now()
	oldest := now
	r.queue.advance(now)
	for e := range r.queue.due {
		since := time.Duration(e.rank)
		if e.cause == causeTakeover {
			since = r.owners[int(e.partition)].since
		}
		b.waiting, oldest = b.waiting+1, min(oldest, since)
	}
	if now-oldest < time.Second {
		b.waiting, oldest = 0, now
	}
	var stuck, givenUp []StuckEntry
	for e, call := range r.running {
		if now-call.began >= longCall {
			b.waiting, oldest = b.waiting+1, min(oldest, call.began)
			stuck = addStuck(stuck, StuckEntry{Key: e.key, Hung: true, Since: r.began.Add(call.began)}, storedStuck)
		}
	}
	for e, s := range r.streaks {
		call, running := r.running[e]
		listedAsHung := running && now-call.began >= longCall
		entry := StuckEntry{Key: e.key, Since: r.began.Add(s.since)}
		switch s.outcome {
		case outcomeFailed:
			b.failing, oldest = b.failing+1, min(oldest, s.since)
			if !listedAsHung {
				stuck = addStuck(stuck, entry, storedStuck)
			}
		case outcomeGivenUp:
			b.givenUp++
			if !listedAsHung {
				givenUp = addStuck(givenUp, entry, storedStuck)
			}
		}
	}
	for e := range r.deleted {
		if now-time.Duration(e.deletedAt)*time.Second >= overdueDeletion {
			b.deletions++
		}
	}
	if b.waiting+b.failing > 0 {
		b.oldest = r.began.Add(oldest)
	}
	if len(stuck)+len(givenUp) > 0 {
		b.stuck = r.entries.stuckValue(stuck, givenUp)
	}
	return b
}
