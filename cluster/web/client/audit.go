package client

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"example.com/gstate/cluster/web/api"
)

// Audit returns one page of the audit trail, newest first. The page has at most limit records, from 1 to
// [api.MaxListed]. Pass 0 as before for the first page, then [api.Audit.Next] until that is 0. Any node can serve
// the next page. It takes [SinceTime], [ByAuthor] and [Linearizable], and needs admin permission.
func (c *Client) Audit(ctx context.Context, before uint64, limit int, options ...Option) (api.Audit, error) {
	r := request{caller: "Audit", method: http.MethodGet, path: "/v1/audit"}.with(options)
	r.set("before", strconv.FormatUint(before, 10))
	r.set("limit", strconv.Itoa(min(limit, api.MaxListed)))
	return decode[api.Audit](ctx, c, r, nil)
}

// SinceTime makes History or Audit list only what happened at or after the given time.
func SinceTime(at time.Time) Option {
	return only("SinceTime", Param("since", at.UTC().Format(time.RFC3339Nano)), "History", "Audit")
}

// ByAuthor makes History or Audit list only the entries of one author. A page of History can then be empty
// although more follow.
func ByAuthor(name string) Option { return only("ByAuthor", Param("author", name), "History", "Audit") }

// AsImport makes the audit trail record a Transact or Restore as an import from source, such as a file name.
// A put or a replace in an import also deletes the queues and ID generators that its value omits.
// It has no effect if source is empty.
func AsImport(source string) Option {
	return only("AsImport", func(r *request) { r.importSource = source }, "Transact", "Restore")
}
