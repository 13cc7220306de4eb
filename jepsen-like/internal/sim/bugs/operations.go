package bugs

import (
	"context"
	"errors"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// ReadStale serves linearizable reads from the local tree.
func ReadStale(n world.Node) world.Node { return staleReader{n} }

// ForgetConditions commits transactions without validating their reads, and reports conflicts as
// success.
func ForgetConditions(n world.Node) world.Node { return conflictBlind{n, false} }

// Overwrite is like ForgetConditions, and also overwrites the lists that a transaction sets.
func Overwrite(n world.Node) world.Node { return conflictBlind{n, true} }

// Resend repeats a write with an unknown outcome as a new write.
func Resend(n world.Node) world.Node { return resender{n} }

// ReportUnknownAs returns the bug that replaces unknown outcomes with hope.
func ReportUnknownAs(hope error) world.Bug {
	return func(n world.Node) world.Node { return optimist{n, hope} }
}

// GuessOutcome returns the bug that answers every lookup of an outcome with err.
func GuessOutcome(err error) world.Bug {
	return func(n world.Node) world.Node { return guesser{n, err} }
}

// staleReader serves linearizable reads from the local tree.
type staleReader struct{ world.Node }

func (n staleReader) Read(context.Context) (*tree.Tree, error) { return n.Tree(), nil }

// conflictBlind commits transactions without validating their reads, and reports conflicts as
// success. It either overwrites a list that was read and set, or appends the new element.
type conflictBlind struct {
	world.Node
	overwrites bool
}

func (n conflictBlind) Transact(ctx context.Context, run func(world.View) error) (cluster.Result, error) {
	v := &blindView{base: n.Tree(), lists: map[string][]int{}, overwrites: n.overwrites}
	if err := run(v); err != nil {
		return cluster.Result{}, err
	}
	if len(v.ops) == 0 {
		return cluster.Result{}, nil
	}
	return n.Apply(ctx, v.ops...)
}

func (n conflictBlind) Apply(ctx context.Context, ops ...cluster.Op) (cluster.Result, error) {
	result, err := n.Node.Apply(ctx, ops...)
	if errors.Is(err, cluster.ErrConflict) {
		err = nil
	}
	return result, err
}

// blindView collects operations, and shows lists as they would be after them.
type blindView struct {
	base       *tree.Tree
	lists      map[string][]int
	ops        []cluster.Op
	overwrites bool
}

func (v *blindView) List(path tree.Path) []int {
	if list, changed := v.lists[path.String()]; changed {
		return list
	}
	item, _ := v.base.Get(path)
	return world.Elements(item.Value())
}

func (v *blindView) Append(path tree.Path, element int) error {
	v.lists[path.String()] = append(slices.Clone(v.List(path)), element)
	v.ops = append(v.ops, cluster.Append(path, element))
	return nil
}

func (v *blindView) Set(path tree.Path, list []int) error {
	if !v.overwrites {
		return v.Append(path, list[len(list)-1])
	}
	v.lists[path.String()] = list
	v.ops = append(v.ops, cluster.Set(path, list))
	return nil
}

func (v *blindView) Keys(path tree.Path, _ bool) []string {
	item, _ := v.base.Get(path)
	var keys []string
	for key := range item.Children() {
		keys = append(keys, key)
	}
	return keys
}

func (v *blindView) Insert(path tree.Path) error {
	v.ops = append(v.ops, cluster.Insert(path, true))
	return nil
}

func (v *blindView) Remove(path tree.Path) error {
	v.ops = append(v.ops, cluster.Delete(path))
	return nil
}

// ErrRejected is the error of a write that was certainly not applied.
var ErrRejected = &cluster.Error{Operation: "apply", Err: cluster.ErrBusy}

// optimist replaces unknown outcomes with a fixed result.
type optimist struct {
	world.Node
	hope error
}

func (n optimist) Transact(ctx context.Context, run func(world.View) error) (cluster.Result, error) {
	result, err := n.Node.Transact(ctx, run)
	return result, n.turn(err)
}

func (n optimist) Apply(ctx context.Context, ops ...cluster.Op) (cluster.Result, error) {
	result, err := n.Node.Apply(ctx, ops...)
	return result, n.turn(err)
}

func (n optimist) turn(err error) error {
	if errors.Is(err, cluster.ErrOutcomeUnknown) {
		return n.hope
	}
	return err
}

// resender resends an indeterminate write as a new write.
type resender struct{ world.Node }

func (n resender) Apply(ctx context.Context, ops ...cluster.Op) (cluster.Result, error) {
	result, err := n.Node.Apply(ctx, ops...)
	if errors.Is(err, cluster.ErrOutcomeUnknown) {
		again, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		return n.Node.Apply(again, ops...)
	}
	return result, err
}

// guesser returns a fixed result instead of looking up an outcome.
type guesser struct {
	world.Node
	guess error
}

func (n guesser) Outcome(context.Context, cluster.WriteID) (cluster.Result, error) {
	return cluster.Result{}, n.guess
}

// mislabeler is the injected bug that replaces the action of every write.
type mislabeler struct{ world.Node }

// Mislabel gives every write the wrong action in the audit trail.
func Mislabel(n world.Node) world.Node { return mislabeler{n} }

func (m mislabeler) Apply(ctx context.Context, ops ...cluster.Op) (cluster.Result, error) {
	return m.Node.Apply(cluster.WithAudit(ctx, "other", nil), ops...)
}
