package web

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"example.com/gstate/tree"
)

// emptyNode has only a tree, which is empty.
type emptyNode struct{ Backend }

func (emptyNode) Tree() *tree.Tree { return tree.New() }

// TestEndpointIsForAdministratorsByDefault checks that a new endpoint is restricted by
// default.
func TestEndpointIsForAdministratorsByDefault(t *testing.T) {
	added := endpoint{serve: func(*handler, context.Context, *call) error { return nil }}
	for _, has := range []Right{Read, Write, Admin} {
		h := Handler(emptyNode{}, Config{Authorize: func(r *http.Request) (Rights, error) {
			return func(right Right, path tree.Path) bool { return right <= has }, nil
		}}).(*handler)
		err := h.authorize(&call{r: httptest.NewRequest("GET", "/v1/added", nil)}, added.who)
		if allowed := err == nil; allowed != (has == Admin) || !allowed && !errors.Is(err, ErrForbidden) {
			t.Errorf("with the right to %v: %v", has, err)
		}
	}
}
