package sim

import (
	"context"
	"errors"
	"iter"
	"math/rand/v2"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// node is the part of cluster.Node that clients use. Bugs are injected by wrapping it.
type node interface {
	Transact(ctx context.Context, run func(view) error) (cluster.Result, error)
	Apply(ctx context.Context, ops ...cluster.Op) (cluster.Result, error)
	Read(ctx context.Context) (*tree.Tree, error)
	ReadWithin(ctx context.Context, staleness time.Duration) (*tree.Tree, error)
	Tree() *tree.Tree
	Status() cluster.Status
	Outcome(ctx context.Context, id cluster.WriteID) (cluster.Result, error)
	Watch(ctx context.Context, query tree.Query, options ...cluster.WatchOption) iter.Seq2[cluster.Event, error]
	TreeAt(ctx context.Context, revision uint64, queries ...tree.Query) (*tree.Tree, error)
	History(ctx context.Context, path tree.Path, before uint64) iter.Seq2[cluster.ItemChange, error]
	PlanRevert(ctx context.Context, path tree.Path, revision uint64) (*cluster.RevertPlan, error)
	Audit(before uint64) (iter.Seq[cluster.AuditRecord], error)
	// Since wraps cluster.Since.
	Since(revision uint64) cluster.WatchOption
	// Expire wraps cluster.Expire.
	Expire(path tree.Path, ttl time.Duration) cluster.Op
	// Guard fences an operation with an owner's condition.
	Guard(op cluster.Op, held cluster.Condition) cluster.Op
	// Recipes returns the node for recipes.
	Recipes() recipe.Node
}

// view is the interface of a transaction.
type view interface {
	List(path tree.Path) []int
	Append(path tree.Path, element int) error
	Set(path tree.Path, list []int) error
	// Keys returns the keys of an item's children, using a query if byQuery is set.
	Keys(path tree.Path, byQuery bool) []string
	Insert(path tree.Path) error
	Remove(path tree.Path) error
}

// correct is a node without an injected bug.
type correct struct{ *cluster.Node }

func (s correct) Transact(ctx context.Context, run func(view) error) (cluster.Result, error) {
	return s.Node.Transact(ctx, func(tx *cluster.Tx) error { return run(correctView{tx}) })
}

func (s correct) Expire(path tree.Path, ttl time.Duration) cluster.Op {
	return cluster.Expire(path, ttl)
}

func (s correct) Since(revision uint64) cluster.WatchOption { return cluster.Since(revision) }

func (s correct) Guard(op cluster.Op, held cluster.Condition) cluster.Op { return op.If(held) }

func (s correct) Recipes() recipe.Node { return s.Node }

type correctView struct{ tx *cluster.Tx }

func (v correctView) List(path tree.Path) []int {
	value, _ := v.tx.Get(path)
	return elements(value)
}

func (v correctView) Append(path tree.Path, element int) error {
	return v.tx.Do(cluster.Append(path, element))
}

func (v correctView) Set(path tree.Path, list []int) error {
	return v.tx.Do(cluster.Set(path, list))
}

func (v correctView) Keys(path tree.Path, byQuery bool) []string {
	if !byQuery {
		return v.tx.Keys(path)
	}
	query, err := tree.Subtree(path).Select(tree.Keys())
	if err != nil {
		panic(err) // the query is constant
	}
	var keys []string
	found, _ := v.tx.Query(query)
	for _, key := range found.Elements() {
		keys = append(keys, key.Str())
	}
	return keys
}

func (v correctView) Insert(path tree.Path) error { return v.tx.Do(cluster.Insert(path, true)) }

func (v correctView) Remove(path tree.Path) error { return v.tx.Do(cluster.Remove(path)) }

func elements(value tree.Value) []int {
	list := make([]int, 0, value.Len())
	for _, element := range value.Elements() {
		list = append(list, int(element.Int()))
	}
	return list
}

// client runs operations sequentially.
type client struct {
	*world
	// process is the client's number in the history. It changes after each unknown outcome.
	process int
	home    string
	random  *rand.Rand
}

// run runs the workload's operations until ctx is done.
func (c *client) run(ctx context.Context, load workload) {
	for ctx.Err() == nil {
		time.Sleep(time.Duration(c.random.IntN(25)) * time.Millisecond)
		if n := c.anyNode(); n != nil {
			load.step(c, n)
		}
	}
}

// anyNode returns the client's home node or a random one, or nil if that node is down.
func (c *client) anyNode() node {
	id := c.home
	if c.random.IntN(2) == 0 {
		ids := c.nodeIDs()
		id = ids[c.random.IntN(len(ids))]
	}
	c.checkTrees()
	if n := c.node(id); n != nil {
		return c.bug(correct{n})
	}
	return nil
}

// isLast reports whether the client's home is the last node, which is a mirror if there are any.
func (c *client) isLast() bool { return c.home == c.nodeIDs()[len(c.nodeIDs())-1] }

// timeout returns a context with a random timeout of up to 12 ms, 150 ms or 3 s.
func (c *client) timeout() (context.Context, context.CancelFunc) {
	limit := []time.Duration{12 * time.Millisecond, 150 * time.Millisecond, 3 * time.Second, 3 * time.Second}[c.random.IntN(4)]
	return context.WithTimeout(context.Background(), time.Duration(c.random.Int64N(int64(limit))))
}

// now returns a unique logical timestamp.
func (c *client) now() int64 { return c.instant.Add(1) }

// next gives the client a new process number.
func (c *client) next() { c.process += 1000 }

// expected reports whether a fault can explain the error. Rejections by the state machine do not
// count.
func expected(err error) bool {
	for _, target := range []error{
		cluster.ErrOutcomeUnknown, cluster.ErrNoLeader, cluster.ErrBusy, cluster.ErrClosed,
		context.DeadlineExceeded, context.Canceled,
	} {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}

// result is the outcome of a write.
type result int

const (
	applied result = iota
	conflict
	missing
	exists
	unknownOutcome
	// notApplied means that the write was not applied and never will be.
	notApplied
)

var resultNames = []string{"ok", "conflict", "not found", "exists", "unknown", "not applied"}

func resultOf(err error) result {
	switch {
	case err == nil:
		return applied
	case errors.Is(err, cluster.ErrOutcomeUnknown):
		return unknownOutcome
	case errors.Is(err, cluster.ErrConflict):
		return conflict
	case errors.Is(err, cluster.ErrNotFound):
		return missing
	case errors.Is(err, cluster.ErrExists):
		return exists
	}
	return notApplied
}
