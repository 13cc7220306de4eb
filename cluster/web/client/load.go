package client

import (
	"context"
	"net/http"
	"strconv"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// Sizes returns the memory of the item at path and of its descendants down to depth. It lists the limit largest
// children of each item, and at most [api.MaxListed] items in all. It takes the options of [Client.List].
// The error is [ErrNotFound] if the item does not exist.
func (c *Client) Sizes(ctx context.Context, path tree.Path, depth, limit int, options ...Option) (api.Sizes, error) {
	r := request{caller: "List", method: http.MethodGet, path: "/v1/sizes"}.with(options).at(path)
	r.set("depth", strconv.Itoa(min(depth, tree.MaxDepth)))
	r.set("limit", strconv.Itoa(min(limit, api.MaxListed)))
	return decode[api.Sizes](ctx, c, r, nil)
}

// Load has one node poll all members and mirrors for the busiest paths and callers. It works without a quorum,
// and needs read permission on the root.
func (c *Client) Load(ctx context.Context, options ...Option) (api.Load, error) {
	return decode[api.Load](ctx, c, get("/v1/load", options), nil)
}
