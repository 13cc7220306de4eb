package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/tree"
)

// errWatches rejects a watch that exceeds Config.MaxWatches, Config.MaxCallerWatches or the cluster's Watches setting.
var errWatches = errors.New("busy: too many watches are open")

func (h *handler) watch(ctx context.Context, c *call) error {
	// The stream holds the parsed query until it ends.
	parsed := requestparse.QueryMemory(c.options.query) + requestparse.QueryMemory([]byte(c.text))
	if err := c.memory.Retain(c.memory.Held(account.Watches) + parsed); err != nil {
		return c.selected.conceal(err)
	}
	queries, err := c.watched()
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
	f := &follower{h: h, c: c, queries: queries, from: from, keepsResult: c.keepsResult()}
	defer f.release()
	err = f.admit(ctx)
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
	return f.follow()
}

// watchStart is how a watch begins.
type watchStart struct {
	// since is the position to resume from, or nil.
	since *cluster.Position
	// reset and rolledBack set the fields of the same names in the first event.
	reset, rolledBack bool
	// hash is that of the result which the client of a feed has kept, or empty.
	hash string
}

// startOf waits until the node can continue the client's earlier stream, if there was one.
func (h *handler) startOf(ctx context.Context, c *call) (from watchStart, err error) {
	if c.selected != nil {
		return h.resumeFeed(ctx, c)
	}
	from.since, from.reset, err = h.resume(ctx, c)
	return from, err
}

// watched returns the queries that a feed has chosen, or else the one in the URL.
func (c *call) watched() ([]tree.Query, error) {
	if c.selected != nil {
		return c.selected.queries, nil
	}
	query, err := c.queryInURL()
	return []tree.Query{query}, err
}

// queryInURL returns the query of a watch, which is in JSON or text form.
func (c *call) queryInURL() (tree.Query, error) {
	switch {
	case c.text == "":
		return requestparse.Query(requestparse.Span{Text: c.options.query, Body: c.options.query}, c.options.path)
	case c.options.query != nil || c.options.path != nil:
		return tree.Query{}, requestparse.Invalid("parameter text cannot be combined with query or path")
	}
	if err := requestparse.CheckQueryTokens(requestparse.CountTokens([]byte(c.text))); err != nil {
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
	err = cmp.Or(err, c.require(Read, query.Path()))
	if err != nil {
		return release, err
	}
	// With OnlyRevisions the query has no shape, and events carry no data. A query with a bound on
	// its work reads only its own path, and a page of it need not sort all children to prove that.
	bounded := func() bool { return tree.Internals.MaxWork(query, t) <= min(h.cfg.MaxQueryWork, math.MaxInt-1) }
	if c.onlyRevisions || bounded() {
		return release, nil
	}
	// A watch that visits only its own entries must not scan all others to be admitted. Narrow finds them
	// with the node's indexes.
	internals := nodehook.Open(h.node.Internals())
	own, release, err := internals.Narrow(ctx, query)
	if own != nil && !tree.Internals.MayFollowLinks(query, own) {
		t = own
	}
	if err != nil || bounded() {
		return release, err
	}
	// An index must not admit a watch that scans its collection.
	indexes := tree.Internals.ChooseIndexes(query, h.indexesFor(query))
	if indexes != nil && !tree.Internals.StartsWithin(tree.Internals.WithIndexes(query, internals.Indexes), t, h.cfg.MaxQueryWork) {
		indexes = nil
	}
	_, err = h.evaluate(ctx, c, query, t, indexes...)
	return release, err
}

// frame returns the frame that encode returns with its memory. The size of an event's differences is known only
// once they are computed. If they are large, frame drops them, waits for their memory and calls encode again.
// large reports that encode compares large results.
func (h *handler) frame(ctx context.Context, c *call, large bool, encode func() (jsonwrite.Content, int64)) (jsonwrite.Content, error) {
	frame, held, err := h.encode(ctx, large, encode)
	if err != nil || held <= account.SmallJob {
		return frame, err
	}
	err = c.memory.Buffer(ctx, held)
	if err != nil {
		return nil, err
	}
	frame, _, err = h.encode(ctx, large, encode)
	return frame, err
}

// encode calls encode. Comparing two large results can take much time and memory, so it waits for
// a token first, and fails if ctx ends meanwhile.
func (h *handler) encode(ctx context.Context, large bool, encode func() (jsonwrite.Content, int64)) (_ jsonwrite.Content, held int64, _ error) {
	if large {
		if err := h.framing.acquire(ctx); err != nil {
			return nil, 0, err
		}
		defer h.framing.release()
	}
	frame, held := encode()
	return frame, held, nil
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
