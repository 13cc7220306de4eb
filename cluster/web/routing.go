package web

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"example.com/gstate/cluster/internal/httpapi/openapi"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// Routing errors. Their code is "invalid" rather than "not_found", because no item was looked up.
var (
	errNoResource = errors.New("no such resource")
	errMethod     = errors.New("method not allowed")
)

// endpoint is the whole definition of a route, which is one HTTP method of a resource.
type endpoint struct {
	// serve handles the call. If it returns an error, no response has been sent. ctx expires with the
	// request's timeout.
	serve func(h *handler, ctx context.Context, c *call) error
	// takes lists the accepted URL parameters, in addition to timeout.
	takes []string
	// own describes further URL parameters that only this endpoint has. serve parses them.
	own map[string]openapi.ParameterDoc
	// who is the class of callers allowed. The default is administrators.
	who audience
	// tagged reports that a GET has an entity tag, and that serve evaluates the conditional headers.
	tagged bool
	// keyless reports that a POST is safe to repeat by nature, and ignores an idempotency key.
	keyless bool
	// batchable reports that a call of a batch may use the endpoint.
	batchable bool
	// exempt, if not nil, reports whether a request is exempt from its caller's rate limit.
	exempt func(h *handler, ctx context.Context, c *call) bool
	// countsApart, if not nil, reports whether a GET counts against the caller's second rate limit: it is one that
	// the CLI sends before a write in order to warn of its effect, or a watch that resumes.
	countsApart func(c *call) bool
	// reads, if not nil, returns the path at which the load report counts a finished request as a read.
	// A POST that has it is authorized as a GET is: again before its response.
	reads func(c *call) tree.Path
	// doc is the route's part of the OpenAPI description.
	doc openapi.OperationDoc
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

// resources holds the resources that have a fixed URL path. The files routes_*.go define them.
var resources = joinRoutes(stateRoutes, lockRoutes, recipeRoutes, clusterRoutes)

func joinRoutes(tables ...map[string]resource) map[string]resource {
	all := map[string]resource{}
	for _, table := range tables {
		maps.Copy(all, table)
	}
	return all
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

// locate returns the resource of r, the route under which it is reported and, for an item or a member, its path.
func (h *handler) locate(r *http.Request) (_ resource, route string, _ tree.Path, _ error) {
	if h.feed != nil {
		return h.feed.resource(), "/v1/watch", nil, nil
	}
	escaped := r.URL.EscapedPath()
	if escaped == api.BatchRoute && !h.cfg.Batches {
		return nil, "", nil, errNoBatches
	}
	found, path, err := locate(escaped)
	return found, routeOf(escaped), path, err
}

// locate returns the resource for an escaped URL path and, for an item or a member, its path.
func locate(escaped string) (resource, tree.Path, error) {
	if found, ok := resources[escaped]; ok {
		return found, nil, nil
	}
	if id, ok := strings.CutPrefix(escaped, api.MembersRoot+"/"); ok {
		path, err := requestparse.Path("/" + id)
		if err == nil && len(path) != 1 {
			err = fmt.Errorf("%w: expected /v1/members/ID", errNoResource)
		}
		return oneMember, path, err
	}
	keys, ok := strings.CutPrefix(escaped, api.StateRoot)
	if !ok || keys != "" && keys[0] != '/' {
		return nil, nil, fmt.Errorf("%w: %.80q", errNoResource, escaped)
	}
	path, err := requestparse.Path(keys)
	return items, path, err
}

// endpoint returns the endpoint for method. If there is none, it sets the Allow header and fails.
func (r resource) endpoint(w http.ResponseWriter, method string) (endpoint, error) {
	found, ok := r[method]
	if method == http.MethodHead {
		found, ok = r[http.MethodGet]
	}
	if !ok {
		allowed := strings.Join(r.methods(), ", ")
		w.Header().Set("Allow", allowed)
		return endpoint{}, fmt.Errorf("%w: %.40q (allowed: %s)", errMethod, method, allowed)
	}
	return found, nil
}
