package client

import (
	"context"
	"net/http"
	"net/url"
	"reflect"
	"strings"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// Status returns the status of the first node that responds. Use [Client.Nodes] to ask each.
func (c *Client) Status(ctx context.Context, options ...Option) (api.Status, error) {
	return decode[api.Status](ctx, c, get("/v1/status", options), nil)
}

// Members returns the members known to the first node that responds.
func (c *Client) Members(ctx context.Context, options ...Option) ([]api.Member, error) {
	response, err := decode[api.Members](ctx, c, get("/v1/members", options), nil)
	return response.Members, err
}

// Survey has one node poll the health of all members. It works without a quorum.
func (c *Client) Survey(ctx context.Context, options ...Option) ([]api.MemberReport, error) {
	response, err := decode[api.Survey](ctx, c, get("/v1/survey", options), nil)
	return response.Members, err
}

// MirrorSummaries has one node poll all members, and returns the number and the worst lag of
// the mirrors of each. It omits members that have none or do not respond.
func (c *Client) MirrorSummaries(ctx context.Context, options ...Option) ([]api.MirrorSummary, error) {
	response, err := decode[api.Mirrors](ctx, c, get("/v1/mirrors", options), nil)
	return response.Members, err
}

// Mirrors is like [Client.MirrorSummaries], but returns each mirror.
func (c *Client) Mirrors(ctx context.Context, options ...Option) ([]api.Mirror, error) {
	r := request{method: http.MethodGet, path: "/v1/mirrors", query: url.Values{"list": {"true"}}}
	response, err := decode[api.Mirrors](ctx, c, r.with(options), nil)
	return response.Mirrors, err
}

// Quotas returns the quotas of paths with their usage. [Client.QuotaPatterns] returns the others.
func (c *Client) Quotas(ctx context.Context, options ...Option) ([]api.Quota, error) {
	response, err := decode[api.Quotas](ctx, c, get("/v1/quotas", options), nil)
	return response.Quotas, err
}

// QuotaPatterns returns the quota patterns with their fullest matches.
func (c *Client) QuotaPatterns(ctx context.Context, options ...Option) ([]api.QuotaPattern, error) {
	response, err := decode[api.Quotas](ctx, c, get("/v1/quotas", options), nil)
	return response.Patterns, err
}

// Settings returns the cluster-wide settings.
func (c *Client) Settings(ctx context.Context, options ...Option) (api.Settings, error) {
	return decode[api.Settings](ctx, c, get("/v1/settings", options), nil)
}

// AddMember adds a non-voter with the given peer address. Like all membership changes, it
// is idempotent, needs admin permission, and returns the members once it is committed.
// A mirror rejects it with [ErrInvalid].
func (c *Client) AddMember(ctx context.Context, id, address string, options ...Option) ([]api.Member, error) {
	return c.members(ctx, request{method: http.MethodPost, path: api.MembersRoot}.with(options), map[string]string{"id": id, "address": address})
}

// RemoveMember removes a member permanently. See [Client.AddMember].
func (c *Client) RemoveMember(ctx context.Context, id string, options ...Option) ([]api.Member, error) {
	return c.members(ctx, request{method: http.MethodDelete}.aboutMember(id).with(options), nil)
}

// PromoteMember makes a member a voter once it has caught up. See [Client.AddMember].
func (c *Client) PromoteMember(ctx context.Context, id string, options ...Option) ([]api.Member, error) {
	return c.members(ctx, request{method: http.MethodPatch}.aboutMember(id).with(options), map[string]bool{"voter": true})
}

// DemoteMember makes a member a non-voter. See [Client.AddMember].
func (c *Client) DemoteMember(ctx context.Context, id string, options ...Option) ([]api.Member, error) {
	return c.members(ctx, request{method: http.MethodPatch}.aboutMember(id).with(options), map[string]bool{"voter": false})
}

// TransferLeadership makes a member the leader. See [Client.AddMember].
func (c *Client) TransferLeadership(ctx context.Context, id string, options ...Option) ([]api.Member, error) {
	return c.members(ctx, request{method: http.MethodPatch}.aboutMember(id).with(options), map[string]bool{"leader": true})
}

func (c *Client) members(ctx context.Context, r request, body any) ([]api.Member, error) {
	response, err := decode[api.Members](ctx, c, r, body)
	return response.Members, err
}

// SetQuota replaces the quota at path, or removes it if limits is zero, and returns the
// revision. It is idempotent and needs admin permission.
func (c *Client) SetQuota(ctx context.Context, path tree.Path, limits api.Usage, options ...Option) (revision uint64, err error) {
	return c.setQuota(ctx, "path", path.String(), limits, options)
}

// SetQuotaPattern is like [Client.SetQuota], but limits each item that matches pattern separately. The pattern is a
// path in which each unquoted * matches one key, as in "tenants.*". It needs feature level 10.
func (c *Client) SetQuotaPattern(ctx context.Context, pattern string, limits api.Usage, options ...Option) (revision uint64, err error) {
	return c.setQuota(ctx, "pattern", pattern, limits, options)
}

func (c *Client) setQuota(ctx context.Context, field, target string, limits api.Usage, options []Option) (revision uint64, err error) {
	body := nonZero(limits)
	body[field] = target
	result, err := decode[api.WriteResult](ctx, c, request{method: http.MethodPut, path: "/v1/quotas"}.with(options), body)
	return result.Revision, err
}

// SetSettings changes the settings that are not zero, and returns the revision. It is
// idempotent and needs admin permission.
func (c *Client) SetSettings(ctx context.Context, settings api.Settings, options ...Option) (revision uint64, err error) {
	result, err := decode[api.WriteResult](ctx, c, request{method: http.MethodPut, path: "/v1/settings"}.with(options), nonZero(settings))
	return result.Revision, err
}

// nonZero returns a struct's fields by JSON name, without the zeros that a node rejects.
func nonZero(limits any) map[string]any {
	fields := make(map[string]any)
	for field, value := range reflect.ValueOf(limits).Fields() {
		if !value.IsZero() {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			fields[name] = value.Interface()
		}
	}
	return fields
}
