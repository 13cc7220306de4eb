package web

import (
	"context"
	"maps"
	"net/http"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
)

// mirrors serves a summary of each member's mirrors. The list is optional, because it can
// have thousands of entries.
func (h *handler) mirrors(ctx context.Context, c *call) error {
	var reports []cluster.MirrorReport
	if node, ok := h.node.(mirrorReporter); ok {
		reports = node.Mirrors(ctx)
	}
	body := api.Mirrors{Members: []api.MirrorSummary{}}
	summaries := make(map[string]api.MirrorSummary)
	for _, r := range reports {
		s := summaries[r.Member]
		summaries[r.Member] = api.MirrorSummary{Member: r.Member, Count: s.Count + 1, Behind: max(s.Behind, r.Behind), Delay: max(s.Delay, r.Delay.Seconds())}
		if c.list {
			body.Mirrors = append(body.Mirrors, api.Mirror{
				ID: r.ID, Member: r.Member, Address: r.Address, Version: r.Version, KnownLevel: r.KnownLevel,
				Revision: r.Revision, Behind: r.Behind, Delay: r.Delay.Seconds(),
			})
		}
	}
	for _, member := range slices.Sorted(maps.Keys(summaries)) {
		body.Members = append(body.Members, summaries[member])
	}
	return respond(c.w, http.StatusOK, body)
}

// ownMirrors summarizes the mirrors of the local node, whose ID is id. It reads the metrics,
// because Node.Mirrors would make the status wait for other members.
func (h *handler) ownMirrors(id string) api.MirrorSummary {
	summary := api.MirrorSummary{Member: id}
	for _, metric := range h.node.Metrics() {
		switch metric.Name {
		case "gstate_mirrors":
			summary.Count = int(metric.Samples[0].Value)
		case "gstate_mirror_lag_entries":
			summary.Behind = uint64(metric.Samples[0].Value)
		case "gstate_mirror_lag_seconds":
			summary.Delay = metric.Samples[0].Value
		}
	}
	if summary.Count == 0 {
		return api.MirrorSummary{}
	}
	return summary
}
