package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/tree"
)

// defaultFeedWatches is the default for FeedConfig.MaxCallerWatches. It allows for a user's tabs and devices.
const defaultFeedWatches = 16

// MaxViews limits the views of one stream of a [Feed].
const MaxViews = 64

// FeedConfig configures a [Feed]. Exactly one of Select and Views is required. A numeric field that is zero or negative takes its default.
type FeedConfig struct {
	// Select authenticates r, and returns the caller's name and the query whose result the caller gets. path is
	// the request's parameter "path", or empty. The client chooses it, and Select decides what it means.
	//
	// Build the query with [cluster.Map.Query], [cluster.Group.Query] or [tree.Query.Select], and pass names to
	// [tree.FieldAt] or as values. Never concatenate them with the text of a query or of a field.
	//
	// To refuse the caller, return an error that wraps [ErrUnauthenticated] (status 401) or [ErrForbidden] (403).
	// The client sees the whole text of such an error, including any cause that it wraps. Of any other error it
	// sees only the status of [StatusOf] and the code. The feed does not log that error either, because it may quote
	// credentials, so log it in Select. An empty name gets 401. The zero Query, which reads the whole tree, gets 403.
	//
	// Select is called again for the same request: before each event and keep-alive comment, and within a second of
	// any write to the tree. If it returns another query, the stream continues with an event that has "reset" and the
	// new result, so the query must not contain the current time. An error or another name ends the stream. Only a
	// refusal is sent as an error event. Otherwise the stream just closes, and clients reconnect by themselves.
	//
	// r keeps the credentials and the context with which the stream began. If Select looks the session up itself, a stream
	// sends nothing after that session has ended on the server. Otherwise it continues for up to MaxStreamAge.
	//
	// Select must be safe for concurrent use, and must not block. If it looks up sessions in the tree, use
	// [cluster.Map.Get] and return its error: a node that has not caught up then responds with 503 instead of 401.
	Select func(r *http.Request, path tree.Path) (caller string, query tree.Query, err error)
	// Views is like Select, with all its rules, but returns up to [MaxViews] queries by name. The stream's result is
	// an object with the result of each view, all at one revision. A view whose item does not exist is null.
	// After the first event, events have a JSON Patch unless the request has delta=false.
	//
	// More views get status 413. The names are sent to the client, and must be valid UTF-8. The feed does not modify or
	// keep the map. A feed with Views does not call the method Watch of a wrapped node.
	Views func(r *http.Request) (caller string, views map[string]tree.Query, err error)
	// FollowLinks lets the query follow links to any item of the tree. Set it only if callers cannot store
	// links. Without it, a stream ends with status 403 if its query would follow a link, even one that its filter
	// meets in another caller's record. A link inside a whole value is sent as it is, and never followed.
	FollowLinks bool
	// MaxCallerWatches limits the open streams of each name that Select or Views returns. Further streams get status 429
	// with code "busy". The default is 16.
	MaxCallerWatches int
	// MaxWatches is as in [Config]. It counts only the streams of this feed.
	MaxWatches int
	// KeepAlive is as in [Config]. It bounds how long an idle stream stays open after a revocation outside the tree.
	KeepAlive time.Duration
	// MaxStreamAge limits how long a stream stays open, and so how long it outlasts a session that only middleware
	// or a gateway checks. A stream ends at a random time in the last fifth of this age, and its client reconnects
	// at once. The default is 5 minutes.
	MaxStreamAge time.Duration
	// CORSOrigins is as in [Config].
	CORSOrigins []string
}

