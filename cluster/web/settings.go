package web

import (
	"context"
	"maps"
	"math"
	"net/http"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/web/api"
)

func (h *handler) settings(ctx context.Context, c *call) error {
	if _, err := h.node.ReadAt(ctx, 0); err != nil { // waits for a node that has just started
		return err
	}
	body := api.Settings(h.node.Settings())
	body.Watches = h.maxWatches()
	return respond(c.w, http.StatusOK, body)
}

func (h *handler) maxWatches() int {
	if limit := h.node.Settings().Watches; limit > 0 {
		return min(limit, cap(h.watches))
	}
	return cap(h.watches)
}

func (h *handler) setSettings(ctx context.Context, c *call) error {
	var s cluster.Settings
	settings := map[string]*int{
		"key_bytes": &s.KeyBytes, "depth": &s.Depth, "value_bytes": &s.ValueBytes, "command_bytes": &s.CommandBytes,
		"operations": &s.Operations, "sessions": &s.Sessions, "watches": &s.Watches, "voters": &s.Voters,
	}
	body, err := c.readUnconditional(ctx, nil, append(slices.Sorted(maps.Keys(settings)), "leader_zones")...)
	if err != nil {
		return err
	}
	for name := range body {
		if number, ok := settings[name]; ok {
			var limit uint64
			limit, err = body.Limit(name)
			*number = int(min(limit, math.MaxInt32))
		} else {
			s.LeaderZones, err = body.LeaderZones(name)
		}
		if err != nil {
			return requestparse.InField("body", err)
		}
	}
	return h.commitSetting(ctx, c, cluster.SetSettings(s))
}

func (h *handler) quotas(ctx context.Context, c *call) error {
	if _, err := h.node.ReadAt(ctx, 0); err != nil { // waits for a node that has just started
		return err
	}
	body := api.Quotas{Quotas: quotaBodies(h.node.Quotas())}
	for _, p := range h.node.QuotaPatterns() {
		body.Patterns = append(body.Patterns, api.QuotaPattern{Pattern: p.Pattern, Quota: api.Usage(p.Quota), Matches: p.Matches, Fullest: quotaBodies(p.Fullest)})
	}
	return respond(c.w, http.StatusOK, body)
}

func quotaBodies(uses []cluster.QuotaUse) []api.Quota {
	bodies := make([]api.Quota, len(uses))
	for i, q := range uses {
		bodies[i] = api.Quota{Path: q.Path.String(), Quota: api.Usage(q.Quota), Usage: api.Usage(q.Usage), Share: q.Share()}
	}
	return bodies
}

func (h *handler) setQuota(ctx context.Context, c *call) error {
	body, err := c.readUnconditional(ctx, nil, "path", "pattern", "items", "bytes", "children")
	if err != nil {
		return err
	}
	var limits cluster.Quota
	for name, limit := range map[string]*uint64{"items": &limits.Items, "bytes": &limits.Bytes, "children": &limits.Children} {
		if err == nil && body.Has(name) {
			*limit, err = body.Limit(name)
		}
	}
	if err != nil {
		return requestparse.InField("body", err)
	}
	op, err := requestparse.QuotaOp(body, limits)
	if err != nil {
		return requestparse.InField("body", err)
	}
	return h.commitSetting(ctx, c, op)
}

// commitSetting commits an operation that changes cluster-wide configuration and no item.
func (h *handler) commitSetting(ctx context.Context, c *call, op cluster.Op) error {
	result, err := h.node.Decide(ctx, cluster.Transaction{Then: []cluster.Op{op}})
	if err != nil {
		return err
	}
	return respond(c.w, http.StatusOK, api.WriteResult{Revision: result.Revision})
}
