package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/caller"
	"example.com/gstate/cluster/internal/httpapi/intake"
	"example.com/gstate/cluster/internal/httpapi/openapi"
	"example.com/gstate/cluster/internal/httpapi/permit"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// Bounds on how long a request waits for the cluster.
const (
	// DefaultTimeout is the timeout of a request without a "timeout" parameter. It
	// is long enough to ride out a leader election on a loaded machine.
	DefaultTimeout = api.DefaultTimeout
	// MaxTimeout is the largest "timeout" parameter that a request may set. Proxies
	// commonly close a connection that has been idle for a minute.
	MaxTimeout = api.MaxTimeout
)

// Defaults of Config.
const (
	// DefaultKeepAlive is the default for [Config.KeepAlive]. It is well below the
	// 30 s idle timeout of the strictest common proxies.
	DefaultKeepAlive = 15 * time.Second
	// DefaultEventTimeout is the default for [Config.EventTimeout]. It allows a 1
	// MB event over a 300 kbit/s link.
	DefaultEventTimeout = 30 * time.Second
	// DefaultMaxWatches is the default for [Config.MaxWatches].
	DefaultMaxWatches = 1024
	// DefaultMaxQueryWork is the default for [Config.MaxQueryWork]. It amounts to a
	// few tenths of a second of CPU time.
	DefaultMaxQueryWork = 1 << 20
)

// Config configures a [Handler]. Authorize is required. A numeric field that is
// zero or negative takes its default.
type Config struct {
	// Authorize authenticates a request and returns the caller's permissions. It
	// returns an error that wraps [ErrUnauthenticated] if the credentials are
	// missing or invalid; the error's text is sent to the client. Nil rights without an
	// error also get status 401. It may name the caller with [SetAuthor].
	// If Authorize is nil, each request that it would be asked about gets status 401.
	//
	// Authorize is called when a request arrives, except for /healthz, /healthz/node, /readyz,
	// /readyz/node and /v1/openapi.json. It is called again for the same request:
	//
	//   - if 100 ms have passed since the last call when the body has arrived, a write is submitted, a read
	//     responds, or a waiting caller gets a lock or a task.
	//   - before the request reveals or relies on state that is newer than the last call, as after a wait for a
	//     revision or a quorum. A local read of an item, its children or a query does
	//     only if what it reads has changed meanwhile, or if the query may follow a link. Any link counts
	//     that is below a map of the query, or anywhere in the tree if the query has "#". TTLs, /v1/status
	//     and /metrics describe the present state without a further call.
	//   - before each event and keep-alive comment of a watch.
	//
	// Authorize may read permissions from the node's tree. Before a write to items that it has admitted, the node
	// therefore makes a linearizable read, and calls it again. That costs one round
	// trip to a quorum, unless Authorize is itself a function of package policy.
	//
	// The request fails if a later call fails, or withholds a permission that the request has used.
	// A write that has been submitted to the cluster is completed, and its result is reported.
	// Whatever must happen once for each request, such as counting it or using up a nonce, belongs in middleware.
	//
	// Authorize must be safe for concurrent use, and must not block or read the request body.
	// Package policy has implementations.
	Authorize func(r *http.Request) (Rights, error)
	// CORSOrigins lists the origins, such as "https://app.example.com", whose pages may
	// use the API from a browser, with all permissions that Authorize gives them. Pages
	// of other origins can neither write nor read a response. An entry that
	// [CheckOrigin] rejects matches no page.
	CORSOrigins []string
	// Batches enables POST /v1/batch, which carries many reads, writes and transactions in one request. Without it,
	// that route gets status 404, and the Go client sends each call by itself, which costs more CPU time.
	//
	// Middleware and proxies see only the batch, so set Batches only if they need not guard, count or log single calls.
	// Authorize is called for the batch, and then for each call with that call's method and URL. The calls run
	// concurrently, and share the values of the batch's context. A batch's idempotency key belongs to the caller of the
	// batch, so an Authorize that uses [SetAuthor] should name that caller too.
	Batches bool
	// KeepAlive is the interval between keep-alive comments on a watch stream. A
	// shorter interval detects vanished clients and revoked callers sooner. The default is
	// [DefaultKeepAlive].
	KeepAlive time.Duration
	// MaxStreamAge limits how long a watch stream stays open, so that its client passes through the
	// service's middleware again. A stream ends at a random time in the last fifth of this age, and clients resume it.
	// To resume a watch of every change without a gap, its caller needs [History]. The default is 5 minutes.
	MaxStreamAge time.Duration
	// EventTimeout is how long a client may take to accept one watch event,
	// keep-alive comment or chunk of a backup before the handler closes the stream.
	// The default is [DefaultEventTimeout].
	EventTimeout time.Duration
	// MaxWatches limits the number of watch streams open on this handler. Further
	// watches get status 429 with code "busy". The cluster-wide Watches setting can
	// lower the limit. The default is [DefaultMaxWatches].
	MaxWatches int
	// MaxCallerWatches limits the open watch streams of each caller that has a name (see
	// [SetAuthor]), so that one caller cannot take all of MaxWatches. Further watches get
	// status 429 with code "busy". The default is no limit.
	MaxCallerWatches int
	// MaxQueryWork limits the number of items that a query, a search or the first
	// evaluation of a watch may visit, as counted by [tree.Query.EvalWithin].
	// The items that an index skips do not count; see [cluster.Node.AddIndex]. A
	// query or watch over the limit gets status 413 with code "too_large"; a search
	// returns partial results. The default is [DefaultMaxQueryWork].
	MaxQueryWork int
}

