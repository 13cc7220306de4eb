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
	return Internals.RouteOf(q)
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
func TestSeveralFlagsOfOneObjectAreOrdinaryEqualities(t *testing.T) {
	for _, text := range []string{`apps[spec.enabled = true and spec.urgent = true]`, `apps[spec.urgent = true and spec.enabled = true]`} {
		r := routeOfText(t, text)
		if r.ManyKeys || len(r.Keys) != 2 || len(r.terms.where) != 2 {
			t.Errorf("%s has %d keys and %d terms for indexes; many keys: %v", text, len(r.Keys), len(r.terms.where), r.ManyKeys)
		}
	}
}

func TestOrOnAFieldOfEachUserLeavesTheAxisToTheOtherEqualities(t *testing.T) {
	for format, usesOr := range map[string]bool{
		`docs[team = 1 and (owner = "%[1]s" or roles.%[1]s = "editor")]`:        false,
		`docs[team = 1 and (owner = "%[1]s" or rights.%[1]s.read = true)]`:      false,
		`docs[team = 1 and (public = true or (is.%s = true and is.on = true))]`: false,
		`docs[team = 1 and (owner = "%[1]s" or members.%[1]s = true)]`:          true,
		`docs[spec.from = "%[1]s" or spec.to = "%[1]s"]`:                        true,
	} {
		anna, bert := routeOfText(t, fmt.Sprintf(format, "anna")), routeOfText(t, fmt.Sprintf(format, "bert"))
		if anna.Axis != bert.Axis || (anna.Values != bert.Values) != usesOr {
			t.Errorf("%s: same axis %v, same values %v", format, anna.Axis == bert.Axis, anna.Values == bert.Values)
		}
	}
}
