package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"example.com/gstate/cluster/internal/writes/idempotency"
	"example.com/gstate/cluster/internal/writes/outbox"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/shares"
	"example.com/gstate/tree"
)

// Put stores value at path, if all conditions hold. It creates the item and its
// parents if they are missing, and otherwise overwrites the item: object keys that
// value omits are deleted. value is converted by [tree.ValueOf]. An overwritten item
// keeps its TTL and its owners; see [Put]. The root cannot be overwritten.
//
// Put blocks until the write is committed by a quorum and applied on this node, or
// until ctx is done. It returns the tree's revision after the write. If the error
// matches [ErrOutcomeUnknown], the write may have been applied; after any other
// error it was not. See [Node.Apply] for the errors.
func (n *Node) Put(ctx context.Context, path tree.Path, value any, conditions ...Condition) (uint64, error) {
	return n.write(ctx, Put(path, value).If(conditions...))
}

// Set merges value into the item at path, creating the item and its parents if they
// are missing. Objects are merged key by key, so keys that value omits keep their
// old values. Any other value, including an array, replaces what was there. value
// is converted by [tree.ValueOf].
//
// To overwrite an object instead of merging into it, use [Node.Put].
//
// For a compare-and-swap, pass a condition such as [Unmodified] or [Equals].
//
// Set blocks until the write is committed by a quorum and applied on this node, or
// until ctx is done. It returns the tree's revision after the write. If the error
// matches [ErrOutcomeUnknown], the write may have been applied; after any other
// error it was not. See [Node.Apply] for the errors.
func (n *Node) Set(ctx context.Context, path tree.Path, value any, conditions ...Condition) (uint64, error) {
	return n.write(ctx, Set(path, value).If(conditions...))
}

// Insert creates the item at path, and any missing parents, if all conditions hold.
// It fails with [ErrExists] if the item already exists, and with [ErrWrongKind] if
// an ancestor is a leaf other than null.
//
// Insert blocks until the write is applied on this node or ctx is done, and returns
// the tree's revision after the write. See [Node.Apply] for other errors.
func (n *Node) Insert(ctx context.Context, path tree.Path, value any, conditions ...Condition) (uint64, error) {
	return n.write(ctx, Insert(path, value).If(conditions...))
}

// Update merges value into the existing item at path, if all conditions hold.
// Object keys that value omits keep their old values; use [Node.Put] to
// overwrite. It fails with [ErrNotFound] if the item does not exist.
//
// Update blocks until the write is applied on this node or ctx is done, and returns
// the tree's revision after the write. See [Node.Apply] for other errors.
func (n *Node) Update(ctx context.Context, path tree.Path, value any, conditions ...Condition) (uint64, error) {
	return n.write(ctx, Update(path, value).If(conditions...))
}

// Replace overwrites the existing item at path with value, if all conditions hold.
// Object keys that value omits are deleted. It fails with [ErrNotFound] if the item
// does not exist; [Node.Put] creates or overwrites. The root cannot be replaced.
//
// Replace blocks until the write is applied on this node or ctx is done, and
// returns the tree's revision after the write. See [Node.Apply] for other errors.
func (n *Node) Replace(ctx context.Context, path tree.Path, value any, conditions ...Condition) (uint64, error) {
	return n.write(ctx, Replace(path, value).If(conditions...))
}

// Remove deletes the item at path and all its descendants, if all conditions hold.
// It fails with [ErrNotFound] if the item does not exist; [Node.Delete] is the
// idempotent form.
//
// Remove blocks until the write is applied on this node or ctx is done, and returns
// the tree's revision after the write. See [Node.Apply] for other errors.
func (n *Node) Remove(ctx context.Context, path tree.Path, conditions ...Condition) (uint64, error) {
	return n.write(ctx, Remove(path).If(conditions...))
}

// Delete deletes the item at path and all its descendants, if all conditions hold.
// It is idempotent: unlike [Node.Remove], it succeeds if the item does not exist.
//
// Delete blocks until the write is applied on this node or ctx is done, and returns
// the tree's revision after the write. See [Node.Apply] for the errors.
func (n *Node) Delete(ctx context.Context, path tree.Path, conditions ...Condition) (uint64, error) {
	return n.write(ctx, Delete(path).If(conditions...))
}

func (n *Node) write(ctx context.Context, op Op) (revision uint64, err error) {
	result, err := n.Apply(ctx, op)
	return result.Revision, err
}

