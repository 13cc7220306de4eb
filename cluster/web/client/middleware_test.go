package client_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"example.com/gstate/cluster/web/client"
	"example.com/gstate/tree"
)

func TestRefusalByMiddlewareMatchesTheNodesErrors(t *testing.T) {
	for status, want := range map[int]error{http.StatusUnauthorized: client.ErrUnauthenticated, http.StatusForbidden: client.ErrForbidden} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "please sign in", status) }))
		defer server.Close()
		c, err := client.New(client.Config{Addresses: []string{server.URL}})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_, err = c.Put(t.Context(), tree.Path{"a"}, 1)
		if !errors.Is(err, want) {
			t.Errorf("status %d gave the error %v", status, err)
		}
	}
}
