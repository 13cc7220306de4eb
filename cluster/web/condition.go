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
	"strings"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// dateConditions are the unsupported conditional headers. Items have revisions, not dates.
var dateConditions = []string{"If-Unmodified-Since", "If-Modified-Since", "If-Range"}

// rejectConditions rejects all conditional headers, for endpoints that would otherwise ignore them.
func rejectConditions(header http.Header) error {
	for _, name := range append([]string{"If-Match", "If-None-Match"}, dateConditions...) {
		if len(header.Values(name)) > 0 {
			return invalid("header %s is not supported by this endpoint: use the \"if\" list of a transaction", name)
		}
	}
	return nil
}

// conditionsOf converts the conditional headers of a write to conditions on the item at path:
//
//	If-Match: "17"      the item exists and is unmodified since revision 17; also 17 and W/"17"
//	If-Match: "9", "17" that holds for one of the revisions
//	If-Match: *         the item exists
//	If-None-Match: *    the item does not exist
//
// Other forms are rejected, because an unsupported condition must not be ignored.
func (h *handler) conditionsOf(ctx context.Context, header http.Header, path tree.Path) ([]cluster.Condition, error) {
	for _, name := range dateConditions {
		if header.Get(name) != "" {
			return nil, invalid("header %s is not supported: use If-Match with a revision", name)
		}
	}
	match, err := parseTags(header, "If-Match")
	if err != nil {
		return nil, err
	}
	var conditions []cluster.Condition
	if text, given, err := single(header, "If-None-Match"); err != nil {
		return nil, err
	} else if given {
		if text != "*" {
			return nil, invalid("If-None-Match %.40q is not supported: a write accepts only *", text)
		}
		conditions = append(conditions, cluster.Missing(path))
	}
	switch {
	case !match.given:
		return conditions, nil
	case match.wildcard:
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
func (h *handler) weakestRevision(ctx context.Context, match tags) (uint64, error) {
	switch len(match.revisions) {
	case 0:
		return unreachedRevision, nil
	case 1:
		return match.revisions[0], nil
	}
	t, err := h.node.Read(ctx)
	if err != nil {
		return 0, err
	}
	if revision, ok := match.latest(t.Revision()); ok {
		return revision, nil
	}
	return slices.Min(match.revisions), nil
}

var errNotModified = errors.New("not modified")

// checkItemRead evaluates the conditional headers of a GET or HEAD of an item in t, in the order
// of RFC 9110, section 13.2.2. Date conditions are ignored, as that section requires of a resource
// without a date.
func (c *call) checkItemRead(t *tree.Tree, item tree.Item) error {
	match, noneMatch, err := parseReadConditions(c.r.Header)
	if err != nil {
		return err
	}
	if since, ok := match.latest(t.Revision()); match.given && !match.wildcard && (!ok || item.Newest() > since) {
		err := fmt.Errorf("%w: If-Match does not match the item's tag %s", cluster.ErrConflict, tagOf(item))
		return &cluster.Error{Operation: "get", Path: c.path, Revision: t.Revision(), Err: err}
	}
	if c.batch == nil {
		c.w.Header().Set("ETag", tagOf(item))
	}
	if noneMatch.wildcard || slices.Contains(noneMatch.revisions, item.Newest()) {
		return errNotModified
	}
	return nil
}

// serveUntagged serves a GET or HEAD of a resource that has no entity tag, so that only * matches.
func (h *handler) serveUntagged(ctx context.Context, c *call, e endpoint) error {
	match, noneMatch, verdict := parseReadConditions(c.r.Header)
	switch {
	case verdict != nil:
	case match.given && !match.wildcard:
		verdict = fmt.Errorf("%w: If-Match cannot match, because only /v1/state has entity tags", cluster.ErrConflict)
	case noneMatch.wildcard:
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

func parseReadConditions(header http.Header) (match, noneMatch tags, err error) {
	// An empty If-None-Match is an empty list, which a client without a cached copy may send.
	if match, err = parseTags(header, "If-Match"); err == nil && strings.Join(header.Values("If-None-Match"), "") != "" {
		noneMatch, err = parseTags(header, "If-None-Match")
	}
	return match, noneMatch, err
}

// single returns the value of a header that may appear at most once.
func single(header http.Header, name string) (text string, given bool, err error) {
	values := header.Values(name)
	switch len(values) {
	case 0:
		return "", false, nil
	case 1:
		return strings.TrimSpace(values[0]), true, nil
	}
	return "", false, invalid("header %s is given %d times", name, len(values))
}

func tagOf(item tree.Item) string { return `"` + strconv.FormatUint(item.Newest(), 10) + `"` }

// tags is the value of If-Match or If-None-Match.
type tags struct {
	// given reports that the header is present, and wildcard that it is *.
	given, wildcard bool
	// revisions omits the tags that are not revisions, since they match nothing.
	revisions []uint64
}

// parseTags parses a list of entity tags (RFC 9110, section 8.8.3), which may span several header
// lines. A revision needs no quotes. A weak tag counts as its strong form: this handler sends only
// strong tags, and a proxy that compresses a response weakens the tag without changing the item.
func parseTags(header http.Header, name string) (tags, error) {
	lines := header.Values(name)
	text := strings.TrimSpace(strings.Join(lines, ","))
	parsed := tags{given: len(lines) > 0, wildcard: text == "*"}
	if !parsed.given || parsed.wildcard {
		return parsed, nil
	}
	const separators = ", \t"
	for rest := strings.TrimLeft(text, separators); ; {
		tag, after, quoted := cutTag(rest)
		revision, err := parseRevision(name, tag)
		if err == nil {
			parsed.revisions = append(parsed.revisions, revision)
		} else if !quoted || tag == "*" { // "*" is a misspelled wildcard
			return tags{}, err
		}
		if after = strings.TrimLeft(after, " \t"); after != "" && after[0] != ',' {
			return tags{}, invalid("%s %.40q lacks a comma between its entity tags", name, text)
		}
		if rest = strings.TrimLeft(after, separators); rest == "" {
			return parsed, nil
		}
	}
}

// cutTag splits off the first element of a list. A quoted tag may contain commas.
func cutTag(list string) (tag, rest string, quoted bool) {
	if inner, ok := strings.CutPrefix(strings.TrimPrefix(list, "W/"), `"`); ok {
		if tag, rest, ok := strings.Cut(inner, `"`); ok {
			return tag, rest, true
		}
	}
	if end := strings.IndexAny(list, ", \t"); end >= 0 {
		return list[:end], list[end:], false
	}
	return list, "", false
}

// latest returns the highest revision in the list that does not exceed reached.
func (t tags) latest(reached uint64) (revision uint64, ok bool) {
	for _, r := range t.revisions {
		if r <= reached {
			revision, ok = max(revision, r), true
		}
	}
	return revision, ok
}
