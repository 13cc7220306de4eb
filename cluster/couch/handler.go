package couch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/caller"
	"example.com/gstate/cluster/internal/httpapi/intake"
	"example.com/gstate/cluster/internal/httpapi/permit"
	"example.com/gstate/cluster/internal/resources/ratelimit"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// Backend is the subset of [cluster.Node] that the handler uses. Each method must
// behave like the [cluster.Node] method of the same name and be safe for concurrent
// use. A wrapper should embed *cluster.Node. Documents come only from Read, ReadAt and Watch, and Decide makes all writes.
type Backend interface {
	// Decide commits a transaction.
	Decide(ctx context.Context, transaction cluster.Transaction) (cluster.Result, error)
	// Read performs a linearizable read: the tree includes every write acknowledged
	// before the call.
	Read(ctx context.Context) (*tree.Tree, error)
	// ReadAt blocks until the local tree has reached revision, and returns it.
	ReadAt(ctx context.Context, revision uint64) (*tree.Tree, error)
	// Watch yields the current result of query, then each change to it.
	Watch(ctx context.Context, query tree.Query, options ...cluster.WatchOption) iter.Seq2[cluster.Event, error]
	// Tree returns the local tree without blocking.
	Tree() *tree.Tree
	// Origin returns the time and the author of a revision.
	Origin(ctx context.Context, revision uint64) (at time.Time, author string, err error)
	// Status returns the local node's status without contacting other nodes.
	Status() cluster.Status
	// QuotaAt returns the quota that applies to path, with its current usage.
	QuotaAt(path tree.Path) cluster.QuotaUse
	// Memory returns the state's memory and its limit.
	Memory() cluster.Memory
	// BeginRequest returns a context that is charged to the node's memory account until end is called.
	BeginRequest(ctx context.Context) (_ context.Context, end func())
	// RecordRead counts a read of path in the node's load.
	RecordRead(ctx context.Context, path tree.Path)
	// RecordRefusal counts and logs a request that was refused because of its caller.
	RecordRefusal(ctx context.Context, refusal cluster.Refusal)
}

var _ Backend = (*cluster.Node)(nil)

// Timeout is how long a request waits for the cluster. It does not limit how long a
// changes feed stays open. It spans several leader elections, because CouchDB
// clients seldom retry.
const Timeout = 30 * time.Second

// DefaultMaxFeeds is the default for [Config.MaxFeeds].
const DefaultMaxFeeds = 1024

// Config configures a [Handler]. Authorize is required.
type Config struct {
	// Root is the path whose children are served as databases. Nil means the root
	// of the tree.
	Root tree.Path
	// Authorize authenticates a request and returns the caller's permissions, under
	// the same rules as [web.Config.Authorize], so a request that has waited calls it
	// again. A changes feed also calls it before each batch of changes and each heartbeat.
	// If it is nil, every request gets status 401.
	Authorize func(r *http.Request) (web.Rights, error)
	// MaxFeeds limits the number of longpoll and continuous feeds waiting on this
	// handler. Further feeds get status 429. Zero or less means [DefaultMaxFeeds].
	// Under package service, a feed can also get that status when the process is
	// running out of file descriptors.
	MaxFeeds int
	// MaxStreamAge limits how long a longpoll or continuous feed stays open, even with a heartbeat, so that its client
	// passes through the service's middleware again. A feed ends with its last_seq at a random time in the last fifth
	// of this age. Zero or less means 5 minutes.
	MaxStreamAge time.Duration
}

// Handler returns an [http.Handler] that serves node over the CouchDB protocol. To
// serve it below a prefix, wrap it in [http.StripPrefix].
//
// The handler is safe for concurrent use and does not need to be closed. It keeps an index of each database in
// memory until the database has not been listed for 5 minutes or memory is short, so create one
// handler and reuse it.
func Handler(node Backend, cfg Config) http.Handler {
	return &handler{
		node: node, cfg: cfg, catchUp: permit.ReadFor(cfg.Authorize, node), gate: intake.NewGate(node),
		feeds:      make(chan struct{}, cmp.Or(max(cfg.MaxFeeds, 0), DefaultMaxFeeds)),
		writeTurns: newTurns(), backlogTurns: newTurns(), verified: newVerifiedSet(),
	}
}

