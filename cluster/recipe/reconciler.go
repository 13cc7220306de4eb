package recipe

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

const (
	defaultReconcilerWorkers = 16
	// maxReconcileDelay is longer than maxRetryDelay, because thousands of entries can fail at once.
	maxReconcileDelay = time.Minute
)

// ReconcilerConfig configures a [Reconciler]. A zero field takes its default.
type ReconcilerConfig struct {
	// Resync is how often each entry gets a call although nothing has changed, to repair drift outside the cluster.
	// These calls are spread over the period. The default is never.
	Resync time.Duration
	// Workers is the greatest number of concurrent calls on this instance. The default is 16.
	//
	// A cause of calls keeps its other parents quick only if it has more workers than slow parents. With the default,
	// changes and retries get 8 workers each, which is enough for 7 slow parents. With more, each parent gets one call
	// in turn, at the pace of the slow calls. Raise Workers if you expect that.
	Workers int
	// Timeout ends a call's context that long after the call began. The call keeps its worker until it returns, and its
	// result counts as usual. To record a timeout in the entry, write with another context. The default is no limit.
	//
	// Keep it at a minute or less. One parent can occupy every worker while no other has work, and the others then wait
	// for up to one Timeout. A call that has run for a minute no longer counts toward any share, so a parent with
	// longer calls gradually occupies every worker again.
	Timeout time.Duration
	// Grace is how long running calls may continue once the context of Run is done or their partition is to move.
	// The default is [DefaultJobGrace], and a negative value means that their contexts are canceled at once.
	Grace time.Duration
	// Partitions configures how the entries are spread. Its Count bounds the number of instances
	// that get entries, and defaults to [DefaultSupervisorPartitions].
	Partitions PartitionsConfig
	// Failed is called, possibly concurrently, when a call fails or panics, or with [cluster.ErrWrongKind] when an
	// entry cannot be decoded. The key is empty if a Map is not an object, and with an [ErrLost] that reports deleted
	// entries which may not get their call; see [Reconciler.Run]. The default logs the first 10 failures of
	// each minute to [cluster.Node.Logger], and then one line with the number of the others. The line of a call that
	// has returned [GiveUp] has the field given_up=true.
	Failed func(key string, err error)
}

// Reconciler calls a function that makes the world match an entry of a [cluster.Map] or a [cluster.Group], whenever that
// may be necessary. It spreads the entries over the instances that call [Reconciler.Run] by [Partitions]. It is safe for
// concurrent use.
type Reconciler[T any] struct {
	node       Node
	path       tree.Path
	collection cluster.Collection[T]
	entries    entrySet
	partitions *Partitions
	cfg        ReconcilerConfig
}

// entrySet locates the entries of a Map or a Group in a tree.
type entrySet struct {
	tree.Group
	root  tree.Path
	isMap bool
}

// entrySetOf returns the location of a collection's entries.
func entrySetOf(collection any) (s entrySet, err error) {
	switch c := collection.(type) {
	case interface{ Pattern() string }:
		s.Group, err = tree.Internals.ParseGroup(c.Pattern())
	case interface{ Path() tree.Path }:
		s.Group, s.isMap, err = tree.Internals.ChildrenOf(c.Path()), true, c.Path().Validate()
	default:
		err = fmt.Errorf("%w: the entries are a %T, expected a cluster.Map or a cluster.Group", cluster.ErrInvalid, collection)
	}
	s.root = s.Root()
	return s, err
}

// rootIn returns the item that contains the entries, or the zero Item if a Map is not an object.
func (s entrySet) rootIn(t *tree.Tree) tree.Item {
	root, _ := t.Get(s.root)
	return s.asRoot(root)
}

// asRoot is like rootIn for the item at s.root.
func (s entrySet) asRoot(root tree.Item) tree.Item {
	if s.isMap && root.Kind() != tree.Object {
		return tree.Item{}
	}
	return root
}

