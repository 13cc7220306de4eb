package web

import (
	"context"
	"net/http"
	"slices"

	"example.com/gstate/cluster/internal/httpapi/caller"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// A rate limit must not cost a caller its locks or tasks, so a request that only keeps or gives up a lease is
// exempt. Its content decides, not just its route: /v1/lock/release, for one, can delete any item.

// maxExemptBytes limits the body that a caller above its limit can make the node parse.
const maxExemptBytes = 64 << 10

// limitRate counts the request against its caller's rate limit, unless it is exempt. It never waits for the limit.
func (h *handler) limitRate(ctx context.Context, c *call, e endpoint) error {
	limit := caller.Limit(ctx)
	if limit == nil {
		return nil
	}
	if e.countsApart != nil && !c.head && e.countsApart(c) {
		limit = limit.Second()
	}
	exceeded := limit.Admit()
	if c.r.ContentLength > maxExemptBytes {
		return exceeded
	}
	if exceeded != nil && c.r.ContentLength < 0 {
		c.r.Body = http.MaxBytesReader(c.w, c.r.Body, maxExemptBytes)
	}
	if e.exempt == nil || !e.exempt(h, ctx, c) {
		return exceeded
	}
	if exceeded == nil {
		limit.Bucket.Refund()
	}
	return nil
}

// always exempts every request of a route.
func always(*handler, context.Context, *call) bool { return true }

// probesQuorum reports whether a query is the probe that a client sends before it releases a lock.
func (h *handler) probesQuorum(ctx context.Context, c *call) bool {
	if c.r.ContentLength == int64(len(api.ProbeQuery)) {
		_, _ = c.readBody(ctx) // the endpoint gets the same error
	}
	return c.isProbe()
}

// keepsLockEntry reports whether a request only keeps a lock, or a waiter's place in its queue.
func (h *handler) keepsLockEntry(ctx context.Context, c *call) bool {
	_, w, err := c.readWaiter(ctx, []string{"entry", "token", "ttl"}, "value", "wait")
	return err == nil && w.Token != 0 && h.renews(ctx, c, w.Entry)
}

// releasesLockEntry reports whether the item that the body names is the entry of a lock.
func (h *handler) releasesLockEntry(ctx context.Context, c *call) bool {
	_, w, err := c.readWaiter(ctx, []string{"entry", "token"})
	return err == nil && h.releases(ctx, c, w.Entry)
}

// deletesLockEntry reports whether the item that the URL names, in its path or in a parameter, is the entry of a lock.
func (h *handler) deletesLockEntry(ctx context.Context, c *call) bool {
	if c.options.path != nil {
		return h.releases(ctx, c, *c.options.path)
	}
	return h.releases(ctx, c, c.path)
}

// resumes reports whether a watch continues an earlier stream. The node ends each stream after a few minutes, and the
// caller's other requests must not keep the watch from returning.
func (c *call) resumes() bool {
	since, _, _ := c.lastEventID() // the endpoint gets the same error
	return since != nil
}

// watchesLockEntry reports whether a watch is the one with which a holder notices that its lock is broken.
func (h *handler) watchesLockEntry(ctx context.Context, c *call) bool {
	return c.query == nil && c.text == "" && h.releases(ctx, c, c.pathOrRoot())
}

// onlyKeepsLeases reports whether each operation of a transaction renews a lease or releases a lock.
func (h *handler) onlyKeepsLeases(ctx context.Context, c *call) bool {
	body, err := c.readBody(ctx)
	if err != nil || len(body) > maxExemptBytes {
		return false
	}
	// Any other clause fails to parse.
	accept := func(requestparse.Fields, string) (bool, error) { return true, nil }
	release := requestparse.PathForm(func(path tree.Path) bool { return h.releases(ctx, c, path) })
	renew := requestparse.PathForm(func(path tree.Path) bool { return h.renews(ctx, c, path) })
	renew.Required = "ttl"
	conditions := requestparse.Forms[bool]{"held": {Required: "token", Read: accept}, "exists": {Read: accept}}
	operations := requestparse.Forms[bool]{"expire": renew, "remove": release, "delete": release}

	var exempt []bool
	r := requestparse.NewBodyReader(requestparse.Span{Text: body, Body: body})
	err = r.KnownFields([]string{"if", "then"}, func(name string) error {
		if name == "if" {
			return requestparse.ReadClauses(r, "condition", conditions, nil, new([]bool))
		}
		return requestparse.ReadClauses(r, "operation", operations, nil, &exempt)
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
	return h.isLeased(path) && h.checkRecipe(c, h.lockRecipe(path[:len(path)-1], tree.BoolValue(true))) == nil
}

// isLeased reports whether the item at path has a lease.
func (h *handler) isLeased(path tree.Path) bool {
	_, leased := h.node.Lease(path)
	return leased
}

func (h *handler) isMissing(ctx context.Context, path tree.Path) bool {
	t, err := h.node.ReadAt(ctx, 0)
	if err != nil {
		return false
	}
	_, exists := t.Get(path)
	return !exists
}
