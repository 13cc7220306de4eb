// Package author carries the author of a write in its context.
package author

import (
	"context"
	"strings"
	"sync/atomic"

	"example.com/gstate/fsm"
)

type key struct{}

// slot holds an author. Only the slot of a request is open to Set.
type slot struct {
	name atomic.Pointer[string]
	open bool
}

// With returns a context that names an author.
func With(ctx context.Context, name string) context.Context {
	s := new(slot)
	s.name.Store(new(Clean(name)))
	return context.WithValue(ctx, key{}, s)
}

// Open returns a context for one request, whose author is that of ctx until Set is called.
func Open(ctx context.Context) context.Context {
	s := &slot{open: true}
	s.name.Store(new(Of(ctx)))
	return context.WithValue(ctx, key{}, s)
}

// Set names the author of a context that Open has returned. It ignores any other context.
func Set(ctx context.Context, name string) {
	if s, ok := ctx.Value(key{}).(*slot); ok && s.open {
		s.name.Store(new(Clean(name)))
	}
}

// Of returns the author that ctx names, or "".
func Of(ctx context.Context) string {
	if s, ok := ctx.Value(key{}).(*slot); ok {
		return *s.name.Load()
	}
	return ""
}

// Clean returns name as valid UTF-8 of at most fsm.MaxAuthorBytes.
func Clean(name string) string {
	return strings.ToValidUTF8(name[:min(len(name), fsm.MaxAuthorBytes)], "")
}
