package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// itemRoute serves any item, with its path in a parameter. Nodes before v0.3.0 lack it.
const itemRoute = "/v1/item"

// about addresses r to the item at path.
func (r request) about(path tree.Path) request {
	r.checkPath(path)
	var err error
	if r.path, err = api.StatePath(path); err != nil || slices.ContainsFunc(path, mayBeNormalized) {
		r.path, r.keys = itemRoute, path
		r.set("path", itemParameter(path))
	}
	return r
}

// aboutMember addresses r to a member. A proxy can turn an ID such as "/a" or "b/../a" into another member's.
// An ID such as "a/b" needs no check, because a node rejects a path of two segments.
func (r request) aboutMember(id string) request {
	r.path = api.MemberPath(id)
	if slices.ContainsFunc(strings.Split(id, "/"), func(part string) bool { return part == "" || isDotSegment(part) }) {
		r.keys = tree.Path{id}
	}
	return r
}

// mayBeNormalized reports whether a proxy that decodes a URL path may pass on something other than key: it may
// take a character for a delimiter, decode the key twice, resolve it as a dot segment, or trim it.
func mayBeNormalized(key string) bool {
	return strings.ContainsAny(key, `/\;?#%`) || strings.ContainsFunc(key, unicode.IsControl) ||
		strings.HasSuffix(key, ".") || strings.TrimSpace(key) != key
}

func isDotSegment(key string) bool { return key == "." || key == ".." }

func hasSlash(key string) bool { return strings.Contains(key, "/") }

// itemParameter returns the text of path for itemRoute, which may reject a slash outside quotes as a mistaken separator.
func itemParameter(path tree.Path) string {
	texts := make([]string, len(path))
	for i, key := range path {
		if texts[i] = path[i : i+1].String(); texts[i] == key && hasSlash(key) {
			texts[i] = `"` + key + `"` // a key that was not quoted needs no escapes
		}
	}
	return strings.Join(texts, ".")
}

// belowStateRoot returns a request for itemRoute with its keys, which must not be empty, in the URL path.
func (r request) belowStateRoot() request {
	r.path, _ = api.StatePath(r.keys) // only an empty key is an error
	r.query = maps.Clone(r.query)
	r.query.Del("path")
	return r
}

// openRoute is like open, but does not wait for a rate limit. It puts r.keys into the URL path only if
// the node has no other route for them, or to get the stored result of a write that was sent that way.
func (c *Client) openRoute(ctx context.Context, base string, r request, budget time.Duration) (*http.Response, error) {
	deadline := time.Now().Add(budget)
	if r.keys == nil || r.path == itemRoute && slices.Contains(r.keys, "") {
		return c.openOnce(ctx, base, r, budget)
	}
	if r.path != itemRoute {
		return c.openChecked(ctx, base, r, deadline)
	}
	response, err := c.openOnce(ctx, base, r, budget)
	switch {
	case isUnknownRoute(err):
		return c.openChecked(ctx, base, r.belowStateRoot(), deadline)
	case isKeyReused(err):
		// A node compares routes too, and the first attempt may have come from a client of v0.8.0 or earlier.
		// As a repetition since revision 0, the write is not applied even if its key has just been discarded.
		if response, err := c.openChecked(ctx, base, r.belowStateRoot().repetition(0), deadline); !errors.Is(err, ErrInvalid) {
			return response, err
		}
	}
	return response, err
}

// isKeyReused reports whether a node has stored the idempotency key for another request.
func isKeyReused(err error) bool {
	p, ok := errors.AsType[*api.Problem](err)
	return ok && p.Code == api.CodeInvalid && p.Status == http.StatusUnprocessableEntity
}

// openChecked is like openOnce, but fails if a proxy would change r.keys in the URL path.
func (c *Client) openChecked(ctx context.Context, base string, r request, deadline time.Time) (*http.Response, error) {
	if err := c.checkProxy(ctx, base, r, time.Until(deadline)); err != nil {
		return nil, err
	}
	return c.openOnce(ctx, base, r, time.Until(deadline))
}

// checkProxy fails if a proxy at base normalizes URL paths in a way that changes r.keys. It requests routes
// that do not exist, because the node's error quotes the path that has arrived.
func (c *Client) checkProxy(ctx context.Context, base string, r request, budget time.Duration) error {
	const normalized = "/v1/proxy-check/a/b"
	for _, probe := range []struct {
		concerns func(key string) bool
		path     string
	}{{hasSlash, "/v1/proxy-check/a%2Fb"}, {isDotSegment, "/v1/proxy-check/a/%2E/b"}} {
		if !slices.ContainsFunc(r.keys, probe.concerns) {
			continue
		}
		_, err := c.callNode(ctx, base, request{method: http.MethodGet, path: probe.path, hedged: r.hedged}, budget)
		switch lost, isLost := errors.AsType[*lostError](err); {
		case isLost:
			return &dialError{base: base, err: lost.err} // r itself was not sent
		case errors.Is(err, ErrNotSent), errors.Is(err, ErrBusy):
			return err
		case isUnknownRoute(err) && strings.Contains(err.Error(), normalized):
			return &api.Problem{Status: http.StatusBadRequest, Code: api.CodeInvalid, Detail: fmt.Sprintf(
				"a proxy at %s normalizes URL paths, which would change %s: make it pass them unchanged (proxy_pass without a path in nginx)", base, r.keys)}
		}
	}
	return nil
}
