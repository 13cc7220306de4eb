package protocol

import (
	"fmt"

	"example.com/gstate/tree"
)

// QuotaError describes a write that a quota rejected. It wraps [ErrQuota].
type QuotaError struct {
	// Path is the path of the quota.
	Path tree.Path
	// What is the exceeded limit: "items", "bytes", "children", [QuotaMemory] or [QuotaDisk].
	What string
	// Would is the usage that the write would have caused, and Limit is the maximum
	// allowed. For a large value that was rejected before it was built, Would is a
	// lower bound.
	Would, Limit uint64
	// Member is the ID of the member that sets the limit for [QuotaMemory], or empty if that is not known.
	Member string
}

// QuotaMemory is [QuotaError].What if the whole state would exceed the memory that the
// members have for it. Would and Limit are then in bytes.
const QuotaMemory = "memory"

// QuotaDisk is [QuotaError].What if too few voters have disk space. Would and Limit are then 0.
const QuotaDisk = "disk"

// Error returns a message with the path, the resulting usage and the limit.
func (e *QuotaError) Error() string {
	if e.What == QuotaDisk {
		return "the disk is full on too many voters; only removals and coordination are accepted until space is freed"
	}
	if e.What == QuotaMemory {
		return fmt.Sprintf("%v: the state would exceed its memory limit of %d bytes%s", ErrQuota, e.Limit, e.memoryAdvice())
	}
	path := "the root"
	if len(e.Path) > 0 {
		path = truncated(e.Path.String())
	}
	return fmt.Sprintf("%v: %s would have %d %s, but its quota allows %d; remove data or raise the quota", ErrQuota, path, e.Would, e.What, e.Limit)
}

// memoryAdvice says where a memory limit comes from, and how to get below it.
func (e *QuotaError) memoryAdvice() string {
	if e.Member != "" {
		return fmt.Sprintf(", which the memory budget of member %s sets; remove data or give the members more memory", truncated(e.Member))
	}
	return ", which the smallest member's memory budget sets; remove data or give the members more memory"
}

// Rejection returns the result for a command that the leader rejects with e instead of proposing it.
func (e *QuotaError) Rejection() Answer { return QuotaAnswer(e, nil, 0, false) }

// Unwrap returns [ErrQuota].
func (e *QuotaError) Unwrap() error { return ErrQuota }

// QuotaAnswer returns the result of a command that e has rejected. It identifies the operation
// only if there is exactly one.
func QuotaAnswer(e *QuotaError, operations []Operation, first int, otherwise bool) Answer {
	rejected := Answer{Code: CodeQuota, Else: otherwise, Results: []tree.Value{e.value()}}
	if len(operations) == 1 {
		rejected.At = uint32(first + 1)
	}
	return rejected
}

// value encodes e for Answer.Results.
func (e *QuotaError) value() tree.Value {
	fields := map[string]tree.Value{
		"path":  tree.BytesValue(tree.Internals.AppendPath(nil, e.Path)),
		"what":  tree.StringValue(e.What),
		"would": tree.IntValue(int64(e.Would)),
		"limit": tree.IntValue(int64(e.Limit)),
	}
	if e.Member != "" { // only in a leader's rejection, which is not replicated
		fields["member"] = tree.StringValue(e.Member)
	}
	return tree.ObjectValue(fields)
}

// quotaError is the inverse of QuotaError.value.
func quotaError(results []tree.Value) error {
	if len(results) != 1 {
		return ErrQuota
	}
	get := func(name string) tree.Value {
		member, _ := results[0].Get(name)
		return member
	}
	path, _, err := tree.Internals.ConsumePath(get("path").Bytes())
	if err != nil {
		return ErrQuota
	}
	return &QuotaError{
		Path: path, What: get("what").Str(), Would: uint64(get("would").Int()), Limit: uint64(get("limit").Int()),
		Member: get("member").Str(),
	}
}
