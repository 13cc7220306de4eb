package web

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/cluster/internal/httpapi/openapi"
)

func TestEveryRouteAndParameterIsDescribed(t *testing.T) {
	ids := map[string]bool{}
	for path, methods := range describeAPI().Paths {
		for method, operation := range methods {
			if operation.ID == "" || operation.Summary == "" || ids[operation.ID] {
				t.Errorf("%s %s needs a doc with a summary and its own ID", method, path)
			}
			ids[operation.ID] = true
			for _, parameter := range operation.Parameters {
				if parameter.Description == "" || parameter.Schema == nil {
					t.Errorf("parameter %s of %s %s needs an entry in parameterDocs", parameter.Name, method, path)
				}
			}
		}
	}
	if defined := len(stateRoutes) + len(lockRoutes) + len(recipeRoutes) + len(clusterRoutes); defined != len(resources) {
		t.Errorf("the tables of routes have %d entries for %d URL paths", defined, len(resources))
	}
}

// .ci/generated-clients checks the same with real generators.
func TestDescriptionGivesGeneratorsUsableTypes(t *testing.T) {
	document := describeAPI()
	all := document.Components.Schemas
	if codes := all["ErrorCode"].Enum; !slices.Contains(codes, "not_found") || all["Problem"].Properties["code"].Ref != openapi.Ref("ErrorCode").Ref {
		t.Errorf("the error codes are %q", codes)
	}
	if all["Event"].Properties["patch"].Items.Ref != openapi.Ref("PatchOperation").Ref {
		t.Error("the elements of a patch have no named type")
	}
	text, _ := json.Marshal(document)
	for name := range all {
		if !strings.Contains(string(text), openapi.Ref(name).Ref+`"`) {
			t.Errorf("nothing refers to %s, so a generator may omit it", name)
		}
	}
	for _, operation := range document.Paths[itemRoute] {
		if p := operation.Parameters[0]; p.Name != "path" || p.In != "query" || !p.Required {
			t.Errorf("%s takes its path as %+v", operation.ID, p)
		}
	}
}