type handler struct {
	node Backend
	cfg  Config
	// catchUp is permit.Source.Read.
	catchUp func(context.Context) (*tree.Tree, error)
	// feeds is a semaphore with one token for each feed that is waiting for changes.
	feeds chan struct{}
	// gate charges the requests to the node's memory account.
	gate *intake.Gate
	// indexes serves listings and document counts.
	indexes  indexCache
	times    timeCache
	verified *verifiedSet
	// writeTurns orders the single writes of feeds. backlogTurns lets one new feed make all the writes that are
	// overdue, while open feeds write in between.
	writeTurns, backlogTurns turns
}

type call struct {
	w http.ResponseWriter
	r *http.Request
	// ctx expires after Timeout. r's context is cancelled only when the connection closes.
	ctx context.Context
	db  database
	// id is the document ID in the URL, if any.
	id    string
	query url.Values
	// rights asks the permit, which records the answers.
	permit *permit.Permit[web.Right]
	rights web.Rights
	// memory is what the request holds of the node's memory.
	memory *intake.Request
}

// crossOrigin rejects cross-origin writes from browsers.
var crossOrigin = http.NewCrossOriginProtection()

// ServeHTTP implements http.Handler.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "must-revalidate")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	memory, r := h.gate.Begin(w, r.WithContext(caller.Open(r.Context())))
	defer memory.End()
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		memory.Repeatable()
	}
	ctx, cancel := context.WithTimeout(r.Context(), Timeout)
	defer cancel()
	c := &call{w: w, r: r, ctx: ctx, query: r.URL.Query(), memory: memory}
	if err := h.serve(c); err != nil {
		failure := couchErrorOf(err)
		h.gate.RecordFailure(r, "(CouchDB API)", failure.status, err)
		switch failure.status {
		case http.StatusUnauthorized:
			w.Header().Set("WWW-Authenticate", `Basic realm="gstate"`)
		case http.StatusTooManyRequests:
			w.Header().Set("Retry-After", strconv.Itoa(max(ratelimit.RetryAfter(err), 1)))
		}
		_ = c.respond(failure.status, failure) // encoding two strings cannot fail
	}
}

// reserve waits until the request has memory for building one document or index. It aborts the
// response if the client leaves or the request is shed, since nothing could be sent then.
func (c *call) reserve(bytes int64) {
	if c.memory.Buffer(c.r.Context(), bytes) != nil {
		panic(http.ErrAbortHandler)
	}
}

// serve handles a request. If it returns an error, no response has been sent.
func (h *handler) serve(c *call) error {
	if err := c.memory.AdmitHeader(c.r); err != nil {
		return err
	}
	resource, err := h.locate(c)
	if err != nil {
		return err
	}
	method := c.r.Method
	if method == http.MethodHead {
		method = http.MethodGet // net/http omits the body
	}
	serve, ok := resource[method]
	if !ok {
		c.w.Header().Set("Allow", resource.allowed())
		return errMethod
	}
	if err := crossOrigin.Check(c.r); err != nil {
		return forbidden("%v", err)
	}
	if err := h.authorize(c); err != nil {
		return err
	}
	if err := caller.Limit(c.ctx).Admit(); err != nil {
		return err
	}
	return c.rights.Redact(serve(h, c))
}

var errNoAuthorize = fmt.Errorf("%w: the service has not set couch.Config.Authorize; set it to a function of package policy, such as policy.Local or policy.Everyone, or to its own", web.ErrUnauthenticated)

// authorize authorizes a request that has arrived.
func (h *handler) authorize(c *call) (err error) {
	if h.cfg.Authorize == nil {
		return errNoAuthorize
	}
	c.permit, err = permit.New(permit.Source[web.Right]{
		Authorize: func() (func(web.Right, tree.Path) bool, error) {
			rights, err := h.cfg.Authorize(c.r)
			if err == nil && rights == nil {
				err = web.ErrUnauthenticated
			}
			return rights, err
		},
		Revision: h.gate.Revision,
		Read:     h.catchUp,
		Lost:     errPermissionLost,
	})
	c.rights, c.db.access = c.permit.Allows, &writeAccess{permit: c.permit}
	return err
}

func (c *call) require(right web.Right, path tree.Path) error {
	if !c.rights(right, path) {
		return forbidden("This request needs %v permission on %q.", right, path)
	}
	return nil
}

// resource maps the HTTP methods of a URL path to their handlers.
type resource map[string]func(h *handler, c *call) error

// reading restricts serve to callers that may read the whole database.
func reading(serve func(*handler, *call) error) func(*handler, *call) error {
	return func(h *handler, c *call) error {
		return h.serveRead(c, c.db.path, serve)
	}
}

