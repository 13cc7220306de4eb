package web

import (
	"context"
	"maps"
	"math"
	"net/http"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
)

// settings serves the settings in effect.
func (h *handler) settings(ctx context.Context, c *call) error {
	if _, err := h.node.ReadAt(ctx, 0); err != nil { // waits for a node that has just started
		return err
	}
	body := api.Settings(h.node.Settings())
	body.Watches = h.maxWatches()
	return respond(c.w, http.StatusOK, body)
}

// maxWatches returns how many watch streams may be open.
func (h *handler) maxWatches() int {
	if limit := h.node.Settings().Watches; limit > 0 {
		return min(limit, cap(h.watches))
	}
	return cap(h.watches)
}

// setSettings changes the settings that the body names.
func (h *handler) setSettings(ctx context.Context, c *call) error {
	var s cluster.Settings
	settings := map[string]*int{
		"key_bytes": &s.KeyBytes, "depth": &s.Depth, "value_bytes": &s.ValueBytes, "command_bytes": &s.CommandBytes,
		"operations": &s.Operations, "sessions": &s.Sessions, "watches": &s.Watches, "voters": &s.Voters,
	}
	body, err := c.readUnconditional(ctx, nil, slices.Sorted(maps.Keys(settings))...)
	if err != nil {
		return err
	}
	for name := range body {
		limit, err := body.limit(name)
		if err != nil {
			return inField("body", err)
		}
		*settings[name] = int(min(limit, math.MaxInt32))
	}
	return h.commitSetting(ctx, c, cluster.SetSettings(s))
}
