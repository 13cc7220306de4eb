package client

import (
	"fmt"
	"net/http"
	"strconv"
	"time"

	"example.com/gstate/tree"
)

// Option modifies one call. A node rejects a parameter that does not apply to the call
// with [ErrInvalid].
type Option func(*request)

// Param sets a URL parameter of the HTTP API for which there is no other option.
func Param(name, value string) Option { return func(r *request) { r.set(name, value) } }

// RawResponse stores the JSON of a successful response in *body. Watches and backups ignore it.
func RawResponse(body *[]byte) Option { return func(r *request) { r.rawResponse = body } }

// Linearizable makes a read include every write that was acknowledged before the call.
// The read then needs a quorum.
func Linearizable() Option { return Param("read", "linearizable") }

// AtRevision makes a read wait until the node has applied at least the given revision.
func AtRevision(revision uint64) Option { return Param("revision", strconv.FormatUint(revision, 10)) }

// WithChildren makes [Client.Get] include the revisions of the item's children.
func WithChildren() Option { return Param("children", "true") }

// AllowStale lets a watch or a backup use a node that does not reach the quorum. For
// these and for reads, it also skips the search for a node that does.
func AllowStale() Option { return func(r *request) { r.allowStale = true } }

// IfUnmodified makes a write or a restore fail with [ErrConflict] if the item or a
// descendant changed after revision, such as [api.Item.Modified].
func IfUnmodified(revision uint64) Option {
	return func(r *request) { r.header = http.Header{"If-Match": {strconv.FormatUint(revision, 10)}} }
}

// IfHeld makes a write fail unless the item at path, such as a lock's queue entry, exists
// and was created at the revision token.
func IfHeld(path tree.Path, token uint64) Option {
	return Param("if-held", fmt.Sprintf("%s:%d", path, token))
}

// TTL makes the cluster delete the written item after ttl, unless its lease is renewed.
func TTL(ttl time.Duration) Option { return Param("ttl", ttl.String()) }

// DeleteEmptyParent makes the cluster delete the written item's parent with its last
// child. It has no effect on a node of the first release.
func DeleteEmptyParent() Option {
	return func(r *request) {
		r.optional = "delete-empty-parent"
		r.set(r.optional, "true")
	}
}

// Idempotent declares that a write may be applied more than once, so that it fails over
// like a read. After any error, such a write may have been applied.
func Idempotent() Option { return func(r *request) { r.write = false } }

// Since makes a watch start after revision, whose result the caller already has.
func Since(revision uint64) Option { return Param("since", strconv.FormatUint(revision, 10)) }

// EveryChange makes a watch yield every change instead of only the latest result. If a
// node no longer retains a change, the next event has Reset set.
func EveryChange() Option { return Param("every", "true") }

// WithChanges makes a watch set [api.Event.Changes].
func WithChanges() Option { return Param("changes", "true") }

// OnConnect makes a watch call f with a node's URL when it opens a stream, and with ""
// when that stream ends. f runs on the iterating goroutine.
func OnConnect(f func(address string)) Option { return func(r *request) { r.onConnect = f } }

// IfEmpty makes a restore fail with [ErrConflict] unless the cluster has no items.
func IfEmpty() Option { return Param("empty", "true") }

// OnProgress makes a restore call f about once a second, on another goroutine, with the
// number of bytes that the cluster has received and the total.
func OnProgress(f func(arrived, total int64)) Option { return func(r *request) { r.onProgress = f } }
