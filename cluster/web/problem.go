package web

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"example.com/gstate/cluster"
)

// problemType is the media type of an error response (RFC 9457).
const problemType = "application/problem+json"

// problem is the body of every error response.
type problem struct {
	// Type is always "about:blank": Title and Status have only their HTTP meaning.
	Type   string `json:"type"`
	Title  string `json:"title"`
	Status int    `json:"status"`
	// Code is the machine-readable error code; see outcomes.
	Code string `json:"code"`
	// Detail is the human-readable error text.
	Detail string `json:"detail"`
	// Path is the path that the error refers to, if any.
	Path string `json:"path,omitempty"`
	// Revision is the revision at which the request was rejected, or that of the change that made a
	// condition fail. It is 0 if the request did not reach the tree.
	Revision uint64 `json:"revision,omitempty"`
	// Write is the ID of a write whose outcome is unknown, for use with /v1/outcome.
	Write string `json:"write,omitempty"`
}

// errorMapping maps an error to its HTTP status and error code.
type errorMapping struct {
	err    error
	status int
	code   string
}

// errorMappings is searched in order. ErrOutcomeUnknown must come first: it may wrap any of the other errors,
// and the client must not conclude that the write was rejected.
var errorMappings = []errorMapping{
	{cluster.ErrOutcomeUnknown, http.StatusGatewayTimeout, "outcome_unknown"},
	{cluster.ErrGivenUp, http.StatusGone, "given_up"},
	{cluster.ErrNotFound, http.StatusNotFound, "not_found"},
	{cluster.ErrExists, http.StatusConflict, "exists"},
	{cluster.ErrWrongKind, http.StatusConflict, "wrong_kind"},
	{cluster.ErrConflict, http.StatusPreconditionFailed, "conflict"},
	{cluster.ErrMajority, http.StatusConflict, "majority"},
	{cluster.ErrTooLarge, http.StatusRequestEntityTooLarge, "too_large"},
	{cluster.ErrInvalid, http.StatusBadRequest, "invalid"},
	{errNoResource, http.StatusNotFound, "invalid"},
	{errMethod, http.StatusMethodNotAllowed, "invalid"},
	{errCrossOrigin, http.StatusForbidden, "invalid"},
	{ErrUnauthenticated, http.StatusUnauthorized, "unauthenticated"},
	{errForbidden, http.StatusForbidden, "forbidden"},
	{cluster.ErrQuota, http.StatusInsufficientStorage, "quota"},
	{cluster.ErrLevel, http.StatusConflict, "level"},
	{cluster.ErrSlow, http.StatusGone, "slow"},
	{cluster.ErrBusy, http.StatusTooManyRequests, "busy"},
	{errWatches, http.StatusTooManyRequests, "busy"},
	{cluster.ErrNoLeader, http.StatusServiceUnavailable, "no_leader"},
	{cluster.ErrClosed, http.StatusServiceUnavailable, "closed"},
	{cluster.ErrNotReady, http.StatusServiceUnavailable, "not_ready"},
	{context.DeadlineExceeded, http.StatusGatewayTimeout, "timeout"},
	// The client disconnected or the server cancelled the request. Only in the second case can the
	// response still be read.
	{context.Canceled, http.StatusServiceUnavailable, "closed"},
}

// mappingOf returns the status and code for err. An error not in outcomes is an internal error.
func mappingOf(err error) errorMapping {
	for _, known := range errorMappings {
		if errors.Is(err, known.err) {
			return known
		}
	}
	return errorMapping{err: err, status: http.StatusInternalServerError, code: "internal"}
}

// StatusOf returns the HTTP status that [Handler] uses for err, an error from a
// [cluster.Node] or from [Config.Authorize]. Use it to give your own handlers the
// same mapping. It returns 500 for nil and for errors that it does not recognize.
func StatusOf(err error) int { return mappingOf(err).status }

// retryAfter is the Retry-After value, in seconds, of a 429 response. A healthy cluster drains its queue
// in less time.
const retryAfter = "1"

// problemOf returns the response body for err.
func problemOf(err error) problem {
	told := mappingOf(err)
	body := problem{
		Type:   "about:blank",
		Title:  http.StatusText(told.status),
		Status: told.status,
		Code:   told.code,
		Detail: err.Error(),
	}
	if refused, ok := errors.AsType[*cluster.Error](err); ok {
		body.Path, body.Revision = refused.Path.String(), refused.Revision
	}
	if unknown, ok := errors.AsType[*cluster.UnknownOutcome](err); ok {
		body.Write = unknown.ID.String()
	}
	return body
}

// RejectBusy writes the API's response for an overloaded node: status 429 with code
// "busy" and a Retry-After header. It is for middleware that limits requests before
// they reach the [Handler], and must be called before anything else is written to w.
func RejectBusy(w http.ResponseWriter, reason string) {
	writeProblem(w, fmt.Errorf("%w: %s", cluster.ErrBusy, reason))
}

// writeProblem writes the error response for err.
func writeProblem(w http.ResponseWriter, err error) {
	body := problemOf(err)
	if body.Status == http.StatusTooManyRequests {
		w.Header().Set("Retry-After", retryAfter)
	}
	if body.Status == http.StatusUnauthorized {
		challenge(w.Header())
	}
	// Encoding strings and integers cannot fail.
	_ = send(w, body.Status, problemType, body)
}
