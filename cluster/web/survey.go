package web

import (
	"context"
	"net/http"

	"example.com/gstate/cluster/web/api"
)

// survey serves a health report for every member. It succeeds even if no other member responds.
func (h *handler) survey(ctx context.Context, c *call) error {
	body := api.Survey{Members: []api.MemberReport{}}
	for _, r := range h.node.Survey(ctx) {
		report := api.MemberReport{
			Member: memberJSON(r.Member), RoundTrip: r.RoundTrip.Seconds(), Role: string(r.Role), Term: r.Term,
			Ready: r.Ready, Revision: r.Revision, Items: r.Items, DiskLow: r.DiskLow,
			Writes: r.Writes, WriteTime: r.WriteTime.Seconds(),
		}
		if r.Err != nil {
			report.Error = r.Err.Error()
		}
		body.Members = append(body.Members, report)
	}
	return respond(c.w, http.StatusOK, body)
}
