package tree

import (
	"fmt"
	"strings"
	"testing"
)

func routeOfText(t *testing.T, text string) *Route {
	t.Helper()
	q, err := ParseQueryText(text)
	if err != nil {
		t.Fatal(err)
	}
	return RouteOf(q)
}

func TestMemberTestLeavesTheKeysToALongList(t *testing.T) {
	var zones []string
	for i := range maxRouteKeys {
		zones = append(zones, fmt.Sprint(i))
	}
	r := routeOfText(t, fmt.Sprintf(`apps[spec.enabled = true and zone in [%s]]`, strings.Join(zones, ",")))
	if len(r.Keys) != 1+maxRouteKeys {
		t.Errorf("the route has %d keys, want one for each zone and one for links", len(r.Keys))
	}
}

// With a key for each pair of members, a set of 17 would be large.
func TestSecondTestOfASetAddsNoKeys(t *testing.T) {
	one, two := routeOfText(t, `rooms[members.anna = true]`), routeOfText(t, `rooms[members.bert = true and members.anna = true]`)
	if one.Axis != two.Axis || one.Values != two.Values {
		t.Errorf("the routes differ: %d and %d keys", len(one.Keys), len(two.Keys))
	}
}
