package cli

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
	"github.com/spf13/pflag"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/tree"
)

// Exit statuses. Scripts rely on them, so their meanings must never change.
const (
	ExitOK = 0
	// ExitError covers all errors without a more specific status.
	ExitError = 1
	// ExitUsage: the command line or a value is invalid, and a retry cannot succeed.
	ExitUsage = 2
	// ExitNotFound: the path does not exist.
	ExitNotFound = 3
	// ExitExists: the path to insert already exists.
	ExitExists = 4
	// ExitConflict: the item changed after the given revision, or another condition failed.
	ExitConflict = 5
	// ExitUnavailable: no node could serve the request. Nothing was written; a retry may succeed.
	ExitUnavailable = 6
	// ExitUnknown: a write's response was lost. The write may have been applied, or may still be.
	ExitUnknown = 7
	// ExitWrongKind: the operation does not apply to the type of the item.
	ExitWrongKind = 8
	// ExitNotApplied: the write passed to the outcome command was not applied and never will be.
	ExitNotApplied = 9
	// ExitForbidden: authentication failed or permission was denied.
	ExitForbidden = 10
	// ExitCompacted: the history no longer has the requested revision.
	ExitCompacted = 11
)

// NotFound returns the error for a query that found nothing at path.
func NotFound(path tree.Path) error {
	return &HintedError{Err: errors.New("not found"), Hint: notFound(path.String()).hint, Code: ExitNotFound}
}

// Usagef returns the error for an invalid command line, or for a value that every node would reject.
// The text should name the flag or argument and the expected form.
func Usagef(cmd *cobra.Command, format string, args ...any) error {
	return &HintedError{Err: fmt.Errorf(format, args...), Hint: "see: " + cmd.CommandPath() + " --help", Code: ExitUsage}
}

// HintedError is an error with a suggested remedy.
type HintedError struct {
	Err error
	// Hint is the next step, in the imperative.
	Hint string
	// Code is the exit status. Zero means ExitError.
	Code int
}

// Error omits the hint, which Explain adds.
func (e *HintedError) Error() string { return e.Err.Error() }

func (e *HintedError) Unwrap() error { return e.Err }

// Explain returns the exit status for err, and a hint to append to its message, if there is one.
func Explain(err error) (code int, hint string) {
	if hinted, ok := errors.AsType[*HintedError](err); ok {
		return cmp.Or(hinted.Code, ExitError), "; " + hinted.Hint
	}
	outcome := OutcomeOf(err)
	if outcome.hint == "" {
		return outcome.Code, ""
	}
	return outcome.Code, "; " + outcome.hint
}

// Outcome is the exit status and optional hint for one kind of failure.
type Outcome struct {
	Code int
	hint string
}

// Outcomes maps the error codes of the HTTP API, which are stable, to exit statuses and hints. A
// code added by a later release yields ExitError.
var Outcomes = map[api.Code]Outcome{
	api.CodeNotFound:        {ExitNotFound, "list existing items with 'node tree'"},
	api.CodeExists:          {ExitExists, "use 'node update' to change it, or 'node set' to create or change it"},
	api.CodeConflict:        {ExitConflict, "read it again with 'node get --json' and retry with its \"modified\" revision"},
	api.CodeLocked:          {ExitConflict, "try again later"},
	api.CodeMajority:        {ExitConflict, "check which members are reachable with 'node members', and start or add another voter first"},
	api.CodeWrongKind:       {ExitWrongKind, "check the item with 'node get': the operation needs a different type"},
	api.CodeGivenUp:         {ExitNotApplied, "it is safe to retry the write"},
	api.CodeCompacted:       {ExitCompacted, "choose a later revision"},
	api.CodeInvalid:         {ExitUsage, ""},
	api.CodeTooLarge:        {ExitUsage, "split the value across several paths, or narrow the query"},
	api.CodeUnauthenticated: {ExitForbidden, "authenticate with --certs, --token-file or GSTATE_TOKEN"},
	api.CodeForbidden:       {ExitForbidden, "if the nodes have a policy file, add the permission there: see 'node token --help'"},
	api.CodeQuota:           {ExitUnavailable, "see the usage and the limits with 'node quotas'"},
	api.CodeLevel:           {ExitUnavailable, "upgrade that member: 'node status --json' shows the feature level that each node supports"},
	api.CodeNoLeader:        {ExitUnavailable, "a quorum of the voters must be up: check with 'node status'"},
	api.CodeNotReady:        {ExitUnavailable, "try again when the node has caught up, or set --addr to another node"},
	api.CodeBusy:            {ExitUnavailable, "try again later"},
	api.CodeClosed:          {ExitUnavailable, "set --addr to another node"},
	api.CodeTimeout:         {ExitUnavailable, "try again, or increase --timeout"},
	api.CodeOutcomeUnknown:  {ExitUnknown, "check with 'node outcome', or read the item before you retry"},
	api.CodeInternal:        {ExitError, "check the node's log"},
}

