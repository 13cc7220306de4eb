package web

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/jsonwrite"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/cluster/web/api"
)

func (h *handler) transact(ctx context.Context, c *call) error {
	if err := requestparse.RejectConditions(c.r.Header); err != nil {
		return err
	}
	body, err := c.readBody(ctx)
	if err != nil {
		return err
	}
	transaction, err := requestparse.Transaction(ctx, body)
	if err != nil {
		return fmt.Errorf("body: %w", err)
	}
	if err := c.requireDeclare(transaction); err != nil {
		return err
	}
	if c.r.Header.Get(api.ImportHeader) != "" {
		for i, op := range transaction.Then {
			transaction.Then[i] = nodehook.Open(h.node.Internals()).Imported(op)
		}
	}
	result, err := h.commit(c.withImport(ctx, transaction), c, transaction)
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
		body.Results[i] = jsonwrite.Raw(result.Value(i))
	}
	return respond(w, http.StatusOK, body)
}

// outcome resolves the write whose ID is in the body. It is a POST because it has a side effect: a write
// that has not been applied yet is abandoned.
func (h *handler) outcome(ctx context.Context, c *call) error {
	body, err := c.readFields(ctx, []string{"write"})
	if err != nil {
		return err
	}
	text, err := body.Value("write")
	id, malformed := cluster.ParseWriteID(text.Str())
	err = cmp.Or(err, requestparse.InField("write", malformed))
	if err != nil {
		return requestparse.InField("body", err)
	}
	result, err := h.node.Outcome(ctx, id)
	if err != nil {
		return err
	}
	return respondResult(c.w, result, len(result.Values()))
}
