package repocheck

import (
	"strings"
	"testing"
)

func TestGettingStartedShowsTheTestedHandler(t *testing.T) {
	const page, example = "docs/getting-started.md", "cluster/web/example_status_of_test.go"
	_, section, _ := strings.Cut(readText(t, page), "### An HTTP handler\n")
	_, code, found := strings.Cut(section, "```go\n")
	code, _, _ = strings.Cut(code, "```")
	if !found || !strings.Contains(readText(t, example), code) {
		t.Errorf("%s does not show the handler of %s, but:\n%s", page, example, code)
	}
}
