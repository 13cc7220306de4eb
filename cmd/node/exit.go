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

// Exit statuses. Scripts rely on them, so their meanings must never change.
const (
	exitOK = 0
	// exitError covers all errors without a more specific status.
	exitError = 1
	// exitUsage: the command line or a value is invalid, and a retry cannot succeed.
	exitUsage = 2
	// exitNotFound: the path does not exist.
	exitNotFound = 3
	// exitExists: the path to insert already exists.
	exitExists = 4
	// exitConflict: the item changed after the given revision, or another condition failed.
	exitConflict = 5
	// exitUnavailable: no node could serve the request. Nothing was written; a retry may succeed.
	exitUnavailable = 6
	// exitUnknown: a write's response was lost. The write may have been applied, or may still be.
	exitUnknown = 7
	// exitWrongKind: the operation does not apply to the type of the item.
	exitWrongKind = 8
	// exitNotApplied: the write passed to the outcome command was not applied and never will be.
	exitNotApplied = 9
	// exitForbidden: authentication failed or permission was denied.
	exitForbidden = 10
)

// notFoundError reports that a query found nothing.
type notFoundError struct {
	// path is the queried path.
	path string
}

func (e *notFoundError) Error() string { return "not found" }

// usageError reports an invalid command line, or a value that every node would reject.
type usageError struct {
	// command is the command whose help to suggest, such as "node set".
	command string
	// err names the flag or argument and the expected form.
	err error
}

func (e *usageError) Error() string { return e.err.Error() }

func (e *usageError) Unwrap() error { return e.err }

// usagef returns a usageError for cmd, formatted as by fmt.Errorf.
func usagef(cmd *cobra.Command, format string, args ...any) error {
	return &usageError{command: cmd.CommandPath(), err: fmt.Errorf(format, args...)}
}

// hintedError is an error with a suggested remedy.
type hintedError struct {
	err error
	// hint is the next step, in the imperative.
	hint string
	// code is the exit status. Zero means exitError.
	code int
}

// Error omits the hint, which explain adds.
func (e *hintedError) Error() string { return e.err.Error() }

func (e *hintedError) Unwrap() error { return e.err }

// explain returns the exit status for err, and a hint to append to its message, if there is one.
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

// outcome is the exit status and optional hint for one kind of failure.
type outcome struct {
	code int
	hint string
}

// outcomes maps the error codes of the HTTP API, which are stable, to exit statuses and hints. A
// code added by a later release yields exitError.
var outcomes = map[string]outcome{
	"not_found":       {exitNotFound, "list existing items with 'node tree'"},
	"exists":          {exitExists, "use 'node update' to change it, or 'node set' to create or change it"},
	"conflict":        {exitConflict, "read it again with 'node get --json' and retry with its \"modified\" revision"},
	"majority":        {exitConflict, "check which members are reachable with 'node members', and restore another voter first"},
	"wrong_kind":      {exitWrongKind, "check the item with 'node get': the operation needs a different type"},
	"given_up":        {exitNotApplied, "it is safe to retry the write"},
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

// notFound returns the outcome for a path that does not exist.
func notFound(path string) outcome {
	known := outcomes["not_found"]
	known.hint = cmp.Or(slashHint(path), parentHint(path), known.hint)
	return known
}

// parentHint suggests listing the parent of a missing path. It returns "" for a top-level path, or
// one that would need shell quoting.
func parentHint(path string) string {
	dot := strings.LastIndexByte(path, '.')
	special := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("._-@", r)
	}
	if dot < 0 || strings.ContainsFunc(path, special) {
		return ""
	}
	return "list existing items with 'node tree " + path[:dot] + "'"
}

// slashHint suggests the dotted form of a missing path that contains slashes, which were probably
// meant as separators, as in a URL. It returns "" for other paths.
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

// outcomeOf classifies the error of a request. Order matters: a write's unknown outcome takes
// precedence over its cause, and a node's response over failures to reach other nodes.
func outcomeOf(err error) outcome {
	lost, isLost := errors.AsType[*lostError](err)
	if isLost && lost.write {
		return outcomes["outcome_unknown"]
	}
	if rejection, ok := errors.AsType[*problem](err); ok {
		return rejection.outcome()
	}
	if nothing, ok := errors.AsType[*notFoundError](err); ok {
		return notFound(nothing.path)
	}
	_, notSent := errors.AsType[*dialError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case errors.Is(err, cluster.ErrInUse):
		return outcome{exitError, "stop the node first, or use a copy of its data directory"}
	case untrusted:
		return outcome{exitUnavailable, certsHint}
	case errors.Is(err, context.Canceled): // the user interrupted, so no hint is needed
		return outcome{code: exitError}
	case notSent || isLost:
		return outcome{exitUnavailable, "is a node running at that address? start one with 'node run', or set --addr"}
	}
	return outcome{code: exitError}
}
