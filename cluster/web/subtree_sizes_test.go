package web_test

import (
	"fmt"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/api"
)

// outline returns the paths in s, with the numbers of omitted children.
func outline(t *testing.T, s api.Subtree) string {
	text, sum := s.Path, int64(0)
	for _, child := range s.Children {
		text, sum = text+" "+outline(t, child), sum+child.Memory
	}
	if sum >= s.Memory {
		t.Errorf("%q takes %d bytes, and its children %d", s.Path, s.Memory, sum)
	}
	if s.Omitted > 0 {
		text += fmt.Sprintf(" +%d", s.Omitted)
	}
	return text
}

func TestSizesRankByMemory(t *testing.T) {
	onReal(t, func(t *testing.T, served web.Backend) {
		node := served.(*cluster.Node)
		expect(t, 200, ask(t, node, `PUT /v1/state/s {"few":{"a":1,"b":"some longer text"},"many":[`+strings.Repeat("0,", 1500)+`0],"up":"`+strings.Repeat("x", 400_000)+`"}`))
		sizes := func(parameters string) string {
			return outline(t, decode[api.Sizes](t, expect(t, 200, ask(t, node, "GET /v1/sizes?"+parameters))).Subtree)
		}
		for parameters, want := range map[string]string{
			"path=s":                 "s s.up s.many s.few",
			"path=s&depth=0":         "s",
			"path=s&limit=0":         "s +3",
			"path=s&depth=9&limit=2": "s s.up s.many s.many.1000 s.many.1001 +1499 +1",
			"path=s.few":             "s.few s.few.b s.few.a",
		} {
			if got := sizes(parameters); got != want {
				t.Errorf("%s: got %q, want %q", parameters, got, want)
			}
		}
		if got := strings.Count(sizes("path=s&depth=2&limit=1000"), " s."); got != web.MaxListed {
			t.Errorf("%d items are listed", got)
		}
		expect(t, 404, ask(t, node, "GET /v1/sizes?path=missing"))
		if status, body := responseTo(node, writesMine, "GET", "/v1/sizes?path=s", ""); status != 403 {
			t.Errorf("without permission: %d %s", status, body)
		}
	})
}

func TestNilRightsAreUnauthenticated(t *testing.T) {
	for _, target := range []string{"/v1/state/users", "/v1/status", "/metrics"} {
		if status, body := responseTo(populated(t), nil, "GET", target, ""); status != 401 {
			t.Errorf("%s: %d %s", target, status, body)
		}
	}
}
