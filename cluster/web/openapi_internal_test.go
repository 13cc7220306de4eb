package web

import "testing"

func TestEveryRouteAndParameterIsDescribed(t *testing.T) {
	ids := map[string]bool{}
	for path, methods := range describeAPI().Paths {
		for method, operation := range methods {
			if operation.ID == "" || operation.Summary == "" || ids[operation.ID] {
				t.Errorf("%s %s needs an entry with its own ID in operationDocs", method, path)
			}
			ids[operation.ID] = true
			for _, parameter := range operation.Parameters {
				if parameter.Description == "" || parameter.Schema == nil {
					t.Errorf("parameter %s of %s %s needs an entry in parameterDocs", parameter.Name, method, path)
				}
			}
		}
	}
	if len(ids) != len(operationDocs) {
		t.Errorf("operationDocs has %d entries for %d operations", len(operationDocs), len(ids))
	}
}
