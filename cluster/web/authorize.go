package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/caller"
	"example.com/gstate/cluster/internal/httpapi/permit"
	"example.com/gstate/tree"
)

// Right is a permission level on a subtree. The levels are ordered: [Write]
// includes [Read], and [Admin] includes both. [Metrics] and [History] are outside that order,
// and [Declare] ranks between Write and Admin although its number is higher.
type Right uint8

const (
	// Read permits gets, queries, watches and the conditions of a write. It covers only
	// the present state.
	Read Right = iota + 1
	// Write permits creating, changing and deleting items.
	Write
	// Admin, when granted on the root, permits backups, restores, compacting the
	// history, and changes to membership, quotas and settings.
	Admin
	// Metrics, when granted on the root, permits reading all metrics and nothing
	// else. [Read] on the root permits that too.
	Metrics
	// Declare permits the operations "declare" and "consume" of a transaction, with which
	// a caller builds its own recipes and uses the room beyond quotas and the memory
	// limit. It includes [Write], and [Admin] includes it.
	Declare
	// History, together with [Read], permits reading the past: /v1/history, a read with "rev" or
	// "at", and a watch that replays changes from before it began. With [Write], it permits a revert.
	// It covers all retained history of the path, also from before the grant. [Admin] includes it.
	History
)

// String returns the name used in policy files: "read", "write", "declare",
// "admin", "metrics" or "history".
func (r Right) String() string {
	switch r {
	case Read:
		return "read"
	case Write:
		return "write"
	case Metrics:
		return "metrics"
	case Declare:
		return "declare"
	case History:
		return "history"
	}
	return "admin"
}

// Rights holds one caller's permissions. It reports whether the caller has right on
// the item at path and on all its descendants. An empty path is the root. The
// handler asks only for the level that it needs, so the function should also grant
// the levels below the caller's own.
type Rights func(right Right, path tree.Path) bool

// Redact returns err without the figures that the caller may not see. An error that
// matches [cluster.ErrQuota] states the size of a subtree or of the whole state; unless
// the caller may read that subtree, Redact replaces it with one that states no size.
// The rejection of a recipe's path may describe an ancestor of that path, so it loses its
// details unless the caller may read all of them. All other errors, and nil, are returned unchanged.
func (r Rights) Redact(err error) error {
	if failed, ok := errors.AsType[*cluster.Error](err); ok && failed.Operation == "declare" && errors.Is(err, cluster.ErrWrongKind) {
		if r(Read, failed.Path[:min(len(failed.Path), 1)]) {
			return err
		}
		redacted := fmt.Errorf("%w: the path holds other data, belongs to another kind of recipe or lies among a recipe's own items; choose another path", cluster.ErrWrongKind)
		return &cluster.Error{Operation: failed.Operation, Path: failed.Path, Revision: failed.Revision, Err: redacted}
	}
	if !errors.Is(err, cluster.ErrQuota) || errors.Is(err, cluster.ErrOutcomeUnknown) {
		return err
	}
	redacted := fmt.Errorf("%w: the cluster has no space for this write; remove data or ask an administrator", cluster.ErrQuota)
	var measured tree.Path
	if quota, ok := errors.AsType[*cluster.QuotaError](err); ok && quota.What != "memory" {
		measured = quota.Path
		redacted = fmt.Errorf("%w: the write exceeds the quota on %q; remove data or ask an administrator", cluster.ErrQuota, quota.Path)
	}
	if r(Read, measured) {
		return err
	}
	if failed, ok := errors.AsType[*cluster.Error](err); ok {
		return &cluster.Error{Operation: failed.Operation, Path: failed.Path, Revision: failed.Revision, Err: redacted}
	}
	return redacted
}

// SetAuthor names the authenticated caller of r as the author of the request's writes. Call it from
// [Config.Authorize], as package policy does; elsewhere it has no effect. Without it, the author is the one
// that the request's context names (see [cluster.WithAuthor]), or else the node.
func SetAuthor(r *http.Request, name string) { caller.SetName(r.Context(), name) }

func allowAll(Right, tree.Path) bool { return true }

var (
	// ErrUnauthenticated reports missing or invalid credentials. When [Config.Authorize]
	// or [FeedConfig.Select] returns an error that wraps it, the handler responds with
	// status 401 and that error's text.
	ErrUnauthenticated = errors.New("authentication failed")

	// ErrForbidden reports that an authenticated caller lacks a permission. When
	// [Config.Authorize] or [FeedConfig.Select] returns an error that wraps it, the handler
	// responds with status 403 and that error's text.
	ErrForbidden = errors.New("permission denied")

	errNoAuthorize = fmt.Errorf("%w: the service has not set web.Config.Authorize; set it to a function of package web/policy, such as policy.Local, or to its own; policy.Everyone gives all callers full access", ErrUnauthenticated)

	// errPermissionLost omits the path, which may come from a link that the caller may no longer read.
	errPermissionLost = fmt.Errorf("%w: the caller lost a permission while the request waited", ErrForbidden)
)

// audience is the class of callers that may use an endpoint, regardless of the paths in the request.
type audience uint8

