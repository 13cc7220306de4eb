package web

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/resources/ratelimit"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/cluster/internal/writes/idempotency"
	"example.com/gstate/cluster/web/api"
)

type errorMapping struct {
	err    error
	status int
	code   api.Code
}

// errorMappings is searched in order. ErrOutcomeUnknown must come first: it may wrap any of the other errors,
// and the client must not conclude that the write was rejected.
var errorMappings = []errorMapping{
	{cluster.ErrOutcomeUnknown, http.StatusGatewayTimeout, api.CodeOutcomeUnknown},
	{cluster.ErrGivenUp, http.StatusGone, api.CodeGivenUp},
	{cluster.ErrNotFound, http.StatusNotFound, api.CodeNotFound},
	{cluster.ErrExists, http.StatusConflict, api.CodeExists},
	{cluster.ErrDuplicate, http.StatusConflict, api.CodeInvalid},     // a client would take "exists" for success, and retry "conflict"
	{nodehook.ErrProtected, http.StatusForbidden, api.CodeForbidden}, // also matches ErrWrongKind
	{cluster.ErrWrongKind, http.StatusConflict, api.CodeWrongKind},
	{cluster.ErrConflict, http.StatusPreconditionFailed, api.CodeConflict},
	{cluster.ErrMajority, http.StatusConflict, api.CodeMajority},
	{cluster.ErrTooLarge, http.StatusRequestEntityTooLarge, api.CodeTooLarge},
	{api.CodeNotFound, http.StatusNotFound, api.CodeNotFound},
	{api.CodeLocked, http.StatusConflict, api.CodeLocked},
	{idempotency.ErrReused, http.StatusUnprocessableEntity, api.CodeInvalid},
	{cluster.ErrInvalid, http.StatusBadRequest, api.CodeInvalid},
	{errNoResource, http.StatusNotFound, api.CodeInvalid},
	{errMethod, http.StatusMethodNotAllowed, api.CodeInvalid},
	{errCrossOrigin, http.StatusForbidden, api.CodeInvalid},
	{ErrUnauthenticated, http.StatusUnauthorized, api.CodeUnauthenticated},
	{ErrForbidden, http.StatusForbidden, api.CodeForbidden},
	{cluster.ErrQuota, http.StatusInsufficientStorage, api.CodeQuota},
	{cluster.ErrLevel, http.StatusConflict, api.CodeLevel},
	{cluster.ErrSlow, http.StatusGone, api.CodeSlow}, // also matches ErrCompacted
	{cluster.ErrCompacted, http.StatusGone, api.CodeCompacted},
	{cluster.ErrBusy, http.StatusTooManyRequests, api.CodeBusy},
	{errWatches, http.StatusTooManyRequests, api.CodeBusy},
	{cluster.ErrNoLeader, http.StatusServiceUnavailable, api.CodeNoLeader},
	{cluster.ErrClosed, http.StatusServiceUnavailable, api.CodeClosed},
	{cluster.ErrNotReady, http.StatusServiceUnavailable, api.CodeNotReady},
	{context.DeadlineExceeded, http.StatusGatewayTimeout, api.CodeTimeout},
	// The client disconnected or the server cancelled the request. Only in the second case can the
	// response still be read.
	{context.Canceled, http.StatusServiceUnavailable, api.CodeClosed},
}

// mappingOf returns the status and code for err. An error not in errorMappings is an internal error.
func mappingOf(err error) errorMapping {
	for _, known := range errorMappings {
		if errors.Is(err, known.err) {
			return known
		}
	}
	return errorMapping{err: err, status: http.StatusInternalServerError, code: api.CodeInternal}
}

// StatusOf returns the HTTP status that [Handler] uses for err, an error from a
// [cluster.Node] or from [Config.Authorize]. Use it to give your own handlers the
// same mapping. It returns 500 for nil and for errors that it does not recognize.
func StatusOf(err error) int { return mappingOf(err).status }

func problemOf(err error) api.Problem {
	mapping := mappingOf(err)
	body := api.Problem{
		Type:   "about:blank",
		Title:  http.StatusText(mapping.status),
		Status: mapping.status,
		Code:   mapping.code,
		Detail: err.Error(),
	}
	if _, concealed := errors.AsType[concealedError](err); concealed {
		body.Detail = fmt.Sprintf("the feed has failed with the code %q", string(mapping.code))
		body.RetryAfter = ratelimit.RetryAfter(err)
		return body
	}
	if rejected, ok := errors.AsType[*cluster.Error](err); ok {
		body.Path, body.Revision = rejected.Path.String(), rejected.Revision
		if condition, failed := strings.CutPrefix(rejected.Operation, "condition "); failed {
			body.Condition, _, _ = strings.Cut(condition, " ")
			if body.Condition == "result" {
				body.Condition = "matches" // as requests spell it
			}
		}
	}
	if waiter, ok := errors.AsType[*api.Problem](err); ok { // from package lockqueue
		body.Path, body.Revision = waiter.Path, waiter.Revision
	}
	if unknown, ok := errors.AsType[*cluster.UnknownOutcome](err); ok {
		body.Write = unknown.ID.String()
	}
	if gone, ok := errors.AsType[*cluster.CompactedError](err); ok {
		body.Oldest = gone.Oldest
	}
	body.RetryAfter = ratelimit.RetryAfter(err)
	return body
}

// RejectBusy writes the API's response for an overloaded node: status 429 with code
// "busy" and a Retry-After header. It is for middleware that limits requests before
// they reach the [Handler], and must be called before anything else is written to w.
func RejectBusy(w http.ResponseWriter, reason string) {
	writeProblem(w, fmt.Errorf("%w: %s", cluster.ErrBusy, reason))
}

func writeProblem(w http.ResponseWriter, err error) {
	body := problemOf(err)
	if body.Status == http.StatusTooManyRequests {
		w.Header().Set("Retry-After", strconv.Itoa(max(body.RetryAfter, 1))) // a healthy cluster drains its queue in less than a second
	}
	if body.Status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", `Bearer realm="gstate"`)
	}
	// Encoding strings and integers cannot fail.
	_ = send(w, body.Status, api.ProblemType, body)
}
