// Package caller passes what a policy knows about the caller of an HTTP request to the handler. The record travels in
// the request's context, because web.Config.Authorize returns only permissions.
package caller

import (
	"context"
	"sync/atomic"

	"example.com/gstate/cluster/internal/resources/ratelimit"
	"example.com/gstate/cluster/internal/writes/author"
)

// record describes the caller of one request. Its fields are atomic, because a stream authorizes its caller
// again while the node uses the context.
type record struct {
	name  atomic.Pointer[string]
	limit atomic.Pointer[ratelimit.Limit]
}

// Author implements author.Source.
func (r *record) Author() string { return *r.name.Load() }

type key struct{}

// Open returns a context for one request. Its caller starts with the author of ctx as its name, and without a limit.
func Open(ctx context.Context) context.Context {
	r := new(record)
	r.name.Store(new(author.Of(ctx)))
	return author.WithSource(context.WithValue(ctx, key{}, r), r)
}

// SetName names the caller, which is the author of the request's writes. It ignores a context that does not come
// from Open, or that has been given another author since.
func SetName(ctx context.Context, name string) {
	if r, ok := author.SourceOf(ctx).(*record); ok {
		r.name.Store(new(author.Clean(name)))
	}
}

// SetLimit gives the caller a rate limit. It ignores a context that does not come from Open.
func SetLimit(ctx context.Context, limit *ratelimit.Limit) {
	if r, ok := ctx.Value(key{}).(*record); ok {
		r.limit.Store(limit)
	}
}

// Limit returns the caller's rate limit, or nil.
func Limit(ctx context.Context) *ratelimit.Limit {
	if r, ok := ctx.Value(key{}).(*record); ok {
		return r.limit.Load()
	}
	return nil
}
