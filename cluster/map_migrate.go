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

// MigrateResult reports what a call of [Map.Migrate] or [Group.Migrate] has done.
type MigrateResult struct {
	// Changed is the number of entries that the call has rewritten. It excludes the
	// entries of a last write that failed with ErrOutcomeUnknown.
	Changed int
	// Unreadable is the number of entries that could not be decoded, or whose result had no place for
	// a recipe inside them. They were left as they are.
	Unreadable int
	// UnreadableKeys has the keys of up to 1,000 of those entries. All reports them all.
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
// If a quota refuses an entry, Migrate leaves the remaining entries under that quota as they are. It finishes
// the others, such as those of other tenants, and then fails with the first [ErrQuota].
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
	refusal := m.unique.refusal()
	if refusal != nil {
		return MigrateResult{}, refusal
	}
	pass := migration{entries: m, group: tree.Internals.ChildrenOf(m.path), typ: typ, change: change}
	return pass.run(ctx)
}

// migration is the state of one call of Migrate. It takes the node's current tree for each batch,
// because one tree for the whole pass would keep the old form of every entry in memory.
type migration struct {
	// entries is the Map, or else a handle for the root of the Group.
	entries mapHandle
	group   tree.Group
	inGroup bool
	typ     codec.Type
	change  func(any) (any, error)
	result  MigrateResult
	// decodeErr is the error of the first unreadable entry.
	decodeErr error
	// quotaErr is the first refusal by a quota that covers only some entries, and full the path of the last such quota.
	quotaErr error
	full     tree.Path
	// queued has the entries that the walk has found for the next batch.
	queued []tree.Path
	// postponed has the entries that were contended or too large in a batch of their own.
	postponed []tree.Path
	// sorts reports that the type has put a stored list into a fixed order. Telling that from a random order takes
	// hundreds of round trips, so the rest of the pass writes every entry whose order differs.
	sorts bool
}

func (p *migration) run(ctx context.Context) (MigrateResult, error) {
	err := p.makePass(ctx)
	err = cmp.Or(err, p.quotaErr)
	if err == nil && p.decodeErr != nil {
		err = fmt.Errorf("could not decode %d of the entries, such as: %w", p.result.Unreadable, p.decodeErr)
	}
	return p.result, err
}

func (p *migration) makePass(ctx context.Context) error {
	_, err := p.entries.node.readFor(ctx, p.entries.path)
	if err != nil {
		return err
	}
	err = p.walk(ctx, p.entries.path)
	if err != nil {
		return err
	}
	err = p.flush(ctx)
	if err != nil {
		return err
	}
	return p.writePostponed(ctx)
}

// migrate rewrites the entries with the given paths.
func (p *migration) migrate(ctx context.Context, paths []tree.Path) error {
	for len(paths) > 0 {
		batch, rest, err := p.plan(ctx, paths)
		if err != nil {
			return err
		}
		if err := p.write(ctx, batch); err != nil {
			return err
		}
		paths = rest
	}
	return nil
}

// migrationBatch has a conditional operation for each path.
type migrationBatch struct {
	paths []tree.Path
	ops   []Op
	// needsCheck reports that an operation changes a unique field.
	needsCheck bool
	// recipes are those from which the batch was planned.
	recipes mapRecipes
}

// apply makes one attempt to write the batch.
func (b migrationBatch) apply(ctx context.Context, entries mapHandle) error {
	if b.needsCheck {
		return entries.unique.applyOnce(ctx, b.ops)
	}
	_, err := entries.node.Apply(ctx, b.ops...)
	return err
}

// missesRecipe reports whether an entry has got a recipe since the batch was planned. The conditions notice
// a recipe that writes an item, but not a declaration that only adopts one.
func (b migrationBatch) missesRecipe(state fsm.State) bool {
	now := recipesIn(state, b.recipes.entries)
	return slices.ContainsFunc(b.paths, func(path tree.Path) bool { return now.count(path) > b.recipes.count(path) })
}

// plan returns a batch for the first paths, and the paths that did not fit.
func (p *migration) plan(ctx context.Context, paths []tree.Path) (batch migrationBatch, rest []tree.Path, err error) {
	state := p.entries.node.applied.State()
	err = p.checkKind(state.Tree)
	if err != nil {
		return batch, nil, err
	}
	batch.recipes = recipesIn(state, p.group)
	size := 0
	for i, path := range paths {
		if size >= migrateBatchBytes {
			return batch, paths[i:], nil
		}
		if ctx.Err() != nil {
			return batch, nil, p.failed(path, context.Cause(ctx))
		}
		item, exists := state.Tree.Get(path)
		if !exists || p.full != nil && path.HasPrefix(p.full) {
			continue
		}
		stored := record.Writable(item, p.typ.Reflect(), state.Level)
		if batch.recipes.needsWhole(path, stored) {
			stored = record.Whole(item)
		}
		rewritten, unreadable, err := p.rewriteEntry(batch.recipes, path, stored.Value)
		if unreadable != nil {
			p.skip(path, unreadable)
			continue
		}
		if errors.Is(err, preserve.ErrUndecided) && len(p.postponed) < maxPostponedKeys {
			p.postponed = append(p.postponed, path)
			continue
		}
		if err != nil {
			return batch, nil, p.failed(path, err)
		}
		if !rewritten.Equal(stored.Value) {
			batch.paths = append(batch.paths, path)
			unchanged := Condition{condition: stored.Unmodified(path, item, item.Newest())}
			batch.ops = append(batch.ops, putRecord(path, stored, rewritten).If(unchanged))
			batch.needsCheck = batch.needsCheck || p.entries.unique.concern(item, rewritten)
			size += rewritten.Size().Bytes
		}
	}
	return batch, nil, nil
}