// Apply applies ops atomically and in order, as one write. If a condition does not
// hold or an operation fails, nothing is changed. Conditions are evaluated when the
// write is applied, in Raft log order, so the outcome does not depend on how
// current this node is. The node retries across leader changes, and the write is
// applied at most once.
//
// Apply blocks until the write is committed by a quorum and applied on this node,
// or until ctx is done. An unsent write waits at most [Config].LeaderWait for a
// leader. Once the write has been sent only ctx bounds the wait, so give ctx a
// deadline: the quorum may be lost indefinitely.
//
// Every error is an [*Error]. If it matches [ErrOutcomeUnknown], the write may have
// been applied or may still be; call [Node.Outcome] to find out. After any other
// error the write was not applied and never will be:
//
//   - [ErrNotFound], [ErrExists], [ErrConflict] or [ErrWrongKind]: the state did
//     not allow the write.
//   - [ErrInvalid], [ErrTooLarge] or [ErrQuota]: the input is invalid or exceeds a
//     limit, such as [fsm.MaxOperations], [fsm.MaxCommandBytes] or [fsm.MaxCost].
//   - [ErrNoLeader], [ErrNotReady], [ErrBusy], [ErrLevel] or [ErrClosed]: the node or the cluster
//     cannot accept the write now.
//   - The cause of ctx: it was done before the write was sent.
func (n *Node) Apply(ctx context.Context, ops ...Op) (Result, error) {
	if len(ops) == 0 {
		return Result{}, &Error{Operation: "apply", Err: fmt.Errorf("%w: a write needs at least one operation", ErrInvalid)}
	}
	return n.Decide(ctx, Transaction{Then: ops})
}

// Decide applies an if/then/else transaction atomically, like etcd's Txn. If all
// conditions hold it applies Then, and otherwise Else; [Result].Else reports which.
// If Else is nil, a failed condition is returned as an error. A transaction without
// operations only checks its conditions.
//
// Decide blocks until the write is applied on this node or ctx is done. See
// [Node.Apply] for the errors.
func (n *Node) Decide(ctx context.Context, transaction Transaction) (Result, error) {
	w, err := transaction.unprepared()
	if err != nil {
		return Result{}, writeError(w.Command.Operations, err)
	}
	answer, err := n.send(ctx, &w)
	if err != nil {
		return Result{}, writeError(w.Command.Operations, err)
	}
	return transaction.result(answer, w.Command)
}

// submit sends a command, with the idempotency key of the request that ctx belongs to, if any.
func (n *Node) submit(ctx context.Context, kind protocol.Kind, body []byte) (protocol.Answer, error) {
	if request := idempotency.FromContext(ctx); request != nil {
		return n.submitWithKey(ctx, kind, body, request)
	}
	if hasActions(ctx) {
		return n.submitAudited(ctx, kind, body)
	}
	return n.outbox.Submit(ctx, kind, body)
}

// submitWithKey sends a command with the next idempotency key of request.
func (n *Node) submitWithKey(ctx context.Context, kind protocol.Kind, body []byte, request *idempotency.Request) (_ protocol.Answer, err error) {
	if err := n.checkKey(ctx, request); err != nil {
		return protocol.Answer{}, err
	}
	key := request.Next()
	key.Capacity = uint64(shares.KeyLimit(n.memory.Usage().Limit))
	if body, err = protocol.AppendKey(body, key); err != nil {
		return protocol.Answer{}, err
	}
	answer, err := n.submitAudited(ctx, kind, body)
	if !errors.Is(err, protocol.ErrAnswered) {
		request.Learn(answer)
		return answer, err
	}
	// The session retains every pending result, so the key is the cause.
	if request.FirstSince != nil && key.Earliest != 0 { // only the client knows whether it has sent a repetition
		return protocol.Answer{}, fmt.Errorf("%w: the cluster may have discarded this Idempotency-Key since revision %d", ErrGivenUp, *request.FirstSince)
	}
	request.Discarded = true
	return protocol.Answer{}, &UnknownOutcome{Err: idempotency.ErrDiscarded}
}

// checkKey fails if the cluster may have lost the key of a repeated request.
func (n *Node) checkKey(ctx context.Context, request *idempotency.Request) error {
	if request.Discarded {
		return &UnknownOutcome{Err: idempotency.ErrDiscarded}
	}
	if request.Since == nil {
		return nil
	}
	if _, err := n.Read(ctx); err != nil {
		return cmp.Or(errors.Unwrap(err), err)
	}
	// The state machine repeats this check, but not for a lookup, and not for a write that the leader rejects at the memory limit.
	if request.MayBeLost(n.applied.State()) {
		return &UnknownOutcome{Err: fmt.Errorf("the cluster does not know this Idempotency-Key, and may have discarded it or been replaced or restored since revision %d; read the state to see whether the write was applied", *request.Since)}
	}
	return nil
}

// admit checks that this node may send a command, and waits for the feature level that it needs.
func (n *Node) admit(ctx context.Context, command protocol.Transaction) error {
	if err := n.part.checkWrite(command); err != nil {
		return err
	}
	if err := n.firstRestore.AdmitWrite(ctx); err != nil {
		return err
	}
	if level := command.Level(); level > protocol.MinLevel { // the outbox waits for that level
		return n.levels.Await(ctx, level)
	}
	return nil
}