// Feed returns a handler that streams the result of a query to callers that are not trusted with the API, such as
// browsers and agents. The service chooses each caller's query in [FeedConfig].Select, or several in Views. The handler
// serves the stream of GET /v1/watch at any URL path. Browsers follow it with [FeedScript] or an EventSource, and Go
// programs with Client.WatchFeed of package client. Client.Watch and the CLI need Select, and a path that ends in /v1/watch.
//
// A caller gets only the present result and its later changes. A stream begins with an event that has
// "reset" set, even if it resumes, and the client must then discard what it has kept. The parameter since and the
// header Last-Event-ID make a node that lags wait for that revision. Events have neither
// "expelled" nor "reasons", and the node's errors have no details, because those can describe other items.
// Revisions are those of the whole tree.
//
// A client that keeps its result between streams can avoid the reset after a stream has reached its age; see [api.ResumeParameter].
// [FeedScript] and the Go client do so.
//
// No parameter adds to the result. The paths in "changes" and "children" begin with the request's parameter path, and
// continue with the keys of the result, or with positions if it is a list. A collection that does not exist is sent as
// an empty one, so a caller does not learn when another caller stores the first record. The same holds for a
// filter or pattern below the top of the query.
//
// The feed uses the parameters since, revision, delta, pace, progress, require-leader, timeout, gstate-stream and gstate-resume, and with
// Select also path, changes, only-changes and only-children. It refuses rev, at, every, end-when-slow and only-revisions
// with status 400. All other parameters are the service's own, and only Select or Views reads them.
//
// With the parameter revision, the node waits up to 2 seconds for that revision before it calls Select or Views, so that
// they find a session that another node has just stored. A node that still lags responds with a status of 5xx. If the
// cluster does not have the revision, the first event has "rolled_back" set. Up to
// MaxWatches requests wait at a time. The delay tells even an unauthenticated caller whether the node has that revision.
//
// A stream closes once the node has had no leader for as long as [cluster.RequireLeader] allows, so that its client
// moves to another node. A new stream on such a node gets the local result, and closes after the same time.
// With require-leader, both get the error no_leader instead. That error and too_large end a stream with an error event.
//
// The handler is safe for concurrent use and does not need to be closed.
func Feed(node Backend, cfg FeedConfig) http.Handler {
	h := newHandler(node, Config{
		MaxWatches: cfg.MaxWatches, MaxCallerWatches: cmp.Or(max(cfg.MaxCallerWatches, 0), defaultFeedWatches),
		KeepAlive: cfg.KeepAlive, MaxStreamAge: cfg.MaxStreamAge, CORSOrigins: cfg.CORSOrigins,
	})
	h.feed = &feed{FeedConfig: cfg, waits: make(semaphore, h.cfg.MaxWatches)}
	return h
}

// feed is the state of a handler that is a Feed.
type feed struct {
	FeedConfig
	// waits has a token for each request that waits for a revision before its authentication.
	waits semaphore
	// streams maps the ID of each open stream to its *nodehook.Milestones.
	streams sync.Map
}

// selectAttempts is how often in a row a feed starts over because the selection changes before its first event. An
// error response would make an EventSource give up.
const selectAttempts = 3

var (
	// errReselected ends a stream without an error event, so that its client reconnects.
	errReselected = errors.New("the function of FeedConfig has returned another caller or query for the same request")
	// errOtherQuery is errReselected for the same caller, whose open stream continues with the new selection.
	errOtherQuery   = fmt.Errorf("%w", errReselected)
	errNoSelect     = fmt.Errorf("%w: FeedConfig.Select is nil, and so is Views", ErrForbidden)
	errTwoFunctions = fmt.Errorf("%w: FeedConfig has both Select and Views; set only one", ErrForbidden)
	errZeroQuery    = fmt.Errorf("%w: the function of FeedConfig has returned the zero Query, and a feed does not serve the whole tree", ErrForbidden)
	errViewName     = fmt.Errorf("%w: FeedConfig.Views has returned a name that is not valid UTF-8", ErrForbidden)
	errFeedLink     = fmt.Errorf("%w: the feed's query meets a link, and FeedConfig.FollowLinks is not set", ErrForbidden)
)

// selection is what a feed has chosen for one request. It is immutable. A nil selection belongs to a request
// of the API, and restricts nothing.
type selection struct {
	caller string
	// queries has the query of Select, or those of Views in the order of names. keys identifies each.
	queries     []tree.Query
	names, keys []string
	followLinks bool
}

var zeroQueryKey = tree.Internals.QueryKey(tree.Query{})

// choose calls the service's function. path is the argument for Select.
func (f *feed) choose(r *http.Request, path tree.Path) (_ *selection, err error) {
	s := &selection{followLinks: f.FollowLinks}
	var views map[string]tree.Query
	switch {
	case f.Select != nil && f.Views != nil:
		return nil, errTwoFunctions
	case f.Select != nil:
		s.queries = make([]tree.Query, 1)
		s.caller, s.queries[0], err = f.Select(r, slices.Clone(path))
	case f.Views != nil:
		s.caller, views, err = f.Views(r)
	default:
		return nil, errNoSelect
	}
	switch {
	case err != nil:
		return nil, conceal(err)
	case s.caller == "":
		return nil, ErrUnauthenticated
	case len(views) > MaxViews:
		return nil, fmt.Errorf("%w: FeedConfig.Views has returned %d views, and the limit is %d; combine views of one collection with In",
			cluster.ErrTooLarge, len(views), MaxViews)
	}
	s.names = slices.Sorted(maps.Keys(views))
	for _, name := range s.names {
		if !utf8.ValidString(name) { // two such names can be the same in JSON
			return nil, errViewName
		}
		s.queries = append(s.queries, views[name])
	}
	for _, query := range s.queries {
		s.keys = append(s.keys, tree.Internals.QueryKey(query))
	}
	if slices.Contains(s.keys, zeroQueryKey) {
		return nil, errZeroQuery
	}
	return s, nil
}

