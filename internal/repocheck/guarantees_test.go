package repocheck

import (
	"go/ast"
	"go/doc/comment"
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

var testName = regexp.MustCompile(`\b(?:Test|Fuzz)[A-Z]\w*`)

// TestDocumentationNamesTestsThatExist checks that each guarantee names one test, and that this test
// exists. The guarantees are the rows of docs/guarantees.md, and the lists in the package comments to
// which that page links. The test's package is not checked, so tests can move.
func TestDocumentationNamesTestsThatExist(t *testing.T) {
	declared := map[string]bool{}
	for _, file := range goFiles(t, "*_test.go") {
		for _, function := range strings.Split(readText(t, file), "\nfunc ")[1:] {
			name, _, _ := strings.Cut(function, "(")
			declared[name] = true
		}
	}
	const page = "docs/guarantees.md"
	text := readText(t, page)
	guarantees := map[string][]string{page: guaranteesInTables(text)}
	for _, link := range markdownLinks(text) {
		if slashed.Base(link) == "doc.go" {
			file := slashed.Join("docs", link)
			guarantees[file] = guaranteesInComment(t, readText(t, file))
		}
	}
	for _, file := range goFiles(t, "doc.go") {
		listed := guaranteesInComment(t, readText(t, file))
		if len(listed) > 0 && guarantees[file] == nil {
			t.Errorf("%s lists guarantees, but %s has no link to it", file, page)
		}
	}
	for file, statements := range guarantees {
		if len(statements) == 0 {
			t.Errorf("%s lists no guarantees", file)
		}
		for _, statement := range statements {
			names := testName.FindAllString(statement, -1)
			if len(names) != 1 {
				t.Errorf("%s: this guarantee names %d tests, want 1: %s", file, len(names), statement)
			}
			for _, name := range names {
				if !declared[name] {
					t.Errorf("%s names %s, which does not exist", file, name)
				}
			}
		}
	}
}

// guaranteesInTables returns the rows of the tables on a page, without their headers.
func guaranteesInTables(page string) (rows []string) {
	for line := range strings.Lines(page) {
		if strings.HasPrefix(line, "| ") && !strings.HasSuffix(line, "| test |\n") {
			rows = append(rows, line)
		}
	}
	return rows
}

// guaranteesInComment returns the items of the lists in the package comment of a Go file, if they are
// under a heading that begins with "Guarantees".
func guaranteesInComment(t *testing.T, source string) (items []string) {
	file, err := parser.ParseFile(token.NewFileSet(), "", source, parser.PackageClauseOnly|parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	plain := func(block comment.Block) string {
		return string(new(comment.Printer).Comment(&comment.Doc{Content: []comment.Block{block}}))
	}
	inSection := false
	for _, block := range new(comment.Parser).Parse(file.Doc.Text()).Content {
		switch block := block.(type) {
		case *comment.Heading:
			inSection = strings.HasPrefix(plain(block), "# Guarantees")
		case *comment.List:
			if inSection {
				for _, item := range block.Items {
					items = append(items, plain(item.Content[0]))
				}
			}
		}
	}
	return items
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