// serveRead calls serve if the caller may read path, and withholds the response if that has changed meanwhile.
func (h *handler) serveRead(c *call, path tree.Path, serve func(*handler, *call) error) error {
	if err := c.require(web.Read, path); err != nil {
		return err
	}
	h.gate.RecordRead(c.r, path)
	w := c.w
	defer func() { c.w = w }()
	return c.permit.ServeRead(w, func(guarded http.ResponseWriter) error {
		c.w = guarded
		return serve(h, c)
	})
}

func (r resource) allowed() string {
	methods := slices.Collect(maps.Keys(r))
	if r[http.MethodGet] != nil {
		methods = append(methods, http.MethodHead)
	}
	slices.Sort(methods)
	return strings.Join(methods, ",")
}

var (
	server    = resource{http.MethodGet: (*handler).welcome}
	databases = resource{http.MethodGet: reading((*handler).info), http.MethodPut: (*handler).create, http.MethodPost: (*handler).post}
	documents = resource{http.MethodGet: (*handler).get, http.MethodPut: (*handler).put, http.MethodDelete: (*handler).delete}
	local     = resource{http.MethodGet: reading((*handler).getLocal), http.MethodPut: (*handler).putLocal, http.MethodDelete: (*handler).deleteLocal}
	// endpoints holds the special resources of a database, by name.
	endpoints = map[string]resource{
		"_all_docs":           {http.MethodGet: reading((*handler).allDocs), http.MethodPost: reading((*handler).allDocs)},
		"_bulk_docs":          {http.MethodPost: (*handler).bulkDocs},
		"_bulk_get":           {http.MethodPost: reading((*handler).bulkGet)},
		"_changes":            {http.MethodGet: reading((*handler).changes), http.MethodPost: reading((*handler).changes)},
		"_revs_diff":          {http.MethodPost: reading((*handler).revsDiff)},
		"_ensure_full_commit": {http.MethodPost: (*handler).ensureFullCommit},
	}
)

// locate returns the resource for the URL path, such as /, /{db} or /{db}/{id}, and sets c.db and c.id.
// Slashes in an ID must be escaped, except for the one after _local.
func (h *handler) locate(c *call) (resource, error) {
	var segments []string
	for segment := range strings.SplitSeq(strings.Trim(c.r.URL.EscapedPath(), "/"), "/") {
		name, err := url.PathUnescape(segment)
		if err != nil {
			return nil, badRequest("URL path: %v", err)
		}
		segments = append(segments, name)
	}
	if segments[0] == "" {
		return server, nil
	}
	err := checkSupported(segments)
	if err != nil {
		return nil, err
	}
	c.db = database{name: segments[0], path: h.cfg.Root.Child(segments[0]), reserve: c.reserve, verified: h.verified}
	if err := c.db.path.Validate(); err != nil || strings.HasPrefix(c.db.name, "_") {
		return nil, badRequest("Name: %.60q is not a valid database name.", c.db.name)
	}
	if len(segments) == 1 {
		return databases, nil
	}
	c.id = segments[1]
	if special, ok := endpoints[c.id]; ok && len(segments) == 2 {
		return special, nil
	}
	if c.id == locals && len(segments) == 3 {
		c.id = segments[2]
		return local, nil
	}
	if len(segments) > 2 {
		return nil, errResource
	}
	return documents, c.db.checkID(c.id)
}

// welcome serves the greeting that CouchDB clients expect. The version refers to the protocol.
func (h *handler) welcome(c *call) error {
	return c.respond(http.StatusOK, map[string]any{
		"couchdb": "Welcome", "version": "3.3.3", "features": []string{}, "vendor": map[string]string{"name": "gstate"},
	})
}

// info serves a database's metadata. Every database exists implicitly, and may be empty.
func (h *handler) info(c *call) error {
	t, err := h.node.ReadAt(c.ctx, 0)
	if err != nil {
		return err
	}
	x := h.indexes.get(c.db, t, c.memory.Account())
	last := c.db.last(x.tree)
	return c.respond(http.StatusOK, map[string]any{
		"db_name": c.db.name, "doc_count": x.byID.len(), "doc_del_count": x.byChange.len() - x.byID.len(),
		"update_seq": h.upTo(c.ctx, h.sequencer(), last.revision).format(last), "instance_start_time": "0", "compact_running": false, "purge_seq": 0,
	})
}