// rewriteEntry returns the new form of an entry, or the reason to skip it as unreadable.
func (p *migration) rewriteEntry(recipes mapRecipes, path tree.Path, stored tree.Value) (rewritten tree.Value, unreadable, err error) {
	data, items := recipes.split(path, stored)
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
	if len(batch.paths) == 0 {
		return nil
	}
	err := ErrConflict
	if node := p.entries.node; !batch.missesRecipe(node.applied.State()) {
		err = batch.apply(ctx, p.entries)
	}
	if err == nil {
		p.result.Changed += len(batch.paths)
		return nil
	}
	if !smallerBatchMayPass(err) {
		return err
	}
	if len(batch.paths) == 1 {
		if errors.Is(err, ErrQuota) || errors.Is(err, ErrBusy) {
			return p.meetLimit(batch.paths[0], err)
		}
		p.postponed = append(p.postponed, batch.paths[0])
		if len(p.postponed) > maxPostponedKeys {
			return p.writePostponed(ctx)
		}
		return nil
	}
	half := len(batch.paths) / 2
	err = p.migrate(ctx, batch.paths[:half])
	if err != nil {
		return err
	}
	return p.migrate(ctx, batch.paths[half:])
}

// meetLimit handles an entry that a limit has refused. It returns an error if the next entries would all meet that limit.
func (p *migration) meetLimit(path tree.Path, refusal error) error {
	write, isWrite := errors.AsType[*Error](refusal)
	if isWrite {
		refusal = write.Err // the message would name the path and the revision twice
	}
	err := p.failed(path, refusal)
	quota, isQuota := errors.AsType[*QuotaError](err)
	if !isQuota || len(quota.Path) <= len(p.entries.path) {
		return err
	}
	p.quotaErr, p.full = cmp.Or(p.quotaErr, err), quota.Path
	return nil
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
	for _, path := range p.postponed {
		err := p.writeOne(ctx, path)
		if errors.Is(err, ErrTooLarge) {
			oversized = cmp.Or(oversized, err)
		} else if err != nil {
			return err
		}
	}
	p.postponed = nil
	return oversized
}

// writeOne rewrites one entry as Update would, taking turns with the entry's other writers.
func (p *migration) writeOne(ctx context.Context, path tree.Path) error {
	var changed bool
	var decodeErr error
	_, err := p.entries.node.updateItem(ctx, path, func(tx *Tx) error {
		changed, decodeErr = false, nil
		stored, exists := tx.getRecord(path, p.typ.Reflect())
		if !exists {
			return nil
		}
		recipes := recipesIn(tx.state(), p.group)
		if recipes.needsWhole(path, stored) {
			whole, _ := tx.Get(path)
			stored = record.Record{Value: whole}
		}
		rewritten, unreadable, err := p.rewriteEntry(recipes, path, stored.Value)
		if err != nil || unreadable != nil || rewritten.Equal(stored.Value) {
			decodeErr = unreadable
			return err
		}
		changed = true
		return p.entries.unique.do(tx, putRecord(path, stored, rewritten))
	})
	switch {
	case errors.Is(err, ErrQuota):
		return p.meetLimit(path, err)
	case err != nil:
		return p.failed(path, err)
	case decodeErr != nil:
		p.skip(path, decodeErr)
	case changed:
		p.result.Changed++
	}
	return nil
}

// skip records an unreadable entry.
func (p *migration) skip(path tree.Path, cause error) {
	if p.decodeErr == nil {
		p.decodeErr = p.failed(path, cause)
	}
	p.result.Unreadable++
	if len(p.result.UnreadableKeys) < maxUnreadableKeys {
		p.result.UnreadableKeys = append(p.result.UnreadableKeys, p.key(path))
	}
}

// key returns the key by which the Map or the Group knows an entry.
func (p *migration) key(path tree.Path) string {
	if p.inGroup {
		return path.String()
	}
	return path[len(path)-1]
}

func (p *migration) failed(path tree.Path, cause error) error {
	return itemHandle{node: p.entries.node, path: path}.failed("migrate", p.entries.node.Tree().Revision(), cause)
}
