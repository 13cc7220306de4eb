package web

import (
	"context"
	"net/http"

	"example.com/gstate/cluster"
)

// survey is the response to /v1/survey.
type survey struct {
	Members []memberReport `json:"members"`
}

// memberReport is cluster.MemberReport as JSON.
type memberReport struct {
	member
	// Error explains why the member did not respond. It is empty if the member responded.
	Error string `json:"error,omitempty"`
	// RoundTrip is in seconds.
	RoundTrip float64      `json:"round_trip"`
	Role      cluster.Role `json:"role"`
	Term      uint64       `json:"term"`
	Ready     bool         `json:"ready"`
	Revision  uint64       `json:"revision"`
	Items     int          `json:"items"`
	DiskLow   bool         `json:"disk_low"`
	// WriteTime is in seconds.
	Writes    uint64  `json:"writes"`
	WriteTime float64 `json:"write_time"`
}

// survey serves a health report for every member. It succeeds even if no other member responds.
func (h *handler) survey(ctx context.Context, c *call) error {
	body := survey{Members: []memberReport{}}
	for _, r := range h.node.Survey(ctx) {
		told := memberReport{
			member: describe(r.Member), RoundTrip: r.RoundTrip.Seconds(), Role: r.Role, Term: r.Term,
			Ready: r.Ready, Revision: r.Revision, Items: r.Items, DiskLow: r.DiskLow,
			Writes: r.Writes, WriteTime: r.WriteTime.Seconds(),
		}
		if r.Err != nil {
			told.Error = r.Err.Error()
		}
		body.Members = append(body.Members, told)
	}
	return respond(c.w, http.StatusOK, body)
}
