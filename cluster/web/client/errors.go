package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// Errors that a node reports. Each matches an [*api.Problem] with the code of the same name.
// The client also returns ErrInvalid and ErrTooLarge for arguments that it rejects itself.
var (
	ErrNotFound        error = api.CodeNotFound        // the item or member does not exist
	ErrExists          error = api.CodeExists          // the item already exists
	ErrWrongKind       error = api.CodeWrongKind       // the operation does not apply to the item's type
	ErrConflict        error = api.CodeConflict        // a condition does not hold
	ErrMajority        error = api.CodeMajority        // the membership change would lose the quorum
	ErrInvalid         error = api.CodeInvalid         // the request is malformed
	ErrTooLarge        error = api.CodeTooLarge        // the request exceeds a size or work limit
	ErrUnauthenticated error = api.CodeUnauthenticated // the credentials are missing or invalid
	ErrForbidden       error = api.CodeForbidden       // the caller lacks a permission
	ErrGivenUp         error = api.CodeGivenUp         // the write that was looked up is never applied
	ErrQuota           error = api.CodeQuota           // a quota or the memory budget is exhausted
	ErrLevel           error = api.CodeLevel           // a member's release lacks the feature
	ErrCompacted       error = api.CodeCompacted       // the revision is gone; see [api.Problem.Oldest]
	ErrBusy            error = api.CodeBusy            // the node is overloaded, or a rate limit outlasts the timeout
	ErrNoLeader        error = api.CodeNoLeader        // the node knows no leader
	ErrClosed          error = api.CodeClosed          // the node has stopped
	ErrNotReady        error = api.CodeNotReady        // the node is starting or catching up
	ErrLocked          error = api.CodeLocked          // the lock was not acquired in time
	ErrTimeout         error = api.CodeTimeout         // the request's timeout has passed
)

// ErrOutcomeUnknown reports that a write may have been applied, or may still be: the node
// timed out, or its response was lost. Test for it first, since the error may also match
// its cause, such as [context.Canceled].
var ErrOutcomeUnknown error = api.CodeOutcomeUnknown

// Errors of the connection. After a failure at several addresses, an error matches the
// failure at each.
var (
	// ErrNotSent reports that no connection was established.
	ErrNotSent = errors.New("the request was not sent")
	// ErrResponseLost reports that a request may have arrived, but no response did.
	ErrResponseLost = errors.New("the response was lost")
	// ErrHTTPSRequired reports that a plain HTTP request reached a node that uses TLS.
	ErrHTTPSRequired = errors.New("requires HTTPS, but the request used HTTP")
)

// IsDefinitive reports whether err is a response that every node would give, so that
// trying another node is pointless. It is false for nil, for connection failures, and for
// errors that depend on a node's state, such as [ErrBusy] and [ErrNoLeader]. It is true
// if a node responds that the outcome of a write is unknown.
func IsDefinitive(err error) bool {
	code, _ := errors.AsType[api.Code](err)
	switch code {
	case api.CodeNotFound, api.CodeExists, api.CodeWrongKind, api.CodeConflict, api.CodeMajority, api.CodeInvalid,
		api.CodeTooLarge, api.CodeUnauthenticated, api.CodeForbidden, api.CodeGivenUp, api.CodeOutcomeUnknown, api.CodeCompacted,
		api.CodeLocked:
		return true
	}
	return false
}

// argumentError gives an argument that the client rejects the code that a node would give it.
func argumentError(err error) error {
	if errors.Is(err, tree.ErrTooLarge) {
		return fmt.Errorf("%w: %w", ErrTooLarge, err)
	}
	return fmt.Errorf("%w: %w", ErrInvalid, err)
}