// authorizer returns the function that authorizes c. Its first call sets c.selected, and later calls fail
// unless the service chooses the same again. The caller never changes, even with a new authorizer.
func (f *feed) authorizer(c *call) func(*http.Request) (Rights, error) {
	var path tree.Path
	var pathErr error
	if f.Select != nil {
		path, pathErr = tree.ParsePath(c.r.URL.Query().Get("path"))
	}
	first := true
	return func(r *http.Request) (Rights, error) {
		if pathErr != nil {
			return nil, requestparse.InField("parameter path", pathErr)
		}
		s, err := f.choose(r, path)
		switch {
		case err != nil:
			return nil, err
		case c.selected != nil && s.caller != c.selected.caller:
			return nil, errReselected
		case first:
			SetAuthor(r, s.caller)
			c.selected, first = s, false
		case !slices.Equal(s.keys, c.selected.keys) || !slices.Equal(s.names, c.selected.names):
			return nil, errOtherQuery
		}
		return allowAll, nil // the queries are the permission
	}
}

// resumeFeed waits, as resume does, until the node is as recent as the client's last event. The watch then starts
// with a reset, because that event may belong to another query or caller. Only the hash in its ID can avoid that; see feed_resume.go.
func (h *handler) resumeFeed(ctx context.Context, c *call) (watchStart, error) {
	from := watchStart{reset: true, rolledBack: c.neverIssued}
	since, seen, err := c.lastPosition()
	if err != nil || since == nil {
		return from, err
	}
	if _, err := h.node.ReadAt(ctx, 0); err != nil { // a node that has caught up knows the identity
		return from, conceal(err)
	}
	own := h.reportIdentity(c.w)
	if seen.identity != "" && own != "" && own != seen.identity {
		return from, nil
	}
	if h.neverIssued(ctx, since.Revision) {
		from.rolledBack = true
		return from, nil
	}
	if !from.rolledBack && c.keepsResult() {
		from.hash = seen.hash
	}
	_, err = h.node.ReadAt(ctx, since.Revision)
	return from, conceal(err)
}

// refusesLinks reports whether the query must follow no link. That includes one below the query's own path, which
// could lead past its filter.
func (s *selection) refusesLinks() bool { return s != nil && !s.followLinks }

// restrict returns e without the fields that can describe items outside the result, or an error if e must not be sent.
func (s *selection) restrict(e cluster.Event) (cluster.Event, error) {
	if s == nil {
		return e, nil
	}
	if current, _ := e.Results(); s.refusesLinks() && current != nil && current.Follows() {
		return cluster.Event{}, errFeedLink
	}
	e.Expelled, e.Reasons = nil, 0
	return e, nil
}

// conceal is the function conceal for a request of a feed, and otherwise returns err.
func (s *selection) conceal(err error) error {
	if s == nil {
		return err
	}
	return conceal(err)
}

// concealedError is an error of which a client learns only the status and the code.
type concealedError struct{ error }

// Unwrap returns the error with its details.
func (e concealedError) Unwrap() error { return e.error }

// refusalError is a refusal without the causes that it wrapped, which would decide the response's status and fields.
type refusalError struct {
	// kind is ErrUnauthenticated or ErrForbidden.
	kind error
	text string
}

// Error implements error.
func (e refusalError) Error() string { return e.text }

// Unwrap returns the kind of the refusal.
func (e refusalError) Unwrap() error { return e.kind }

// conceal hides the details of err from the client. A refusal keeps its text, which is meant for the client.
func conceal(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrUnauthenticated):
		return refusalError{ErrUnauthenticated, err.Error()}
	case errors.Is(err, ErrForbidden):
		return refusalError{ErrForbidden, err.Error()}
	}
	return concealedError{err}
}
