package repocheck

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	slashed "path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// module is the root directory of the module.
var module = os.DirFS("../..")

// TestDocumentationNamesTestsThatExist checks that each guarantee in docs/guarantees.md
// names one test, and that this test exists. The package is not checked, so tests can move.
func TestDocumentationNamesTestsThatExist(t *testing.T) {
	declared := map[string]bool{}
	for _, file := range goFiles(t, "*_test.go") {
		for _, function := range strings.Split(readText(t, file), "\nfunc ")[1:] {
			name, _, _ := strings.Cut(function, "(")
			declared[name] = true
		}
	}
	testName := regexp.MustCompile(`\b(?:Test|Fuzz)[A-Z]\w*`)
	rows := 0
	for line := range strings.Lines(readText(t, "docs/guarantees.md")) {
		if !strings.HasPrefix(line, "| ") || strings.HasSuffix(line, "| test |\n") {
			continue
		}
		rows++
		names := testName.FindAllString(line, -1)
		if len(names) != 1 {
			t.Errorf("this guarantee names %d tests, want 1: %s", len(names), line)
		}
		for _, name := range names {
			if !declared[name] {
				t.Errorf("docs/guarantees.md names %s, which does not exist", name)
			}
		}
	}
	if rows == 0 {
		t.Error("docs/guarantees.md has no table of guarantees")
	}
}

// TestReplicatedPackagesDependOnNothingOutside checks that tree and fsm stay
// deterministic: no clock, randomness, operating system or goroutine.
func TestReplicatedPackagesDependOnNothingOutside(t *testing.T) {
	outside := []string{"time", "math/rand", "math/rand/v2", "crypto/rand", "os", "log", "log/slog", "net", "runtime", "hash/maphash"}
	for _, file := range slices.Concat(goFiles(t, "tree/*.go"), goFiles(t, "fsm/*.go")) {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, readText(t, file), parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, imported := range parsed.Imports {
			if name, _ := strconv.Unquote(imported.Path.Value); slices.Contains(outside, name) {
				t.Errorf("%s imports %s", file, name)
			}
		}
		ast.Inspect(parsed, func(node ast.Node) bool {
			if _, starts := node.(*ast.GoStmt); starts {
				t.Errorf("%s starts a goroutine", file)
			}
			return true
		})
	}
}

// goFiles returns the files of the module whose path or base name matches pattern.
func goFiles(t *testing.T, pattern string) (files []string) {
	err := fs.WalkDir(module, ".", func(file string, entry fs.DirEntry, err error) error {
		byPath, _ := slashed.Match(pattern, file)
		byName, _ := slashed.Match(pattern, entry.Name())
		if byPath || byName {
			files = append(files, file)
		}
		return err
	})
	if err != nil || len(files) == 0 {
		t.Fatalf("%d files match %s: %v", len(files), pattern, err)
	}
	return files
}

func readText(t *testing.T, file string) string {
	content, err := fs.ReadFile(module, file)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}
