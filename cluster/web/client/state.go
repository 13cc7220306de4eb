package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// Get returns the item at path, or [ErrNotFound]. The empty path is the root. Nodes of
// the first two releases reject a path with an empty key here and in the single writes,
// but not in queries and transactions.
func (c *Client) Get(ctx context.Context, path tree.Path, options ...Option) (api.Item, error) {
	return decode[api.Item](ctx, c, request{caller: "Get", method: http.MethodGet}.with(options).about(path), nil)
}

func (r request) at(path tree.Path) request {
	r.checkPath(path)
	r.set("path", path.String())
	return r
}

// Query evaluates a query. A missing path is not an error; see [api.QueryResult.Exists].
func (c *Client) Query(ctx context.Context, query tree.Query, options ...Option) (api.QueryResult, error) {
	return decode[api.QueryResult](ctx, c, request{caller: "Query", method: http.MethodPost, path: "/v1/query"}.with(options), api.QueryRequest{Query: query})
}

// List describes the item at path and its first limit children, at most [api.MaxListed].
// The cost depends on limit, not on the size of the item. A missing path is not an
// error. Use [Param] for "from", "offset" and "depth".
func (c *Client) List(ctx context.Context, path tree.Path, limit int, options ...Option) (api.Listing, error) {
	r := request{caller: "List", method: http.MethodGet, path: "/v1/children"}.with(options).at(path)
	r.set("limit", strconv.Itoa(min(limit, api.MaxListed)))
	return decode[api.Listing](ctx, c, r, nil)
}

func get(path string, options []Option) request {
	return request{method: http.MethodGet, path: path}.with(options)
}

// putQuery and setQuery are shared, which is safe because request.set makes a copy.
var putQuery, setQuery = url.Values{"merge": {"false"}}, url.Values{"merge": {"true"}}

// Put creates the item at path or overwrites it, removing keys that value omits. An
// overwritten item keeps its TTL and its owners. It returns the revision after the write.
func (c *Client) Put(ctx context.Context, path tree.Path, value any, options ...Option) (revision uint64, err error) {
	return c.store(ctx, request{caller: "Put", method: http.MethodPut, query: putQuery}, path, value, options)
}

// Set merges value into the item at path, creating it if needed. Keys that value omits
// keep their values. Like all writes, it returns the revision after the write.
func (c *Client) Set(ctx context.Context, path tree.Path, value any, options ...Option) (revision uint64, err error) {
	return c.store(ctx, request{caller: "Set", method: http.MethodPut, query: setQuery}, path, value, options)
}

// Insert creates the item at path. It returns [ErrExists] if the path exists.
func (c *Client) Insert(ctx context.Context, path tree.Path, value any, options ...Option) (revision uint64, err error) {
	return c.store(ctx, request{caller: "Insert", method: http.MethodPost}, path, value, options)
}

// Update is like [Client.Set], but returns [ErrNotFound] if the path does not exist.
func (c *Client) Update(ctx context.Context, path tree.Path, value any, options ...Option) (revision uint64, err error) {
	return c.store(ctx, request{caller: "Update", method: http.MethodPatch}, path, value, options)
}

// Replace overwrites the item at path, removing keys that value omits. It returns
// [ErrNotFound] if the path does not exist.
func (c *Client) Replace(ctx context.Context, path tree.Path, value any, options ...Option) (revision uint64, err error) {
	return c.store(ctx, request{caller: "Replace", method: http.MethodPut, query: url.Values{"replace": {"true"}}}, path, value, options)
}

// Remove deletes the item at path and its descendants. It returns [ErrNotFound] if the
// path does not exist.
func (c *Client) Remove(ctx context.Context, path tree.Path, options ...Option) (revision uint64, err error) {
	return c.store(ctx, request{caller: "Remove", method: http.MethodDelete}, path, nil, options)
}

func (c *Client) store(ctx context.Context, r request, path tree.Path, v any, options []Option) (_ uint64, err error) {
	if r.method != http.MethodDelete {
		r.body, err = value{v}.MarshalJSON()
	}
	if err != nil {
		return 0, argumentError(err)
	}
	r.write = true
	result, err := decode[api.WriteResult](ctx, c, r.about(path).with(options), nil)
	return result.Revision, err
}

// value marshals as the tree's JSON, which unlike encoding/json keeps floats, byte strings
// and links distinct.
type value struct{ v any }

func (v value) MarshalJSON() ([]byte, error) {
	if raw, ok := v.v.(json.RawMessage); ok {
		return raw, nil
	}
	converted, err := tree.ValueOf(v.v)
	if err != nil {
		return nil, err
	}
	return converted.MarshalJSON()
}

// History returns one page of the changes of the item at path and its descendants, newest
// first. The page has at most limit changes, from 1 to [api.MaxListed]. Pass 0 as before
// for the first page, then [api.History.Next] until that is 0. Any node can serve the next
// page. A path that does not exist, or never did, is not an error. [SinceTime] and [ByAuthor] filter the changes.
func (c *Client) History(ctx context.Context, path tree.Path, before uint64, limit int, options ...Option) (api.History, error) {
	r := request{caller: "History", method: http.MethodGet, path: "/v1/history"}.with(options).at(path)
	r.set("before", strconv.FormatUint(before, 10))
	r.set("limit", strconv.Itoa(min(limit, api.MaxListed)))
	return decode[api.History](ctx, c, r, nil)
}

// Revert makes the item at path what it was at the revision of [ExactRevision] or [AtTime], in one
// write of any size. It removes no leased or ephemeral item, and brings back such an item, or one that had an owner or
// on-leave operations, only [WithTemporary]. With [DryRun] it only lists the differences. With [IfUnmodified] and the revision of that dry run, it fails with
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
