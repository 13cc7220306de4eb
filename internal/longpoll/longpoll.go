// Package longpoll lets a handler tell package service how a shutdown should treat its request. Without that, a feed
// that has begun its body looks like an export, which the shutdown would wait for and then abort.
package longpoll

import "context"

// Key is the key of a func() in the context of a request. [Mark] calls it.
type Key struct{}

// Mark declares that the request with the context ctx now only waits for events, and that its handler
// completes the response if ctx is canceled.
func Mark(ctx context.Context) {
	if mark, ok := ctx.Value(Key{}).(func()); ok {
		mark()
	}
}
