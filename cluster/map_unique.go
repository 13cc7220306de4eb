package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Unique returns a handle for the same map whose writes fail with [ErrDuplicate] if another entry has the same value in
// the field. Of any number of competing writers, on any nodes, one succeeds. An entry that is deleted or expires frees its value.
//
//	accounts := cluster.NewMap[Account](node, tree.Path{"accounts"}).Unique("email")
//
// Fields have their JSON names, as in [Search]. Several fields form one tuple, as in Unique("tenant", "name"). Call Unique
// on the result to add another rule. A rule exempts an entry in which one of its fields is missing, null or empty. Any other
// zero value counts, such as 0, false, or a zero time or UUID, so give such a field the tag option omitzero if it is optional.
// Values compare as in [Map.Find]: 1 equals 1.0, and case matters.
//
// The rules apply to every write of the handle, of its [Map.Ref] and [Map.WithTTL], and of a reconciler's Update. Nothing else is
// checked: not other handles, [Node.Apply], HTTP, CouchDB replication, imports or reverts. Only a value that a write changes is
// checked, so existing duplicates stay editable. A transaction checks each write at once: to swap two values, clear one first.
// [Map.Migrate] stops at the first duplicate. A failed condition takes precedence over ErrDuplicate, and so does the [ErrExists] of an Insert.
//
// Each write runs as a transaction that searches with [Map.FindIn], so it blocks and fails as [Node.Transact] does.
// A check takes longer with each entry that its transaction has written, so write at most a few hundred entries in one.
// A write fails with [ErrInvalid] if T lacks a field, or if the value has a link there. So do the operations of [Ref.PutOps] and
// [Ref.InsertOps], which could not be checked again after a conflict; use [Ref.PutIn].
//
// Unique reads no data and does not block. The first check in a map of 64 entries or more builds a local index, which
// costs as one of [Map.AddIndex] does. The node's other checks in that map wait for it, even if their context is done.
// Handles with the same path and fields share that index, also with AddIndex.
func (m Map[T]) Unique(fields ...string) Map[T] {
	m.entries.unique = m.entries.withUnique(reflect.TypeFor[T](), fields, keysIn[T])
	return m
}

// keysIn returns the keys of two matching entries, or of all if there are fewer. It reports a match that cannot be decoded separately.
func keysIn[T any](m mapHandle, tx *Tx, where tree.Condition) (keys []string, unreadable bool, err error) {
	page, err := Map[T]{m}.FindIn(tx, Search{Where: where, Limit: 2})
	for _, entry := range page.Entries {
		keys = append(keys, entry.Key)
	}
	if errors.Is(err, ErrWrongKind) { // either the map or a match
		_, err = m.item(tx.draft.Tree())
		return keys, err == nil, err
	}
	return keys, false, err
}

// uniqueRules has the arguments of a handle's calls of Map.Unique. It is immutable. A nil *uniqueRules permits every write.
type uniqueRules struct {
	entries mapHandle
	tuples  []tree.Tuple
	// search is keysIn for the handle's type.
	search keySearch
	// invalid is the error of every write, if a call had bad fields.
	invalid error
}

type keySearch func(mapHandle, *Tx, tree.Condition) (keys []string, unreadable bool, err error)

// withUnique returns the handle's rules and one more.
func (m mapHandle) withUnique(typ reflect.Type, fields []string, search keySearch) *uniqueRules {
	rules := uniqueRules{entries: m, search: search}
	if m.unique != nil {
		rules = *m.unique
	}
	tuple, err := tree.Internals.TupleOf(typ, fields...)
	if err != nil {
		rules.invalid = cmp.Or(rules.invalid, fmt.Errorf("unique field: %w", err))
	} else {
		rules.tuples = append(slices.Clip(rules.tuples), tuple)
	}
	return &rules
}

// refusal returns the error of every write, or nil.
func (u *uniqueRules) refusal() error {
	if u == nil || u.invalid == nil {
		return nil
	}
	return u.entries.failed("write", 0, u.invalid)
}

var errUniqueOps = fmt.Errorf("%w: PutOps and InsertOps cannot check a unique field; use PutIn in a transaction", ErrInvalid)

