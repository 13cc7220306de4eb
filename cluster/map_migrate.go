package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"example.com/gstate/cluster/internal/writes/codec"
	"example.com/gstate/cluster/internal/writes/preserve"
	"example.com/gstate/cluster/internal/writes/record"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// MigrateResult reports what a call of [Map.Migrate] has done.
type MigrateResult struct {
	// Changed is the number of entries that the call has rewritten. It excludes the
	// entries of a last write that failed with ErrOutcomeUnknown.
	Changed int
	// Unreadable is the number of entries that could not be decoded, or whose result had no place for
	// a recipe inside them. They were left as they are.
	Unreadable int
	// UnreadableKeys has the keys of up to 1,000 of those entries. Map.All reports them all.
	UnreadableKeys []string
}

const (
	// A batch ends at either bound, so that it delays other writes only briefly.
	migrateBatchEntries = 256
	migrateBatchBytes   = 128 << 10

	maxUnreadableKeys = 1000
	maxPostponedKeys  = 1000
)

// Migrate applies change to every entry, and rewrites each entry whose stored form differs from
// that of the result. Unlike [Map.Update], it stores the whole result, including fields that
// were absent or null, and conversions that only T's marshal methods have made. Like Update, it keeps
// the stored fields that T lacks, and stops with [ErrInvalid] at an edit of an array that could
// misplace them; see [Ref.Update]. It keeps a TTL, but neither starts nor renews one, even after [Map.WithTTL].
//
// [Map.Find] does not see a conversion in T's marshal methods until it is stored. To store it everywhere,
// pass a function that returns its argument.
//
// change must be idempotent: given its own result, it must change nothing. It runs on the
// caller's goroutine, and may run several times for an entry. Migrate can then be interrupted
// and called again, also on every instance at once.
//
// Migrate is safe beside other writers: it loses no edit and recreates no deleted entry. It is
// not atomic, but makes one pass in key order, in small batches, so its memory does not grow
// with the map. The pass covers every entry that exists throughout the call. A concurrent or
// later write can still store the old form, so call Migrate once no instance writes that form.
//
// Migrate skips the items of the recipes that are declared at or below the map's path, such as a lock
// among the entries or inside one; see [Node.Declarations]. Those items stay as they are even if T has a
// field with the same key, and change does not see them, except for a number of [ClassSequence] inside an
// entry. Data beside them is migrated, and so is a leaf of [ClassData] inside an entry.
// If the result lacks an array element that holds a recipe, or has another kind of value in place of a
// recipe's parent, the entry counts as unreadable.
//
// A loop of Put or Add on an entry, or a busy recipe inside it, can keep Migrate from rewriting it until
// ctx is done, and an entry that exceeds one write gives [ErrTooLarge]. Migrate leaves up to 1,000
// contended or oversized entries until the end, so that they do not hold up the others.
//
// An entry that cannot be decoded as a T is skipped and reported in the result. Migrate
// finishes the others, and then fails with [ErrWrongKind]. An error from change stops the
// pass, and is returned in an [*Error] with the entry's path. Otherwise Migrate blocks and
// fails as [Node.Read] and [Map.Update] do. After any error, the entries that were rewritten
// stay so, and the result counts them, except for a batch whose outcome is unknown.
func (m Map[T]) Migrate(ctx context.Context, change func(T) (T, error)) (MigrateResult, error) {
	return m.entries.migrate(ctx, codec.TypeFor[T](), untypedChange(change))
}

func (m mapHandle) migrate(ctx context.Context, typ codec.Type, change func(any) (any, error)) (MigrateResult, error) {
	pass := migration{entries: m, typ: typ, change: change}
	err := pass.run(ctx)
	if err == nil && pass.decodeErr != nil {
		err = fmt.Errorf("could not decode %d of the entries, such as: %w", pass.result.Unreadable, pass.decodeErr)
	}
	return pass.result, err
}

// migration is the state of one call of Migrate. It takes the node's current tree for each batch,
// because one tree for the whole pass would keep the old form of every entry in memory.
type migration struct {
	entries mapHandle
	typ     codec.Type
	change  func(any) (any, error)
	result  MigrateResult
	// decodeErr is the error of the first unreadable entry.
	decodeErr error
	// postponed has the keys of the entries that were contended or too large in a batch of their own.
	postponed []string
	// sorts reports that the type has put a stored list into a fixed order. Telling that from a random order takes
	// hundreds of round trips, so the rest of the pass writes every entry whose order differs.
	sorts bool
}

