package lifecycle

import (
	"context"
	"sync/atomic"
)

// Opening tells the caller of cluster.Open whether a node that has not opened yet is loading its state, from its
// disk or from a working cluster, or is waiting for other nodes. The zero value reports that it is waiting.
type Opening struct{ loading atomic.Pointer[func() bool] }

type openingKey struct{}

// Observe returns the context to pass to cluster.Open.
func (o *Opening) Observe(ctx context.Context) context.Context {
	return context.WithValue(ctx, openingKey{}, o)
}

// Loading reports whether the node is loading its state now.
func (o *Opening) Loading() bool {
	loading := o.loading.Load()
	return loading != nil && (*loading)()
}

// LoadingWhile makes the Opening of ctx, if there is one, report the results of loading.
func LoadingWhile(ctx context.Context, loading func() bool) {
	if o, ok := ctx.Value(openingKey{}).(*Opening); ok {
		o.loading.Store(&loading)
	}
}

// SetLoading is like LoadingWhile for a constant.
func SetLoading(ctx context.Context, loading bool) { LoadingWhile(ctx, func() bool { return loading }) }
