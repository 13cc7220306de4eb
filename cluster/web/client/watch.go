package client

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

const (
	// streamIdleTimeout is three of the node's keep-alive intervals. After that the
	// connection is presumed dead.
	streamIdleTimeout = 45 * time.Second
	// failoverProgress and failoverIdleTimeout replace the keep-alive interval and
	// streamIdleTimeout when there are other addresses, to leave a frozen node sooner.
	failoverProgress, failoverIdleTimeout = "3s", 10 * time.Second
	// everyProgress keeps the revision of an EveryChange watch recent, so that it can resume.
	everyProgress = "10s"
	// reconnectDelay avoids a busy loop if streams break right after they open.
	reconnectDelay = 200 * time.Millisecond
	// maxBusyDelay is the longest pause before asking busy nodes again.
	maxBusyDelay = 5 * time.Second
)

// Watch yields the current value at path, and then each new one. It skips intermediate
// values if the consumer is slow, unless [EveryChange] is set. A missing path is an event
// with Exists false. Iterating opens the stream, and leaving the loop closes it.
//
// If the stream breaks or the node loses its leader, the watch resumes at the next
// address, and never yields an older or duplicate result. Otherwise the sequence ends with
// one error: the cause of ctx, a rejection, or the failures of a full round of addresses.
// Nodes that only lack a leader are retried for the timeout. Once the watch has received an
// event, so are unreachable nodes, and busy ones with a growing delay: a node that is short of
// memory ends watches. To continue after an error, pass the last revision to [Since].
//
// A node ends a stream after a few minutes. The watch then resumes at the same address.
//
// Each attempt follows a random pause, so that the clients of a lost node do not return together.
//
// If the cluster was bootstrapped again meanwhile, so that it has another [api.Status].Identity, the
// next event has Reset set, and its revision may be lower. If the cluster's history was rolled
// back, as when all members restart from older copies of their disks, RolledBack is set too.
//
// Watch also works with a feed of package web that has Select, whose service decides what path means. A feed sets Reset
// at the start of a stream, and when the service chooses another query. That event may repeat the last revision.
// The feed does not send an unchanged result again after it has ended a stream for its age.
// A feed with Views needs [Client.WatchFeed], and the error matches [ErrInvalid].
func (c *Client) Watch(ctx context.Context, path tree.Path, options ...Option) iter.Seq2[api.Event, error] {
	r := request{caller: "Watch", query: url.Values{"path": {path.String()}}}
	r.checkPath(path)
	return c.watch(ctx, r, options)
}

// WatchQuery is like [Client.Watch], for the result of a query. At a feed, its error matches [ErrInvalid].
func (c *Client) WatchQuery(ctx context.Context, query tree.Query, options ...Option) iter.Seq2[api.Event, error] {
	return c.watch(ctx, request{caller: "WatchQuery", query: url.Values{"query": {query.String()}}}, options)
}

// WatchFeed is like [Client.Watch] for a feed of package web at any URL of a service. target is a URL path with optional
// parameters, such as "/live?team=ops", and is appended to each of the client's addresses. [Param] adds a parameter
// and escapes it. For a feed with Views, the Result of each event is an object with the whole result of every view.
//
// With [AtRevision], the instance applies that revision before it authenticates the caller. The error matches
// [ErrInvalid] if target has a scheme or a host, or is malformed.
func (c *Client) WatchFeed(ctx context.Context, target string, options ...Option) iter.Seq2[api.Event, error] {
	r := request{caller: "WatchFeed", ofService: true}
	r.path, r.query, r.err = parseTarget(target)
	r.set("delta", "false") // a feed with Views would send patches
	return c.watch(ctx, r, options)
}

// parseTarget splits the argument of WatchFeed. Its errors do not quote target, which can contain a ticket.
func parseTarget(target string) (path string, query url.Values, _ error) {
	u, err := url.Parse(target)
	if err != nil || u.Scheme != "" || u.Host != "" || u.Fragment != "" || !strings.HasPrefix(u.Path, "/") {
		return "", nil, fmt.Errorf("%w: the feed's target must be a URL path with optional parameters, such as /live?team=ops", ErrInvalid)
	}
	query, err = url.ParseQuery(u.RawQuery)
	if err != nil {
		return "", nil, fmt.Errorf("%w: the parameters of the feed's target are malformed; pass them with Param, which escapes them", ErrInvalid)
	}
	return u.EscapedPath(), query, nil
}

