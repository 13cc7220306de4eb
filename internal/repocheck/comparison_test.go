package repocheck

import (
	"regexp"
	"strings"
	"testing"
)

// TestComparisonNamesCallsThatExist checks the calls in the migration tables,
// which users of other systems will look up.
func TestComparisonNamesCallsThatExist(t *testing.T) {
	declarations := map[string]struct{ files, prefix string }{
		"node":    {"cluster/*.go", `func \(\w+ \*Node\)`},
		"cluster": {"cluster/*.go", `(?:func|type)`},
		"recipe":  {"cluster/recipe/*.go", `(?:func|type)`},
		"tree":    {"tree/*.go", `(?:func|type)`},
	}
	declared := map[string]bool{}
	for qualifier, where := range declarations {
		declaration := regexp.MustCompile(`^` + where.prefix + ` ([A-Z]\w*)`)
		for _, file := range goFiles(t, where.files) {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			for line := range strings.Lines(readText(t, file)) {
				if name := declaration.FindStringSubmatch(line); name != nil {
					declared[qualifier+"."+name[1]] = true
				}
			}
		}
	}
	calls := regexp.MustCompile(`\b(?:node|cluster|recipe|tree)\.[A-Z]\w*`).FindAllString(readText(t, "docs/comparison.md"), -1)
	if len(calls) == 0 {
		t.Fatal("the page names no call")
	}
	for _, call := range calls {
		if !declared[call] {
			t.Errorf("%s does not exist", call)
		}
	}
}
