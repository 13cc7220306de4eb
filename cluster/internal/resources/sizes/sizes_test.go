package sizes_test

import (
	"regexp"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/resources/sizes"
	"example.com/gstate/tree"
)

func TestSummaryLooksInsideANamespace(t *testing.T) {
	for state, want := range map[string]string{
		`{}`:                                  "",
		`{"a":1,"b":[BIG,BIG],"c":BIG,"d":1}`: "b, c, a",
		`{"app":{"up":[BIG,BIG],"users":[1]},"z":1}`: "app.up, app.users, z",
		`{"a\u001b":BIG}`: `"a\u001b"`,
	} {
		value, _ := tree.ParseJSON([]byte(strings.ReplaceAll(state, "BIG", `"`+strings.Repeat("x", 9000)+`"`)))
		filled, _, err := cluster.Transaction{Then: []cluster.Op{cluster.Set(nil, value)}}.Try(tree.New())
		if got := regexp.MustCompile(` \(\d+ bytes\)`).ReplaceAllString(sizes.SummaryText(filled), ""); err != nil || got != want {
			t.Errorf("%s: got %s, %v; want %s", state, got, err, want)
		}
	}
}
