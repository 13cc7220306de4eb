package web

import (
	"context"
	"net/http"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
)

// quotas serves all quotas with their usage.
func (h *handler) quotas(ctx context.Context, c *call) error {
	if _, err := h.node.ReadAt(ctx, 0); err != nil { // waits for a node that has just started
		return err
	}
	body := api.Quotas{Quotas: []api.Quota{}}
	for _, q := range h.node.Quotas() {
		body.Quotas = append(body.Quotas, api.Quota{Path: q.Path.String(), Quota: api.Usage(q.Quota), Usage: api.Usage(q.Usage), Share: q.Share()})
	}
	return respond(c.w, http.StatusOK, body)
}

// setQuota sets the quota in the body.
func (h *handler) setQuota(ctx context.Context, c *call) error {
	body, err := c.readUnconditional(ctx, []string{"path"}, "items", "bytes", "children")
	if err != nil {
		return err
	}
	path, err := body.path("path")
	var limits cluster.Quota
	for name, limit := range map[string]*uint64{"items": &limits.Items, "bytes": &limits.Bytes, "children": &limits.Children} {
		if err == nil && body.has(name) {
			*limit, err = body.limit(name)
		}
	}
	if err != nil {
		return inField("body", err)
	}
	return h.commitSetting(ctx, c, cluster.SetQuota(path, limits))
}

// commitSetting commits an operation that changes cluster-wide configuration and no item.
func (h *handler) commitSetting(ctx context.Context, c *call, op cluster.Op) error {
	result, err := h.node.Decide(ctx, cluster.Transaction{Then: []cluster.Op{op}})
	if err != nil {
		return err
	}
	return respond(c.w, http.StatusOK, api.WriteResult{Revision: result.Revision})
}

// limit parses the named field as a positive integer.
func (f fields) limit(name string) (uint64, error) {
	value, err := f.value(name)
	if err == nil && value.Int() < 1 {
		err = invalid("%s %.40s is not a positive integer", name, f[name].text)
	}
	return uint64(value.Int()), err
}
