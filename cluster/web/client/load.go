package client

import (
	"context"
	"fmt"
	"net/http"
	"strconv"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// Sizes returns the memory of the item at path and of its descendants down to depth. It lists the limit largest
// children of each item, and at most [api.MaxListed] items in all. It takes the options of [Client.List].
// The error is [ErrNotFound] if the item does not exist, and [ErrLevel] if the node's release lacks the request.
func (c *Client) Sizes(ctx context.Context, path tree.Path, depth, limit int, options ...Option) (api.Sizes, error) {
	r := request{caller: "List", method: http.MethodGet, path: "/v1/sizes"}.with(options).at(path)
	r.set("depth", strconv.Itoa(min(depth, tree.MaxDepth)))
	r.set("limit", strconv.Itoa(min(limit, api.MaxListed)))
	sizes, err := decode[api.Sizes](ctx, c, r, nil)
	return sizes, explainUnreported(err, "the sizes of subtrees")
}

// Load has one node poll all members and mirrors for the busiest paths and callers. It works without a quorum,
// and needs read permission on the root. The error is [ErrLevel] if the node's release lacks the request.
func (c *Client) Load(ctx context.Context, options ...Option) (api.Load, error) {
	load, err := decode[api.Load](ctx, c, get("/v1/load", options), nil)
	return load, explainUnreported(err, "the load by path and caller")
}

func explainUnreported(err error, what string) error {
	if isUnknownRoute(err) {
		return &api.Problem{Status: http.StatusConflict, Code: api.CodeLevel, Detail: fmt.Sprintf("the node's release does not report %s", what)}
	}
	return err
}
