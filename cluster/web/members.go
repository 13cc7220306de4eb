package web

import (
	"context"
	"maps"
	"net/http"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/cluster/web/api"
)

// members serves the membership known to the local node.
func (h *handler) members(_ context.Context, c *call) error {
	body := api.Members{Members: []api.Member{}}
	for _, m := range h.node.Members() {
		body.Members = append(body.Members, memberJSON(m))
	}
	return respond(c.w, http.StatusOK, body)
}

func memberJSON(m cluster.Member) api.Member {
	return api.Member{ID: m.ID, Address: m.Address, Voter: m.Voter, Zone: m.Zone, Leader: m.Leader, Self: m.Self, LastContact: m.LastContact.UTC(), Behind: m.Behind}
}

func (h *handler) addMember(ctx context.Context, c *call) error {
	request, err := c.readFields(ctx, nil, "id", "address")
	if err != nil {
		return err
	}
	id, err := request.Value("id")
	if err != nil {
		return err
	}
	address, err := request.Value("address")
	if err != nil {
		return err
	}
	return h.changeMembers(ctx, c, func() error { return h.node.AddMember(ctx, cluster.Peer{ID: id.Str(), Address: address.Str()}) })
}

func (h *handler) removeMember(ctx context.Context, c *call) error {
	return h.changeMembers(ctx, c, func() error { return h.node.RemoveMember(ctx, c.path[0]) })
}

// changeMember promotes, demotes or transfers leadership to the member in the URL.
func (h *handler) changeMember(ctx context.Context, c *call) error {
	request, err := c.readFields(ctx, nil, "voter", "leader")
	if err != nil {
		return err
	}
	change := h.node.TransferLeadership
	switch [2]string{string(request["voter"].Text), string(request["leader"].Text)} {
	case [2]string{"", "true"}:
	case [2]string{"true", ""}:
		change = h.node.PromoteMember
	case [2]string{"false", ""}:
		change = h.node.DemoteMember
	default:
		return requestparse.Invalid(`body: expected {"voter": true}, {"voter": false} or {"leader": true}`)
	}
	return h.changeMembers(ctx, c, func() error { return change(ctx, c.path[0]) })
}

// changeMembers makes a membership change, and responds with the new membership.
func (h *handler) changeMembers(ctx context.Context, c *call, change func() error) error {
	err := h.changeOnce(ctx, func() error {
		if err := c.permit.Confirm(); err != nil {
			return err
		}
		return change()
	})
	if err != nil {
		return err
	}
	return h.members(ctx, c)
}

// survey serves a health report for every member. It succeeds even if no other member responds.
func (h *handler) survey(ctx context.Context, c *call) error {
	body := api.Survey{Members: []api.MemberReport{}}
	for _, r := range h.node.Survey(ctx) {
		report := api.MemberReport{
			Member: memberJSON(r.Member), RoundTrip: r.RoundTrip.Seconds(), Role: string(r.Role), Term: r.Term,
			Ready: r.Ready, Revision: r.Revision, Items: r.Items, DiskLow: r.DiskLow, SchedulingDelay: r.SchedulingDelay.Seconds(),
			Writes: r.Writes, WriteTime: r.WriteTime.Seconds(), Version: r.Version, KnownLevel: r.KnownLevel,
		}
		if r.Err != nil {
			report.Error = r.Err.Error()
		}
		body.Members = append(body.Members, report)
	}
	return respond(c.w, http.StatusOK, body)
}

// mirrors serves a summary of each member's mirrors. The list is optional, because it can
// have thousands of entries.
func (h *handler) mirrors(ctx context.Context, c *call) error {
	reports := h.node.Mirrors(ctx)
	body := api.Mirrors{Members: []api.MirrorSummary{}}
	summaries := make(map[string]api.MirrorSummary)
	for _, r := range reports {
		s := summaries[r.Member]
		summaries[r.Member] = api.MirrorSummary{Member: r.Member, Count: s.Count + 1, Behind: max(s.Behind, r.Behind), Delay: max(s.Delay, r.Delay.Seconds())}
		if c.list {
			body.Mirrors = append(body.Mirrors, api.Mirror{
				ID: r.ID, Member: r.Member, Address: r.Address, Version: r.Version, KnownLevel: r.KnownLevel,
				Revision: r.Revision, Behind: r.Behind, Delay: r.Delay.Seconds(), Zone: r.Zone,
			})
		}
	}
	for _, member := range slices.Sorted(maps.Keys(summaries)) {
		body.Members = append(body.Members, summaries[member])
	}
	return respond(c.w, http.StatusOK, body)
}

// ownMirrors summarizes the mirrors of the local node, whose ID is id.
func (h *handler) ownMirrors(id string) api.MirrorSummary {
	count, behind, delay := nodehook.Open(h.node.Internals()).OwnMirrors()
	if count == 0 {
		return api.MirrorSummary{}
	}
	return api.MirrorSummary{Member: id, Count: count, Behind: behind, Delay: delay.Seconds()}
}
