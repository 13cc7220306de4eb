package api

import "cmp"

// Code is the stable, machine-readable part of an error response. A Code is an
// error, so that errors.Is(err, CodeNotFound) matches a [*Problem] with that code.
type Code string

// The error codes. A write that fails with any code other than
// [CodeOutcomeUnknown] was not applied.
const (
	CodeNotFound        Code = "not_found"       // the item or member does not exist
	CodeExists          Code = "exists"          // the item already exists
	CodeWrongKind       Code = "wrong_kind"      // the operation does not apply to the item's type
	CodeConflict        Code = "conflict"        // a condition does not hold
	CodeMajority        Code = "majority"        // the membership change would lose the quorum
	CodeInvalid         Code = "invalid"         // the request is malformed
	CodeTooLarge        Code = "too_large"       // the request exceeds a size or work limit
	CodeUnauthenticated Code = "unauthenticated" // the credentials are missing or invalid
	CodeForbidden       Code = "forbidden"       // the caller lacks a permission
	CodeOutcomeUnknown  Code = "outcome_unknown" // the write may have been applied, or may still be
	CodeGivenUp         Code = "given_up"        // the write that was looked up, or a late first attempt, is never applied
	CodeQuota           Code = "quota"           // a quota or the memory budget is exhausted
	CodeLevel           Code = "level"           // a member's release lacks the feature
	CodeSlow            Code = "slow"            // the watcher fell too far behind
	CodeCompacted       Code = "compacted"       // the history no longer has the revision
	CodeBusy            Code = "busy"            // the node is overloaded, or the caller exceeds its rate limit
	CodeNoLeader        Code = "no_leader"       // the node knows no leader
	CodeClosed          Code = "closed"          // the node has stopped
	CodeNotReady        Code = "not_ready"       // the node is starting or catching up
	CodeTimeout         Code = "timeout"         // the request's timeout has passed
	CodeLocked          Code = "locked"          // the lock was not acquired in time
	CodeInternal        Code = "internal"        // any other failure
)

// Error returns the code's text.
func (c Code) Error() string { return string(c) }

// ProblemType is the media type of an error response.
const ProblemType = "application/problem+json"

// Problem is the body of every error response (RFC 9457).
type Problem struct {
	// Type is always "about:blank": Title and Status have only their HTTP meaning.
	Type   string `json:"type"`
	Title  string `json:"title"`
	Status int    `json:"status"`
	// Code is stable, so branch on it.
	Code Code `json:"code"`
	// Detail is the human-readable error text.
	Detail string `json:"detail"`
	// Path is the path that the error refers to, if any.
	Path string `json:"path,omitempty"`
	// Condition is the kind of the condition that failed at Path, such as "held" or
	// "unmodified". It is empty if the error is not that of a condition.
	Condition string `json:"condition,omitempty"`
	// Revision is the revision at which the request was rejected, or that of the
	// change that made a condition fail. It is 0 if the request did not reach the tree.
	Revision uint64 `json:"revision,omitempty"`
	// Write is the ID of a write whose outcome is unknown, for POST /v1/outcome.
	Write string `json:"write,omitempty"`
	// Oldest is the oldest retained revision, if the request needed an older one.
	Oldest uint64 `json:"oldest,omitempty"`
	// RetryAfter is the header Retry-After, in seconds, if the caller has exceeded its rate limit.
	RetryAfter int `json:"retry_after,omitempty"`
}

// Error returns Detail, or Title if Detail is empty.
func (p *Problem) Error() string { return cmp.Or(p.Detail, p.Title) }

// Unwrap returns the problem's [Code].
func (p *Problem) Unwrap() error { return p.Code }