const (
	// administrators have Admin on the root. This is the zero value, so an endpoint is restricted by
	// default.
	administrators audience = iota
	// readers and writers have Read and Write, respectively, on the root.
	readers
	writers
	// callers are all authenticated clients. The endpoint checks permissions on each path it accesses.
	callers
	// anybody requires no authentication.
	anybody
)

// requiredRights maps an audience to the permission that it requires on the root.
var requiredRights = map[audience]Right{administrators: Admin, readers: Read, writers: Write}

// authorize sets c.permit and c.rights for a request that has arrived, and rejects a caller that is not in the endpoint's audience.
func (h *handler) authorize(c *call, who audience) error {
	if who == anybody {
		return nil
	}
	authorize := h.cfg.Authorize
	if h.feed != nil {
		authorize = h.feed.authorizer(c)
	}
	if authorize == nil {
		return errNoAuthorize
	}
	granted, err := permit.New(permit.Source[Right]{
		Authorize: func() (func(Right, tree.Path) bool, error) {
			rights, err := authorize(c.r)
			if err == nil && rights == nil {
				err = ErrUnauthenticated
			}
			return rights, err
		},
		Revision: h.gate.Revision,
		Read:     h.catchUp,
		Lost:     errPermissionLost,
	})
	if err != nil {
		return err
	}
	c.permit, c.rights = granted, granted.Allows
	if right, whole := requiredRights[who]; whole {
		return c.require(right, nil)
	}
	return nil
}

func (c *call) require(right Right, paths ...tree.Path) error {
	for _, path := range paths {
		if !c.rights(right, path) {
			return fmt.Errorf("%w: this request needs %v permission on %q", ErrForbidden, right, path)
		}
	}
	return nil
}

// requireHistory is require for History. It also accepts Admin, since a service's own Rights may not know that Admin includes History.
func (c *call) requireHistory(paths ...tree.Path) error {
	for _, path := range paths {
		err := c.require(History, path)
		if err != nil && !c.rights(Admin, path) {
			return err
		}
	}
	return nil
}

// requirePastReads is like requireReads, for History.
func (c *call) requirePastReads(paths []tree.Path) error {
	err := c.requireHistory(paths[0])
	if err == nil && c.requireHistory(paths[1:]...) != nil {
		return errForbiddenPastLink
	}
	return err
}

// protectLeaves keeps a transaction from replacing a leaf that the caller may not write.
func (c *call) protectLeaves(transaction cluster.Transaction) cluster.Transaction {
	if c.rights(Write, nil) {
		return transaction
	}
	return transaction.ProtectLeaves(func(path tree.Path) bool { return c.rights(Write, path) })
}

var errForbiddenPastLink = fmt.Errorf(`%w: the query follows a link or "#" to a path on which the caller lacks history permission`, ErrForbidden)

// errForbiddenLink rejects a query that starts at a readable path and leads to an unreadable one. It omits the
// target path, which may itself come from a link that the caller may not read.
var errForbiddenLink = fmt.Errorf(`%w: the query follows a link or "#" to a path that the caller may not read`, ErrForbidden)

// requireReads returns an error unless the caller may read every path that a query has read. paths[0] is
// the query's own path.
func (c *call) requireReads(paths []tree.Path) error {
	if err := c.require(Read, paths[0]); err != nil {
		return err
	}
	if c.require(Read, paths[1:]...) != nil {
		return errForbiddenLink
	}
	return nil
}

// evaluate evaluates a query within the work limit and the request's deadline. It checks
// the paths that the query read before it reports anything about the result, even that
// the result is too large.
func (h *handler) evaluate(ctx context.Context, c *call, query tree.Query, t *tree.Tree, indexes ...tree.Index) (*tree.Output, error) {
	if err := c.require(Read, query.Path()); err != nil {
		return nil, err
	}
	if err := h.reserveEvaluation(ctx, c, query, t, indexes); err != nil {
		return nil, err
	}
	// The shortcut below must not rely on a permission for the root that the caller has lost while it waited.
	if err := c.permit.Confirm(); err != nil {
		return nil, err
	}
	result := query.Evaluate(ctx, t, h.cfg.MaxQueryWork, indexes...)
	if !c.rights(Read, nil) {
		if err := c.requireReads(result.Reads()); err != nil {
			return nil, err
		}
	}
	if c.exact {
		err := c.requirePastReads(result.Reads())
		if err != nil {
			return nil, err
		}
	}
	return result, result.Err()
}

// commit checks the caller's permissions and commits the transaction.
// guards are further conditions, which are the handler's own and need no permission.
func (h *handler) commit(ctx context.Context, c *call, transaction cluster.Transaction, guards ...cluster.Condition) (cluster.Result, error) {
	reads, writes := transaction.Access()
	if err := c.require(Write, writes...); err != nil {
		return cluster.Result{}, err
	}
	if err := c.require(Read, reads...); err != nil {
		return cluster.Result{}, err
	}
	transaction.If = slices.Concat(transaction.If, guards)
	transaction = c.protectLeaves(transaction)
	err := cmp.Or(c.permit.CatchUp(ctx), c.permit.ConfirmIfOld())
	if err != nil {
		return cluster.Result{}, err
	}
	result, err := h.node.Decide(ctx, transaction)
	return result, c.rights.Redact(err)
}