// parentOf returns a text that is the same for the entries with one parent.
func (s entrySet) parentOf(key string) string {
	if s.isMap {
		return ""
	}
	if dot := strings.LastIndexByte(key, '.'); dot >= 0 && !strings.HasSuffix(key, `"`) {
		return key[:dot] // only a quoted key can contain a dot
	}
	path, err := s.Path(key)
	if err != nil {
		return ""
	}
	return path[:len(path)-1].String()
}

// NewReconciler returns a reconciler for entries, which is a [cluster.Map] or a [cluster.Group]. It stores its partitions at
// path, which must not be used for anything else. The item "started" stays there after the last instance has stopped; remove
// path when you retire the reconciler. NewReconciler does not contact the cluster. It fails as [NewPartitions] does, and with
// [cluster.ErrInvalid] if Resync, Workers or Timeout is negative, or if path could contain an entry or be inside one.
func NewReconciler[T any](node Node, path tree.Path, entries cluster.Collection[T], cfg ReconcilerConfig) (*Reconciler[T], error) {
	cfg.Partitions.Count = cmp.Or(cfg.Partitions.Count, DefaultSupervisorPartitions)
	partitions, err := NewPartitions(node, path, cfg.Partitions)
	if err != nil {
		return nil, err
	}
	set, err := entrySetOf(entries)
	switch {
	case err != nil:
	case set.Overlaps(path):
		err = fmt.Errorf("%w: the path overlaps the entries at %q", cluster.ErrInvalid, set.String())
	case cfg.Resync < 0 || cfg.Workers < 0:
		err = fmt.Errorf("%w: Resync is %v and Workers is %d; neither may be negative", cluster.ErrInvalid, cfg.Resync, cfg.Workers)
	case cfg.Timeout < 0:
		err = fmt.Errorf("%w: Timeout is %v; it must not be negative", cluster.ErrInvalid, cfg.Timeout)
	}
	if err != nil {
		return nil, wrap("new reconciler", path, err)
	}
	path, cfg.Workers = slices.Clone(path), cmp.Or(cfg.Workers, defaultReconcilerWorkers)
	partitions.stopGrace, partitions.hashesPaths = cmp.Or(cfg.Grace, DefaultJobGrace), !set.isMap
	partitions.onJoin = []cluster.Op{cluster.Set(path.Child(startedKey), true)}
	return &Reconciler[T]{node: node, path: path, collection: entries, entries: set, partitions: partitions, cfg: cfg}, nil
}

// Partitions returns the underlying partitions, to look up an entry's instance with
// [Partitions.Owner]. Do not call their Run method.
func (r *Reconciler[T]) Partitions() *Partitions { return r.partitions }

