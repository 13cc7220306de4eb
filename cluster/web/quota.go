package web

import (
	"context"
	"fmt"
	"net/http"

	"example.com/gstate/cluster"
)

// quotas is the response to /v1/quotas.
type quotas struct {
	Quotas []quota `json:"quotas"`
}

// quota is cluster.QuotaUse as JSON.
type quota struct {
	Path  string `json:"path"`
	Quota usage  `json:"quota"`
	Usage usage  `json:"usage"`
	// Share is the used fraction of the limit that is closest to being reached; 1 means full.
	Share float64 `json:"share"`
}

// usage is cluster.Usage as JSON. In a quota, 0 means unlimited.
type usage struct {
	Items    uint64 `json:"items"`
	Bytes    uint64 `json:"bytes"`
	Children uint64 `json:"children"`
}

// quotas serves all quotas with their usage.
func (h *handler) quotas(ctx context.Context, c *call) error {
	if _, err := h.node.ReadAt(ctx, 0); err != nil { // waits for a node that has just started
		return err
	}
	body := quotas{Quotas: []quota{}}
	for _, q := range h.node.Quotas() {
		body.Quotas = append(body.Quotas, quota{Path: q.Path.String(), Quota: usage(q.Quota), Usage: usage(q.Usage), Share: q.Share()})
	}
	return respond(c.w, http.StatusOK, body)
}

// setQuota sets the quota in the body.
func (h *handler) setQuota(ctx context.Context, c *call) error {
	return h.commitSetting(ctx, c, parseQuota)
}

// commitSetting commits the operation that parse extracts from the body. The operation changes cluster-wide
// configuration and no item, so conditional headers are rejected.
func (h *handler) commitSetting(ctx context.Context, c *call, parse func(body []byte) (cluster.Op, error)) error {
	if err := rejectConditions(c.r.Header); err != nil {
		return err
	}
	body, err := c.readBody(ctx)
	if err != nil {
		return err
	}
	op, err := parse(body)
	if err != nil {
		return fmt.Errorf("body: %w", err)
	}
	result, err := h.node.Decide(ctx, cluster.Transaction{Then: []cluster.Op{op}})
	if err != nil {
		return err
	}
	return respond(c.w, http.StatusOK, writeResponse{result.Revision})
}

// parseQuota parses a quota and its path.
func parseQuota(body []byte) (cluster.Op, error) {
	read, err := parseFields(body, "path", "items", "bytes", "children")
	if err == nil && !read.has("path") {
		err = invalid(`"path" is missing`)
	}
	if err != nil {
		return cluster.Op{}, err
	}
	path, err := read.path("path")
	var limits cluster.Quota
	for name, limit := range map[string]*uint64{"items": &limits.Items, "bytes": &limits.Bytes, "children": &limits.Children} {
		if err == nil && read.has(name) {
			*limit, err = read.limit(name)
		}
	}
	return cluster.SetQuota(path, limits), err
}

// limit parses the named field as a positive integer.
func (f fields) limit(name string) (uint64, error) {
	value, err := f.value(name)
	if err == nil && value.Int() < 1 {
		err = invalid("%s %.40s is not a positive integer", name, f[name])
	}
	return uint64(value.Int()), err
}
