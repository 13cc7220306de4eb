package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/spf13/cobra"
)

// problem is an error response from a node.
type problem struct {
	// Code is the stable error code. It is a key of outcomes unless the node runs a later release.
	Code string `json:"code"`
	// Detail is the human-readable message.
	Detail string `json:"detail"`
	// Title is used if Detail is empty.
	Title string `json:"title,omitempty"`
	// Path is the path that the error concerns, if any.
	Path string `json:"path,omitempty"`
	// Revision is the revision at which the request was rejected, or that of the conflicting
	// change. It is zero if the request failed before it was evaluated.
	Revision uint64 `json:"revision,omitempty"`
	// hint, if set, overrides the default hint for Code.
	hint string
}

func (p *problem) Error() string {
	if p.Detail == "" {
		return p.Title
	}
	return p.Detail
}

// outcome returns the exit status and hint for p. An unknown code yields exitError.
func (p *problem) outcome() outcome {
	known, ok := outcomes[p.Code]
	switch {
	case !ok:
		return outcome{code: exitError}
	case p.hint != "":
		known.hint = p.hint
	case known.code == exitNotFound:
		return notFound(p.Path)
	}
	return known
}

// problemJSON formats a node's error response as one line of JSON. It returns false if the command
// was run without --json, or if err is not itself a *problem.
func problemJSON(executed *cobra.Command, err error) (text string, ok bool) {
	rejection, ok := err.(*problem)
	flag := executed.Flag(jsonFlag)
	if !ok || flag == nil || flag.Value.String() != "true" {
		return "", false
	}
	data, err := json.Marshal(rejection)
	return string(data), err == nil
}

// isDefinitive reports whether err is a rejection that any node would return, as opposed to one
// caused by the state of the responding node.
func isDefinitive(err error) bool {
	rejection, ok := errors.AsType[*problem](err)
	if !ok {
		return false
	}
	code := rejection.outcome().code
	return code != exitUnavailable && code != exitError
}

// certsHint is the hint for TLS failures between the client and a node.
const certsHint = "set --certs to a client directory created by 'node certs'"

// readProblem converts an unsuccessful response into an error. A 5xx response that is not in a
// node's format, such as one from a proxy, leaves the outcome of a write unknown. A foreign
// response with a lower status means that the request did not reach the node.
func readProblem(base string, r request, response *http.Response, body []byte) error {
	var p problem
	if json.Unmarshal(body, &p) == nil && p.Code != "" {
		return &p
	}
	if bytes.Contains(body, []byte("HTTP request to an HTTPS server")) { // net/http's message
		return &hintedError{err: fmt.Errorf("%s requires HTTPS, but the request used HTTP", base), hint: certsHint}
	}
	err := fmt.Errorf("returned %s, which is not a gstate response", response.Status)
	if response.StatusCode >= http.StatusInternalServerError {
		return &lostError{base: base, write: r.write, err: err}
	}
	return fmt.Errorf("%s %w", base, err)
}

// dialError reports that a request was certainly not sent, because no connection was established.
type dialError struct {
	// base is the URL of the node.
	base string
	// err is the error from net/http.
	err error
}

func (e *dialError) Error() string { return e.base + ": " + causeOf(e.err).Error() }

func (e *dialError) Unwrap() error { return e.err }

// lostError reports that a request may have arrived, but its response was lost.
type lostError struct {
	// base is the URL of the node.
	base string
	// write reports that the request was a write, whose outcome is now unknown.
	write bool
	// err is the failure that interrupted the request.
	err error
}

func (e *lostError) Error() string {
	text := e.base + ": " + causeOf(e.err).Error()
	if e.write {
		return "outcome unknown, the response was lost: " + text
	}
	return text
}

func (e *lostError) Unwrap() error { return e.err }

// causeOf unwraps a *url.Error, whose message would repeat the URL.
func causeOf(err error) error {
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		return wrapped.Err
	}
	return err
}

// unreachableError reports that a request failed at every address.
type unreachableError struct {
	// attempts holds one error per address, in the order tried.
	attempts []error
}

func (e *unreachableError) Error() string {
	texts := make([]string, len(e.attempts))
	for i, err := range e.attempts {
		texts[i] = err.Error()
	}
	return "no node could be reached: " + strings.Join(texts, "; ")
}

func (e *unreachableError) Unwrap() []error { return e.attempts }

// mostInformative returns the most informative error: the only attempt, or else the first error response
// from a node, since "no leader" says more than "unreachable". Otherwise it returns e.
func (e *unreachableError) mostInformative() error {
	for _, err := range e.attempts {
		if _, said := errors.AsType[*problem](err); said || len(e.attempts) == 1 {
			return err
		}
	}
	return e
}
