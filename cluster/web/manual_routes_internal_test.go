package web

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/internal/testkit/generated"
)

func TestHTTPPageListsTheEndpoints(t *testing.T) {
	all, placeholders := routes(), strings.NewReplacer("{path}", "PATH", "{id}", "ID")
	// The page gives one sentence to this alias of /v1/state.
	delete(all, itemRoute)
	order := []string{http.MethodGet, http.MethodPut, http.MethodPost, http.MethodPatch, http.MethodDelete}
	var rows [][]string
	for _, path := range slices.Sorted(maps.Keys(all)) {
		methods := slices.SortedFunc(maps.Keys(all[path]), func(a, b string) int { return slices.Index(order, a) - slices.Index(order, b) })
		for _, method := range methods {
			e := all[path][method]
			rows = append(rows, []string{"`" + method + " " + placeholders.Replace(path) + "`", e.doc.Summary, e.permission(method)})
		}
	}
	generated.Block(t, "docs/http-api.md", "endpoints", generated.Table([]string{"Request", "Purpose", "Permission"}, rows))
}
