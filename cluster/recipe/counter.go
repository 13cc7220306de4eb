package recipe

import (
	"context"
	"fmt"
	"math"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// Counter is an int64 that any instance can add to atomically. Each successful Add
// is applied exactly once. It is a plain integer item, and declares nothing.
// A Counter is safe for concurrent use.
type Counter struct {
	node Node
	path tree.Path
}

// NewCounter returns the counter stored at path. A missing or null item counts as zero.
// NewCounter does not contact the cluster. It returns an error if node is nil or
// path is empty or invalid.
func NewCounter(node Node, path tree.Path) (*Counter, error) {
	if err := validate(node, path); err != nil {
		return nil, wrap("new counter", path, err)
	}
	return &Counter{node: node, path: slices.Clone(path)}, nil
}

// acceptsNumber implements cluster.Recipe.Accepts for the items to which cluster.Add applies.
func acceptsNumber(e cluster.Existing) bool {
	return e.Item.IsLeaf() && (e.Item.Kind() == tree.Null || e.Item.Value().IsNumber())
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
	if ok && value.Kind() != tree.Int && value.Kind() != tree.Null {
		return 0, wrap("counter", c.path, fmt.Errorf("%w: expected an integer, got %v", cluster.ErrWrongKind, value.Kind()))
	}
	return value.Int(), nil
}

// IDs generates positive integers that are unique across the cluster and across
// restarts. It reserves them in blocks, with one write per block, and later blocks
// have higher numbers. The numbers from one IDs value increase; those from
// different values interleave. The unused part of a block is lost when the process
// exits. An IDs is safe for concurrent use.
//
// Neither a revert nor a restore makes it repeat a number. After a restore, the numbers may
// continue above the Unix time in microseconds. A new generator starts at 1, or at that time if the
// cluster has been restored, because the backup may be older than the generator. To choose the start,
// insert the number before it at the path.
//
// The path holds the only record of the numbers. If it is deleted, an IDs that has reserved a block refuses
// to reserve another, and any other IDs starts a new generator there.
type IDs struct {
	node   Node
	recipe cluster.Recipe
	path   tree.Path
	size   int64
	// left holds the current block. Receiving from it locks the block.
	left chan block
}

// block is the inclusive range of IDs from next to last.
type block struct{ next, last int64 }

// NewIDs returns the ID generator stored at path, where the highest reserved number
// is kept. size is the block size: larger blocks mean fewer writes and larger gaps.
//
// NewIDs does not contact the cluster. It returns an error if size is not between 1
// and [math.MaxInt32], node is nil, or path is empty or invalid.
func NewIDs(node Node, path tree.Path, size int) (*IDs, error) {
	err := validate(node, path)
	if err == nil && (size < 1 || size > math.MaxInt32) {
		err = fmt.Errorf("%w: block size %d, must be between 1 and %d", cluster.ErrInvalid, size, math.MaxInt32)
	}
	if err != nil {
		return nil, wrap("new ids", path, err)
	}
	s := &IDs{node: node, path: slices.Clone(path), size: int64(size), left: make(chan block, 1)}
	s.recipe = declaration(path, KindIDs, cluster.ClassSequence, acceptsNumber)
	s.left <- block{next: 1, last: 0}
	return s, nil
}

// Next returns the next ID. When the current block is used up, it blocks until a
// new one is reserved or ctx is done. It is safe to call Next again after any
// error; a block whose reservation had an unknown outcome is skipped.
//
// Next fails with [cluster.ErrConflict] if it needs a block while the stored number is missing, or
// lower than the end of the last block of s. To continue, revert the path with [cluster.Node.Revert],
// or store a number above all IDs there. To start again on purpose, call [NewIDs] again.
func (s *IDs) Next(ctx context.Context) (int64, error) {
	var b block
	select {
	case b = <-s.left:
	case <-ctx.Done():
		return 0, wrap("next id", s.path, context.Cause(ctx))
	}
	defer func() { s.left <- b }()
	if b.next > b.last {
		last, err := s.reserve(ctx, b.last)
		if err != nil {
			return 0, wrap("next id", s.path, err)
		}
		b = block{next: last - s.size + 1, last: last}
	}
	id := b.next
	b.next++
	return id, nil
}

var errNumberLost = fmt.Errorf("%w: the generator's number was deleted or lowered, so IDs would repeat; "+
	"revert its path, or store a number above all IDs there", cluster.ErrConflict)

// reserve reserves a block, and returns its last number. previous is that of the block before, or 0.
func (s *IDs) reserve(ctx context.Context, previous int64) (last int64, err error) {
	add := cluster.Add(s.path, s.size)
	if previous > 0 {
		add = add.If(cluster.Exists(s.path).FailWith(errNumberLost))
		err = s.checkNumber(ctx, previous)
	} else {
		err = s.skipLostNumbers(ctx)
	}
	if err != nil {
		return 0, err
	}
	result, err := s.node.Apply(ctx, add, cluster.Consume(s.recipe))
	last = result.Value(0).Int()
	if err == nil && previous > 0 && last-s.size < previous { // lowered after checkNumber
		return 0, errNumberLost
	}
	return last, err
}

// checkNumber fails if the stored number is missing or below least. It precedes the write, because retries would otherwise
// raise the number to least, and then issue the IDs that other instances have reserved above it.
func (s *IDs) checkNumber(ctx context.Context, least int64) error {
	isLost := func(t *tree.Tree) bool {
		item, exists := t.Get(s.path)
		return !exists || acceptsNumber(cluster.Existing{Item: item}) && item.Value().Int() < least
	}
	if !isLost(s.node.Tree()) {
		return nil
	}
	now, err := s.node.Read(ctx) // this node may not have applied the repair yet
	if err == nil && isLost(now) {
		return errNumberLost
	}
	return err
}

// restoredRevision is a revision that only a restore reaches, by moving the revision to the Unix time in microseconds.
const restoredRevision = 1 << 49

// skipLostNumbers starts a generator that has no number yet at the current revision, if the cluster has been restored.
// The backup's cluster may have used the generator after the backup. A restore raises the generators that it
// knows to the same floor.
func (s *IDs) skipLostNumbers(ctx context.Context) error {
	isNew := func(t *tree.Tree) bool {
		item, exists := t.Get(s.path)
		return !exists || item.Kind() == tree.Null
	}
	for isNew(s.node.Tree()) {
		now, err := s.node.Read(ctx) // this node may not have applied the restore yet
		if err != nil || !isNew(now) || now.Revision() < restoredRevision {
			return err
		}
		_, err = s.node.Apply(ctx, cluster.Add(s.path, int64(now.Revision())).If(unchanged(now, s.path)), cluster.Consume(s.recipe))
		if !rejected(err) {
			return err
		}
	}
	return nil
}