func (p *migration) run(ctx context.Context) error {
	t, err := p.entries.node.readFor(ctx, p.entries.path)
	if err != nil {
		return err
	}
	parent, err := p.entries.item(t)
	if err != nil || parent.Len() == 0 {
		return err
	}
	// The pass ends at the key that is now the last, so that a busy producer cannot prolong it.
	last := childKeys(parent, parent.Len()-1, parent.Len())[0]
	for from := 0; ; {
		keys := childKeys(parent, from, min(from+migrateBatchEntries, positionAfter(parent, last)))
		if len(keys) == 0 {
			return p.writePostponed(ctx)
		}
		if err := p.migrate(ctx, keys); err != nil {
			return err
		}
		if parent, err = p.current(); err != nil {
			return err
		}
		from = positionAfter(parent, keys[len(keys)-1])
	}
}

// current returns the map's item in the node's local state.
func (p *migration) current() (tree.Item, error) {
	t, err := p.entries.node.ReadLocal()
	if err != nil {
		return tree.Item{}, err
	}
	return p.entries.item(t)
}

// childKeys returns the keys of the children at the positions in [from, to).
func childKeys(parent tree.Item, from, to int) (keys []string) {
	for key := range parent.ChildrenFrom(from) {
		if from+len(keys) >= to {
			break
		}
		keys = append(keys, key)
	}
	return keys
}

// positionAfter returns the position of the first child whose key sorts after key.
func positionAfter(parent tree.Item, key string) int {
	if _, exists := parent.Child(key); exists {
		return parent.Position(key) + 1
	}
	return parent.Position(key)
}

// migrate rewrites the entries with the given keys.
func (p *migration) migrate(ctx context.Context, keys []string) error {
	for len(keys) > 0 {
		batch, rest, err := p.plan(ctx, keys)
		if err != nil {
			return err
		}
		if err := p.write(ctx, batch); err != nil {
			return err
		}
		keys = rest
	}
	return nil
}

// migrationBatch has a conditional operation for each key.
type migrationBatch struct {
	keys []string
	ops  []Op
	// recipes are those from which the batch was planned.
	recipes mapRecipes
}

// missesRecipe reports whether an entry has got a recipe since the batch was planned. The conditions notice
// a recipe that writes an item, but not a declaration that only adopts one.
func (b migrationBatch) missesRecipe(state fsm.State) bool {
	now := recipesIn(state, b.recipes.path)
	return slices.ContainsFunc(b.keys, func(key string) bool { return now.count(key) > b.recipes.count(key) })
}

// plan returns a batch for the first keys, and the keys that did not fit.
func (p *migration) plan(ctx context.Context, keys []string) (batch migrationBatch, rest []string, err error) {
	state := p.entries.node.applied.State()
	parent, err := p.entries.item(state.Tree)
	if err != nil {
		return batch, nil, err
	}
	batch.recipes = recipesIn(state, p.entries.path)
	size := 0
	for i, key := range keys {
		if size >= migrateBatchBytes {
			return batch, keys[i:], nil
		}
		if ctx.Err() != nil {
			return batch, nil, p.failed(key, context.Cause(ctx))
		}
		item, exists := parent.Child(key)
		if !exists {
			continue
		}
		stored := record.Writable(item, p.typ.Reflect(), state.Level)
		if batch.recipes.needsWhole(key, stored) {
			stored = record.Whole(item)
		}
		rewritten, unreadable, err := p.rewriteEntry(batch.recipes, key, stored.Value)
		if unreadable != nil {
			p.skip(key, unreadable)
			continue
		}
		if errors.Is(err, preserve.ErrUndecided) && len(p.postponed) < maxPostponedKeys {
			p.postponed = append(p.postponed, key)
			continue
		}
		if err != nil {
			return batch, nil, p.failed(key, err)
		}
		if !rewritten.Equal(stored.Value) {
			path := p.entries.path.Child(key)
			batch.keys = append(batch.keys, key)
			unchanged := Condition{condition: stored.Unmodified(path, item, item.Newest())}
			batch.ops = append(batch.ops, putRecord(path, stored, rewritten).If(unchanged))
			size += rewritten.Size().Bytes
		}
	}
	return batch, nil, nil
}

// rewriteEntry returns the new form of an entry, or the reason to skip it as unreadable.
func (p *migration) rewriteEntry(recipes mapRecipes, key string, stored tree.Value) (rewritten tree.Value, unreadable, err error) {
	data, items := recipes.split(key, stored)
	if items.whole {
		return stored, nil, nil
	}
	value, unreadable := p.typ.Decode(data)
	if unreadable != nil {
		return tree.Value{}, unreadable, nil
	}
	if data, err = p.rewrite(data, value); err != nil {
		return tree.Value{}, nil, err
	}
	rewritten, unreadable = items.joined(data)
	return rewritten, unreadable, nil
}

