package client

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// Option modifies one call. Each option lists the methods that take it. Any other method
// except [Client.Do] fails with [ErrInvalid] and sends nothing.
type Option func(*request)

// The methods that take an option.
var (
	reads   = []string{"Get", "Query", "List", "History", "Audit", "Backup", "Holder", "Recipes", "Recipe", "Tasks"}
	stores  = []string{"Put", "Set", "Insert", "Update", "Replace"}
	writes  = slices.Concat(stores, []string{"Remove"})
	watches = []string{"Watch", "WatchQuery", "WatchFeed"}
)

// only restricts the option with the given name to some methods of Client.
func only(name string, option Option, methods ...string) Option {
	return func(r *request) {
		if r.caller == "Do" || slices.Contains(methods, r.caller) {
			option(r)
		} else {
			r.err = fmt.Errorf("%w: option %s applies only to %s", ErrInvalid, name, strings.Join(methods, ", "))
		}
	}
}

// Param sets a URL parameter of the HTTP API for which there is no other option. Every
// method takes it, and a node rejects an unknown parameter with [ErrInvalid].
func Param(name, value string) Option { return func(r *request) { r.set(name, value) } }

// RawResponse stores the JSON of a successful response in *body. Every method takes it,
// but watches and backups ignore it.
func RawResponse(body *[]byte) Option { return func(r *request) { r.rawResponse = body } }

// Linearizable makes Get, Query, List, History, Audit, Backup, Holder, Recipes, Recipe or Tasks include every write that
// was acknowledged before the call. The read then needs a quorum.
func Linearizable() Option { return only("Linearizable", Param("read", "linearizable"), reads...) }

// AtRevision makes Get, Query, List, History, Backup, Holder or WatchFeed wait until the node has
// applied at least the given revision. Use [ExactRevision] to read the past.
func AtRevision(revision uint64) Option {
	return only("AtRevision", Param("revision", strconv.FormatUint(revision, 10)), slices.Concat(reads, []string{"WatchFeed"})...)
}

// ExactRevision makes Get, Query or List read the tree as it was at the given revision,
// without TTLs. A node waits for a revision that it has not applied yet. If the revision is
// no longer retained, the error is [ErrCompacted], and [api.Problem.Oldest] is the oldest
// one that is. Combined with [AtRevision], the error is [ErrInvalid].
func ExactRevision(revision uint64) Option {
	return only("ExactRevision", Param("rev", strconv.FormatUint(revision, 10)), "Get", "Query", "List", "Revert")
}

// AtTime is like [ExactRevision], for the revision that was current at the given time.
func AtTime(at time.Time) Option {
	return only("AtTime", Param("at", at.UTC().Format(time.RFC3339Nano)), "Get", "Query", "List", "Revert")
}

// WithChildren makes [Client.Get] include the revisions of the item's children.
func WithChildren() Option { return only("WithChildren", Param("children", "true"), "Get") }

// AllowStale lets a watch or a backup use a node that does not reach the quorum. For
// these and for reads, it also skips the search for a node that does. Every method takes it.
func AllowStale() Option { return func(r *request) { r.allowStale = true } }

// IfUnmodified makes Put, Set, Insert, Update, Replace, Remove or Restore fail with [ErrConflict]
// if the item or a descendant changed after revision, such as [api.Item.Modified], and with
// [ErrNotFound] if the item does not exist. In a transaction, use the condition [Unmodified].
func IfUnmodified(revision uint64) Option {
	set := func(r *request) {
		if text := strconv.FormatUint(revision, 10); r.caller == "Revert" {
			r.set("if-unmodified", text)
		} else {
			r.header = http.Header{"If-Match": {text}}
		}
	}
	return only("IfUnmodified", set, slices.Concat(writes, []string{"Restore", "Revert"})...)
}

// IfHeld makes Put, Set, Insert, Update, Replace or Remove fail unless the item at path, such as
// a lock's queue entry, was created at the revision token. The error is [ErrNotFound] if
// that item does not exist, and [ErrConflict] if it was created at another revision. In a
// transaction, use the condition [Held].
func IfHeld(path tree.Path, token uint64) Option {
	return only("IfHeld", func(r *request) {
		r.checkPath(path)
		r.set("if-held", fmt.Sprintf("%s:%d", path, token))
	}, writes...)
}

