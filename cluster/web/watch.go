package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/intake"
	"example.com/gstate/cluster/internal/httpapi/permit"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/tree"
)

// errWatches rejects a watch that exceeds Config.MaxWatches, Config.MaxCallerWatches or the cluster's Watches setting.
var errWatches = errors.New("busy: too many watches are open")

func (h *handler) watch(ctx context.Context, c *call) error {
	// The stream holds the parsed query until it ends.
	parsed := parsedMemory(c.options.query) + parsedMemory([]byte(c.text))
	if err := c.memory.Retain(c.memory.Held(account.Watches) + parsed); err != nil {
		return c.selected.conceal(err)
	}
	query, err := c.watched()
	if err != nil {
		return err
	}
	if err := h.stoppedErr(); err != nil {
		return c.selected.conceal(err)
	}
	if lacksDescriptors(ctx, len(h.watches)) {
		return errDescriptors
	}
	leave, err := h.callerWatches.admit(c.callerName(ctx))
	if err != nil {
		return err
	}
	defer leave()
	select {
	case h.watches <- struct{}{}:
		defer func() { <-h.watches }()
	default:
		return fmt.Errorf("%w: the node's limit is %d (--max-watches, or MaxWatches in a service)", errWatches, cap(h.watches))
	}
	if limit := h.maxWatches(); len(h.watches) > limit {
		return fmt.Errorf("%w: the cluster's setting is %d (gstate settings --watches)", errWatches, limit)
	}
	from, err := h.startOf(ctx, c)
	if err != nil {
		return err
	}
	if err := h.openings.admit(ctx); err != nil {
		return c.selected.conceal(err)
	}
	release, err := h.checkQuery(ctx, c, query)
	defer release()
	if err != nil {
		return c.selected.conceal(err)
	}
	h.reportIdentity(c.w) // the node may have learned it while the request waited
	if err := CheckStreaming(c.w); err != nil {
		return err
	}
	if c.head {
		setStreamHeader(c.w.Header())
		return nil
	}
	return h.follow(c, query, from)
}

// watchStart is how a watch begins.
type watchStart struct {
	// since is the position to resume from, or nil.
	since *cluster.Position
	// reset and rolledBack set the fields of the same names in the first event.
	reset, rolledBack bool
}

// startOf waits until the node can continue the client's earlier stream, if there was one.
func (h *handler) startOf(ctx context.Context, c *call) (from watchStart, err error) {
	if c.selected != nil {
		from.reset = true
		from.rolledBack, err = h.resumeFeed(ctx, c)
	} else {
		from.since, from.reset, err = h.resume(ctx, c)
	}
	return from, err
}

// watched returns the query that a feed has chosen, or else the one in the URL, which is in JSON or text form.
func (c *call) watched() (tree.Query, error) {
	switch {
	case c.selected != nil:
		return c.selected.query, nil
	case c.text == "":
		return newQuery(span{text: c.options.query, body: c.options.query}, c.options.path)
	case c.options.query != nil || c.options.path != nil:
		return tree.Query{}, invalid("parameter text cannot be combined with query or path")
	}
	if err := checkQueryTokens(countTokens([]byte(c.text))); err != nil {
		return tree.Query{}, err
	}
	return tree.ParseQueryText(c.text)
}

// checkQuery rejects a query that currently reads a path that the caller may not read, or that exceeds the
// work limit. Every change to the query's inputs would cost that much work again.
// The caller must call release when the watch has ended, or after an error.
func (h *handler) checkQuery(ctx context.Context, c *call, query tree.Query) (release func(), _ error) {
	release = func() {}
	t, err := h.read(ctx, options{})
	if err = cmp.Or(err, c.require(Read, query.Path())); err != nil {
		return release, err
	}
	// With onlyRevisions the query has no shape, and events carry no data. A query with a bound on
	// its work reads only its own path, and a page of it need not sort all children to prove that.
	bounded := func() bool { return query.MaxWork(t) <= min(h.cfg.MaxQueryWork, math.MaxInt-1) }
	if c.onlyRevisions || bounded() {
		return release, nil
	}
	// A watch that visits only its own entries must not scan all others to be admitted.
	own, release, err := h.node.Narrow(ctx, query)
	if own != nil && !query.MayFollowLinks(own) {
		t = own
	}
	if err == nil && !bounded() {
		_, err = h.evaluate(ctx, c, query, t)
	}
	return release, err
}

