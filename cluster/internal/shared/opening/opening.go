// Package opening lets package service follow a call of cluster.Open that has not returned yet.
package opening

import (
	"context"
	"sync/atomic"
)

// Observer tells the caller of cluster.Open whether a node that has not opened yet is loading its state, from its
// disk or from a working cluster, or is waiting for other nodes. The zero value reports that it is waiting.
type Observer struct {
	loading  atomic.Pointer[func() bool]
	progress atomic.Pointer[func() string]
}

type observerKey struct{}

// Observe returns the context to pass to cluster.Open.
func (o *Observer) Observe(ctx context.Context) context.Context {
	return context.WithValue(ctx, observerKey{}, o)
}

// Loading reports whether the node is loading its state now.
func (o *Observer) Loading() bool {
	loading := o.loading.Load()
	return loading != nil && (*loading)()
}

// LoadingWhile makes the Observer of ctx, if there is one, report the results of loading.
func LoadingWhile(ctx context.Context, loading func() bool) {
	if o, ok := ctx.Value(observerKey{}).(*Observer); ok {
		o.loading.Store(&loading)
	}
}

// SetLoading is like LoadingWhile for a constant.
func SetLoading(ctx context.Context, loading bool) { LoadingWhile(ctx, func() bool { return loading }) }

// Progress returns what cluster.Status.Progress would be now.
func (o *Observer) Progress() string {
	if progress := o.progress.Load(); progress != nil {
		return (*progress)()
	}
	return ""
}

// SetProgress makes the Observer of ctx, if there is one, report the results of progress.
func SetProgress(ctx context.Context, progress func() string) {
	if o, ok := ctx.Value(observerKey{}).(*Observer); ok {
		o.progress.Store(&progress)
	}
}
