package client

import (
	"context"
	"net/http"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// Copy stores the value of the item at from, with its descendants, as a new item at to. It makes one conditional
// write, and returns the revision after it. Links keep their targets.
//
// The error is [ErrNotFound] if from does not exist, [ErrExists] if to exists, [ErrInvalid] if to is inside from,
// [ErrTooLarge] if one write cannot hold the value, and [ErrConflict] if the source changed during the call. It is
// [ErrWrongKind] if either path overlaps a recipe, or if the source has more than a value: a TTL, an owner, dependents,
// on-leave operations, the mark of [DeleteWhenEmpty] or an array with gaps.
func (c *Client) Copy(ctx context.Context, from, to tree.Path, options ...Option) (revision uint64, err error) {
	return c.relocate(ctx, request{caller: "Copy", path: "/v1/copy"}, from, to, options)
}

// Move is like [Client.Copy], and removes the item at from in the same write. It also fails with [ErrWrongKind] if
// that item or a descendant has a quota, or is the target of a link. It fails with [ErrConflict] if one of them
// gets a lifetime during the call. During an upgrade from v0.10.0, that is certain only when all members have been upgraded.
func (c *Client) Move(ctx context.Context, from, to tree.Path, options ...Option) (revision uint64, err error) {
	return c.relocate(ctx, request{caller: "Move", path: "/v1/move"}, from, to, options)
}

func (c *Client) relocate(ctx context.Context, r request, from, to tree.Path, options []Option) (uint64, error) {
	r.method, r.write = http.MethodPost, true
	result, err := decode[api.WriteResult](ctx, c, r.with(options), map[string]keys{"from": keys(from), "to": keys(to)})
	return result.Revision, err
}
