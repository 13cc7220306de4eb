package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"iter"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"example.com/gstate/cluster/web/api"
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
// If the cluster was created anew meanwhile, so that it has another [api.Status].Identity, the
// next event has Reset set, and its revision may be lower.
func (c *Client) Watch(ctx context.Context, path tree.Path, options ...Option) iter.Seq2[api.Event, error] {
	r := request{caller: "Watch", query: url.Values{"path": {path.String()}}}
	r.checkPath(path)
	return c.watch(ctx, r, options)
}

// WatchQuery is like [Client.Watch], for the result of a query.
func (c *Client) WatchQuery(ctx context.Context, query tree.Query, options ...Option) iter.Seq2[api.Event, error] {
	return c.watch(ctx, request{caller: "WatchQuery", query: url.Values{"query": {query.String()}}}, options)
}

func (c *Client) watch(ctx context.Context, r request, options []Option) iter.Seq2[api.Event, error] {
	r.method, r.path, r.optional = http.MethodGet, "/v1/watch", "require-leader"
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
		for n, backoff := 0, reconnectDelay; len(failed) < len(order); n++ {
			received, delay := false, reconnectDelay
			err := c.stream(ctx, c.bases[order[n%len(order)]], at.resume(r), func(e event) bool {
				received = true
				return !at.advance(e) || yield(e.Event, nil)
			})
			switch {
			case err == nil:
				return
			case ctx.Err() != nil || IsDefinitive(err):
				yield(api.Event{}, cmp.Or(context.Cause(ctx), err))
				return
			case received:
				failed, giveUp, backoff = nil, time.Now().Add(c.timeout), reconnectDelay
			default:
				failed = append(failed, err)
			}
			switch {
			case len(failed) < len(order) || !time.Now().Before(giveUp):
			case at.since != nil && errors.Is(failed, ErrBusy):
				// The jitter spreads out the watches that a node has ended together.
				backoff = min(2*backoff, maxBusyDelay)
				failed, delay = nil, backoff/2+rand.N(backoff/2)
			case at.since != nil, errors.Is(failed, ErrNoLeader):
				failed = nil
			}
			pause(ctx, delay)
		}
		yield(api.Event{}, failed.mostInformative())
	}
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
	if r.onConnect != nil {
		r.onConnect(base)
		defer r.onConnect("")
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

// position tracks the progress of a watch across reconnections.
type position struct {
	// every reports that the watch delivers every change.
	every bool
	// since is the last revision received, and last is the last result delivered, or nil.
	since *uint64
	last  *api.QueryResult
	// identity is that of the cluster to which since belongs, or empty.
	identity string
}

// resume returns r for a stream that continues at p.
func (p *position) resume(r request) request {
	if p.since != nil {
		r.header = http.Header{"Last-Event-Id": {strconv.FormatUint(*p.since, 10)}}
		if p.identity != "" {
			r.header.Set(api.IdentityHeader, p.identity)
		}
	}
	return r
}

// advance records an event, and reports whether to deliver it: it must be newer and have a
// different result, because a reopened stream may repeat the last one. A watch of every
// change also delivers an equal result if changes may have been missed.
func (p *position) advance(e event) bool {
	if p.identity != "" && e.identity != "" && e.identity != p.identity {
		p.since, p.last = nil, nil // the node has started over
	}
	p.identity = cmp.Or(e.identity, p.identity)
	if p.since != nil && e.Revision <= *p.since {
		return false
	}
	p.since = &e.Revision
	same := p.last != nil && e.Exists == p.last.Exists && bytes.Equal(e.Result, p.last.Result)
	if e.mark || same && !(p.every && e.Reset) {
		return false
	}
	p.last = &api.QueryResult{Exists: e.Exists, Result: bytes.Clone(e.Result)} // the consumer owns e
	return true
}
