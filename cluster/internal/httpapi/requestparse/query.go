package requestparse

import (
	"errors"
	"fmt"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// Query builds a query from a shape and a path, at most one of which may be absent. A nil path means the
// path inside the shape, or else the root. An absent shape selects the whole value.
func Query(shape Span, at *tree.Path) (tree.Query, error) {
	switch {
	case shape.Text == nil && at == nil:
		return tree.Query{}, Invalid("neither query nor path is given")
	case shape.Text == nil:
		return tree.Subtree(*at), nil
	}
	if err := CheckQueryTokens(CountTokens(shape.Text)); err != nil {
		return tree.Query{}, err
	}
	query, err := tree.ParseQuery(shape.Text)
	if _, ok := errors.AsType[*tree.JSONError](err); ok {
		return query, InField("query", shape.locate(err))
	}
	if err != nil || at == nil {
		return query, err
	}
	if len(query.Path()) > 0 {
		return tree.Query{}, Invalid("the path is given twice: as \"path\" and inside the query")
	}
	return query.At(*at), nil
}

// MaxQueryTokens is the most tokens, as [CountTokens] counts them, in the queries of one request.
const MaxQueryTokens = 100_000

// CheckQueryTokens fails if the queries of a request have more than [MaxQueryTokens] tokens.
func CheckQueryTokens(tokens int) error {
	if tokens > MaxQueryTokens {
		return fmt.Errorf("%w: the request has %d query keys and values, the limit is %d", cluster.ErrTooLarge, tokens, MaxQueryTokens)
	}
	return nil
}

// CountTokens counts the tokens of a query in either form, without parsing it.
func CountTokens(query []byte) (tokens int) {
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
			inWord = true
			if !wasInWord {
				tokens++
			}
		}
	}
	return tokens
}

// tokenMemory bounds the heap size of one token of a query while it is parsed.
const tokenMemory = 384

// QueryMemory bounds the memory of parsing a query in either form. A query with too many tokens is
// not parsed.
func QueryMemory(query []byte) int64 {
	tokens := CountTokens(query)
	if tokens > MaxQueryTokens {
		return 0
	}
	return int64(tokens)*tokenMemory + 2*int64(len(query))
}
