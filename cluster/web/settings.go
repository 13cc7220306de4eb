package web

import (
	"context"
	"math"
	"net/http"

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

// setSettings changes the settings in the body.
func (h *handler) setSettings(ctx context.Context, c *call) error {
	return h.commitSetting(ctx, c, parseSettings)
}

// parseSettings parses a settings request. Omitted settings are 0.
func parseSettings(body []byte) (cluster.Op, error) {
	read, err := parseFields(body, "key_bytes", "depth", "value_bytes", "command_bytes", "operations", "sessions", "watches", "voters")
	var settings cluster.Settings
	for name, setting := range map[string]*int{
		"key_bytes": &settings.KeyBytes, "depth": &settings.Depth, "value_bytes": &settings.ValueBytes,
		"command_bytes": &settings.CommandBytes, "operations": &settings.Operations, "sessions": &settings.Sessions,
		"watches": &settings.Watches, "voters": &settings.Voters,
	} {
		if err == nil && read.has(name) {
			var limit uint64
			limit, err = read.limit(name)
			*setting = int(min(limit, math.MaxInt32))
		}
	}
	return cluster.SetSettings(settings), err
}