// TTL makes the cluster delete the item that Put, Set, Insert, Update or Replace writes after
// ttl, unless its lease is renewed. In a transaction, use the operation [Expire].
func TTL(ttl time.Duration) Option { return only("TTL", Param("ttl", ttl.String()), stores...) }

// DeleteEmptyParent makes the cluster delete the parent of the item that Put, Set, Insert, Update
// or Replace writes, together with the parent's last child.
// In a transaction, use the operation [DeleteWhenEmpty].
func DeleteEmptyParent() Option {
	return only("DeleteEmptyParent", Param("delete-empty-parent", "true"), stores...)
}

// Idempotent declares that a write may be applied more than once, so that it fails over
// like a read. After any error, such a write may have been applied. Every method takes it.
func Idempotent() Option { return func(r *request) { r.write = false } }

// IdempotencyKey replaces the random key of a write, so that the caller can repeat the write
// later, or from another process, and get the first result. Every method takes it.
// The cluster keeps a key for one to two days, within the limits in docs/limits.md. After that, the key counts as a new one.
func IdempotencyKey(key string) Option { return func(r *request) { r.key = key } }

// MaxWait makes [Client.Acquire] fail with [ErrLocked] if its turn has not come after d. With 0
// it acquires only a free lock.
func MaxWait(d time.Duration) Option {
	return only("MaxWait", func(r *request) { r.maxWait = &d }, "Acquire")
}

// OnRejoin makes [Client.Acquire] call f when it has lost its place in the queue.
func OnRejoin(f func()) Option {
	return only("OnRejoin", func(r *request) { r.onRejoin = f }, "Acquire")
}

// Since makes Watch or WatchQuery start after revision, whose result the caller already has.
func Since(revision uint64) Option {
	return only("Since", Param("since", strconv.FormatUint(revision, 10)), watches...)
}

// EveryChange makes Watch or WatchQuery yield every change instead of only the latest
// result. If a node no longer retains a change, the next event has Reset set.
//
// Replaying a change needs the permission history. Without it, a change between two streams causes a Reset
// if the node has ended the first for its age, and otherwise [ErrForbidden].
func EveryChange() Option { return only("EveryChange", Param("every", "true"), watches...) }

// WithChanges makes Watch or WatchQuery set [api.Event.Changes].
func WithChanges() Option { return only("WithChanges", Param("changes", "true"), watches...) }

// OnlyChildren makes Watch or WatchQuery set [api.Event.Children] instead of the result. It cannot be
// combined with [WithChanges].
func OnlyChildren() Option { return only("OnlyChildren", Param("only-children", "true"), watches...) }

// OnConnect makes Watch, WatchQuery or WatchFeed call f with a node's URL when it opens a stream, and
// with "" when that stream ends. f is not called for a stream that only replaces one which the
// node has ended because of its age. f runs on the iterating goroutine.
func OnConnect(f func(address string)) Option {
	return only("OnConnect", func(r *request) { r.onConnect = f }, watches...)
}

// IfEmpty makes [Client.Restore] fail with [ErrConflict] unless the cluster has no items.
func IfEmpty() Option { return only("IfEmpty", Param("empty", "true"), "Restore") }

// DryRun makes [Client.Restore] upload and verify the backup and check it against the memory
// limit, but change nothing and return revision 0. It does not check conditions.
func DryRun() Option {
	return only("DryRun", func(r *request) {
		r.write = false
		r.set("dry-run", "true")
	}, "Restore", "Revert")
}

// WithTemporary tells [Client.Revert] what to do with removed data that had a TTL, an owner or on-leave operations.
// Without it, a revert that meets such data fails with [ErrWrongKind]. Nodes of v0.10.0 or earlier reject it with [ErrInvalid].
func WithTemporary(choice api.TemporaryChoice) Option {
	return only("WithTemporary", Param("temporary", string(choice)), "Revert")
}

// OnProgress makes [Client.Restore] call f about once a second, on another goroutine, with
// the number of bytes that the cluster has received and the total.
func OnProgress(f func(arrived, total int64)) Option {
	return only("OnProgress", func(r *request) { r.onProgress = f }, "Restore")
}
