package web

import (
	"context"
	"errors"
	"fmt"

	"example.com/gstate/cluster"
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
	if err := c.memory.Reserve(ctx, account.Queries, parsedMemory(body)); err != nil {
		return err
	}
	// Unknown fields are rejected: with a misspelled "path", the query would run at the root.
	request, err := parseFields(body, "query", "path")
	if err != nil {
		return inField("body", err)
	}
	query, err := request.query("query", "path")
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
	result, err := h.evaluate(ctx, c, query, t, query.ChooseIndexes(h.indexesFor(query))...)
	if err != nil {
		return err
	}
	return respondStreamed(ctx, c.w, func(j *jsonWriter) {
		j.text(`{"revision":`).number(t.Revision()).text(`,"result":`).value(result)
		j.text(`,"exists":`).boolean(result.Exists()).text("}")
	})
}

// probeWithoutItem serves the probe of a caller that may not read the probe's path. Such a client still has to
// find a node with a quorum, and needs a recent revision to repeat a write safely.
func (h *handler) probeWithoutItem(ctx context.Context, c *call) error {
	t, err := h.read(ctx, c.options)
	if err != nil {
		return err
	}
	return respondStreamed(ctx, c.w, func(j *jsonWriter) {
		j.text(`{"revision":`).number(t.Revision()).text(`,"result":null,"exists":false}`)
	})
}

// newQuery builds a query from a shape and a path, at most one of which may be absent. A nil path means the
// path inside the shape, or else the root. An absent shape selects the whole value.
func newQuery(shape span, at *tree.Path) (tree.Query, error) {
	switch {
	case shape.text == nil && at == nil:
		return tree.Query{}, invalid("neither query nor path is given")
	case shape.text == nil:
		return tree.Subtree(*at), nil
	}
	if err := checkQueryTokens(countTokens(shape.text)); err != nil {
		return tree.Query{}, err
	}
	query, err := tree.ParseQuery(shape.text)
	if _, ok := errors.AsType[*tree.JSONError](err); ok {
		return query, inField("query", shape.locate(err))
	}
	if err != nil || at == nil {
		return query, err
	}
	if len(query.Path()) > 0 {
		return tree.Query{}, invalid("the path is given twice: as \"path\" and inside the query")
	}
	return query.At(*at), nil
}

// MaxQueryTokens limits the size of the queries in one request. Every key, value, array
// and object of the JSON form is a token, as is every word and operator of the text
// form. A parsed token takes several hundred bytes of memory. A request over the limit
// gets status 413.
const MaxQueryTokens = 100_000

func checkQueryTokens(tokens int) error {
	if tokens > MaxQueryTokens {
		return fmt.Errorf("%w: the request has %d query keys and values, the limit is %d", cluster.ErrTooLarge, tokens, MaxQueryTokens)
	}
	return nil
}

// countTokens counts the tokens of a query in either form, without parsing it.
func countTokens(query []byte) (tokens int) {
	inWord := false
	for i := 0; i < len(query); i++ {
		wasInWord := inWord
		inWord = false
		switch query[i] {
		case ' ', '\t', '\r', '\n', ',', ':', ']', '}', ')':
		case '[', '{', '(', '=', '<', '>':
			tokens++
		case '"':
			tokens++
			for i++; i < len(query) && query[i] != '"'; i++ {
				if query[i] == '\\' {
					i++
				}
			}
		default:
			if inWord = true; !wasInWord {
				tokens++
			}
		}
	}
	return tokens
}

// indexesFor returns a function that looks up the node's indexes for query.
func (h *handler) indexesFor(query tree.Query) func() []tree.Index {
	return func() []tree.Index { return nodehook.Open(h.node.Internals()).Indexes(query) }
}