// follow streams events until the client disconnects or times out, the stream is too old, or the node is closed.
// It returns an error only if the stream was never opened.
//
// A slow client blocks only this goroutine. The node queues no events for it: every=true replays from the
// history that the node retains anyway.
func (h *handler) follow(c *call, query tree.Query, from watchStart) error {
	ctx, cancel := context.WithCancelCause(c.r.Context())
	access := &watchAccess{c: c, query: query}
	defer access.repanic()
	out := newStream(permit.BeginStream(c.w), h.cfg, h.framing)
	defer intake.DiscardBody(c.w, c.r)()
	defer out.close()
	defer cancel(nil)
	// The age ends only the wait for the next event, so it never cuts an event short.
	waiting, age := withStreamAge(ctx)
	defer age.stop()
	encoder := &eventEncoder{
		resumed: from.since != nil, path: query.Path(), deltas: c.options.delta, changes: c.options.changes,
		onlyChanges: c.options.onlyChanges, onlyRevisions: c.options.onlyRevisions, onlyChildren: c.options.onlyChildren,
		view: viewOf(c),
	}
	withPosition := h.positionWriter(c)
	options := append(c.options.watchOptions(from.since), cluster.GuardLinks(access.checkLinks), cluster.GuardHistory(access.checkPast))
	if !encoder.view.needsValues() { // results are streamed from the tree
		options = append(options, cluster.OnlyChanges())
	}
	c.memory.Stream()
	c.memory.Idle()
	for event, err := range h.node.Watch(waiting, query, options...) {
		c.memory.Busy()
		first := !out.opened
		if first {
			event.Reset, event.RolledBack = event.Reset || from.reset, event.RolledBack || from.rolledBack
		}
		if err == nil {
			err = access.checkEvent(event)
		}
		if err == nil {
			event, err = c.selected.restrict(event)
		}
		visible := true
		if err == nil {
			event, visible = encoder.view.show(event, encoder.value)
		}
		if !visible {
			c.memory.Idle()
			continue
		}
		var frame content
		if err == nil {
			out.open(access.checkIdle, cancel)
			frame, err = h.frame(ctx, c, encoder, event)
		}
		if err == nil {
			if frame = withPosition(frame, event.Position()); first && c.isEventSource() {
				frame = withRetry(frame)
			}
			err = out.send(ctx, frame)
		}
		if err != nil {
			if out.opened && access.selectFailed() {
				return nil // an error event would describe the watch, and could keep the client from reconnecting
			}
			return out.end(cmp.Or(access.refusal(), c.selected.conceal(err)))
		}
		// A watch of every change could miss one while it reconnects: the history may be compacted meanwhile,
		// or its caller may not read the past.
		if first && !c.every && !c.endWhenSlow {
			age.start(h.cfg.MaxStreamAge)
		}
		c.memory.Idle()
		if c.pace > 0 { // no events are queued meanwhile: the watch continues with the latest result
			select {
			case <-time.After(c.pace):
			case <-waiting.Done():
			}
		}
	}
	return nil
}

// frame returns the frame of an event. The size of its differences is known only once they are
// computed. If they are large, it drops them, waits for their memory and computes them again.
func (h *handler) frame(ctx context.Context, c *call, encoder *eventEncoder, event cluster.Event) (content, error) {
	before := *encoder
	frame, err := h.encode(ctx, encoder, event)
	if err != nil || encoder.held <= account.SmallJob {
		return frame, err
	}
	if err := c.memory.Buffer(ctx, encoder.held); err != nil {
		return nil, err
	}
	*encoder = before
	return h.encode(ctx, encoder, event)
}

// encode calls encoder. Comparing two large results can take much time and memory, so it waits for
// a token first, and fails if ctx ends meanwhile.
func (h *handler) encode(ctx context.Context, encoder *eventEncoder, event cluster.Event) (content, error) {
	if encoder.compares(event) && isLarge(event) {
		if err := h.framing.acquire(ctx); err != nil {
			return nil, err
		}
		defer h.framing.release()
	}
	return encoder.frame(event), nil
}

// isLarge reports whether the result of an event, or the previous one, is larger than a buffer.
func isLarge(e cluster.Event) bool {
	now, previous := e.Results()
	if now == nil { // see resultOf
		return !fits(e.Value, bufferBytes)
	}
	large := func(r *tree.Result) bool {
		structure, value := r.Memory()
		return structure+value > bufferBytes
	}
	return large(now) || previous != nil && large(previous)
}

// MinProgress is the shortest interval that a watch or a restore accepts in its
// "progress" parameter.
const MinProgress = time.Second

// watchOptions returns the watch options for the request. since is the position to resume from, or nil.
func (o *options) watchOptions(since *cluster.Position) (list []cluster.WatchOption) {
	if since != nil {
		list = append(list, cluster.SincePosition(*since))
	}
	if o.every {
		list = append(list, cluster.EveryChange())
	}
	if o.endWhenSlow {
		list = append(list, cluster.EndWhenSlow())
	}
	if o.requireLeader {
		list = append(list, cluster.RequireLeader())
	}
	if o.progress > 0 {
		list = append(list, cluster.Progress(o.progress))
	}
	return list
}
