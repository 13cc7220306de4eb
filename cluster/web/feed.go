package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// defaultFeedWatches is the default for FeedConfig.MaxCallerWatches. It allows for a user's tabs and devices.
const defaultFeedWatches = 16

// FeedConfig configures a [Feed]. Select is required. A numeric field that is zero or negative takes its default.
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
	// Select is called again for the same request, at least before each event and keep-alive comment. An error,
	// another name or another query ends the stream, so the query must not contain the current time. Only a
	// refusal is sent as an error event. Otherwise the stream just closes, and clients reconnect by themselves.
	//
	// r keeps the credentials and the context with which the stream began. If Select looks the session up itself, a stream
	// sends nothing after that session has ended on the server. Otherwise it continues for up to MaxStreamAge.
	//
	// Select must be safe for concurrent use, and must not block. If it looks up sessions in the tree, use
	// [cluster.Map.Get] and return its error: a node that has not caught up then responds with 503 instead of 401.
	Select func(r *http.Request, path tree.Path) (caller string, query tree.Query, err error)
	// FollowLinks lets the query follow links to any item of the tree. Set it only if callers cannot store
	// links. Without it, a stream ends with status 403 if its query would follow a link, even one that its filter
	// meets in another caller's record. A link inside a whole value is sent as it is, and never followed.
	FollowLinks bool
	// MaxCallerWatches limits the open streams of each name that Select returns. Further streams get status 429
	// with code "busy". The default is 16.
	MaxCallerWatches int
	// MaxWatches is as in [Config]. It counts only the streams of this feed.
	MaxWatches int
	// KeepAlive is as in [Config]. It bounds how long the idle stream of a revoked caller stays open.
	KeepAlive time.Duration
	// MaxStreamAge limits how long a stream stays open, and so how long it outlasts a session that only middleware
	// or a gateway checks. A stream ends at a random time in the last fifth of this age, and its client reconnects
	// at once. The default is 5 minutes.
	MaxStreamAge time.Duration
	// CORSOrigins is as in [Config].
	CORSOrigins []string
}

// Feed returns a handler that streams the result of a query to callers that are not trusted with the API, such as
// browsers and agents. The service chooses each caller's query in [FeedConfig].Select. The handler serves the
// stream of GET /v1/watch at any URL path. Mount it at a path that ends in /v1/watch if the Go client or the CLI
// is to use it.
//
// A caller gets only the present result and its later changes. Every stream begins with an event that has
// "reset" set, even if it resumes, and the client must then discard what it has kept. Events have neither
// "expelled" nor "reasons", and the node's errors have no details, because those can describe other items.
// Revisions are those of the whole tree.
//
// No parameter adds to the result. The paths in "changes" and "children" begin with the request's parameter path, and
// continue with the keys of the result, or with positions if it is a list. A collection that does not exist is sent as
// an empty one, so a caller does not learn when another caller stores the first record.
//
// The feed accepts the parameters path, since, delta, changes, only-changes, only-children, pace, progress,
// require-leader and timeout. Any other, such as query, text, rev or every, gets status 400.
//
// The handler is safe for concurrent use and does not need to be closed.
func Feed(node Node, cfg FeedConfig) http.Handler {
	h := newHandler(node, Config{
		MaxWatches: cfg.MaxWatches, MaxCallerWatches: cmp.Or(max(cfg.MaxCallerWatches, 0), defaultFeedWatches),
		KeepAlive: cfg.KeepAlive, MaxStreamAge: cfg.MaxStreamAge, CORSOrigins: cfg.CORSOrigins,
	})
	h.feed = &cfg
	return h
}

// feedResource is the only resource of a feed.
var feedResource = resource{http.MethodGet: {
	serve: (*handler).watch, who: callers,
	takes: []string{"path", "since", "delta", "changes", "only-changes", "only-children", "pace", "progress", "require-leader"},
}}

// selectAttempts is how often a feed serves a request whose selection changes before the first event. An
// error response would make an EventSource give up.
const selectAttempts = 3

var (
	// errReselected ends a stream without an error event, so that its client reconnects.
	errReselected = errors.New("FeedConfig.Select has returned another caller or query for the same request")
	errNoSelect   = fmt.Errorf("%w: FeedConfig.Select is nil", ErrForbidden)
	errZeroQuery  = fmt.Errorf("%w: FeedConfig.Select has returned the zero Query, and a feed does not serve the whole tree", ErrForbidden)
	errFeedLink   = fmt.Errorf("%w: the feed's query meets a link, and FeedConfig.FollowLinks is not set", ErrForbidden)
)

// selection is what a feed has chosen for one request. It is immutable. A nil selection belongs to a request
// of the API, and restricts nothing.
type selection struct {
	caller string
	query  tree.Query
	// text identifies query.
	text        string
	followLinks bool
}

// authorizer returns the function that authorizes c. Its first call sets c.selected, and later calls fail
// unless Select returns the same again.
func (f *FeedConfig) authorizer(c *call) func(*http.Request) (Rights, error) {
	path, pathErr := tree.ParsePath(c.r.URL.Query().Get("path"))
	return func(r *http.Request) (Rights, error) {
		switch {
		case f.Select == nil:
			return nil, errNoSelect
		case pathErr != nil:
			return nil, inField("parameter path", pathErr)
		}
		caller, query, err := f.Select(r, slices.Clone(path))
		switch {
		case err != nil:
			return nil, conceal(err)
		case caller == "":
			return nil, ErrUnauthenticated
		}
		switch text := query.Key(); {
		case text == tree.Query{}.Key():
			return nil, errZeroQuery
		case c.selected == nil:
			SetAuthor(r, caller)
			c.selected = &selection{caller, query, text, f.FollowLinks}
		case caller != c.selected.caller || text != c.selected.text:
			return nil, errReselected
		}
		return allowAll, nil // the query is the permission
	}
}

// resumeFeed waits, as resume does, until the node is as recent as the client's last event. The watch then starts
// with a reset, because that event may belong to another query or caller. rolledBack reports that the cluster does not
// have the event's revision.
func (h *handler) resumeFeed(ctx context.Context, c *call) (rolledBack bool, _ error) {
	since, seen, err := c.lastPosition()
	if err != nil || since == nil {
		return false, err
	}
	if _, err := h.node.ReadAt(ctx, 0); err != nil { // a node that has caught up knows the identity
		return false, conceal(err)
	}
	if own := h.reportIdentity(c.w); seen != "" && own != "" && own != seen {
		return false, nil
	}
	if h.neverIssued(ctx, since.Revision) {
		return true, nil
	}
	_, err = h.node.ReadAt(ctx, since.Revision)
	return false, conceal(err)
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
