package web_test

import (
	"context"
	"encoding/json"
	"maps"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/internal/testkit/release"
	"example.com/gstate/tree"
)

// TestReleasedFieldsOfStreamedResponsesRemain covers the JSON objects that are written
// without a struct. Package release finds all others in the source.
func TestReleasedFieldsOfStreamedResponsesRemain(t *testing.T) {
	onReal(t, func(t *testing.T, node web.Backend) {
		apply(t, node, cluster.Set(tree.Path{"users", "text"}, strings.Repeat("x", 500))) // makes a patch the shorter form
		apply(t, node, cluster.Set(tree.Path{"users", "anna", "age"}, 42))
		apply(t, node, cluster.Set(tree.Path{"users", "anna", "age"}, 43))
		apply(t, node, cluster.Expire(tree.Path{"users", "bert"}, time.Second))
		time.Sleep(5 * time.Second)
		const reset = "GET /v1/watch?path=users&since=4"
		var objects []string
		for _, request := range []string{
			"GET /v1/state/users?children=true", "GET /v1/children?path=users", "GET /v1/search?text=anna",
			`POST /v1/query {"path":"users"}`,
			"GET /v1/watch?path=users&since=4&every=true&changes=true&delta=true",
			reset,
		} {
			if request == reset { // a restore discards the history
				if _, err := node.Restore(t.Context(), cluster.Backup{Tree: tree.New()}, nil); err != nil {
					t.Fatal(err)
				}
			}
			parts := append(strings.SplitN(request, " ", 3), "")
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			response := httptest.NewRecorder()
			web.Handler(node, web.Config{Authorize: policy.Everyone}).ServeHTTP(response, httptest.NewRequestWithContext(ctx, parts[0], parts[1], strings.NewReader(parts[2])))
			cancel()
			for line := range strings.Lines(response.Body.String()) {
				var value any
				if json.Unmarshal([]byte(strings.TrimPrefix(line, "data:")), &value) == nil {
					objects = appendObjects(objects, value)
				}
			}
		}
		release.CheckObjects(t, "testdata/released-streamed.txt", objects)
	})
}

// appendObjects appends the field names of each object in a JSON value.
func appendObjects(objects []string, value any) []string {
	children, _ := value.([]any)
	if object, ok := value.(map[string]any); ok {
		objects = append(objects, strings.Join(slices.Sorted(maps.Keys(object)), " "))
		children = slices.Collect(maps.Values(object))
	}
	for _, child := range children {
		objects = appendObjects(objects, child)
	}
	return objects
}
