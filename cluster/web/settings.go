package web

import (
	"context"
	"math"
	"net/http"

	"example.com/gstate/cluster"
)

// settings is cluster.Settings as JSON.
type settings struct {
	KeyBytes     int `json:"key_bytes"`
	Depth        int `json:"depth"`
	ValueBytes   int `json:"value_bytes"`
	CommandBytes int `json:"command_bytes"`
	Operations   int `json:"operations"`
	Sessions     int `json:"sessions"`
	Watches      int `json:"watches"`
	Voters       int `json:"voters"`
}

// settings serves the settings in effect.
func (h *handler) settings(ctx context.Context, c *call) error {
	if _, err := h.node.ReadAt(ctx, 0); err != nil { // waits for a node that has just started
		return err
	}
	body := settings(h.node.Settings())
	body.Watches = h.maxWatches()
	return respond(c.w, http.StatusOK, body)
}

// maxWatches returns how many watch streams may be open.
func (h *handler) maxWatches() int {
	if chosen := h.node.Settings().Watches; chosen > 0 {
		return min(chosen, cap(h.watches))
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
	var chosen cluster.Settings
	for name, setting := range map[string]*int{
		"key_bytes": &chosen.KeyBytes, "depth": &chosen.Depth, "value_bytes": &chosen.ValueBytes,
		"command_bytes": &chosen.CommandBytes, "operations": &chosen.Operations, "sessions": &chosen.Sessions,
		"watches": &chosen.Watches, "voters": &chosen.Voters,
	} {
		if err == nil && read.has(name) {
			var limit uint64
			limit, err = read.limit(name)
			*setting = int(min(limit, math.MaxInt32))
		}
	}
	return cluster.SetSettings(chosen), err
}
