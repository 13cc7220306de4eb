package cluster

import (
	"context"
	"fmt"
	"maps"
	"reflect"

	"example.com/gstate/cluster/internal/writes/codec"
	"example.com/gstate/cluster/internal/writes/preserve"
	"example.com/gstate/cluster/internal/writes/record"
	"example.com/gstate/tree"
)

// Put stores value so that [Setting.Get] returns it, if all conditions hold. It stores every field, also those
// that omitempty would leave to the default. It fails with [ErrInvalid] for a bad value, such as one
// that Validate rejects, and for a nil embedded pointer that the default would fill in.
// Otherwise it replaces the whole item, and blocks and returns, as [Ref.Overwrite] does.
func (s *Setting[T]) Put(ctx context.Context, value T, conditions ...Condition) (uint64, error) {
	written, err := s.encode(value)
	if err != nil {
		return 0, s.ref.failed("put", 0, err)
	}
	return s.ref.node.Put(ctx, s.ref.path, written, conditions...)
}

// Update atomically replaces the value with the result of change, which gets a copy of what [Setting.Get]
// returns: the default if nothing is stored, and the last good value if the stored one is bad. Update stores
// only the changed fields, so the others keep following the default. It overwrites all fields of a bad value.
// A slice that T's marshal methods list in a random order can count as changed; a set that is a Go map does not.
//
// Update fails with [ErrInvalid] if the result is a bad value. Otherwise it retries, blocks and
// returns as [Ref.Upsert] does.
func (s *Setting[T]) Update(ctx context.Context, change func(T) (T, error), conditions ...Condition) (uint64, error) {
	result, err := s.ref.node.updateItem(ctx, s.ref.path, func(tx *Tx) error {
		if err := tx.checkFirst(conditions); err != nil {
			return err
		}
		stored, exists := tx.getRecord(s.ref.path, reflect.TypeFor[T]())
		value, bad := s.evaluate(stored.Value, exists)
		if bad != nil {
			value = s.current().value
		}
		known, err := tree.FullValueOf(value)
		if err != nil {
			return s.ref.failed("update", tx.committed, err)
		}
		copied, err := codec.Decode[T](known) // unlike a clone, it shares no pointer inside an opaque struct
		if err != nil {
			return s.ref.failed("update", tx.committed, err)
		}
		codec.RestoreUnstored(&copied, copied, value)
		value, err = change(copied)
		if err != nil {
			return err
		}
		written, err := s.encode(value)
		if err == nil && bad == nil {
			written, err = s.keepUnchanged(stored.Value, known, written)
		}
		if err != nil {
			return s.ref.failed("update", tx.committed, err)
		}
		put := putRecord(s.ref.path, stored, written)
		if bad != nil && !stored.Partial { // below protocol.KeepLevel, stored has the collections and written does not
			record.KeepCollections(&put.operation, reflect.TypeFor[T]())
		}
		return tx.Do(put.If(conditions...))
	})
	return result.Revision, err
}

// encode returns the stored form of value that leaves nothing to the default.
func (s *Setting[T]) encode(value T) (tree.Value, error) {
	if _, err := codec.Encode(value); err != nil {
		return tree.Value{}, err
	}
	written, err := tree.FullValueOf(value)
	if err != nil {
		return tree.Value{}, err
	}
	if preserve.NewReader(codec.TypeFor[T](), written, tree.FullValueOf).ReadsBackBy(s.read, written) {
		return written, nil
	}
	got, err := s.read(written)
	if err != nil {
		return tree.Value{}, err
	}
	again, _ := tree.FullValueOf(got) // without it, the error names the whole setting
	return tree.Value{}, fmt.Errorf("%w: the value omits %v, which would read as the default; set that field, or the embedded pointer that contains it",
		ErrInvalid, firstDifference(s.Ref().Path(), again, written))
}

// read returns what Get would make of stored.
func (s *Setting[T]) read(stored tree.Value) (any, error) { return s.evaluate(stored, true) }

// firstDifference returns the path of the first field of got that want lacks or has with another value.
// Both values belong at the given path, which is the result if there is no such field.
func firstDifference(at tree.Path, got, want tree.Value) tree.Path {
	for key, member := range got.Members() {
		if other, exists := want.Get(key); !exists {
			return at.Child(key)
		} else if !member.Equal(other) {
			return firstDifference(at.Child(key), member, other)
		}
	}
	return at
}

// keepUnchanged returns stored, which is null if missing, with the differences between known and written.
func (s *Setting[T]) keepUnchanged(stored, known, written tree.Value) (tree.Value, error) {
	reader := preserve.NewReader(codec.TypeFor[T](), written, tree.FullValueOf)
	typ := reader.Type()
	typ.ReadsBack = func(merged tree.Value) bool { return reader.ReadsBackBy(s.read, merged) }
	written = reader.Unshuffled(known) // an unchanged set must keep following the default
	if stored.Kind() == tree.Null && known.Kind() == tree.Object {
		stored = tree.ObjectValue(nil)
	}
	if merged, ok := preserve.Differences(stored, known, written, typ); ok {
		return merged, nil
	}
	// A stored map replaces the default's, so a change to one of its entries has to store them all.
	return preserve.Merge(withChangedDefaults(stored, known, written), known, written, typ)
}

// withChangedDefaults adds the members of known that stored lacks and that differ in written.
func withChangedDefaults(stored, known, written tree.Value) tree.Value {
	if stored.Kind() != tree.Object {
		return stored
	}
	members := maps.Collect(stored.Members())
	for key, old := range known.Members() {
		now, _ := written.Get(key)
		if member, exists := members[key]; exists {
			members[key] = withChangedDefaults(member, old, now)
		} else if !now.Equal(old) {
			members[key] = old
		}
	}
	return tree.ObjectValue(members)
}