// detached returns ops for a write that the handle does not make itself. That write fails if there are rules.
func (u *uniqueRules) detached(ops []Op) []Op {
	if u != nil {
		ops[0].err = errUniqueOps
	}
	return ops
}

// concern reports whether do could refuse to replace stored with value.
func (u *uniqueRules) concern(stored tree.Item, value tree.Value) bool {
	return u != nil && slices.ContainsFunc(u.tuples, func(tuple tree.Tuple) bool {
		where, applies, err := tuple.Matching(value)
		return err != nil || applies && len(tuple.MatchedAt(stored, where)) == 0
	})
}

// do is Tx.Do for the put, insertion or creation of an entry, followed by its lease. It checks the rules first,
// because a Tx cannot undo a write.
func (u *uniqueRules) do(tx *Tx, ops ...Op) error {
	if u == nil || ops[0].err != nil {
		return tx.Do(ops...)
	}
	if u.invalid != nil {
		return u.refusal()
	}
	write := ops[0].operation
	for _, tuple := range u.tuples {
		err := u.check(tx, tuple, write)
		if err != nil {
			return uniqueError(tx, ops[0], err)
		}
	}
	return tx.Do(ops...)
}

// applyOnce applies the puts of several entries as one write. Unlike Node.Transact it returns a conflict,
// which a large batch could meet at every attempt.
func (u *uniqueRules) applyOnce(ctx context.Context, puts []Op) error {
	tried := false
	_, err := u.entries.node.Transact(ctx, func(tx *Tx) (err error) {
		if tried {
			return ErrConflict
		}
		tried = true
		for i := 0; i < len(puts) && err == nil; i++ {
			err = u.do(tx, puts[i])
		}
		return err
	})
	return err
}

// uniqueError returns the error of a write that a rule has refused. A failed condition takes precedence, because
// the write is then outdated, and another value would not help.
func uniqueError(tx *Tx, write Op, cause error) error {
	err := tx.checkFirst(write.conditions)
	for i := 0; i < len(write.conditions) && err == nil; i++ {
		err = tx.check(write.conditions[i])
	}
	if err != nil {
		return err
	}
	return &Error{Operation: write.operation.Kind.String(), Path: write.operation.Path, Revision: tx.committed, Err: cause}
}

// check fails if write would give its entry the tuple of another. It adds the reason for its result to the read set.
func (u *uniqueRules) check(tx *Tx, tuple tree.Tuple, write protocol.Operation) error {
	var own tree.Item
	if write.Kind != protocol.OpCreate {
		own, _ = tx.draft.Get(write.Path)
	}
	if write.Kind == protocol.OpInsert && own.Exists() {
		return nil // the write fails with ErrExists, which the caller of a repeated Insert must see
	}
	where, applies, err := tuple.Matching(write.Value)
	if !applies {
		return err
	}
	unchanged := tuple.MatchedAt(own, where)
	for _, field := range unchanged {
		tx.readItem(slices.Concat(write.Path, field), protocol.CondUnmodified)
	}
	if len(unchanged) > 0 {
		return nil
	}
	if tx.followsPending() { // Node.updateItem can validate only reads of the entry itself
		tx.needsCommitted = true
		return nil
	}
	u.entries.indexUnique(tuple)
	keys, taken, err := u.search(u.entries, tx, where)
	if err != nil {
		return cmp.Or(errors.Unwrap(err), err)
	}
	taken = taken || slices.ContainsFunc(keys, func(key string) bool { return !own.Exists() || key != own.Key() })
	if !taken {
		return nil
	}
	if write.Kind != protocol.OpCreate { // a stale view may lack an earlier write of this entry
		tx.readItem(write.Path, protocol.CondUnmodified)
	}
	return duplicateError(tuple.Names())
}

// duplicateError names neither the value nor the other entry, because a service may pass it on to its caller.
func duplicateError(fields []string) error {
	quoted := make([]string, len(fields))
	for i, field := range fields {
		quoted[i] = strconv.Quote(field)
	}
	return fmt.Errorf("%w: another entry has the same %s", ErrDuplicate, strings.Join(quoted, " and "))
}