// rewrite returns the new form of stored, which has been decoded as value.
func (p *migration) rewrite(stored tree.Value, value any) (tree.Value, error) {
	known, err := tree.ValueOf(value) // before change, which may modify what value points to
	if err != nil {
		return tree.Value{}, err
	}
	value, err = p.change(value)
	if err != nil {
		return tree.Value{}, err
	}
	written, err := codec.EncodeAs(p.typ.Reflect(), value)
	if err != nil {
		return tree.Value{}, err
	}
	reader := preserve.NewReader(p.typ, written, tree.ValueOf)
	rewritten, err := preserve.Rewrite(stored, known, written, reader.Type())
	if err != nil || p.sorts || rewritten.Equal(stored) {
		return rewritten, err
	}
	if reader.Shuffled(stored, rewritten) {
		return stored, nil
	}
	p.sorts = reader.Exhausted()
	return rewritten, nil
}

// write applies a batch. After a conflict or at a limit it migrates each half again, so it needs a
// bounded number of writes to isolate the entries that are the cause.
func (p *migration) write(ctx context.Context, batch migrationBatch) error {
	if len(batch.keys) == 0 {
		return nil
	}
	err := ErrConflict
	if node := p.entries.node; !batch.missesRecipe(node.applied.State()) {
		_, err = node.Apply(ctx, batch.ops...)
	}
	if err == nil {
		p.result.Changed += len(batch.keys)
		return nil
	}
	if !smallerBatchMayPass(err) {
		return err
	}
	if len(batch.keys) == 1 {
		if errors.Is(err, ErrQuota) || errors.Is(err, ErrBusy) {
			return p.failed(batch.keys[0], err) // the next entries would meet the same limit
		}
		p.postponed = append(p.postponed, batch.keys[0])
		if len(p.postponed) > maxPostponedKeys {
			return p.writePostponed(ctx)
		}
		return nil
	}
	half := len(batch.keys) / 2
	if err := p.migrate(ctx, batch.keys[:half]); err != nil {
		return err
	}
	return p.migrate(ctx, batch.keys[half:])
}

func smallerBatchMayPass(err error) bool {
	for _, cause := range []error{ErrConflict, ErrNotFound, ErrTooLarge, ErrQuota, ErrBusy} {
		if errors.Is(err, cause) {
			return !errors.Is(err, ErrOutcomeUnknown)
		}
	}
	return false
}

// writePostponed continues after an oversized entry, because that entry would stop every later call too.
func (p *migration) writePostponed(ctx context.Context) error {
	var oversized error
	for _, key := range p.postponed {
		if err := p.writeOne(ctx, key); errors.Is(err, ErrTooLarge) {
			oversized = cmp.Or(oversized, err)
		} else if err != nil {
			return err
		}
	}
	p.postponed = nil
	return oversized
}

// writeOne rewrites one entry as Update would, taking turns with the entry's other writers.
func (p *migration) writeOne(ctx context.Context, key string) error {
	path := p.entries.path.Child(key)
	var changed bool
	var decodeErr error
	_, err := p.entries.node.updateItem(ctx, path, func(tx *Tx) error {
		changed, decodeErr = false, nil
		stored, exists := tx.getRecord(path, p.typ.Reflect())
		if !exists {
			return nil
		}
		recipes := recipesIn(tx.state(), p.entries.path)
		if recipes.needsWhole(key, stored) {
			whole, _ := tx.Get(path)
			stored = record.Record{Value: whole}
		}
		rewritten, unreadable, err := p.rewriteEntry(recipes, key, stored.Value)
		if err != nil || unreadable != nil || rewritten.Equal(stored.Value) {
			decodeErr = unreadable
			return err
		}
		changed = true
		return tx.Do(putRecord(path, stored, rewritten))
	})
	switch {
	case err != nil:
		return p.failed(key, err)
	case decodeErr != nil:
		p.skip(key, decodeErr)
	case changed:
		p.result.Changed++
	}
	return nil
}

// skip records an unreadable entry.
func (p *migration) skip(key string, cause error) {
	if p.decodeErr == nil {
		p.decodeErr = p.failed(key, cause)
	}
	p.result.Unreadable++
	if len(p.result.UnreadableKeys) < maxUnreadableKeys {
		p.result.UnreadableKeys = append(p.result.UnreadableKeys, key)
	}
}

func (p *migration) failed(key string, cause error) error {
	return p.entries.child(key).failed("migrate", p.entries.node.Tree().Revision(), cause)
}
