package repocheck

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// The go mod tidy of a service downloads the modules of the packages that it compiles, and also those that the
// tests of these packages import.
func TestTestsAddOnlySmallModulesToAServicesDownload(t *testing.T) {
	tier.Long(t)
	const module = "example.com/gstate/"
	accepted := []string{"github.com/evanphx/json-patch/v5", "go.yaml.in/yaml/v4"} // each below 1 MB, without dependencies

	type listed struct {
		module               string
		imports, testImports []string
	}
	const format = `{{if not .Standard}}{{.ImportPath}};{{.Module.Path}};{{join .Imports " "}};{{join .TestImports " "}} {{join .XTestImports " "}}{{end}}`
	output, err := exec.Command("go", "list", "-deps", "-test", "-f", format, module+"cluster/...", module+"internal/...", module+"transport/...", module+"tree", module+"fsm").Output()
	if err != nil {
		t.Fatal(err)
	}
	packages := map[string]listed{}
	for line := range strings.Lines(string(output)) {
		if fields := strings.Split(line, ";"); len(fields) == 4 {
			packages[fields[0]] = listed{fields[1], strings.Fields(fields[2]), strings.Fields(fields[3])}
		}
	}
	// closure returns the given packages and all that they import, apart from the standard library.
	closure := func(pending ...string) (found []string) {
		for ; len(pending) > 0; pending = pending[1:] {
			if p, ok := packages[pending[0]]; ok && !slices.Contains(found, pending[0]) {
				found, pending = append(found, pending[0]), append(pending, p.imports...)
			}
		}
		return found
	}

	compiled := closure(module+"cluster", module+"cluster/recipe", module+"cluster/service")
	if !slices.Contains(compiled, module+"cluster/web") {
		t.Fatalf("a service compiles only %v", compiled)
	}
	for _, name := range compiled {
		accepted = append(accepted, packages[name].module)
	}
	for _, name := range compiled {
		if !strings.HasPrefix(name, module) {
			continue
		}
		for _, imported := range packages[name].testImports {
			needed := closure(imported)
			if i := slices.IndexFunc(needed, func(n string) bool { return !slices.Contains(accepted, packages[n].module) }); i >= 0 {
				t.Errorf("a test of %s imports %s, so every service downloads %s; move the test to cluster/internal/scenarios",
					name, imported, packages[needed[i]].module)
			}
		}
	}
}
