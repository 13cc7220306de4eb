package cluster

import (
	"context"
	"iter"
	"reflect"
	"time"

	"example.com/gstate/cluster/internal/writes/codec"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Ref is a typed handle for the value at a path. T can be any type that
// encoding/json supports, or [tree.Value]. A Ref holds no data, is cheap to create
// and is safe for concurrent use.
//
// Values are decoded by [tree.Value.Decode]. Fields that T lacks are ignored,
// because a newer release of the service may have written them, and missing fields
// stay zero. A value that cannot be decoded as a T gives [ErrWrongKind]. So does
// null, unless T is a pointer, map, slice, interface or empty struct, or implements
// json.Unmarshaler.
//
// A plain struct has no marshal or unmarshal method, and embeds neither [tree.Unknown] nor a map. Its fields
// are the children of the item whose keys it declares, in any case. Collections, such as a [Map], may lie
// beside those fields: reads do not copy them, and writes leave them alone. Any other T reads and writes its whole item.
//
// Values are encoded by [tree.ValueOf]. A write of a value that could not be
// decoded again fails with [ErrInvalid], and the error names the field.
//
// Methods that write take optional conditions, block until the write is applied on
// this node or ctx is done, and return the tree's revision after the write. See
// [Node.Apply] for their errors.
type Ref[T any] struct {
	item itemHandle
}

// NewRef returns a handle for the value at path. The item need not exist. A Ref can
// read the root but not overwrite it.
func NewRef[T any](node *Node, path tree.Path) Ref[T] {
	return Ref[T]{newItemHandle(node, path)}
}

// Path returns a copy of the path, for use in conditions and operations.
func (r Ref[T]) Path() tree.Path { return r.item.clonePath() }

// WithTTL returns a handle for the same item whose writes also start or renew the
// item's lease, atomically: the item is deleted ttl after the last such write. This
// applies to Put, Overwrite, Insert, Update, Upsert and their In and Ops forms, which fail with
// [ErrInvalid] if ttl is not positive. See [Expire] for the precision of a TTL.
//
//	draft.WithTTL(30*time.Minute).Put(ctx, value)
//
// A TTL pauses while the cluster has no leader. For a login session or a token, also store
// an expiry time in the value, and check it on every use.
func (r Ref[T]) WithTTL(ttl time.Duration) Ref[T] {
	r.item.lease = leaseOps(ttl)
	return r
}

// Expire starts or renews the item's lease without writing its value: the item is
// deleted after ttl. It fails with [ErrNotFound] if the item does not exist, and
// blocks and returns as [Ref.Put] does.
func (r Ref[T]) Expire(ctx context.Context, ttl time.Duration, conditions ...Condition) (uint64, error) {
	return r.item.expire(ctx, ttl, conditions)
}

// Persist removes the item's TTL and its owners; see [Persist]. It fails with
// [ErrNotFound] if the item does not exist, and blocks and returns as [Ref.Put] does.
func (r Ref[T]) Persist(ctx context.Context, conditions ...Condition) (uint64, error) {
	return r.item.write(ctx, Persist, conditions)
}

// TTL returns the item's remaining TTL, and false if it has none. It does not block;
// see [Node.Lease].
func (r Ref[T]) TTL() (left time.Duration, ok bool) { return r.item.node.Lease(r.item.path) }

// PutOps returns the operations of [Ref.Put], including the handle's TTL, so that the put can be part of another
// write: [Node.Apply], [Tx.Do], a job's acknowledgement or a firing. Pass all of them, in order. PutOps does not
// block. If value cannot be stored, or the handle is from [Map.Unique], that write fails.
//
//	job.OnAck(reports.Ref(key).PutOps(report)...)
//
// A removal has neither a value nor a TTL, so use Remove(ref.Path()) or Delete(ref.Path()).
func (r Ref[T]) PutOps(value T, conditions ...Condition) []Op {
	return r.item.unique.detached(r.item.ops(protocol.OpPut, reflect.TypeFor[T](), value, conditions))
}

// InsertOps is like [Ref.PutOps], but the write fails with [ErrExists] if the item already exists.
func (r Ref[T]) InsertOps(value T, conditions ...Condition) []Op {
	return r.item.unique.detached(r.item.ops(protocol.OpInsert, reflect.TypeFor[T](), value, conditions))
}

// Read returns the value by a linearizable read, on a member or a mirror: it sees
// every write that was acknowledged, on any node, before the call. Use it for what
// another instance may have just written or deleted, such as a login session. A missing
// item has Exists set to false and is not an error.
//
// Read needs a quorum, and blocks and fails as [Node.Read] does. The error matches
// [ErrWrongKind] if the value cannot be decoded as a T.
func (r Ref[T]) Read(ctx context.Context) (Entry[T], error) {
	t, err := r.item.node.readFor(ctx, r.item.path)
	if err != nil {
		return Entry[T]{}, err
	}
	return r.GetFrom(t)
}

// Get returns the value from this node's local state, which can be stale: it may lack a
// write that another node has acknowledged, unlike [Ref.Read]. Get does not block. A missing
// item has Exists set to false and is not an error. The error matches
// [ErrWrongKind] if the value cannot be decoded as a T, and [ErrNotReady] if the
// node has not caught up since it started; see [Node.ReadLocal].
func (r Ref[T]) Get() (Entry[T], error) {
	t, err := r.item.node.readLocalFor(r.item.path)
	if err != nil {
		return Entry[T]{}, err
	}
	return r.GetFrom(t)
}

// GetFrom is like [Ref.Get], but reads from t. Pass the same tree, such as one from
// [Node.Read], to several handles to read them at one revision.
func (r Ref[T]) GetFrom(t *tree.Tree) (Entry[T], error) {
	key, item, err := r.item.lookUp(t)
	if err != nil {
		return Entry[T]{}, err
	}
	entry, err := newEntry[T](key, item)
	if err != nil {
		err = r.item.failed("read", t.Revision(), err)
	}
	return entry, err
}

// GetIn returns the value as the transaction sees it, and whether it exists. It
// adds the fields of a plain struct to the transaction's read set, and the whole subtree for any other T,
// or below feature level 10. The error matches [ErrWrongKind] if the value cannot be decoded as a T.
func (r Ref[T]) GetIn(tx *Tx) (value T, exists bool, err error) {
	if r.item.invalid != nil {
		return value, false, r.item.invalid
	}
	stored, exists := tx.getRecord(r.item.path, reflect.TypeFor[T]())
	if !exists {
		return value, false, nil
	}
	value, err = codec.Decode[T](stored.Value)
	if err != nil {
		err = r.item.failed("read", tx.committed, err)
	}
	return value, true, err
}

// Put stores value, and creates the item if it is missing, if all conditions hold. It blocks and returns as [Node.Put] does.
//
// If T is a plain struct (see [Ref]), Put keeps the objects with children that T does not declare, such as a [Map] below the
// item. It cannot tell those from a map or struct that another release of the service stored. It deletes the other undeclared
// children, such as a flag, a counter or an array; [Ref.Update] and [Ref.Upsert] keep them. To delete all, use [Ref.Overwrite].
//
// Any other T, such as a struct with a JSON method or a [tree.Unknown], replaces the whole item, so that item must not have
// collections below it. A nil pointer replaces the whole item too.
//
// If T is any struct, Put keeps the queues, schedules, reactions and ID generators of package recipe inside the item, and does not lower a
// generator's number. From feature level 10, it fails with [ErrWrongKind] if value removes a map entry, or clears a field, that
// contains one of those, or if T is no struct and value omits those. A value that carries a copy of a queue, as in a
// tree.Unknown, writes that copy, and fails if the copy lacks a task or the pause, or has a task that has finished. If the queue has drained
// since, the copy brings its tasks back.
//
// Below feature level 10, a Put that keeps something counts as an operation for each field. In [OnLeave], or in a
// [Transaction] with Else, the Put of a plain struct then always does, and deletes only the undeclared children that this node has.
func (r Ref[T]) Put(ctx context.Context, value T, conditions ...Condition) (uint64, error) {
	return r.item.store(ctx, protocol.OpPut, reflect.TypeFor[T](), value, conditions)
}

// Overwrite is like [Ref.Put], but replaces the whole item, and so deletes the collections below it. Use it
// for a tombstone, a reset or a reused key. Like [Node.Put], it fails with [ErrWrongKind] rather than delete a held lock,
// an ID generator, a schedule, a reaction, or the tasks or the pause of a queue; [Ref.Delete] removes those.
func (r Ref[T]) Overwrite(ctx context.Context, value T, conditions ...Condition) (uint64, error) {
	return r.item.overwrite(ctx, reflect.TypeFor[T](), value, conditions)
}

// PutIn is like [Ref.Put], but runs as part of a transaction. It fails as
// [Tx.Do] does.
func (r Ref[T]) PutIn(tx *Tx, value T, conditions ...Condition) error {
	return r.item.unique.do(tx, r.item.ops(protocol.OpPut, reflect.TypeFor[T](), value, conditions)...)
}

// Insert creates the item, and fails with [ErrExists] if it already exists. It
// blocks and returns as [Node.Insert] does.
func (r Ref[T]) Insert(ctx context.Context, value T, conditions ...Condition) (uint64, error) {
	return r.item.store(ctx, protocol.OpInsert, reflect.TypeFor[T](), value, conditions)
}

// Update atomically replaces the value with the result of change, and returns the
// tree's revision. It is a compare-and-swap loop: if another write modifies the
// item first, change is called again with the new value, so change must be safe to
// repeat. If change returns an error, nothing is written and Update returns that
// error unchanged. Update fails with [ErrNotFound] if the item does not exist.
//
// Unlike [Node.Update], it takes a function and not a value to merge. It writes only what change
// changed: stored fields that T lacks remain, and absent fields remain absent. If T is a plain struct
// (see [Ref]), Update neither reads the collections below the item nor conflicts with their writes, from feature level 10.
//
// An element of an array that change edits is written whole. Embed [tree.Unknown] in its type, so that it
// carries the fields that the type lacks. Otherwise an element that has such fields is recognized by equal content.
// Update fails with [ErrInvalid] if change edits or replaces such an element, or leaves in doubt which of two equal ones
// is which. It also fails if change moves or removes such an element while it edits another, or both adds and removes some.
//
// Those rules also apply in two cases where tree.Unknown cannot help. If a MarshalJSON or UnmarshalJSON method converts
// the element, or a value that contains it, with encoding/json, declare each stored field without omitempty, including
// former ones, or keep the elements in a map. If a field of an element is stored as a link, and read as a string or a
// [tree.Path], declare it as a [tree.Value]. No change of an array passes if a method both converts its elements and
// sorts or filters them. Elements that UnmarshalJSON filters out stay stored.
//
// A conversion that T's marshal methods make is not a change; [Map.Migrate] stores it. Update stores
// it only if the result would otherwise read back differently. For the same reason, Update deletes
// a stored field with which UnmarshalJSON would override the result, such as a former name. If one
// call meets too many of those to tell them from the fields to keep, it fails with [ErrTooLarge].
// Finding them is slow too, so let UnmarshalJSON prefer the new field.
// What varies by itself in those methods, such as the order in which MarshalJSON lists a Go map, is no
// override. If such a variation hides whether a field overrides the result, Update keeps the field.
//
// Concurrent calls of Update and [Ref.Upsert] for one item share a commit: change may get the result of
// such a call on this node before it is committed. The attempt then counts only if that value does get
// committed. If change depends on anything but its argument, use [Node.Transact] and [Ref.UpdateIn].
// Each call keeps its own revision, author, error and watch event. Calls take turns as those of Transact do,
// and each needs its own commit if the item has thousands of descendants, counting those in its collections.
//
// Update blocks and fails as [Node.Transact] does.
func (r Ref[T]) Update(ctx context.Context, change func(T) (T, error), conditions ...Condition) (uint64, error) {
	result, err := r.item.node.updateItem(ctx, r.item.path, func(tx *Tx) error { return r.UpdateIn(tx, change, conditions...) })
	return result.Revision, err
}

// UpdateIn is like [Ref.Update], but runs as part of a transaction. It calls change
// once, and returns the error of change, [ErrNotFound], [ErrWrongKind] or an error
// of [Tx.Do].
func (r Ref[T]) UpdateIn(tx *Tx, change func(T) (T, error), conditions ...Condition) error {
	return r.item.updateIn(tx, codec.TypeFor[T](), untypedChange(change), conditions)
}

// untypedChange returns change as a function of a T in an interface.
func untypedChange[T any](change func(T) (T, error)) func(any) (any, error) {
	return func(value any) (any, error) {
		typed, _ := value.(T) // the assertion fails only for nil, which is then the zero T
		return change(typed)
	}
}

// Upsert is like [Ref.Update], but creates the item if it is missing. In that case change gets
// the zero value and false. Of several concurrent calls, one creates the item and the others
// update it.
func (r Ref[T]) Upsert(ctx context.Context, change func(value T, exists bool) (T, error), conditions ...Condition) (uint64, error) {
	result, err := r.item.node.updateItem(ctx, r.item.path, func(tx *Tx) error { return r.UpsertIn(tx, change, conditions...) })
	return result.Revision, err
}

// UpsertIn is like [Ref.Upsert], but runs as part of a transaction. It calls change once, and
// returns the error of change, [ErrWrongKind] or an error of [Tx.Do].
func (r Ref[T]) UpsertIn(tx *Tx, change func(value T, exists bool) (T, error), conditions ...Condition) error {
	return r.item.upsertIn(tx, codec.TypeFor[T](), untypedUpsert(change), conditions)
}

// untypedUpsert is like untypedChange for the function of Upsert. It passes nil on as the zero T.
func untypedUpsert[T any](change func(T, bool) (T, error)) func(any, bool) (any, error) {
	return func(value any, exists bool) (any, error) {
		typed, _ := value.(T)
		return change(typed, exists)
	}
}

// Remove deletes the item, and fails with [ErrNotFound] if it does not exist. It
// blocks and returns as [Node.Remove] does.
func (r Ref[T]) Remove(ctx context.Context, conditions ...Condition) (uint64, error) {
	return r.item.write(ctx, Remove, conditions)
}

// Delete deletes the item, and succeeds if it does not exist. It blocks and returns
// as [Node.Delete] does.
func (r Ref[T]) Delete(ctx context.Context, conditions ...Condition) (uint64, error) {
	return r.item.write(ctx, Delete, conditions)
}

// RefEvent is an event from [Ref.Watch] or [Setting.Watch].
type RefEvent[T any] struct {
	Event
	// Value is the decoded value, if Exists is true. Event.Value is the stored form.
	Value T
}

// Watch returns an iterator that yields the value immediately and then after each
// change. It blocks between events and takes the same options as [Node.Watch];
// [OnlyChanges] omits only Event.Value. Each event is decoded once.
//
// A value that cannot be decoded as a T is yielded with [ErrWrongKind]. That error
// does not end the watch, so that one bad write cannot stop it. Any other error is
// final.
func (r Ref[T]) Watch(ctx context.Context, options ...WatchOption) iter.Seq2[RefEvent[T], error] {
	return func(yield func(RefEvent[T], error) bool) { yieldRefEvents(ctx, r.item, options, yield) }
}

func yieldRefEvents[T any](ctx context.Context, h itemHandle, options []WatchOption, yield func(RefEvent[T], error) bool) {
	h.watch(ctx, options, func(event Event, err error) bool {
		typed := RefEvent[T]{Event: event}
		if err == nil && event.Exists {
			typed.Value, err = codec.Decode[T](event.value())
			if err != nil {
				err = h.failed("watch", event.Revision, err)
			}
		}
		return yield(typed, err)
	})
}

// Entry is an item decoded by a [Ref], a [Map] or a [Group].
type Entry[T any] struct {
	// Key is the last key of the item's path. For an entry of a Group, it is the text of the whole path.
	Key string
	// Value is the decoded value, if Exists is true.
	Value T
	// Exists reports whether the item exists. An item whose value is null exists.
	Exists bool
	// Revision is the last revision that changed the item or any descendant, or 0 if
	// the item does not exist. Pass it to Unmodified for a compare-and-swap.
	Revision uint64
}

// newEntry decodes an item into an Entry. After an error the entry has no value.
func newEntry[T any](key string, item tree.Item) (Entry[T], error) {
	entry := Entry[T]{Key: key, Exists: item.Exists(), Revision: item.Newest()}
	var err error
	if entry.Exists {
		entry.Value, err = codec.Decode[T](item)
	}
	return entry, err
}
