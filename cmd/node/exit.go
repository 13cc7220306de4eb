package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// The exit statuses, which scripts rely on: a number keeps its meaning for
// ever.
const (
	exitOK = 0
	// exitError is every error that has no status of its own.
	exitError = 1
	// exitUsage: the command line, or a value in it, is wrong and would be at
	// any time.
	exitUsage = 2
	// exitNotFound: nothing stands at the path.
	exitNotFound = 3
	// exitExists: something stands already where an insert wants to be the
	// first.
	exitExists = 4
	// exitConflict: the item was changed since the revision that the caller
	// knows, or another condition does not hold.
	exitConflict = 5
	// exitUnavailable: no node could serve the call now. Nothing was written;
	// the same call may succeed later.
	exitUnavailable = 6
	// exitUnknown: a write was sent and its answer was lost. It may have been
	// applied, or may be yet.
	exitUnknown = 7
	// exitWrongKind: the operation is not for what stands at the path.
	exitWrongKind = 8
	// exitGivenUp: the write whose outcome was asked for was not applied, and
	// never will be.
	exitGivenUp = 9
	// exitForbidden: the nodes do not know the caller, or it may not do that.
	exitForbidden = 10
)

// nothingError is the end of a query to which the tree has no answer.
type nothingError struct {
	// path is the text of the path that the shape was applied to.
	path string
}

// Error returns what the query has found.
func (e *nothingError) Error() string { return "not found" }

// usageError is a command line that cannot be understood, or a value in it that
// no node would take.
type usageError struct {
	// command is the one to ask for help: "node set".
	command string
	// err names the flag or argument and what it should be.
	err error
}

// Error returns what is wrong.
func (e *usageError) Error() string { return e.err.Error() }

// Unwrap returns the cause.
func (e *usageError) Unwrap() error { return e.err }

// usagef makes the usageError of a command, with a text as fmt.Errorf makes it.
func usagef(cmd *cobra.Command, format string, args ...any) error {
	return &usageError{command: cmd.CommandPath(), err: fmt.Errorf(format, args...)}
}

// hintedError is an error of this program with what the reader can do about it.
type hintedError struct {
	err error
	// hint is the next step, in the imperative.
	hint string
	// code is the exit status; 0 is exitError.
	code int
}

// Error returns what went wrong; explain adds the hint.
func (e *hintedError) Error() string { return e.err.Error() }

// Unwrap returns the cause.
func (e *hintedError) Unwrap() error { return e.err }

// explain returns the exit status of err and the next step for its reader,
// which follows the text of the error on the same line; the step is empty where
// none is known.
func explain(err error) (code int, hint string) {
	if usage, ok := errors.AsType[*usageError](err); ok {
		return exitUsage, "; see: " + usage.command + " --help"
	}
	if hinted, ok := errors.AsType[*hintedError](err); ok {
		return cmp.Or(hinted.code, exitError), "; " + hinted.hint
	}
	outcome := outcomeOf(err)
	if outcome.hint == "" {
		return outcome.code, ""
	}
	return outcome.code, "; " + outcome.hint
}

// outcome is what one kind of failed call means for the caller.
type outcome struct {
	// code is the exit status.
	code int
	// hint is the next step, empty when none is known.
	hint string
}

// outcomes has the meaning of the codes that a node answers with. They are
// stable, as the exit statuses are; what a later release adds counts as
// exitError.
var outcomes = map[string]outcome{
	"not_found":       {exitNotFound, "list existing items with 'node tree'"},
	"exists":          {exitExists, "use 'node update' to change it, or 'node set' to create or change it"},
	"conflict":        {exitConflict, "read it again with 'node get --json' and retry with its \"modified\" revision"},
	"majority":        {exitConflict, "check which members are reachable with 'node members', and restore another voter first"},
	"wrong_kind":      {exitWrongKind, "check the item with 'node get': the operation needs a different type"},
	"given_up":        {exitGivenUp, "it is safe to retry the write"},
	"invalid":         {exitUsage, ""},
	"too_large":       {exitUsage, "split the value across several paths, or narrow the query"},
	"unauthenticated": {exitForbidden, "authenticate with --certs or --token-file"},
	"forbidden":       {exitForbidden, "grant the permission in the nodes' policy file: see 'node token --help'"},
	"quota":           {exitUnavailable, "remove items, or raise the quota (see 'node quotas') or the memory budget"},
	"level":           {exitUnavailable, "upgrade that member: 'node status --json' shows the feature level that each node supports"},
	"no_leader":       {exitUnavailable, "a quorum of the voters must be up: check with 'node status'"},
	"not_ready":       {exitUnavailable, "try again when the node has caught up, or set --addr to another node"},
	"busy":            {exitUnavailable, "try again later"},
	"closed":          {exitUnavailable, "set --addr to another node"},
	"timeout":         {exitUnavailable, "try again, or increase --timeout"},
	"outcome_unknown": {exitUnknown, "check with 'node outcome', or read the item before you retry"},
	"internal":        {exitError, "check the node's log"},
}

// notFound is the outcome of a call that has found nothing at a path.
func notFound(path string) outcome {
	known := outcomes["not_found"]
	known.hint = cmp.Or(slashHint(path), aboveHint(path), known.hint)
	return known
}

// aboveHint is the next step after nothing was found at a path: to look at the one above
// it, where that needs no quotes in a shell. It is empty for other paths.
func aboveHint(path string) string {
	dot := strings.LastIndexByte(path, '.')
	special := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("._-@", r)
	}
	if dot < 0 || strings.ContainsFunc(path, special) {
		return ""
	}
	return "list existing items with 'node tree " + path[:dot] + "'"
}

// slashHint is the next step after nothing was found at a path, the text of one
// of package tree, that has a slash in it: most likely its keys were meant to
// be parted there, as they are in a URL. It is empty for other paths.
func slashHint(path string) string {
	keys, err := tree.ParsePath(path)
	if err != nil || !strings.Contains(path, "/") {
		return ""
	}
	var parted tree.Path
	for _, key := range keys {
		parted = append(parted, strings.FieldsFunc(key, func(r rune) bool { return r == '/' })...)
	}
	if len(parted) == 0 {
		return ""
	}
	return "separate keys with dots: " + parted.String()
}

// outcomeOf classifies the errors of calls to a node. The order counts: that a
// write may have been made goes before every reason why nobody knows, and what
// a node has said before what others did not.
func outcomeOf(err error) outcome {
	lost, isLost := errors.AsType[*lostError](err)
	if isLost && lost.write {
		return outcomes["outcome_unknown"]
	}
	if refusal, ok := errors.AsType[*problem](err); ok {
		return refusal.outcome()
	}
	if nothing, ok := errors.AsType[*nothingError](err); ok {
		return notFound(nothing.path)
	}
	_, notSent := errors.AsType[*dialError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case errors.Is(err, cluster.ErrInUse):
		return outcome{exitError, "stop the node first, or use a copy of its data directory"}
	case untrusted:
		return outcome{exitUnavailable, certsHint}
	case errors.Is(err, context.Canceled): // interrupted by the user, who knows
		return outcome{code: exitError}
	case notSent || isLost:
		return outcome{exitUnavailable, "is a node running at that address? start one with 'node run', or set --addr"}
	}
	return outcome{code: exitError}
}