// create creates a database. A database can also be used without being created.
func (h *handler) create(c *call) error {
	if err := c.require(web.Write, c.db.path); err != nil {
		return err
	}
	err := c.permit.CatchUp(c.ctx)
	if err != nil {
		return err
	}
	_, err = h.node.Decide(c.ctx, cluster.Transaction{Then: []cluster.Op{cluster.Insert(c.db.path, map[string]any{})}})
	if isStale(err) {
		return errExists
	}
	if err != nil {
		return err
	}
	return c.respond(http.StatusCreated, map[string]bool{"ok": true})
}

// ensureFullCommit is a no-op for older replicators. Every write is already durable.
func (h *handler) ensureFullCommit(c *call) error {
	return c.respond(http.StatusCreated, map[string]any{"ok": true, "instance_start_time": "0"})
}

func (c *call) flag(name string) bool { return c.query.Get(name) == "true" }

// number returns a non-negative integer URL parameter, or otherwise if the parameter is absent.
func (c *call) number(name string, otherwise int) (int, error) {
	if !c.query.Has(name) {
		return otherwise, nil
	}
	var n int
	if _, err := fmt.Sscanf(c.query.Get(name), "%d", &n); err != nil || n < 0 {
		return 0, badRequest("Invalid value for %s: %.40q", name, c.query.Get(name))
	}
	return n, nil
}

// couchError is an error in CouchDB's format: a machine-readable code and a human-readable reason.
type couchError struct {
	status int
	Code   string `json:"error"`
	Reason string `json:"reason"`
}

func (r *couchError) Error() string { return r.Reason }

var (
	errConflict = &couchError{http.StatusConflict, "conflict", "Document update conflict."}
	errMissing  = &couchError{http.StatusNotFound, "not_found", "missing"}
	errDeleted  = &couchError{http.StatusNotFound, "not_found", "deleted"}
	errMethod   = &couchError{http.StatusMethodNotAllowed, "method_not_allowed", "Method not allowed for this resource."}
	errResource = &couchError{http.StatusNotFound, "not_found", "No such resource."}
	errFeeds    = &couchError{http.StatusTooManyRequests, "too_many_requests", "Too many feeds are open."}
	errExists   = &couchError{http.StatusPreconditionFailed, "file_exists", "The database could not be created, the file already exists."}

	errPermissionLost = &couchError{http.StatusForbidden, "forbidden", "The caller lost a permission while the request waited."}
)

func badRequest(format string, args ...any) error {
	return &couchError{http.StatusBadRequest, "bad_request", fmt.Sprintf(format, args...)}
}

func notFound(format string, args ...any) error {
	return &couchError{http.StatusNotFound, "not_found", fmt.Sprintf(format, args...)}
}

func forbidden(format string, args ...any) error {
	return &couchError{http.StatusForbidden, "forbidden", fmt.Sprintf(format, args...)}
}

// couchErrorOf converts err to CouchDB's format. It uses the status from package web and CouchDB's name for
// that status.
func couchErrorOf(err error) *couchError {
	if known, ok := errors.AsType[*couchError](err); ok {
		return known
	}
	status := web.StatusOf(err)
	if errors.Is(err, cluster.ErrOutcomeUnknown) {
		return &couchError{status, string(api.CodeOutcomeUnknown), err.Error()}
	}
	switch status {
	case http.StatusPreconditionFailed:
		return &couchError{http.StatusConflict, "conflict", err.Error()}
	case http.StatusRequestEntityTooLarge:
		return &couchError{status, "too_large", err.Error()}
	case http.StatusGatewayTimeout:
		return &couchError{status, "timeout", err.Error()}
	}
	return &couchError{status, strings.ReplaceAll(strings.ToLower(http.StatusText(status)), " ", "_"), err.Error()}
}

// isPermanent reports whether err rejects a document for what it is, so that sending it again cannot help.
// An exceeded quota is not permanent.
func isPermanent(err error) bool {
	switch couchErrorOf(err).status {
	case http.StatusBadRequest, http.StatusForbidden, http.StatusRequestEntityTooLarge:
		return true
	case http.StatusConflict:
		return errors.Is(err, cluster.ErrWrongKind)
	}
	return false
}

// forReplicator returns a permanent rejection as forbidden, and any other error unchanged. A replicator
// skips a forbidden document, but stops at any other error and sends the same document again next time.
func (c *call) forReplicator(err error) error {
	if err != nil && isPermanent(err) {
		return forbidden("%v", c.rights.Redact(err))
	}
	return err
}
