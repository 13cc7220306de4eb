package web

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"example.com/gstate/tree"
)

// Errors of a request that names nothing that is served. Their code is that
// of invalid input, since no item was looked for.
var (
	errNoResource = errors.New("no such resource")
	errMethod     = errors.New("method not allowed")
)

// endpoint is what one method does with a resource.
type endpoint struct {
	// serve answers the call, or returns why it cannot, having sent nothing.
	// ctx ends with the request's timeout.
	serve func(h *handler, ctx context.Context, c *call) error
	// takes names the URL parameters that it understands, beside timeout.
	takes []string
	// who may use it; administrators if it does not say.
	who audience
}

// resource is what a URL path leads to: endpoints by method.
type resource map[string]endpoint

// consistency is the parameters of a read, and itemRead those of an item's.
var (
	consistency = []string{"read", "revision"}
	itemRead    = []string{"read", "revision", "children"}
)

// life is the parameters that say how long a written item lives, and itemWrite
// those of a write that stores one.
var (
	life      = []string{"ttl", "ephemeral", "while"}
	itemWrite = append([]string{"if-held", "delete-empty-parent"}, life...)
)

// watching is the parameters of a watch.
var watching = []string{"query", "text", "path", "since", "every", "end-when-slow", "delta", "changes", "only-changes", "only-revisions", "pace", "progress", "require-leader"}

// items is the resource of every path at and beneath stateRoot.
var items = resource{
	http.MethodGet:    {serve: (*handler).get, who: callers, takes: itemRead},
	http.MethodHead:   {serve: (*handler).get, who: callers, takes: itemRead},
	http.MethodPut:    {serve: (*handler).set, who: callers, takes: append([]string{"replace"}, itemWrite...)},
	http.MethodPost:   {serve: (*handler).insert, who: callers, takes: itemWrite},
	http.MethodPatch:  {serve: (*handler).update, who: callers, takes: itemWrite},
	http.MethodDelete: {serve: (*handler).remove, who: callers, takes: []string{"if-held"}},
}

// membersRoot begins the URL path of each member.
const membersRoot = "/v1/members/"

// oneMember is the resource of every member.
var oneMember = resource{
	http.MethodPatch:  {serve: (*handler).changeMember},
	http.MethodDelete: {serve: (*handler).removeMember},
}

// resources holds all others, by path.
var resources = map[string]resource{
	"/v1/transaction": {http.MethodPost: {serve: (*handler).transact, who: callers}},
	// The id of a write does not say whose it was, and the question may end it.
	"/v1/outcome":  {http.MethodPost: {serve: (*handler).outcome, who: writers}},
	"/v1/query":    {http.MethodPost: {serve: (*handler).query, who: callers, takes: consistency}},
	"/v1/watch":    {http.MethodGet: {serve: (*handler).watch, who: callers, takes: watching}},
	"/v1/children": {http.MethodGet: {serve: (*handler).children, who: callers, takes: append([]string{"path", "from", "offset", "limit", "depth"}, consistency...)}},
	"/v1/search":   {http.MethodGet: {serve: (*handler).search, who: callers, takes: append([]string{"path", "text", "limit"}, consistency...)}},
	"/v1/survey":   readOnly(readers, (*handler).survey),
	"/v1/backup":   {http.MethodGet: {serve: (*handler).backup, takes: consistency}},
	"/v1/restore":  {http.MethodPost: {serve: (*handler).restore, takes: []string{"empty", "progress"}}},
	"/v1/status":   readOnly(readers, (*handler).status),
	"/v1/members": {
		http.MethodGet:  {serve: (*handler).members, who: readers},
		http.MethodHead: {serve: (*handler).members, who: readers},
		http.MethodPost: {serve: (*handler).addMember},
	},
	"/v1/quotas": {
		http.MethodGet:  {serve: (*handler).quotas, who: readers},
		http.MethodHead: {serve: (*handler).quotas, who: readers},
		http.MethodPut:  {serve: (*handler).setQuota},
	},
	"/v1/settings": {
		http.MethodGet:  {serve: (*handler).settings, who: readers},
		http.MethodHead: {serve: (*handler).settings, who: readers},
		http.MethodPut:  {serve: (*handler).setSettings},
	},
	// The handler omits the metrics that the caller may not see.
	"/metrics": readOnly(callers, (*handler).metrics),
	"/healthz": readOnly(anybody, (*handler).health),
	"/readyz":  readOnly(anybody, (*handler).ready),
}

// readOnly returns the resource that can only be asked for.
func readOnly(who audience, serve func(*handler, context.Context, *call) error) resource {
	only := endpoint{serve: serve, who: who}
	return resource{http.MethodGet: only, http.MethodHead: only}
}

// locate returns the resource that an escaped URL path leads to and, for an
// item or a member, its path.
func locate(escaped string) (resource, tree.Path, error) {
	if found, ok := resources[escaped]; ok {
		return found, nil, nil
	}
	if id, ok := strings.CutPrefix(escaped, membersRoot); ok {
		return locateMember("/" + id)
	}
	keys, ok := strings.CutPrefix(escaped, stateRoot)
	if !ok || keys != "" && keys[0] != '/' {
		return nil, nil, fmt.Errorf("%w: %.80q", errNoResource, escaped)
	}
	path, err := parsePath(keys)
	return items, path, err
}

// endpoint returns what method does. When it does nothing here, the header
// says which methods would.
func (r resource) endpoint(header http.Header, method string) (endpoint, error) {
	found, ok := r[method]
	if !ok {
		allowed := strings.Join(slices.Sorted(maps.Keys(r)), ", ")
		header.Set("Allow", allowed)
		return endpoint{}, fmt.Errorf("%w: %.40q (allowed: %s)", errMethod, method, allowed)
	}
	return found, nil
}