func (c *Client) watch(ctx context.Context, r request, options []Option) iter.Seq2[api.Event, error] {
	r.method, r.path = http.MethodGet, cmp.Or(r.path, "/v1/watch")
	r = r.with(options)
	every := r.query.Get("every") == "true"
	if len(c.bases) > 1 {
		r.set("progress", failoverProgress)
	} else if every {
		r.set("progress", everyProgress)
	}
	if !r.allowStale {
		r.set("require-leader", "true")
	}
	return func(yield func(api.Event, error) bool) {
		if err := c.prepare(ctx, r, false); err != nil {
			yield(api.Event{}, err)
			return
		}
		at, order, giveUp := position{every: every}, c.order(), time.Now().Add(c.timeout)
		var failed unreachableError
		link := connection{report: r.onConnect}
		defer link.set("")
		r := r // the sequence may be iterated more than once
		r.onConnect = link.set
		for n, backoff := 0, reconnectDelay; len(failed) < len(order); n++ {
			received, delay := false, jittered(reconnectDelay)
			err := c.streamAfter(ctx, c.bases[order[n%len(order)]], r, at, func(e event) bool {
				received = true
				return !at.advance(e) || yield(e.Event, nil)
			})
			end, aged := errors.AsType[agedError](err)
			if received && aged {
				n-- // this node works, whereas the next one may take a whole timeout to fail
				at.age(end.id)
			} else {
				link.set("")
			}
			switch {
			case err == nil:
				return
			case ctx.Err() != nil || IsDefinitive(err):
				yield(api.Event{}, cmp.Or(context.Cause(ctx), err))
				return
			case received:
				failed, giveUp, backoff = nil, time.Now().Add(c.timeout), reconnectDelay
				delay = rand.N(reconnectDelay) // another node is probably ready
				if every && at.aged {
					delay = 0 // the caller may be unable to replay what it misses, and the age was random
				}
			default:
				failed = append(failed, err)
			}
			switch {
			case len(failed) < len(order) || time.Until(giveUp) <= retryAfter(failed):
			case at.since != nil && errors.Is(failed, ErrBusy):
				// The jitter spreads out the watches that a node has ended together.
				backoff = min(2*backoff, maxBusyDelay)
				failed, delay = nil, max(backoff/2+rand.N(backoff/2), retryAfter(failed)+rand.N(retryJitter))
			case at.since != nil, errors.Is(failed, ErrNoLeader), errors.Is(failed, errResolving):
				failed = nil
			}
			ctxutil.Sleep(ctx, delay)
		}
		yield(api.Event{}, failed.mostInformative())
	}
}

// connection reports to the function of [OnConnect] which node a watch uses.
type connection struct {
	// report may be nil.
	report func(address string)
	// address is the last one reported.
	address string
}

func (c *connection) set(address string) {
	if c.report != nil && address != c.address {
		c.address = address
		c.report(address)
	}
}

// streamAfter is like stream, and continues at p. A node refuses to replay changes for a caller that may not read
// the past. If the node has caused that gap itself, by ending a stream for its age, the watch continues with a reset,
// unless it has asked with end-when-slow for an error in place of any reset.
func (c *Client) streamAfter(ctx context.Context, base string, r request, p position, receive func(event) bool) error {
	opened := false
	pass := func(e event) bool {
		opened = true
		return receive(e)
	}
	err := c.stream(ctx, base, p.resume(r), pass)
	if opened || !p.every || !p.aged || r.query.Has("end-when-slow") || !errors.Is(err, ErrForbidden) {
		return err
	}
	r.query = maps.Clone(r.query)
	r.query.Del("since")
	// If this node is behind p, position.advance drops the reset, and each change up to p.
	return c.stream(ctx, base, new(position).resume(r), func(e event) bool {
		e.Reset = e.Reset || !opened
		return pass(e)
	})
}