// Handler returns an [http.Handler] that serves node's HTTP API under /v1/, and
// /metrics, /healthz and /readyz. /healthz/node and /readyz/node are the same probes
// under other names. To serve the routes below a prefix, wrap the handler in
// [http.StripPrefix].
//
// The handler is safe for concurrent use and does not need to be closed. No
// goroutine outlives its request. A watch stays open until the client disconnects,
// the node stops, or it reaches [Config.MaxStreamAge].
func Handler(node Backend, cfg Config) http.Handler { return newHandler(node, cfg) }

func newHandler(node Backend, cfg Config) *handler {
	cfg.KeepAlive = cmp.Or(max(cfg.KeepAlive, 0), DefaultKeepAlive)
	cfg.EventTimeout = cmp.Or(max(cfg.EventTimeout, 0), DefaultEventTimeout)
	cfg.MaxWatches = cmp.Or(max(cfg.MaxWatches, 0), DefaultMaxWatches)
	cfg.MaxQueryWork = cmp.Or(max(cfg.MaxQueryWork, 0), DefaultMaxQueryWork)
	return &handler{
		node:      node,
		cfg:       cfg,
		catchUp:   permit.ReadFor(cfg.Authorize, node),
		watches:   make(chan struct{}, cfg.MaxWatches),
		openings:  newOpenings(),
		framing:   make(semaphore, max(runtime.GOMAXPROCS(0)/2, 1)),
		gate:      intake.NewGate(node),
		restoring: make(chan struct{}, 1),

		callerWatches: callerWatches{limit: max(cfg.MaxCallerWatches, 0), open: map[string]int{}},
		description:   sync.OnceValue(describeAPI),
		recipeMetrics: recipe.NewMonitor(node).Metrics,
	}
}

// handler implements the API. Its only mutable state is the limits that requests share.
type handler struct {
	node Backend
	cfg  Config
	// catchUp is permit.Source.Read.
	catchUp func(context.Context) (*tree.Tree, error)
	// feed is nil unless the handler is a Feed, which serves only one resource.
	feed *feed
	// watches is a semaphore with one token for each open watch stream.
	watches       chan struct{}
	callerWatches callerWatches
	// waits counts the requests that beginWait has allowed to wait.
	waits atomic.Int32
	// framing limits the concurrent encoding of large events to half of the CPUs.
	framing  semaphore
	openings openings
	// gate charges the requests to the node's memory account.
	gate *intake.Gate
	// restoring holds a token during a restore, which a second one would supersede.
	restoring chan struct{}
	// description returns the OpenAPI description, which is built on first use.
	description func() openapi.Document
	// recipeMetrics returns the metrics that Node.Metrics lacks.
	recipeMetrics func() []cluster.Metric
}

// call holds the state of one request, including its parsed URL.
type call struct {
	w http.ResponseWriter
	// r's context is cancelled when the connection closes, not when the timeout expires.
	r *http.Request
	options
	// head reports that the response's body is discarded, so a stream need not start.
	head bool
	// route is the URL path without an item's path or a member's ID.
	route string
	// path is the item's path for /v1/state/ or a query, or the member ID as a single key for /v1/members/.
	path tree.Path
	// permit and rights are nil if the request needs no authorization. rights asks the permit, which records the answers.
	permit *permit.Permit[Right]
	rights Rights
	// arrival is the node's tree from before the authorization of a read, if it had one to serve. The pointer is weak, because
	// the node's account does not cover an old tree that a waiting request keeps.
	arrival weak.Pointer[tree.Tree]
	// selected is nil unless a feed has chosen the request's query.
	selected *selection
	// neverIssued reports that the cluster does not have the revision that a request of a feed has named.
	neverIssued bool
	// memory is what the request holds of the node's memory.
	memory *intake.Request
	// body and bodyErr are the result of readBody, if bodyRead is set.
	body     []byte
	bodyErr  error
	bodyRead bool
}

// timeoutError is the cause of a request's deadline. Few requests reach it, so its text is built on demand.
type timeoutError time.Duration

