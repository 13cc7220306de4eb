package release_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"example.com/gstate/internal/testkit/release"
)

// errorCounter counts the failures that Check reports.
type errorCounter struct {
	testing.TB
	errors int
}

func (c *errorCounter) Errorf(string, ...any) { c.errors++ }

func TestCheckAllowsAdditionsAndReportsRemovals(t *testing.T) {
	t.Setenv("RECORD_RELEASE", "")
	file := filepath.Join(t.TempDir(), "names.txt")
	if err := os.WriteFile(file, []byte("a\r\nb\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for current, want := range map[string]int{"a b": 0, "c b a": 0, "a c": 1, "": 2} {
		counter := &errorCounter{TB: t}
		release.Check(counter, file, strings.Fields(current))
		if counter.errors != want {
			t.Errorf("names %q: %d errors, want %d", current, counter.errors, want)
		}
	}
}

// TestReleasedJSONFieldsRemain requires that each released JSON object still has a
// struct with all of its fields. It ignores the names and files of the structs,
// so that they can be renamed and moved within their directory tree.
func TestReleasedJSONFieldsRemain(t *testing.T) {
	var current []string
	for owner, dirs := range map[string][]string{
		"cluster/web": {"cluster/web", "cluster/internal/httpapi/openapi"}, "cluster/couch": {"cluster/couch"},
		"cmd/node": {"cmd/node", "cluster/web/api"}, // the CLI prints the API's objects
	} {
		for _, dir := range dirs {
			for _, fields := range jsonObjects(t, filepath.Join("../../..", dir)) {
				current = append(current, owner+" "+strings.Join(fields, " "))
			}
		}
	}
	release.CheckObjects(t, "testdata/json.txt", current)
}

// jsonObjects returns the sorted JSON field names of each struct below dir that has any.
func jsonObjects(t *testing.T, dir string) (objects [][]string) {
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.Name() == "examples" || entry.Name() == "testdata":
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for node := range ast.Preorder(file) {
			if s, ok := node.(*ast.StructType); ok {
				if fields := jsonFields(s); len(fields) > 0 {
					objects = append(objects, fields)
				}
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return objects
}

func jsonFields(s *ast.StructType) (names []string) {
	for _, field := range s.Fields.List {
		if field.Tag == nil {
			continue
		}
		tag, _ := strconv.Unquote(field.Tag.Value) // the parser has accepted the literal
		if name, _, _ := strings.Cut(reflect.StructTag(tag).Get("json"), ","); name != "" && name != "-" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