// Run joins as the named instance, on a member or a mirror, and calls reconcile for the entries in the instance's
// partitions. An entry has one call at a time, with its latest value on this node. It gets a call:
//
//   - when the instance takes it over, and about once in each [ReconcilerConfig.Resync];
//   - when its value changes, except through [Reconciliation.Update] or [Reconciliation.Transact]. A change during a call
//     does not cancel that call, and causes one more;
//   - when it is deleted, unless its key has a new entry by its turn;
//   - as the last call has requested with [Reconciliation.DependOn] or [Reconciliation.After];
//   - after an error or a panic, or if it cannot be decoded, with a delay that doubles from 100 ms to 1 minute.
//     Each delay is shortened at random by up to half. A change of the entry or of a dependency shortens it to at most
//     a second, so an entry that keeps failing gets about one call a second at most, whatever changes it.
//
// An instance that takes over a partition reads from the history which entries were deleted while the partition had no owner,
// or shortly before: within a minute plus [ReconcilerConfig.Grace] and [PartitionsConfig.TTL]. After a crash, the minute
// ends with an earlier write, so an outage of the cluster does not use it up. Each such entry gets a call, even if it has had one.
// That search takes about as much CPU time as applying the collection's changes of that period did, but delays no other call.
// If an instance gives up a partition while deletions have needed a call for a minute, or loses its lease while any needs one,
// it calls [ReconcilerConfig.Failed] once for that partition, with an empty key and [ErrLost]. If an instance crashes with deletions
// of about that age, each instance that takes over from it makes such a report. If the history lacks a part of the
// period that a takeover reads, as after [cluster.Node.CompactHistory], and entries may have been deleted in it, Failed gets an empty
// key and an error that matches both ErrLost and [cluster.ErrCompacted]. A reconciler's first start reports nothing.
// A report does not replace the call, so keep an entry until its cleanup is done if that must happen.
//
// The result [Postpone] is no failure, and requests a call as [Reconciliation.After] does. A change or a resync causes an
// earlier call, but waits for up to a second, as after an error. [GiveUp] is a failure without a retry: the entry counts as
// given up, not as failing, and waits for a change of itself or a dependency, a resync or a takeover. Both can be wrapped.
// Either is an ordinary error if it is joined with an error of another kind, and so is a Postpone whose delay is not positive.
//
// A change also waits for up to a second after GiveUp, and for no longer than the delay after Postpone. No pause
// follows a call that returns nil, even with After. Return Postpone if the call records a message that differs each
// time, because two reconcilers of one entry would otherwise wake each other without a pause.
//
// No cause of calls and no parent makes another wait for its whole backlog. Changes, dependencies, takeovers, retries,
// After and resyncs share the workers equally while they have calls that are due, and the parents of a Group divide each
// cause's workers equally. A takeover begins with the entries that were written last. reconcile must be idempotent, and should
// bound its duration, as with [ReconcilerConfig.Timeout], because it occupies a worker. A call that has run for a minute is logged.
//
// When ctx is done or a partition is to move, no further call starts, and running calls keep their context for
// [ReconcilerConfig.Grace]. A lost lease and a closed node cancel it at once, so close the node only after Run has
// returned. The next owner starts only after the calls have returned or the lease has expired.
//
// Run keeps the keys of all entries in memory, and has no goroutine or timer for an entry. The cost of a change does not
// depend on the number of entries. Without a quorum, resyncs continue only until the lease ends, by default after about 11 s.
// While entries fail, are given up, have waited for a second or have been in one call for a minute, the instance publishes that
// for [Monitor], [Inspector.StuckEntries] and [Inspector.GivenUpEntries], at most every 5 s. Otherwise it only renews its lease.
//
// In a deploy from a Map to a Group or back, Run waits until the old instances have stopped, as for another
// [PartitionsConfig.Count].
//
// Run always returns an error, as [Partitions.Run] does, after all calls have returned.
func (r *Reconciler[T]) Run(ctx context.Context, name string, reconcile func(ctx context.Context, entry *Reconciliation[T]) error) error {
	if reconcile == nil {
		return wrap("run", r.path, fmt.Errorf("%w: the function is nil", cluster.ErrInvalid))
	}
	if unlimited := reconcile; r.cfg.Timeout > 0 {
		reconcile = func(ctx context.Context, entry *Reconciliation[T]) error {
			limited, cancel := context.WithTimeout(ctx, r.cfg.Timeout)
			defer cancel()
			if held, ok := ctx.(heldContext); ok {
				limited = heldContext{limited, held.lease} // Err must still check the lease's deadline
			}
			return unlimited(limited, entry)
		}
	}
	cfg, log := r.cfg, &reconcilerLog{node: r.node, path: r.path}
	if cfg.Failed == nil {
		cfg.Failed = log.failed
	}
	run := newReconcilerRun(r.node, r.entries, cfg, func(call *reconcileCall) error { return r.call(call, reconcile) })
	var background sync.WaitGroup
	defer background.Wait()
	// The loop outlasts ctx, because calls continue during the grace period.
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	background.Go(func() { run.loop(running) })
	background.Go(func() { run.report(running, log) })
	background.Go(func() { run.replayDeletions(running, r.partitions) })
	partitions := *r.partitions
	partitions.backlog = run.backlog
	return partitions.Run(ctx, name, run.own)
}