// Error implements error.
func (e timeoutError) Error() string {
	return fmt.Sprintf("request timed out after %v: %v", time.Duration(e), context.DeadlineExceeded)
}

// Unwrap returns context.DeadlineExceeded.
func (timeoutError) Unwrap() error { return context.DeadlineExceeded }

// ServeHTTP implements http.Handler.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	h.respond(w, r)
}

// respond serves a request or a call of a batch, and sends its error if it fails.
func (h *handler) respond(w http.ResponseWriter, r *http.Request) {
	err := h.serve(w, r)
	for attempt := 1; attempt < selectAttempts && errors.Is(err, errReselected); attempt++ {
		err = h.serve(w, r)
	}
	switch {
	case errors.Is(err, errNotModified):
		w.WriteHeader(http.StatusNotModified)
	case errors.Is(err, errDescriptors):
		w.Header().Set("Connection", "close")
		writeProblem(w, err)
	case err != nil:
		writeProblem(w, h.finishRefusal(w, err))
	}
}

// serve handles a request. If it returns an error, no response has been sent.
func (h *handler) serve(w http.ResponseWriter, r *http.Request) (err error) {
	r = allowOrigin(h.cfg.CORSOrigins, w, r)
	if isPreflight(r) {
		err = preflight(w, r)
		if err != nil {
			h.gate.RecordFailure(r, "(preflight)", StatusOf(err), err)
		}
		return err
	}
	resource, route, path, err := h.locate(r)
	if err != nil {
		return err
	}
	endpoint, err := resource.endpoint(w, r.Method)
	if err != nil {
		return err
	}
	r = r.WithContext(caller.Open(r.Context()))
	c := &call{w: w, r: r, route: route, path: path, head: r.Method == http.MethodHead}
	defer func() { h.record(c, endpoint, err) }()
	writes := endpoint.writes(r.Method)
	if err := checkOrigin(r, writes); err != nil {
		return err
	}
	if writes && r.Header.Get(api.KeyHeader) != "" {
		endpoint.takes = append(slices.Clip(endpoint.takes), api.RetryParameter)
	}
	if writes && (r.Header.Get(api.KeyHeader) != "" || r.Header.Get(api.RequireKeyHeader) != "") {
		endpoint.takes = append(slices.Clip(endpoint.takes), api.FirstParameter)
	}
	if h.feed != nil {
		done, err := h.beforeAuthentication(c)
		if done || err != nil {
			return err
		}
	} else if endpoint.reads != nil {
		c.arrival = h.treeOnArrival()
	}
	if err := h.authorize(c, endpoint.who); err != nil {
		return err
	}
	return h.serveAuthorized(c, endpoint, writes)
}

// serveAuthorized admits and serves a request whose caller may use endpoint.
func (h *handler) serveAuthorized(c *call, endpoint endpoint, writes bool) error {
	w, r := c.w, c.r
	c.batch = batchOf(w)
	if c.batch == nil {
		h.reportIdentity(w)
	}
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return requestparse.Invalid("URL parameters: %v", err)
	}
	if h.feed != nil {
		err = h.feed.prepareParameters(query, endpoint)
		if err != nil {
			return err
		}
	}
	err = c.options.parse(query, endpoint)
	if err != nil {
		return err
	}
	if c.batch != nil && (!endpoint.batchable || c.head || c.exact || c.revision > 0) {
		return errNotBatchable
	}
	if c.batch != nil && r.Method == http.MethodGet && c.batch.hasRead() {
		// Such a read cannot wait, so it needs no timer, and the batch has reserved its memory.
		return h.serveAdmitted(r.Context(), c, endpoint)
	}
	if c.takeSmallWrite() {
		return h.serveAdmitted(r.Context(), c, endpoint)
	}
	c.memory, c.r = h.gate.Begin(w, r)
	defer c.memory.End()
	if err := c.memory.AdmitHeader(r); err != nil {
		return err
	}
	if c.head || r.Method == http.MethodGet {
		c.memory.Repeatable()
	} else if writes {
		if err := c.attachKey(query); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeoutCause(c.r.Context(), c.timeout, timeoutError(c.timeout))
	defer cancel()
	return h.serveAdmitted(ctx, c, endpoint)
}

// serveAdmitted applies the caller's rate limit, and serves a request that has its memory and its deadline.
func (h *handler) serveAdmitted(ctx context.Context, c *call, endpoint endpoint) error {
	err := h.limitRate(ctx, c, endpoint)
	if err != nil {
		return err
	}
	gets := c.head || c.r.Method == http.MethodGet
	if !gets && endpoint.reads == nil {
		return endpoint.serve(h, ctx, c)
	}
	return c.permit.ServeRead(c.w, func(guarded http.ResponseWriter) error {
		c.w = guarded
		if gets && !endpoint.tagged {
			return h.serveUntagged(ctx, c, endpoint)
		}
		return endpoint.serve(h, ctx, c)
	})
}
