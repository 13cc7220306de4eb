package web

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/account"
	"example.com/gstate/cluster/web/api"
)

// maxClauses is the maximum length of a list in a transaction. Package fsm has the same limit, but checks
// it only after the whole list is in memory, and a body can hold hundreds of thousands of clauses.
const maxClauses = 4096

// transact commits the transaction in the body.
func (h *handler) transact(ctx context.Context, c *call) error {
	if err := rejectConditions(c.r.Header); err != nil {
		return err
	}
	body, err := c.readBody(ctx)
	if err != nil {
		return err
	}
	transaction, err := parseTransaction(ctx, body)
	if err != nil {
		return fmt.Errorf("body: %w", err)
	}
	result, err := h.commit(ctx, c, transaction)
	if err != nil {
		return err
	}
	operations := transaction.Then
	if result.Else {
		operations = transaction.Else
	}
	return respondResult(c.w, result, len(operations))
}

// respondResult responds with the results of a transaction's first n operations.
func respondResult(w http.ResponseWriter, result cluster.Result, n int) error {
	body := api.TransactionResult{Revision: result.Revision, Else: result.Else, Results: make([]json.RawMessage, n)}
	for i := range n {
		body.Results[i] = rawJSON(result.Value(i))
	}
	return respond(w, http.StatusOK, body)
}

// parseTransaction parses the body of a transaction. Any unrecognized input is an error, because ignoring
// a condition would allow the write that it was meant to prevent.
func parseTransaction(ctx context.Context, body []byte) (transaction cluster.Transaction, err error) {
	r, queryTokens := newBodyReader(span{text: body, body: body}), 0
	// A parsed query takes more memory than the body has reserved for its values.
	admitQuery := func(clause fields) error {
		query := clause["matches"].text
		queryTokens += countTokens(query)
		if err := checkQueryTokens(queryTokens); err != nil {
			return err
		}
		return account.JobOf(ctx).Reserve(ctx, account.Queries, parsedMemory(query))
	}
	err = r.object([]string{"if", "then", "else"}, func(name string) error {
		switch name {
		case "if":
			return readClauses(r, "condition", conditionForms, admitQuery, &transaction.If)
		case "then":
			return readClauses(r, "operation", operationForms, nil, &transaction.Then)
		}
		return readClauses(r, "else operation", operationForms, nil, &transaction.Else)
	})
	if err == nil {
		err = r.End("object")
	}
	if err == nil && transaction.If == nil && transaction.Then == nil {
		err = invalid(`neither "if" nor "then" is given`)
	}
	return transaction, err
}

// readClauses parses a list of clauses. It leaves *into non-nil, to distinguish an empty list from an
// absent one. As in package fsm, errors identify a clause by what and its 1-based position. admit, if not nil,
// may reject a clause before it is parsed.
func readClauses[T any](r bodyReader, what string, known forms[T], admit func(fields) error, into *[]T) error {
	*into = []T{}
	names := known.names()
	return r.Array(func() error {
		if len(*into) == maxClauses {
			return fmt.Errorf("%w: more than %d %ss", cluster.ErrTooLarge, maxClauses, what)
		}
		clause, err := r.fields(names)
		if err == nil && admit != nil {
			err = admit(clause)
		}
		var made T
		if err == nil {
			made, err = known.read(clause)
		}
		if err != nil {
			return fmt.Errorf("%s %d: %w", what, len(*into)+1, err)
		}
		*into = append(*into, made)
		return nil
	})
}

// outcome resolves the write whose ID is in the body. It is a POST because it has a side effect: a write
// that has not been applied yet is abandoned.
func (h *handler) outcome(ctx context.Context, c *call) error {
	body, err := c.readFields(ctx, []string{"write"})
	if err != nil {
		return err
	}
	text, err := body.value("write")
	id, malformed := cluster.ParseWriteID(text.Str())
	if err = cmp.Or(err, inField("write", malformed)); err != nil {
		return inField("body", err)
	}
	result, err := h.node.Outcome(ctx, id)
	if err != nil {
		return err
	}
	return respondResult(c.w, result, len(result.Values()))
}
