// Package longpoll lets a handler tell package service how a shutdown should treat its request. Without that, a feed
// that has begun its body looks like an export, which the shutdown would wait for and then abort.
package longpoll

import "context"

// Key is the key of a func(waiting bool) in the context of a request. [SetWaiting] calls it.
type Key struct{}

// SetWaiting declares whether the request with the context ctx now only waits for events. While it does, its
// handler must complete the response if ctx is canceled.
func SetWaiting(ctx context.Context, waiting bool) {
	if set, ok := ctx.Value(Key{}).(func(bool)); ok {
		set(waiting)
	}
}
