package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// itemRoute serves any item, with its path in a parameter.
const itemRoute = "/v1/item"

// about addresses r to the item at path.
func (r request) about(path tree.Path) request {
	r.checkPath(path)
	var err error
	if r.path, err = api.StatePath(path); err != nil || slices.ContainsFunc(path, mayBeNormalized) {
		r.path = itemRoute
		r.set("path", itemParameter(path))
	}
	return r
}

// aboutMember addresses r to a member. A proxy can turn an ID such as "/a" or "b/../a" into another member's.
// An ID such as "a/b" needs no check, because a node rejects a path of two segments.
func (r request) aboutMember(id string) request {
	r.path = api.MemberPath(id)
	if slices.ContainsFunc(strings.Split(id, "/"), func(part string) bool { return part == "" || isDotSegment(part) }) {
		r.member = id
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

// openRoute is like open, but does not wait for a rate limit. It fails if a proxy would change r.member in the URL path.
func (c *Client) openRoute(ctx context.Context, base string, r request, budget time.Duration) (*http.Response, error) {
	if r.member == "" {
		return c.openOnce(ctx, base, r, budget)
	}
	deadline := time.Now().Add(budget)
	err := c.checkProxy(ctx, base, r, budget)
	if err != nil {
		return nil, err
	}
	return c.openOnce(ctx, base, r, time.Until(deadline))
}

// isUnknownRoute reports whether err is a node's response to a route that does not exist.
func isUnknownRoute(err error) bool {
	p, ok := errors.AsType[*api.Problem](err)
	return ok && p.Code == api.CodeInvalid && p.Status == http.StatusNotFound
}

// checkProxy fails if a proxy at base normalizes URL paths in a way that changes r.member. It requests routes
// that do not exist, because the node's error quotes the path that has arrived.
func (c *Client) checkProxy(ctx context.Context, base string, r request, budget time.Duration) error {
	const normalized = "/v1/proxy-check/a/b"
	for _, probe := range []struct {
		concerns func(key string) bool
		path     string
	}{{hasSlash, "/v1/proxy-check/a%2Fb"}, {isDotSegment, "/v1/proxy-check/a/%2E/b"}} {
		if !probe.concerns(r.member) {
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
				"a proxy at %s normalizes URL paths, which would change %q: make it pass them unchanged (proxy_pass without a path in nginx)", base, r.member)}
		}
	}
	return nil
}
