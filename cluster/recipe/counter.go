package recipe

import (
	"context"
	"fmt"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// Counter is an int64 that any instance can add to atomically. Each successful Add
// is applied exactly once. A Counter is safe for concurrent use.
type Counter struct {
	node Node
	path tree.Path
}

// NewCounter returns the counter stored at path. A missing item counts as zero.
// NewCounter does not contact the cluster. It returns an error if node is nil or
// path is empty or invalid.
func NewCounter(node Node, path tree.Path) (*Counter, error) {
	if err := validate(node, path); err != nil {
		return nil, wrap("new counter", path, err)
	}
	return &Counter{node: node, path: slices.Clone(path)}, nil
}

// Add adds delta, which may be negative, and returns the new value. It blocks until
// the write is committed or ctx is done. It returns [cluster.ErrWrongKind] if the
// item is not a number.
//
// After [cluster.ErrOutcomeUnknown], calling Add again could add twice. Pass the
// write ID in the error to [cluster.Node.Outcome] instead.
func (c *Counter) Add(ctx context.Context, delta int64) (int64, error) {
	result, err := c.node.Apply(ctx, cluster.Add(c.path, delta))
	return result.Value(0).Int(), wrap("counter", c.path, err)
}

// Get returns the counter's value from a linearizable read, and blocks until that
// read completes or ctx is done. It returns [cluster.ErrWrongKind] if the item is
// not an integer.
func (c *Counter) Get(ctx context.Context) (int64, error) {
	now, err := c.node.Read(ctx)
	if err != nil {
		return 0, wrap("counter", c.path, err)
	}
	item, ok := now.Get(c.path)
	value := item.Value()
	if ok && value.Kind() != tree.Int {
		return 0, wrap("counter", c.path, fmt.Errorf("%w: expected an integer, got %v", cluster.ErrWrongKind, value.Kind()))
	}
	return value.Int(), nil
}