func notFound(path string) Outcome {
	known := Outcomes[api.CodeNotFound]
	known.hint = cmp.Or(slashHint(path), parentHint(path), known.hint)
	if path == "/" {
		known.hint += `, or write the root as the empty path ""`
	}
	return known
}

// parentHint suggests listing the parent of a missing path. It returns "" for a top-level path, or
// one that would need shell quoting.
func parentHint(path string) string {
	dot := strings.LastIndexByte(path, '.')
	special := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("._-@", r)
	}
	if dot < 0 || path[0] == '-' || strings.ContainsFunc(path, special) {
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
	var split tree.Path
	for _, key := range keys {
		split = append(split, strings.FieldsFunc(key, func(r rune) bool { return r == '/' })...)
	}
	if len(split) == 0 {
		return ""
	}
	return "separate keys with dots: " + split.String()
}

// OutcomeOf classifies the error of a request. Order matters: a write's unknown outcome takes
// precedence over its cause, and a node's response over failures to reach other nodes.
func OutcomeOf(err error) Outcome {
	if errors.Is(err, client.ErrOutcomeUnknown) {
		if p, ok := errors.AsType[*api.Problem](err); ok && p.Write == (cluster.WriteID{}).String() {
			return Outcome{ExitUnknown, "the ID 0-0 means that the cluster has no record of the write: read the item before you retry"}
		}
		return Outcomes[api.CodeOutcomeUnknown]
	}
	if p, ok := errors.AsType[*api.Problem](err); ok {
		if p.Condition == "held" && (p.Code == api.CodeNotFound || p.Code == api.CodeConflict) {
			return Outcome{Outcomes[p.Code].Code, "the lock is no longer held, so nothing was written"}
		}
		if p.Code == api.CodeNotFound {
			return notFound(p.Path)
		}
		return cmp.Or(Outcomes[p.Code], Outcome{Code: ExitError})
	}
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case errors.Is(err, cluster.ErrInUse):
		return Outcome{ExitError, "stop the node first; inspect can also read a copy of its data directory"}
	case errors.Is(err, client.ErrHTTPSRequired):
		return Outcome{ExitError, certsHint}
	case untrusted:
		return Outcome{ExitUnavailable, certsHint}
	case errors.Is(err, context.Canceled): // the user interrupted, so no hint is needed
		return Outcome{Code: ExitError}
	case client.TimedOut(err):
		return Outcomes[api.CodeTimeout]
	case errors.Is(err, client.ErrNotSent), errors.Is(err, client.ErrResponseLost):
		if strings.Contains(err.Error(), "remote error: tls:") { // crypto/tls exports no type for a peer's alert
			return Outcome{ExitUnavailable, "a node rejected the TLS connection, for example because the client certificate has expired or is from another CA: " + certsHint}
		}
		return Outcome{ExitUnavailable, "is a node running at that address? start one with 'node run', or set --addr"}
	}
	return Outcome{Code: ExitError}
}

// certsHint is the hint for TLS failures between the client and a node.
const certsHint = "set --certs to a client directory created by 'node certs'"

// ProblemJSON formats a node's error response as one line of JSON. It returns false if the command
// was run without --json, or if err is not itself a node's response.
func ProblemJSON(executed *cobra.Command, err error) (text string, ok bool) {
	p, ok := err.(*api.Problem)
	flag := executed.Flag(JSONFlag)
	if !ok || flag == nil || flag.Value.String() != "true" {
		return "", false
	}
	data, err := json.Marshal(struct {
		Code     api.Code `json:"code"`
		Detail   string   `json:"detail"`
		Title    string   `json:"title,omitempty"`
		Path     string   `json:"path,omitempty"`
		Revision uint64   `json:"revision,omitempty"`
		Oldest   uint64   `json:"oldest,omitempty"`
	}{p.Code, p.Detail, p.Title, p.Path, p.Revision, p.Oldest})
	return string(data), err == nil
}

// CommandStatus is the nonzero exit status of a child process. The program exits with it and prints
// nothing, because the child reports its own errors.
type CommandStatus int

func (s CommandStatus) Error() string { return "exit status " + strconv.Itoa(int(s)) }

// FlagError converts an error from parsing flags to a usage error. The parser takes a negative
// number for a flag, so the error then says how to write one.
func FlagError(cmd *cobra.Command, err error) error {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		text := unknown.GetSpecifiedShortnames()
		if _, invalid := strconv.ParseFloat(text, 64); invalid == nil {
			return Usagef(cmd, "%w (put -- before a negative number, after all flags: -- -%s)", err, text)
		}
	}
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok && errors.Is(err, strconv.ErrSyntax) {
		if flag := invalid.GetFlag(); flag.Value.Type() == "uint64" {
			return Usagef(cmd, `invalid argument %.40q for "--%s" flag: want a non-negative integer`, invalid.GetValue(), flag.Name)
		}
	}
	return Usagef(cmd, "%w", err)
}
