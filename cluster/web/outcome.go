package web

import (
	"context"

	"example.com/gstate/cluster"
)

// outcome resolves the write whose ID is in the body. It is a POST because it has a side effect: a write
// that has not been applied yet is abandoned.
func (h *handler) outcome(ctx context.Context, c *call) error {
	body, err := c.readFields(ctx, "write")
	if err != nil {
		return err
	}
	id, err := body.writeID("write")
	if err != nil {
		return inField("body", err)
	}
	result, err := h.node.Outcome(ctx, id)
	if err != nil {
		return err
	}
	return respondResult(c.w, result, len(result.Values()))
}

// writeID parses the named field, which is required, as the ID of a write.
func (f fields) writeID(name string) (cluster.WriteID, error) {
	if !f.has(name) {
		return cluster.WriteID{}, invalid("%q is missing", name)
	}
	text, err := f.value(name)
	if err != nil {
		return cluster.WriteID{}, err
	}
	id, err := cluster.ParseWriteID(text.Str())
	return id, inField(name, err)
}