// stream passes the events of one node to receive. It returns the error that broke the
// stream, or nil if receive returned false.
func (c *Client) stream(ctx context.Context, base string, r request, receive func(event) bool) error {
	ctx, timer, release := withIdleTimer(ctx, c.timeout+responseGrace)
	defer release()
	response, err := c.open(ctx, base, r, c.timeout)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	err = checkFeed(r.caller, response.Header)
	if err != nil {
		return err
	}
	if r.onConnect != nil {
		r.onConnect(base)
	}
	source := &idleTimeoutReader{response.Body, timer, streamIdleTimeout}
	if r.query.Get("progress") == failoverProgress {
		source.timeout = failoverIdleTimeout
	}
	for e, err := range readEvents(source) {
		if err != nil {
			return &lostError{base: base, err: cmp.Or(context.Cause(ctx), err)}
		}
		e.identity = response.Header.Get(api.IdentityHeader)
		timer.Stop() // a slow consumer does not make the node idle
		if !receive(e) {
			break
		}
		timer.Reset(source.timeout)
	}
	return nil
}

// checkFeed fails if header is that of a feed whose events the given method of Client would misreport.
func checkFeed(method string, header http.Header) error {
	switch views := header.Get(api.ViewsHeader); {
	case method == "WatchQuery" && views != "":
		return fmt.Errorf("%w: the address serves a feed, which chooses its own query; watch a path, or use WatchFeed", ErrInvalid)
	case method == "Watch" && views == "true":
		return fmt.Errorf("%w: the address serves a feed with Views, which sends patches; use WatchFeed of the Go client", ErrInvalid)
	}
	return nil
}

// position tracks the progress of a watch across reconnections.
type position struct {
	// every reports that the watch delivers every change.
	every bool
	// aged reports that the stream of the last event has ended because of its age.
	aged bool
	// lastID is the ID with which a feed has ended that stream, or empty. It has a hash of the result.
	lastID string
	// since is the last revision received, and last is the last result delivered, or nil.
	since *uint64
	last  *api.QueryResult
	// identity is that of the cluster to which since belongs, or empty.
	identity string
	// time is that of the event at since, or empty.
	time string
}

// resume returns r for a stream that continues at p.
func (p *position) resume(r request) request {
	r.header = http.Header{api.TimeHeader: {cmp.Or(p.time, "0")}}
	r.header.Set(api.ResumeParameter, "true") // the API would refuse it as a parameter
	if p.since != nil {
		r.header.Set("Last-Event-Id", cmp.Or(p.lastID, strconv.FormatUint(*p.since, 10)))
		if p.identity != "" {
			r.header.Set(api.IdentityHeader, p.identity)
		}
	}
	return r
}

// age records that a stream with events has ended because of its age, with the given ID or none.
func (p *position) age(id string) {
	p.aged = true
	if strings.HasPrefix(id, strconv.FormatUint(*p.since, 10)+"-") { // otherwise advance has dropped the stream's last event
		p.lastID = id
	}
}

// advance records an event, and reports whether to deliver it: it must be newer and have a
// different result, because a reopened stream may repeat the last one. An event that omits
// its result counts as different. A watch of every change also delivers an equal result if
// changes may have been missed.
func (p *position) advance(e event) bool {
	if e.RolledBack || p.identity != "" && e.identity != "" && e.identity != p.identity {
		p.since, p.last = nil, nil // the node has started over
	}
	p.identity, p.aged, p.lastID = cmp.Or(e.identity, p.identity), false, ""
	// A feed can have another result at the same revision, if the caller or its query has changed.
	if p.since != nil && (e.Revision < *p.since || e.Revision == *p.since && (!e.Reset || p.every)) {
		return false
	}
	if p.since == nil {
		p.since = new(uint64)
	}
	*p.since, p.time = e.Revision, e.time
	omitted := e.Exists && e.Result == nil // as with OnlyChildren
	same := !omitted && p.last != nil && e.Exists == p.last.Exists && bytes.Equal(e.Result, p.last.Result)
	if e.mark || same && !(p.every && e.Reset) {
		return false
	}
	p.last = &api.QueryResult{Exists: e.Exists, Result: bytes.Clone(e.Result)} // the consumer owns e
	return true
}

