package permit

import (
	"context"
	"net/http"
	"reflect"
	"runtime"
	"strings"

	"example.com/gstate/tree"
)

// The functions of package policy never read the tree, so a node that lags gives them no wrong answer. Any other
// Authorize may read it, also one that calls a policy. Config.Authorize is a plain function, so only its name tells them apart.

// IsPolicy reports whether authorize is a function or method of package policy, or a result of AsPolicy.
func IsPolicy[R any](authorize func(*http.Request) (R, error)) bool {
	own := reflect.TypeFor[Source[R]]().PkgPath()
	policy := strings.TrimSuffix(own, "internal/httpapi/permit") + "web/policy"
	name := runtime.FuncForPC(reflect.ValueOf(authorize).Pointer()).Name()
	return strings.HasPrefix(name, policy+".") || strings.HasPrefix(name, own+".AsPolicy")
}

// Reader is a node.
type Reader interface {
	Read(context.Context) (*tree.Tree, error)
}

// ReadFor returns the Source.Read that authorize needs.
func ReadFor[R any](authorize func(*http.Request) (R, error), node Reader) func(context.Context) (*tree.Tree, error) {
	if IsPolicy(authorize) {
		return nil
	}
	// A handler may be created with a nil node, for which the method value would panic.
	return func(ctx context.Context) (*tree.Tree, error) { return node.Read(ctx) }
}

// AsPolicy returns authorize, which must not read the tree, in a form that IsPolicy recognizes.
// If it were inlined, the result would be named after its caller.
//
//go:noinline
func AsPolicy[R any](authorize func(*http.Request) (R, error)) func(*http.Request) (R, error) {
	return func(r *http.Request) (R, error) { return authorize(r) }
}
