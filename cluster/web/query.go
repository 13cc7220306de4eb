package web

import (
	"context"

	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/tree"
)

func (h *handler) query(ctx context.Context, c *call) error {
	body, err := c.readBody(ctx)
	if err != nil {
		return err
	}
	c.memory.Repeatable()
	if err := c.memory.Reserve(ctx, account.Queries, requestparse.QueryMemory(body)); err != nil {
		return err
	}
	// Unknown fields are rejected: with a misspelled "path", the query would run at the root.
	request, err := requestparse.Object(body, "query", "path")
	if err != nil {
		return requestparse.InField("body", err)
	}
	query, err := request.Query("query", "path")
	if err != nil {
		return err
	}
	c.path = query.Path()
	if c.isProbe() && !c.rights(Read, c.path) {
		return h.probeWithoutItem(ctx, c)
	}
	t, err := h.readFor(ctx, c, query)
	if err != nil {
		return err
	}
	result, err := h.evaluate(ctx, c, query, t, tree.Internals.ChooseIndexes(query, h.indexesFor(query))...)
	if err != nil {
		return err
	}
	return respondStreamed(ctx, c.w, func(j *jsonwrite.Writer) {
		j.Text(`{"revision":`).Number(t.Revision()).Text(`,"result":`).Value(result)
		j.Text(`,"exists":`).Boolean(result.Exists()).Text("}")
	})
}

// probeWithoutItem serves the probe of a caller that may not read the probe's path. Such a client still has to
// find a node with a quorum, and needs a recent revision to repeat a write safely.
func (h *handler) probeWithoutItem(ctx context.Context, c *call) error {
	t, err := h.read(ctx, c.options)
	if err != nil {
		return err
	}
	return respondStreamed(ctx, c.w, func(j *jsonwrite.Writer) {
		j.Text(`{"revision":`).Number(t.Revision()).Text(`,"result":null,"exists":false}`)
	})
}

// indexesFor returns a function that looks up the node's indexes for query.
func (h *handler) indexesFor(query tree.Query) func() []tree.Index {
	return func() []tree.Index { return nodehook.Open(h.node.Internals()).Indexes(query) }
}

// MaxQueryTokens limits the size of the queries in one request, to 100,000 tokens. Every key, value, array
// and object of the JSON form is a token, as is every word and operator of the text
// form. A parsed token takes several hundred bytes of memory. A request over the limit
// gets status 413.
const MaxQueryTokens = requestparse.MaxQueryTokens