// isMark holds the known event names, and is true for those without a result. Ordinary events are
// unnamed.
var isMark = map[string]bool{"": false, "message": false, api.EventSynced: true, api.EventProgress: true}

// event is a decoded server-sent event.
type event struct {
	api.Event
	// mark reports that the event has no result and only advances the revision.
	mark bool
	// identity is that of the cluster which sent the event, or empty.
	identity string
	// time is the value for api.TimeHeader, or empty.
	time string
}

// readEvents yields the events of a server-sent event stream. It ignores the id field, because the
// data includes the revision, and skips unknown event names, as the standard requires. It ends with
// an error, which matches io.EOF if the node closed the stream.
func readEvents(r io.Reader) iter.Seq2[event, error] {
	return func(yield func(event, error) bool) {
		for sent, err := range readFrames(r) {
			if err != nil {
				yield(event{}, err)
				return
			}
			mark, known := isMark[sent.name]
			if !known {
				continue
			}
			decoded, err := decodeEvent(sent.data)
			if !yield(event{Event: decoded, mark: mark, time: sent.time}, err) || err != nil {
				return
			}
		}
	}
}

// decodeEvent decodes the data of an event. Most events of an idle watch have only a revision, and need no decoder.
func decodeEvent(data []byte) (api.Event, error) {
	text, closed := bytes.CutSuffix(data, []byte("}"))
	if rest, revision, ok := cutNumber(text, `{"revision":`); closed && ok && len(rest) == 0 {
		return api.Event{Revision: revision, Exists: true}, nil
	}
	e := api.Event{Exists: true} // a node may omit it
	err := unmarshal(data, &e)
	return e, err
}

// frame is an undecoded server-sent event.
type frame struct {
	name, time string
	data       []byte
}

// agedError is the end of a stream whose last field is "retry". A node sends that when the stream has reached its maximum age.
type agedError struct {
	// id is the field of that name in the same block, or empty.
	id string
}

// Error implements error.
func (agedError) Error() string { return "the node has ended the stream because of its age" }

// Unwrap returns io.EOF.
func (agedError) Unwrap() error { return io.EOF }

// readFrames yields the events that have data, as the standard requires, and ends like readEvents.
// It skips comments and other fields.
func readFrames(r io.Reader) iter.Seq2[frame, error] {
	return func(yield func(frame, error) bool) {
		lines := bufio.NewReader(r)
		var next frame
		var id []byte // of the current block
		var end agedError
		for aged := false; ; {
			line, err := readLine(lines, maxResponseBytes-len(next.data))
			switch {
			case err == io.EOF && aged:
				yield(frame{}, end)
				return
			case err != nil:
				yield(frame{}, err)
				return
			case len(line) > 0:
				field, value, _ := bytes.Cut(line, []byte(":"))
				aged = string(field) == "retry" || aged && len(field) == 0 // a keep-alive comment may follow
				switch value = bytes.TrimPrefix(value, []byte(" ")); string(field) {
				case "event":
					next.name = string(value)
				case "id":
					id = append(id[:0], value...)
				case "retry":
					end.id = string(id)
				case "time":
					next.time = string(value)
				case "data":
					next.data = append(next.data, value...)
				}
				continue
			case len(next.data) > 0 && !yield(next, nil):
				return
			}
			next, id = frame{}, id[:0]
		}
	}
}

// readLine returns the next line without its terminator, which is valid until the next read of r. A line longer than limit is an error.
func readLine(r *bufio.Reader, limit int) ([]byte, error) {
	var line []byte
	for {
		part, err := r.ReadSlice('\n')
		if line == nil && err == nil {
			line = part
		} else {
			line = append(line, part...)
		}
		switch {
		case len(line) > limit:
			return nil, fmt.Errorf("%w: an event has more than %d bytes", ErrTooLarge, maxResponseBytes)
		case err == nil:
			return bytes.TrimRight(line, "\r\n"), nil
		case err != bufio.ErrBufferFull:
			return nil, err
		}
	}
}
