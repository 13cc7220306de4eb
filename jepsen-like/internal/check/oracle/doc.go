// Package oracle is an independent model of gstate's data model: what each
// transaction, query, listing and watch must return for a given state. It shares
// no code with the library, and prefers the obvious algorithm to the fast one.
//
// A [State] is immutable. [State.Apply] returns the state after a transaction
// together with the expected response, so a checker can keep the state of every
// revision and evaluate a [Query] on any of them. States cache
// what they compute, so they are not safe for concurrent use.
//
// Values are plain Go data: nil, bool, int64, float64, string, [Bytes], [Link],
// []any and map[string]any. An int64 never equals a float64.
//
// # Limits
//
// The model has no clock and no sessions. The caller says when a lease expired
// ([State.Expire]), and ephemeral items are not modelled. The library does not
// specify the order in which the on-leave operations of several items run, so
// these must commute. Size limits are not modelled.
package oracle
