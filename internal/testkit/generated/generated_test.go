package generated

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// recorder collects the errors of a check.
type recorder struct {
	testing.TB
	errors string
}

func (r *recorder) Name() string { return "TestPage" }

func (r *recorder) Errorf(format string, args ...any) { r.errors += fmt.Sprintf(format, args...) }

func TestBlockIsCheckedOrRewritten(t *testing.T) {
	const (
		start   = "# Title\n<!-- generated: flags -->\n"
		end     = "<!-- end generated -->\ntext\n<!-- generated: other -->\n\nother\n\n<!-- end generated -->\n"
		current = start + "\n| Flag | Default |\n|---|---|\n| a\\|b | |\n\n" + end
		stale   = start + "\n| Flag |\n\n" + end
		unended = start + "text\n<!-- generated: other -->\n<!-- end generated -->\n"
	)
	table := Table([]string{"Flag", "Default"}, [][]string{{"a|b", ""}})
	for name, c := range map[string]struct {
		page            string
		update          bool
		problem, result string
	}{
		"current":        {page: current, result: current},
		"stale":          {page: stale, result: stale, problem: "line 4 is\n\t| Flag |\nbut the code gives\n\t| Flag | Default |"},
		"names command":  {page: stale, result: stale, problem: "go test ./cmd/tool -run '^TestPage$' -update"},
		"rewritten":      {page: stale, update: true, result: current},
		"without marker": {page: "text\n", update: true, result: "text\n", problem: "want one line"},
		"without end":    {page: unended, update: true, result: unended, problem: "want one line"},
		"twice":          {page: stale + stale, update: true, result: stale + stale, problem: "want one line"},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			pkg, page := filepath.Join(root, "cmd", "tool"), filepath.Join(root, "page.md")
			for _, err := range []error{
				os.MkdirAll(pkg, 0o777), os.WriteFile(filepath.Join(root, "go.mod"), nil, 0o666), os.WriteFile(page, []byte(c.page), 0o666),
			} {
				if err != nil {
					t.Fatal(err)
				}
			}
			t.Chdir(pkg)
			defer func(old bool) { *update = old }(*update)
			*update = c.update

			got := &recorder{TB: t}
			Block(got, "page.md", "flags", table)
			if !strings.Contains(got.errors, c.problem) || (got.errors == "") != (c.problem == "") {
				t.Errorf("the check reports %q, want %q", got.errors, c.problem)
			}
			result, err := os.ReadFile(page)
			if err != nil || string(result) != c.result {
				t.Errorf("the page is %q, want %q: %v", result, c.result, err)
			}
		})
	}
}
