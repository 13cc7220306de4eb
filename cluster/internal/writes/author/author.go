// Package author carries the author of a write in its context.
package author

import (
	"context"
	"strings"

	"example.com/gstate/fsm/protocol"
)

type key struct{}

// Source names an author. Its result has passed Clean.
type Source interface{ Author() string }

type fixed string

func (f fixed) Author() string { return string(f) }

// With returns a context that names an author.
func With(ctx context.Context, name string) context.Context {
	return WithSource(ctx, fixed(Clean(name)))
}

// WithSource returns a context whose author is the one that s names at the time of each write.
func WithSource(ctx context.Context, s Source) context.Context {
	return context.WithValue(ctx, key{}, s)
}

// SourceOf returns the source of the author of ctx, or nil.
func SourceOf(ctx context.Context) Source {
	s, _ := ctx.Value(key{}).(Source)
	return s
}

// Of returns the author that ctx names, or "".
func Of(ctx context.Context) string {
	if s := SourceOf(ctx); s != nil {
		return s.Author()
	}
	return ""
}

// Clean returns name as valid UTF-8 of at most fsm.MaxAuthorBytes.
func Clean(name string) string {
	return strings.ToValidUTF8(name[:min(len(name), protocol.MaxAuthorBytes)], "")
}