// readProblem converts an unsuccessful response into an error. A 5xx response that is not in a
// node's format, such as one from a proxy, leaves the outcome of a write unknown. A foreign
// response with a lower status means that the request did not reach the node.
func readProblem(base string, r request, response *http.Response, body []byte) error {
	var p api.Problem
	err := json.Unmarshal(body, &p)
	if err == nil && p.Code != "" && (response.StatusCode < http.StatusInternalServerError || isNodeFailure(&p, response.StatusCode)) {
		return &p
	}
	if bytes.Contains(body, []byte("HTTP request to an HTTPS server")) { // net/http's message
		return fmt.Errorf("%s %w", base, ErrHTTPSRequired)
	}
	switch response.StatusCode {
	case http.StatusRequestEntityTooLarge:
		return fmt.Errorf("%w: a proxy at %s returned %s: raise its limit on request bodies (client_max_body_size in nginx)", ErrTooLarge, base, response.Status)
	case http.StatusTooManyRequests:
		return proxyLimit(base, response)
	case http.StatusRequestURITooLong:
		return fmt.Errorf("%w: a proxy at %s returned %s: raise its limit on URLs (large_client_header_buffers in nginx)", ErrTooLarge, base, response.Status)
	}
	err = fmt.Errorf("returned %s, which is not a gstate response", response.Status)
	if response.StatusCode >= http.StatusInternalServerError {
		return &lostError{base: base, write: r.write, err: err}
	}
	if r.path == itemRoute {
		err = fmt.Errorf("%w (a proxy must admit %s for this key)", err, itemRoute)
	}
	switch response.StatusCode {
	case http.StatusUnauthorized: // the service's middleware or a gateway has refused the caller
		return &api.Problem{Status: response.StatusCode, Code: api.CodeUnauthenticated, Detail: fmt.Sprint(base, " ", err)}
	case http.StatusForbidden:
		return &api.Problem{Status: response.StatusCode, Code: api.CodeForbidden, Detail: fmt.Sprint(base, " ", err)}
	case http.StatusNotFound, http.StatusMethodNotAllowed:
		return fmt.Errorf("%s %w: if a service mounts the API below a prefix such as /admin, the address must end with that prefix", base, err)
	}
	return fmt.Errorf("%s %w", base, err)
}

// isNodeFailure reports whether p, the body of a response with a status of 5xx, is a node's. Gateways and middleware
// have JSON errors with a field "code" too, and send them for a write that the node may have applied.
func isNodeFailure(p *api.Problem, status int) bool {
	switch p.Code {
	case api.CodeOutcomeUnknown:
		return true
	case api.CodeInternal, api.CodeNoLeader, api.CodeNotReady, api.CodeClosed, api.CodeTimeout, api.CodeQuota:
		return p.Status == status
	}
	return false
}

// dialError is an ErrNotSent for the node at base.
type dialError struct {
	base string
	err  error
}

func (e *dialError) Error() string        { return e.base + ": " + e.err.Error() }
func (e *dialError) Unwrap() error        { return e.err }
func (e *dialError) Is(target error) bool { return target == ErrNotSent }

// lostError is an ErrResponseLost for the node at base and, for a write, an ErrOutcomeUnknown.
type lostError struct {
	base  string
	write bool
	err   error
}

func (e *lostError) Error() string {
	cause := e.err.Error()
	if errors.Is(e.err, context.DeadlineExceeded) {
		cause = "timed out waiting for the response"
	}
	if e.write {
		return fmt.Sprintf("outcome unknown, the response was lost: %s: %s", e.base, cause)
	}
	return e.base + ": " + cause
}

// TimedOut reports whether a request was sent to a node, and the timeout passed before the response
// arrived. It is false if the node itself reported the timeout, which is [ErrTimeout].
func TimedOut(err error) bool {
	if all, ok := errors.AsType[*unreachableError](err); ok {
		return slices.ContainsFunc(*all, TimedOut)
	}
	lost, ok := errors.AsType[*lostError](err)
	return ok && errors.Is(lost.err, context.DeadlineExceeded)
}

func (e *lostError) Unwrap() error { return e.err }

func (e *lostError) Is(target error) bool {
	return target == ErrResponseLost || e.write && target == ErrOutcomeUnknown
}

// unreachableError holds one error for each address of a request that failed at all of them.
type unreachableError []error

func (e unreachableError) Error() string {
	summary := "no node could be reached: "
	if TimedOut(&e) {
		summary = "no node responded in time: "
	}
	return summary + strings.ReplaceAll(errors.Join(e...).Error(), "\n", "; ")
}

func (e unreachableError) Unwrap() []error { return e }

// mostInformative returns the only error, or else the first response from a node, since
// "no leader" says more than "unreachable". Otherwise it returns e.
func (e unreachableError) mostInformative() error {
	for _, err := range e {
		if _, responded := errors.AsType[*api.Problem](err); responded || len(e) == 1 {
			return err
		}
	}
	return &e // a slice is not comparable
}
