package couch

import (
	"fmt"
	"testing"

	"example.com/gstate/internal/testkit/release"
)

func TestReleasedRoutesAndErrorCodesRemain(t *testing.T) {
	routes := map[string]resource{"/": server, "/{db}": databases, "/{db}/{id}": documents, "/{db}/" + locals + "/{id}": local}
	for name, methods := range endpoints {
		routes["/{db}/"+name] = methods
	}
	var names []string
	for path, methods := range routes {
		for method := range methods {
			names = append(names, "route "+method+" "+path)
		}
	}
	for _, err := range []error{errConflict, errMissing, errMethod, errFeeds, errExists, badRequest("x"), forbidden("x")} {
		rejected := couchErrorOf(err)
		names = append(names, fmt.Sprint("error ", rejected.Code, " ", rejected.status))
	}
	release.Check(t, "testdata/released.txt", names)
}
