package recipe

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// Operator intervenes in recipes, given only their paths. It is safe for concurrent use.
//
// Each method performs a linearizable read, and blocks until its writes are committed or ctx is done. Its first write adds
// a record to the audit trail. If the path holds other data or another kind of recipe, the method returns
// [cluster.ErrWrongKind] and changes nothing. The other errors are those of [cluster.Node.Apply].
type Operator struct {
	node   OperatorNode
	access Access
	upTo   uint64
}

// NewOperator returns an Operator. An action that needs dead letters at a path that access rejects fails with its error.
func NewOperator(node OperatorNode, access Access) Operator {
	return Operator{node: node, access: access, upTo: math.MaxUint64}
}

// Cutoff returns the revision that separates the present holders or tasks of the recipe at path from all later ones.
// It writes nothing. See [Operator.UpTo].
func (o Operator) Cutoff(ctx context.Context, path tree.Path) (uint64, error) {
	t, err := o.node.Read(ctx)
	if err != nil {
		return 0, err
	}
	item, _ := t.Get(path)
	if d, err := findRecipe(o.node, path); err == nil && (d.Kind == KindLock || d.Kind == KindSemaphore) {
		return lineOf(o.node, d, item).lastToken(), nil
	}
	return t.Revision(), nil
}

// UpTo returns an Operator that breaks, retries and purges only what was created up to a revision from
// [Operator.Cutoff]. Its calls can be repeated after any error without reaching the next holder or a newer task.
func (o Operator) UpTo(revision uint64) Operator {
	o.upTo = revision
	return o
}

// audited returns a context whose first write records an action. arguments has pairs of names and values.
func audited(ctx context.Context, action string, path tree.Path, arguments ...string) context.Context {
	all := map[string]string{"path": path.String()}
	for pair := range slices.Chunk(arguments, 2) {
		all[pair[0]] = pair[1]
	}
	return cluster.WithAudit(ctx, action, all)
}

// find returns the declaration of path, which must have one of the kinds.
func (o Operator) find(ctx context.Context, path tree.Path, kinds ...string) (cluster.Declaration, error) {
	if _, err := o.node.Read(ctx); err != nil {
		return cluster.Declaration{}, err
	}
	d, err := findRecipe(o.node, path)
	if err == nil && !slices.Contains(kinds, d.Kind) {
		err = otherKind(d, kinds[0])
	}
	return d, err
}

// BreakLock takes a lock, an election or a semaphore from the holder with the given token, or from all present holders
// if token is 0. It returns the number of holders, or [cluster.ErrNotFound] if there is none. With a token, it is safe to
// call again after any error.
//
// Writes with the holder's [Held.Condition] fail from then on, and its [Held.Context] ends within 100 ms after its node has
// applied the break. The next holder does not wait for that, so work that is not fenced can overlap.
func (o Operator) BreakLock(ctx context.Context, path tree.Path, token uint64) (broken int, err error) {
	d, err := o.find(ctx, path, KindLock, KindSemaphore)
	if err != nil && !errors.Is(err, cluster.ErrNotFound) {
		return 0, wrap("break", path, err)
	}
	if err == nil {
		item, _ := o.node.Tree().Get(path)
		l := lineOf(o.node, d, item)
		holders := slices.DeleteFunc(l.entries[:l.holding], func(e tree.Item) bool {
			return e.Created() > o.upTo || token != 0 && e.Created() != token || !isEntry(o.node, l.path, e)
		})
		if broken, err = o.removeHolders(ctx, d, l.path, holders); broken > 0 || err != nil {
			return broken, wrap("break", path, err)
		}
	}
	return 0, wrap("break", path, fmt.Errorf("%w: the lock has no holder%s", cluster.ErrNotFound, onlyIf(token != 0, fmt.Sprint(" with token ", token))))
}

// removeHolders removes the given children of parent, except for those that leave in the meantime.
func (o Operator) removeHolders(ctx context.Context, d cluster.Declaration, parent tree.Path, holders []tree.Item) (removed int, err error) {
	gone := func(e tree.Item) bool { return deleted(o.node, parent.Child(e.Key()), e.Created()) }
	writing := ctx
	err = inBatches(holders, maxSweptItems, func(batch []tree.Item) error {
		for {
			if batch = slices.DeleteFunc(slices.Clone(batch), gone); len(batch) == 0 {
				return nil
			}
			if removed == 0 {
				writing = audited(ctx, "lock.break", d.Path, "token", strconv.FormatUint(batch[0].Created(), 10), "holders", strconv.Itoa(len(holders)))
			}
			var ops []cluster.Op
			for _, e := range batch {
				ops = append(ops, removeHeld(parent.Child(e.Key()), e.Created()))
			}
			_, err := o.node.Apply(writing, ops...)
			if err == nil {
				removed += len(ops)
			}
			if !rejected(err) || !slices.ContainsFunc(batch, gone) {
				return err
			}
		}
	})
	return removed, err
}

// PauseSchedule is [Schedule.Pause] for the schedule at path. It returns [cluster.ErrNotFound] if nothing is stored there.
func (o Operator) PauseSchedule(ctx context.Context, path tree.Path) error {
	return o.controlSchedule(ctx, "pause", path, (*Schedule).Pause)
}

// ResumeSchedule is [Schedule.Resume] for the schedule at path. It fails as [Operator.PauseSchedule] does.
func (o Operator) ResumeSchedule(ctx context.Context, path tree.Path) error {
	return o.controlSchedule(ctx, "resume", path, (*Schedule).Resume)
}

// RunSchedule is [Schedule.RunNow] for the schedule at path. It fails as [Operator.PauseSchedule] does.
func (o Operator) RunSchedule(ctx context.Context, path tree.Path) error {
	return o.controlSchedule(ctx, "run", path, (*Schedule).RunNow)
}

func (o Operator) controlSchedule(ctx context.Context, action string, path tree.Path, do func(*Schedule, context.Context) error) error {
	if _, err := o.find(ctx, path, KindSchedule); err != nil {
		return wrap(action, path, err)
	}
	return do(newSchedule(o.node, path, ScheduleConfig{}), audited(ctx, "schedule."+action, path))
}
