package web

import (
	"context"
	"fmt"
	"net/http"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// outcome resolves the write whose ID is in the body. It is a POST because it has a side effect: a write
// that has not been applied yet is abandoned.
func (h *handler) outcome(ctx context.Context, c *call) error {
	body, err := c.readBody(ctx)
	if err != nil {
		return err
	}
	id, err := parseWrite(body)
	if err != nil {
		return fmt.Errorf("body: %w", err)
	}
	result, err := h.node.Outcome(ctx, id)
	if err != nil {
		return err
	}
	results := append([]tree.Value{}, result.Values()...)
	return respond(c.w, http.StatusOK, transactionResponse{Revision: result.Revision, Else: result.Else, Results: results})
}

// parseWrite parses the body of an outcome request.
func parseWrite(body []byte) (cluster.WriteID, error) {
	asked, err := parseFields(body, "write")
	if err != nil {
		return cluster.WriteID{}, err
	}
	if !asked.has("write") {
		return cluster.WriteID{}, invalid(`"write" is missing`)
	}
	text, err := asked.value("write")
	if err != nil {
		return cluster.WriteID{}, err
	}
	id, err := cluster.ParseWriteID(text.Str())
	return id, inField("write", err)
}
