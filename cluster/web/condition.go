package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/tree"
)

// conditionsOf converts the conditional headers of a write to conditions on the item at path:
//
//	If-Match: "17"      the item exists and is unmodified since revision 17; also 17 and W/"17"
//	If-Match: "9", "17" that holds for one of the revisions
//	If-Match: *         the item exists
//	If-None-Match: *    the item does not exist
//
// Other forms are rejected, because an unsupported condition must not be ignored.
func (h *handler) conditionsOf(ctx context.Context, header http.Header, path tree.Path) ([]cluster.Condition, error) {
	for _, name := range requestparse.DateConditions {
		if header.Get(name) != "" {
			return nil, requestparse.Invalid("header %s is not supported: use If-Match with a revision", name)
		}
	}
	match, err := requestparse.TagsOf(header, "If-Match")
	if err != nil {
		return nil, err
	}
	var conditions []cluster.Condition
	if text, given, err := requestparse.Single(header, "If-None-Match"); err != nil {
		return nil, err
	} else if given {
		if text != "*" {
			return nil, requestparse.Invalid("If-None-Match %.40q is not supported: a write accepts only *", text)
		}
		conditions = append(conditions, cluster.Missing(path))
	}
	switch {
	case !match.Given:
		return conditions, nil
	case match.Wildcard:
		return slices.Insert(conditions, 0, cluster.Exists(path)), nil
	}
	since, err := h.weakestRevision(ctx, match)
	return slices.Insert(conditions, 0, cluster.Unmodified(path, since)), err
}

// unreachedRevision makes an Unmodified condition fail.
const unreachedRevision = math.MaxInt64

// weakestRevision reduces a list of tags to one revision, since a write cannot have alternative
// conditions. An item that is unmodified since one revision is also unmodified since each later
// revision that the cluster has reached.
func (h *handler) weakestRevision(ctx context.Context, match requestparse.Tags) (uint64, error) {
	switch len(match.Revisions) {
	case 0:
		return unreachedRevision, nil
	case 1:
		return match.Revisions[0], nil
	}
	t, err := h.node.Read(ctx)
	if err != nil {
		return 0, err
	}
	if revision, ok := match.Latest(t.Revision()); ok {
		return revision, nil
	}
	return slices.Min(match.Revisions), nil
}

var errNotModified = errors.New("not modified")

// checkItemRead evaluates the conditional headers of a GET or HEAD of an item in t, in the order
// of RFC 9110, section 13.2.2. Date conditions are ignored, as that section requires of a resource
// without a date.
func (c *call) checkItemRead(t *tree.Tree, item tree.Item) error {
	match, noneMatch, err := requestparse.ReadConditions(c.r.Header)
	if err != nil {
		return err
	}
	if since, ok := match.Latest(t.Revision()); match.Given && !match.Wildcard && (!ok || item.Newest() > since) {
		err := fmt.Errorf("%w: If-Match does not match the item's tag %s", cluster.ErrConflict, tagOf(item))
		return &cluster.Error{Operation: "get", Path: c.path, Revision: t.Revision(), Err: err}
	}
	if c.batch == nil {
		c.w.Header().Set("ETag", tagOf(item))
	}
	if noneMatch.Wildcard || slices.Contains(noneMatch.Revisions, item.Newest()) {
		return errNotModified
	}
	return nil
}

// serveUntagged serves a GET or HEAD of a resource that has no entity tag, so that only * matches.
func (h *handler) serveUntagged(ctx context.Context, c *call, e endpoint) error {
	match, noneMatch, verdict := requestparse.ReadConditions(c.r.Header)
	switch {
	case verdict != nil:
	case match.Given && !match.Wildcard:
		verdict = fmt.Errorf("%w: If-Match cannot match, because only /v1/state has entity tags", cluster.ErrConflict)
	case noneMatch.Wildcard:
		verdict = errNotModified
	default:
		return e.serve(h, ctx, c)
	}
	// The request's own failure takes precedence over its conditions.
	c.w, c.head = discardedResponse{}, true
	return cmp.Or(e.serve(h, ctx, c), verdict)
}

type discardedResponse struct{}

func (discardedResponse) Header() http.Header         { return http.Header{} }
func (discardedResponse) Write(p []byte) (int, error) { return len(p), nil }
func (discardedResponse) WriteHeader(int)             {}
func (discardedResponse) Flush()                      {}

func tagOf(item tree.Item) string { return `"` + strconv.FormatUint(item.Newest(), 10) + `"` }
