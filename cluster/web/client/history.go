package client

import (
	"context"
	"net/http"
	"strconv"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// History returns one page of the changes of the item at path and its descendants, newest
// first. The page has at most limit changes, from 1 to [api.MaxListed]. Pass 0 as before
// for the first page, then [api.History.Next] until that is 0. Any node can serve the next
// page. A path that does not exist, or never did, is not an error.
func (c *Client) History(ctx context.Context, path tree.Path, before uint64, limit int, options ...Option) (api.History, error) {
	r := request{caller: "History", method: http.MethodGet, path: "/v1/history"}.with(options).at(path)
	r.set("before", strconv.FormatUint(before, 10))
	r.set("limit", strconv.Itoa(min(limit, api.MaxListed)))
	return decode[api.History](ctx, c, r, nil)
}

// Revert makes the item at path what it was at the revision of [ExactRevision] or [AtTime], in one
// write of any size. It neither brings back nor removes leased and ephemeral items. With [DryRun] it only
// lists the differences. With [IfUnmodified] and the revision of that dry run, it fails with
// [ErrConflict] if the item exists and has changed since.
func (c *Client) Revert(ctx context.Context, path tree.Path, options ...Option) (api.Revert, error) {
	r := request{caller: "Revert", method: http.MethodPost, path: "/v1/history/revert", write: true}.with(options).at(path)
	return decode[api.Revert](ctx, c, r, nil)
}

// CompactHistory discards the history before revision on all members, and returns the
// oldest revision that the responding node still retains. The revision itself stays
// readable, and a future one is [ErrInvalid]. The call is idempotent and needs admin
// permission.
func (c *Client) CompactHistory(ctx context.Context, revision uint64, options ...Option) (oldest uint64, err error) {
	r := request{method: http.MethodPost, path: "/v1/history/compact"}.with(options)
	result, err := decode[api.Compaction](ctx, c, r, map[string]uint64{"revision": revision})
	return result.Oldest, err
}
