package api

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"example.com/gstate/tree"
)

// URL paths below which each item and each member has its own resource.
const (
	StateRoot   = "/v1/state"
	MembersRoot = "/v1/members"
)

// Limits of a request's parameters.
const (
	// DefaultTimeout is the timeout of a request without a "timeout" parameter.
	DefaultTimeout = 10 * time.Second
	// MaxTimeout is the largest "timeout" parameter.
	MaxTimeout = time.Minute
	// MaxListed is the largest "limit" parameter of a listing or a search.
	MaxListed = 1000
)

// IdentityHeader is the response header with the cluster's identity; see [Status].Identity. A watch that
// resumes may send it back. If the cluster has another identity by then, the watch starts over with a reset.
const IdentityHeader = "Gstate-Identity"

// TimeHeader is the request header with which a watch detects that the cluster's history was rolled back. With
// it, each server-sent event has a field "time". Send that of the last event when resuming, and otherwise 0.
const TimeHeader = "Gstate-Time"

// KeyHeader is the header with a write's idempotency key. RetryParameter marks a repetition of such
// a write with a revision from before its first attempt.
const KeyHeader, RetryParameter = "Idempotency-Key", "retry-since"

// RequireKeyHeader is a request header that the Go client sends with [KeyHeader]. A node accepts [FirstParameter]
// in a write that has either header.
const RequireKeyHeader = "Gstate-Require-Key"

// FirstParameter is like [RetryParameter], for a first attempt that may be repeated before it has ended. That
// attempt fails with [CodeGivenUp] if its key is unknown, and may have been discarded since the revision.
const FirstParameter = "first-since"

// LockRoot is the URL path of a lock's holder. The routes acquire, refresh and release are below it.
const LockRoot = "/v1/lock"

// ProgressHeader is the header of the 102 responses during a restore. Its value is
// "bytes ARRIVED/TOTAL".
const ProgressHeader = "Gstate-Progress"

// StatePath returns the URL path of the item at p. Each key is percent-encoded, so a
// slash in a key is not a separator. A URL cannot express an empty key, which is an error.
func StatePath(p tree.Path) (string, error) {
	segments := make([]string, len(p))
	for i, key := range p {
		if key == "" {
			return "", fmt.Errorf("path %s has an empty key, which a URL cannot express: use the parent path", p)
		}
		segments[i] = escape(key)
	}
	return StateRoot + "/" + strings.Join(segments, "/"), nil
}

// MemberPath returns the URL path of the member with the given ID.
func MemberPath(id string) string { return MembersRoot + "/" + escape(id) }

// escape percent-encodes one key. The keys "." and ".." are encoded too, because
// proxies would resolve them as relative path segments.
func escape(key string) string {
	if key == "." || key == ".." {
		return strings.ReplaceAll(key, ".", "%2E")
	}
	return url.PathEscape(key)
}
