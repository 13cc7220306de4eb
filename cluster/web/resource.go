package web

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// Routing errors. Their code is "invalid" rather than "not_found", because no item was looked up.
var (
	errNoResource = errors.New("no such resource")
	errMethod     = errors.New("method not allowed")
)

// endpoint handles one HTTP method of a resource.
type endpoint struct {
	// serve handles the call. If it returns an error, no response has been sent. ctx expires with the
	// request's timeout.
	serve func(h *handler, ctx context.Context, c *call) error
	// takes lists the accepted URL parameters, in addition to timeout.
	takes []string
	// own describes further URL parameters that only this endpoint has. serve parses them.
	own map[string]parameterDoc
	// who is the class of callers allowed. The default is administrators.
	who audience
	// tagged reports that a GET has an entity tag, and that serve evaluates the conditional headers.
	tagged bool
	// keyless reports that a POST is safe to repeat by nature, and ignores an idempotency key.
	keyless bool
}

// parameters returns the names of all URL parameters that the endpoint accepts.
func (e endpoint) parameters() []string {
	return slices.Concat(e.takes, slices.Sorted(maps.Keys(e.own)), []string{"timeout"})
}

// writes reports whether a request with method is a write, which can have an idempotency key.
func (e endpoint) writes(method string) bool {
	return method != http.MethodGet && method != http.MethodHead && !e.keyless
}

// resource maps the HTTP methods of a URL path to their endpoints. The endpoint for GET also serves HEAD.
type resource map[string]endpoint

// consistency lists the parameters of every read, treeRead those of a read that can see the past, and
// itemRead those of reading an item.
var (
	consistency = []string{"read", "revision"}
	treeRead    = []string{"read", "revision", "rev", "at"}
	itemRead    = []string{"read", "revision", "rev", "at", "children"}
)

// lifetimeParameters lists the parameters that set an item's lifetime, and itemWrite those of storing an item.
var (
	lifetimeParameters = []string{"ttl", "ephemeral", "while"}
	itemWrite          = append([]string{"if-held", "delete-empty-parent"}, lifetimeParameters...)
)

var watchParameters = []string{"query", "text", "path", "since", "every", "end-when-slow", "delta", "changes", "only-changes", "only-revisions", "pace", "progress", "require-leader"}

// items is the resource for api.StateRoot and every path below it.
var items = resource{
	http.MethodGet:    {serve: (*handler).get, who: callers, takes: itemRead, tagged: true},
	http.MethodPut:    {serve: (*handler).set, who: callers, takes: append([]string{"replace", "merge"}, itemWrite...)},
	http.MethodPost:   {serve: (*handler).insert, who: callers, takes: itemWrite},
	http.MethodPatch:  {serve: (*handler).update, who: callers, takes: itemWrite},
	http.MethodDelete: {serve: (*handler).remove, who: callers, takes: []string{"if-held"}},
}

// itemRoute serves any item, with its path in a parameter. OpenAPI cannot describe a path parameter of
// several segments, so a generated client escapes their slashes and names a single key.
const itemRoute = "/v1/item"

func itemsByParameter() resource {
	all := resource{}
	for method, e := range items {
		serve := e.serve
		e.takes = append([]string{"path"}, e.takes...)
		e.serve = func(h *handler, ctx context.Context, c *call) error {
			if c.options.path == nil {
				return invalid("parameter path is missing; it is empty for the root")
			}
			// After a dot, the caller evidently knows the separator, and a slash is part of a key.
			text := c.r.URL.Query().Get("path")
			if first, _, _ := strings.Cut(text, "."); strings.Contains(first, "/") && !strings.Contains(text, `"`) {
				return invalid("path %.40q has a slash: separate keys with dots, or put a key that has a slash in double quotes", text)
			}
			c.path = *c.options.path
			return serve(h, ctx, c)
		}
		all[method] = e
	}
	return all
}

var oneMember = resource{
	http.MethodPatch:  {serve: (*handler).changeMember},
	http.MethodDelete: {serve: (*handler).removeMember},
}