// resultOf converts a state machine response to a Result or an error.
func resultOf(answer protocol.Answer, command protocol.Transaction) (Result, error) {
	if err := answer.Explain(command); err != nil {
		return Result{}, busyIfDiskFull(err)
	}
	return Result{Revision: answer.Revision, Else: answer.Else, values: answer.Results}, nil
}

// busyIfDiskFull turns the leader's rejection for full disks into ErrBusy, the error of a write on a
// node whose own disk is full. The rejection travels as a quota, which every release can decode.
func busyIfDiskFull(err error) error {
	if failed, ok := errors.AsType[*Error](err); ok {
		if quota, ok := errors.AsType[*QuotaError](err); ok && quota.What == protocol.QuotaDisk {
			failed.Err = fmt.Errorf("%w: %v", ErrBusy, quota)
		}
	}
	return err
}

// writeError returns the error for a write that got no response from the state
// machine.
func writeError(operations []protocol.Operation, cause error) error {
	if refused, ok := cause.(*Error); ok && refused.Operation == protocol.OpDeclare.String() {
		return refused
	}
	failed := &Error{Operation: "apply", Err: cause}
	if len(operations) == 1 || len(operations) == 2 && operations[1].Kind == protocol.OpDeclare {
		failed.Operation, failed.Path = operations[0].Kind.String(), operations[0].Path
	}
	return failed
}

// WriteID identifies a write uniquely within a cluster. [Node.Outcome] can resolve
// it only while the writing node's session exists.
type WriteID struct {
	// Session identifies the writing node's session, and Sequence is the write's
	// number in that session.
	Session, Sequence uint64
}

// String returns the ID as text, such as "2048-17".
func (id WriteID) String() string { return fmt.Sprintf("%d-%d", id.Session, id.Sequence) }

// ParseWriteID parses the output of [WriteID.String]. The error matches
// [ErrInvalid].
func ParseWriteID(text string) (WriteID, error) {
	session, sequence, _ := strings.Cut(text, "-")
	var id WriteID
	id.Session, _ = strconv.ParseUint(session, 10, 64) // after an error, the ID does not format as text
	id.Sequence, _ = strconv.ParseUint(sequence, 10, 64)
	if id.String() != text {
		return WriteID{}, fmt.Errorf("%w: %.40q is not a write ID such as 2048-17", ErrInvalid, text)
	}
	return id, nil
}

// UnknownOutcome is the error of a write that may or may not have been applied. It
// matches [ErrOutcomeUnknown] and its cause.
type UnknownOutcome struct {
	// ID identifies the write for Node.Outcome. It is zero for a repeated HTTP request whose
	// idempotency key is lost, and Outcome cannot resolve that.
	ID WriteID
	// Err is the cause, such as context.DeadlineExceeded or ErrClosed.
	Err error
}

// Error returns a message with the write's ID and the cause.
func (e *UnknownOutcome) Error() string {
	return fmt.Sprintf("%v (id %v): %v", ErrOutcomeUnknown, e.ID, e.Err)
}

// Unwrap returns ErrOutcomeUnknown and the cause.
func (e *UnknownOutcome) Unwrap() []error { return []error{ErrOutcomeUnknown, e.Err} }

// Outcome resolves a write that failed with an [*UnknownOutcome]. It can be called
// on any node, even if the writing node is gone. The result is final: a write that
// has not been applied is canceled, and never will be applied.
//
// If the write was applied, Outcome returns its result. If it was rejected, Outcome
// returns an error that matches the same error variable but has no path. If it was
// canceled, the error matches [ErrGivenUp]. A rejection for full disks is final too.
// It matches both [ErrBusy] and [ErrQuota] on the writing node, and ErrGivenUp on others.
//
// Outcome blocks until ctx is done or the node is closed; it then fails with
// [ErrOutcomeUnknown] and can be retried. It also fails with ErrOutcomeUnknown if
// the result is no longer retained. The writing node retains its last 4,096
// unresolved writes. Other nodes can resolve a write until its session is evicted
// or has moved past it. A node opens its session with its first write after a start.
// The cluster evicts a session that has not been used for one to two days, or the least
// recently used one when their number reaches the limit in [Settings]. It evicts a session
// that has ephemeral items only if all have them. Sessions and their results do not count
// toward the size of the state.
func (n *Node) Outcome(ctx context.Context, id WriteID) (Result, error) {
	waiting, cancel := n.tasks.Bind(ctx)
	defer cancel()
	answer, err := n.outbox.Outcome(waiting, outbox.ID(id))
	if err == nil {
		err = outbox.RejectionOf(answer)
	}
	switch {
	case err == nil:
		return Result{Revision: answer.Revision, Else: answer.Else, values: answer.Results}, nil
	case errors.Is(err, protocol.ErrAnswered), errors.Is(err, protocol.ErrUnknownSession), ctx.Err() != nil, errors.Is(err, ErrClosed):
		err = &UnknownOutcome{ID: id, Err: err}
	}
	return Result{}, &Error{Operation: "write", Revision: answer.Revision, Err: err}
}
