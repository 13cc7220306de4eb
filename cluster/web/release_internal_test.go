package web

import (
	"fmt"
	"strings"
	"testing"

	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/internal/testkit/release"
)

func TestReleasedRoutesAndErrorCodesRemain(t *testing.T) {
	names := []string{"event " + api.EventSynced, "event " + api.EventProgress, "event " + api.EventError}
	for path, methods := range routes() {
		for _, method := range methods.methods() {
			endpoint, err := methods.endpoint(discardedResponse{}, method)
			if err != nil {
				t.Fatal(err)
			}
			route := "route " + method + " " + path
			names = append(names, route)
			for _, parameter := range endpoint.takes {
				names = append(names, route+"?"+parameter)
			}
		}
	}
	for _, known := range append([]errorMapping{mappingOf(nil)}, errorMappings...) {
		names = append(names, fmt.Sprint("error ", string(known.code), " ", known.status))
	}
	names = append(names, clauseNames("condition", requestparse.ConditionForms)...)
	names = append(names, clauseNames("operation", requestparse.OperationForms)...)
	release.Check(t, "testdata/released.txt", names)
}

// clauseNames lists the kinds of transaction clauses with their JSON fields.
func clauseNames[T any](label string, all requestparse.Forms[T]) (names []string) {
	for kind, form := range all {
		names = append(names, strings.TrimSpace(label+" "+kind+" "+form.Required))
		for _, optional := range form.Optional {
			names = append(names, label+" "+kind+" ["+optional+"]")
		}
	}
	return names
}