// resources holds the resources that have a fixed URL path, including those of recipeRoutes.
var resources = map[string]resource{
	"/v1/transaction": {http.MethodPost: {serve: (*handler).transact, who: callers}},
	// This needs Write on the root: a write ID does not identify its caller, and the request may abandon
	// the write.
	"/v1/outcome":  {http.MethodPost: {serve: (*handler).outcome, who: writers, keyless: true}},
	"/v1/query":    {http.MethodPost: {serve: (*handler).query, who: callers, takes: treeRead, keyless: true}},
	"/v1/watch":    {http.MethodGet: {serve: (*handler).watch, who: callers, takes: watchParameters}},
	"/v1/children": {http.MethodGet: {serve: (*handler).children, who: callers, takes: append([]string{"path", "from", "offset", "limit", "depth"}, treeRead...)}},
	"/v1/sizes":    {http.MethodGet: {serve: (*handler).sizes, who: callers, takes: append([]string{"path", "depth", "limit"}, treeRead...)}},
	"/v1/search":   {http.MethodGet: {serve: (*handler).search, who: callers, takes: append([]string{"path", "text", "limit"}, treeRead...)}},
	"/v1/history":  {http.MethodGet: {serve: (*handler).history, who: callers, own: stampParameters, takes: append([]string{"path", "before", "limit"}, consistency...)}},
	"/v1/audit":    {http.MethodGet: {serve: (*handler).audit, own: stampParameters, takes: append([]string{"before", "limit"}, consistency...)}},
	"/v1/survey":   readOnly(readers, (*handler).survey),
	"/v1/load":     readOnly(readers, (*handler).load),
	"/v1/mirrors":  {http.MethodGet: {serve: (*handler).mirrors, who: readers, takes: []string{"list"}}},
	"/v1/backup":   {http.MethodGet: {serve: (*handler).backup, takes: consistency}},
	"/v1/restore":  {http.MethodPost: {serve: (*handler).restore, takes: []string{"empty", "progress", "dry-run"}}},
	"/v1/status":   readOnly(readers, (*handler).status),
	"/v1/members": {
		http.MethodGet:  {serve: (*handler).members, who: readers},
		http.MethodPost: {serve: (*handler).addMember},
	},
	"/v1/quotas": {
		http.MethodGet: {serve: (*handler).quotas, who: readers},
		http.MethodPut: {serve: (*handler).setQuota},
	},
	"/v1/settings": {
		http.MethodGet: {serve: (*handler).settings, who: readers},
		http.MethodPut: {serve: (*handler).setSettings},
	},
	"/v1/history/revert":      {http.MethodPost: {serve: (*handler).revert, who: callers, takes: []string{"path", "rev", "at", "if-unmodified", "dry-run"}}},
	"/v1/history/compact":     {http.MethodPost: {serve: (*handler).compact}},
	itemRoute:                 itemsByParameter(),
	api.LockRoot:              {http.MethodGet: {serve: (*handler).lockHolder, who: callers, takes: append([]string{"path"}, consistency...)}},
	api.LockRoot + "/acquire": {http.MethodPost: {serve: (*handler).acquireLock, who: callers}},
	api.LockRoot + "/refresh": {http.MethodPost: {serve: (*handler).refreshLock, who: callers}},
	api.LockRoot + "/release": {http.MethodPost: {serve: (*handler).releaseLock, who: callers}},
	"/v1/openapi.json":        readOnly(anybody, (*handler).openAPI),
	// The handler omits the metrics that the caller may not see.
	"/metrics": readOnly(callers, (*handler).metrics),
	"/healthz": readOnly(anybody, (*handler).health),
	"/readyz":  readOnly(anybody, (*handler).ready),
}

func readOnly(who audience, serve func(*handler, context.Context, *call) error) resource {
	return resource{http.MethodGet: {serve: serve, who: who}}
}

// methods returns the resource's methods in alphabetical order.
func (r resource) methods() []string {
	methods := slices.Collect(maps.Keys(r))
	if _, ok := r[http.MethodGet]; ok {
		methods = append(methods, http.MethodHead)
	}
	slices.Sort(methods)
	return methods
}

// locate returns the resource for an escaped URL path and, for an item or a member, its path.
func locate(escaped string) (resource, tree.Path, error) {
	if found, ok := resources[escaped]; ok {
		return found, nil, nil
	}
	if id, ok := strings.CutPrefix(escaped, api.MembersRoot+"/"); ok {
		path, err := parsePath("/" + id)
		if err == nil && len(path) != 1 {
			err = fmt.Errorf("%w: expected /v1/members/ID", errNoResource)
		}
		return oneMember, path, err
	}
	keys, ok := strings.CutPrefix(escaped, api.StateRoot)
	if !ok || keys != "" && keys[0] != '/' {
		return nil, nil, fmt.Errorf("%w: %.80q", errNoResource, escaped)
	}
	path, err := parsePath(keys)
	return items, path, err
}

// endpoint returns the endpoint for method. If there is none, it sets the Allow header and fails.
func (r resource) endpoint(header http.Header, method string) (endpoint, error) {
	found, ok := r[method]
	if method == http.MethodHead {
		found, ok = r[http.MethodGet]
	}
	if !ok {
		allowed := strings.Join(r.methods(), ", ")
		header.Set("Allow", allowed)
		return endpoint{}, fmt.Errorf("%w: %.40q (allowed: %s)", errMethod, method, allowed)
	}
	return found, nil
}

// parsePath parses the part of an escaped URL path after api.StateRoot, which has a slash and a
// percent-encoded key for each level. "" and "/" denote the root.
//
// Keys are literal. The path is not cleaned, because that could redirect a write to another item.
func parsePath(escaped string) (tree.Path, error) {
	if escaped == "" || escaped == "/" {
		return nil, nil
	}
	var path tree.Path
	for segment := range strings.SplitSeq(escaped[1:], "/") {
		if len(path) == tree.MaxDepth {
			return nil, fmt.Errorf("%w: URL path has more than %d keys, the maximum depth", cluster.ErrTooLarge, tree.MaxDepth)
		}
		if segment == "" {
			return nil, invalid("URL path segment %d is empty, and an empty key cannot be written in a URL: "+
				"remove the extra slash, or use /v1/query", len(path)+1)
		}
		key, err := url.PathUnescape(segment)
		if err != nil {
			return nil, invalid("URL path segment %d: %v", len(path)+1, err)
		}
		path = append(path, key)
	}
	return path, path.Validate()
}

// invalid returns an error that matches cluster.ErrInvalid.
func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: "+format, append([]any{cluster.ErrInvalid}, args...)...)
}
