package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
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
var outcomes = map[api.Code]outcome{
	api.CodeNotFound:        {exitNotFound, "list existing items with 'node tree'"},
	api.CodeExists:          {exitExists, "use 'node update' to change it, or 'node set' to create or change it"},
	api.CodeConflict:        {exitConflict, "read it again with 'node get --json' and retry with its \"modified\" revision"},
	api.CodeMajority:        {exitConflict, "check which members are reachable with 'node members', and restore another voter first"},
	api.CodeWrongKind:       {exitWrongKind, "check the item with 'node get': the operation needs a different type"},
	api.CodeGivenUp:         {exitNotApplied, "it is safe to retry the write"},
	api.CodeInvalid:         {exitUsage, ""},
	api.CodeTooLarge:        {exitUsage, "split the value across several paths, or narrow the query"},
	api.CodeUnauthenticated: {exitForbidden, "authenticate with --certs or --token-file"},
	api.CodeForbidden:       {exitForbidden, "grant the permission in the nodes' policy file: see 'node token --help'"},
	api.CodeQuota:           {exitUnavailable, "remove items, or raise the quota (see 'node quotas') or the memory budget"},
	api.CodeLevel:           {exitUnavailable, "upgrade that member: 'node status --json' shows the feature level that each node supports"},
	api.CodeNoLeader:        {exitUnavailable, "a quorum of the voters must be up: check with 'node status'"},
	api.CodeNotReady:        {exitUnavailable, "try again when the node has caught up, or set --addr to another node"},
	api.CodeBusy:            {exitUnavailable, "try again later"},
	api.CodeClosed:          {exitUnavailable, "set --addr to another node"},
	api.CodeTimeout:         {exitUnavailable, "try again, or increase --timeout"},
	api.CodeOutcomeUnknown:  {exitUnknown, "check with 'node outcome', or read the item before you retry"},
	api.CodeInternal:        {exitError, "check the node's log"},
}

// notFound returns the outcome for a path that does not exist.
func notFound(path string) outcome {
	known := outcomes[api.CodeNotFound]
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
	if errors.Is(err, client.ErrOutcomeUnknown) {
		return outcomes[api.CodeOutcomeUnknown]
	}
	if p, ok := errors.AsType[*api.Problem](err); ok {
		if p.Code == api.CodeNotFound {
			return notFound(p.Path)
		}
		return cmp.Or(outcomes[p.Code], outcome{code: exitError})
	}
	if missing, ok := errors.AsType[*notFoundError](err); ok {
		return notFound(missing.path)
	}
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case errors.Is(err, cluster.ErrInUse):
		return outcome{exitError, "stop the node first, or use a copy of its data directory"}
	case errors.Is(err, client.ErrHTTPSRequired):
		return outcome{exitError, certsHint}
	case untrusted:
		return outcome{exitUnavailable, certsHint}
	case errors.Is(err, context.Canceled): // the user interrupted, so no hint is needed
		return outcome{code: exitError}
	case errors.Is(err, client.ErrNotSent), errors.Is(err, client.ErrResponseLost):
		return outcome{exitUnavailable, "is a node running at that address? start one with 'node run', or set --addr"}
	}
	return outcome{code: exitError}
}

// certsHint is the hint for TLS failures between the client and a node.
const certsHint = "set --certs to a client directory created by 'node certs'"

// problemJSON formats a node's error response as one line of JSON. It returns false if the command
// was run without --json, or if err is not itself a node's response.
func problemJSON(executed *cobra.Command, err error) (text string, ok bool) {
	p, ok := err.(*api.Problem)
	flag := executed.Flag(jsonFlag)
	if !ok || flag == nil || flag.Value.String() != "true" {
		return "", false
	}
	data, err := json.Marshal(struct {
		Code     api.Code `json:"code"`
		Detail   string   `json:"detail"`
		Title    string   `json:"title,omitempty"`
		Path     string   `json:"path,omitempty"`
		Revision uint64   `json:"revision,omitempty"`
	}{p.Code, p.Detail, p.Title, p.Path, p.Revision})
	return string(data), err == nil
}

// commandStatus is the nonzero exit status of a child process. The program exits with it and prints
// nothing, because the child reports its own errors.
type commandStatus int

func (s commandStatus) Error() string { return "exit status " + strconv.Itoa(int(s)) }
