package web

import (
	"context"
	"net/http"
	"slices"

	"example.com/gstate/cluster/internal/ratelimit"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// A rate limit must not cost a caller its locks or tasks, so a request that only keeps or gives up a lease is
// exempt. Its content decides, not just its route: /v1/lock/release, for one, can delete any item.

// maxExemptBytes limits the body that a caller above its limit can make the node parse.
const maxExemptBytes = 64 << 10

// limitRate counts the request against its caller's rate limit, unless it is exempt. It never waits for the limit.
func (h *handler) limitRate(ctx context.Context, c *call) error {
	limit := ratelimit.Of(ctx)
	if limit == nil {
		return nil
	}
	if c.checksWrite() {
		return limit.ForChecks().Admit()
	}
	exceeded := limit.Admit()
	if c.r.ContentLength > maxExemptBytes {
		return exceeded
	}
	if exceeded != nil && c.r.ContentLength < 0 {
		c.r.Body = http.MaxBytesReader(c.w, c.r.Body, maxExemptBytes)
	}
	if !h.isExempt(ctx, c) {
		return exceeded
	}
	if exceeded == nil {
		limit.Bucket.Refund()
	}
	return nil
}

// checksWrite reports whether the request is one that the CLI sends before a write, in order to warn of its effect. The
// history before revision 1 is empty, so that response has only sizes.
func (c *call) checksWrite() bool {
	return c.r.Method == http.MethodGet && (c.route == "/v1/history" && c.before == 1 || c.route == "/v1/quotas")
}

func (h *handler) isExempt(ctx context.Context, c *call) bool {
	switch c.route {
	case "/v1/queue/extend", "/v1/queue/fail":
		return true
	case "/v1/queue/ack": // its operations apply at most once for each delivery, whose take was counted
		return true
	case "/v1/query": // a client probes before it releases a lock
		if c.r.ContentLength == int64(len(api.ProbeQuery)) {
			_, _ = c.readBody(ctx) // the endpoint gets the same error
		}
		return c.isProbe()
	case api.LockRoot + "/refresh", api.LockRoot + "/acquire": // with a token, a waiter only keeps its place
		_, w, err := c.readWaiter(ctx, []string{"entry", "token", "ttl"}, "value", "wait")
		return err == nil && w.Token != 0 && h.renews(ctx, c, w.Entry)
	case api.LockRoot + "/release":
		_, w, err := c.readWaiter(ctx, []string{"entry", "token"})
		return err == nil && h.releases(ctx, c, w.Entry)
	case api.StateRoot:
		return c.r.Method == http.MethodDelete && h.releases(ctx, c, c.path)
	case itemRoute:
		return c.r.Method == http.MethodDelete && h.releases(ctx, c, c.pathOrRoot())
	case "/v1/watch": // a holder watches its entry to notice a break
		return c.query == nil && c.text == "" && h.releases(ctx, c, c.pathOrRoot())
	case "/v1/transaction":
		return h.onlyKeepsLeases(ctx, c)
	}
	return false
}

// onlyKeepsLeases reports whether each operation of a transaction renews a lease or releases a lock.
func (h *handler) onlyKeepsLeases(ctx context.Context, c *call) bool {
	body, err := c.readBody(ctx)
	if err != nil || len(body) > maxExemptBytes {
		return false
	}
	// Any other clause fails to parse.
	accept := func(fields, string) (bool, error) { return true, nil }
	release := pathForm(func(path tree.Path) bool { return h.releases(ctx, c, path) })
	renew := pathForm(func(path tree.Path) bool { return h.renews(ctx, c, path) })
	renew.required = "ttl"
	conditions := forms[bool]{"held": {required: "token", read: accept}, "exists": {read: accept}}
	operations := forms[bool]{"expire": renew, "remove": release, "delete": release}

	var exempt []bool
	r := newBodyReader(span{text: body, body: body})
	err = r.object([]string{"if", "then"}, func(name string) error {
		if name == "if" {
			return readClauses(r, "condition", conditions, nil, new([]bool))
		}
		return readClauses(r, "operation", operations, nil, &exempt)
	})
	return err == nil && len(exempt) > 0 && !slices.Contains(exempt, false)
}

// renews reports whether setting a TTL at path renews a lease, instead of starting one. That includes a missing
// item: either this node lags, or the write changes nothing and tells the caller that its lease is lost.
func (h *handler) renews(ctx context.Context, c *call, path tree.Path) bool {
	return c.rights(Write, path) && (h.isMissing(ctx, path) || h.isLeased(path))
}

// releases reports whether deleting the item at path releases a lock, or finds that the lock is lost.
func (h *handler) releases(ctx context.Context, c *call, path tree.Path) bool {
	switch {
	case len(path) < 2 || !c.rights(Write, path):
		return false
	case c.route == api.LockRoot+"/release" && h.isMissing(ctx, path):
		return true
	}
	return (h.node.Has.Recipes || c.route == api.LockRoot+"/release") && h.isLeased(path) &&
		h.checkRecipe(c, h.lockRecipe(path[:len(path)-1], tree.BoolValue(true))) == nil
}

// isLeased reports whether the item at path has a lease, or may have one on a node that cannot tell.
func (h *handler) isLeased(path tree.Path) bool {
	_, leased := h.node.Lease(path)
	return leased || !h.node.Has.Leases
}

func (h *handler) isMissing(ctx context.Context, path tree.Path) bool {
	t, err := h.node.ReadAt(ctx, 0)
	if err != nil {
		return false
	}
	_, exists := t.Get(path)
	return !exists
}
