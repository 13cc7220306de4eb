package client

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// Transaction is an atomic write. If all conditions in If hold, the operations in Then
// are applied, and otherwise those in Else. Either a whole branch is applied or nothing.
type Transaction struct {
	If   []Condition `json:"if,omitzero"`
	Then []Op        `json:"then,omitzero"`
	// If Else is nil, a failed condition is an error.
	Else []Op `json:"else,omitzero"`
}

// Transact commits t. If a condition fails and t has no else branch, the error is
// [ErrConflict], [ErrNotFound] or [ErrExists], depending on the condition.
// Transact does not take the options [IfHeld], [IfUnmodified] and [TTL]: put [Held],
// [Unmodified] and [Expire] in t.
func (c *Client) Transact(ctx context.Context, t Transaction, options ...Option) (api.TransactionResult, error) {
	body, err := t.encode()
	if err != nil {
		return api.TransactionResult{}, argumentError(err)
	}
	r := request{caller: "Transact", method: http.MethodPost, path: "/v1/transaction", body: body, write: true}
	return decode[api.TransactionResult](ctx, c, r.with(options), nil)
}

// Outcome resolves a write of unknown outcome, given the ID in [api.Problem.Write]. It
// returns the write's own result or rejection, [ErrGivenUp] if the write was not applied
// and never will be, or [ErrOutcomeUnknown] if the cluster has no record of it any more.
// It needs write permission on the root.
func (c *Client) Outcome(ctx context.Context, id string, options ...Option) (api.TransactionResult, error) {
	return decode[api.TransactionResult](ctx, c, request{method: http.MethodPost, path: "/v1/outcome"}.with(options), map[string]string{"write": id})
}

// Condition is a condition of a [Transaction]. The zero value is invalid.
type Condition struct{ clause }

// Op is an operation of a [Transaction]. The zero value is invalid.
type Op struct{ clause }

// clause holds the JSON fields of a condition or an operation.
type clause map[string]any

// MarshalJSON implements [json.Marshaler].
func (c clause) MarshalJSON() ([]byte, error) { return json.Marshal(map[string]any(c)) }

// keys marshals a path as an array, which can hold any key.
type keys tree.Path

func (k keys) MarshalJSON() ([]byte, error) {
	if err := tree.Path(k).Validate(); err != nil { // json would replace invalid UTF-8
		return nil, err
	}
	return json.Marshal(append([]string{}, k...))
}

// Exists holds if path exists.
func Exists(path tree.Path) Condition { return Condition{clause{"exists": keys(path)}} }

// Missing holds if path does not exist.
func Missing(path tree.Path) Condition { return Condition{clause{"missing": keys(path)}} }

// Equals holds if the item at path has the value v.
func Equals(path tree.Path, v any) Condition {
	return Condition{clause{"equals": keys(path), "value": value{v}}}
}

// Unmodified holds if the item at path exists, and neither it nor a descendant changed after revision.
func Unmodified(path tree.Path, revision uint64) Condition {
	return Condition{clause{"unmodified": keys(path), "since": revision}}
}

// ItemUnmodified is like [Unmodified], but ignores changes to descendants.
func ItemUnmodified(path tree.Path, revision uint64) Condition {
	return Condition{clause{"item-unmodified": keys(path), "since": revision}}
}

// Held holds if the item at path exists and was created at the revision token.
func Held(path tree.Path, token uint64) Condition {
	return Condition{clause{"held": keys(path), "token": token}}
}

// Matches holds if query has the given result.
func Matches(query tree.Query, result any) Condition {
	return Condition{clause{"matches": query, "result": value{result}}}
}

// Put is [Client.Put] as an operation.
func Put(path tree.Path, v any) Op { return Op{clause{"put": keys(path), "value": value{v}}} }

// Set is [Client.Set] as an operation.
func Set(path tree.Path, v any) Op { return Op{clause{"set": keys(path), "value": value{v}}} }

// Insert is [Client.Insert] as an operation.
func Insert(path tree.Path, v any) Op { return Op{clause{"insert": keys(path), "value": value{v}}} }

// Update is [Client.Update] as an operation.
func Update(path tree.Path, v any) Op { return Op{clause{"update": keys(path), "value": value{v}}} }

// Replace is [Client.Replace] as an operation.
func Replace(path tree.Path, v any) Op { return Op{clause{"replace": keys(path), "value": value{v}}} }

// Remove is [Client.Remove] as an operation.
func Remove(path tree.Path) Op { return Op{clause{"remove": keys(path)}} }

// Delete is like [Remove], but succeeds if the path does not exist.
func Delete(path tree.Path) Op { return Op{clause{"delete": keys(path)}} }

// Add adds v to the number at path. Its result is the sum.
func Add(path tree.Path, v any) Op { return Op{clause{"add": keys(path), "value": value{v}}} }

// Min stores v if it is less than the number at path.
func Min(path tree.Path, v any) Op { return Op{clause{"min": keys(path), "value": value{v}}} }

// Max stores v if it is greater than the number at path.
func Max(path tree.Path, v any) Op { return Op{clause{"max": keys(path), "value": value{v}}} }

// Append appends v to the array at path. Its result is the new index.
func Append(path tree.Path, v any) Op { return Op{clause{"append": keys(path), "value": value{v}}} }

// Create stores v under a new key below path. Its result is that key.
func Create(path tree.Path, v any) Op { return Op{clause{"create": keys(path), "value": value{v}}} }

// Union appends those elements that the array at path lacks.
func Union(path tree.Path, elements ...any) Op {
	return Op{clause{"union": keys(path), "values": value{append([]any{}, elements...)}}}
}

// Difference removes the elements from the array at path.
func Difference(path tree.Path, elements ...any) Op {
	return Op{clause{"difference": keys(path), "values": value{append([]any{}, elements...)}}}
}

// RemoveAt removes the element with the given index from the array at path, and closes the gap.
func RemoveAt(path tree.Path, index int) Op {
	return Op{clause{"remove-at": keys(path), "index": index}}
}

// Expire starts or renews a lease: the item at path is deleted after ttl.
func Expire(path tree.Path, ttl time.Duration) Op {
	return Op{clause{"expire": keys(path), "ttl": ttl.String()}}
}

// Ephemeral deletes the item at path when the node that handles the write shuts down or is
// unreachable for ttl.
func Ephemeral(path tree.Path, ttl time.Duration) Op {
	return Op{clause{"ephemeral": keys(path), "ttl": ttl.String()}}
}

// KeepWhile deletes the item at path when the item at owner is deleted.
func KeepWhile(path tree.Path, owner tree.Path) Op {
	return Op{clause{"keep-while": keys(path), "keeper": keys(owner)}}
}

// Persist makes the item at path permanent again.
func Persist(path tree.Path) Op { return Op{clause{"persist": keys(path)}} }

// DeleteWhenEmpty deletes the item at path with its last child.
func DeleteWhenEmpty(path tree.Path) Op { return Op{clause{"delete-when-empty": keys(path)}} }

// OnLeave registers operations to apply when the item at path is deleted.
func OnLeave(path tree.Path, ops ...Op) Op {
	return Op{clause{"on-leave": keys(path), "make": append([]Op{}, ops...)}}
}
