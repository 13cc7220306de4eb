package mutants

import (
	"encoding/json"
	"errors"
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/overlay"
)

// root is the directory of the library's module.
const root = "../../.."

func allPatches(t *testing.T) []Patch {
	t.Helper()
	all, err := All()
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// The numbers are unique, and include 1 to 20.
func TestMutantNumbers(t *testing.T) {
	there := map[string]bool{}
	for _, patch := range allPatches(t) {
		if there[patch.Number] {
			t.Errorf("number %s is there twice", patch.Number)
		}
		there[patch.Number] = true
		if !strings.HasPrefix(strings.TrimLeft(patch.File, "0"), patch.Number+"-") {
			t.Errorf("%s has number %s", patch.File, patch.Number)
		}
	}
	for n := 1; n <= 20; n++ {
		if !there[strconv.Itoa(n)] {
			t.Errorf("mutant %d is missing", n)
		}
	}
}

func TestEachPatchApplies(t *testing.T) {
	for _, patch := range allPatches(t) {
		t.Run(patch.File, func(t *testing.T) {
			changed := map[string]string{}
			for _, edit := range patch.Set.Edits {
				apply(t, changed, edit)
			}
		})
	}
}

func TestEachPatchCompiles(t *testing.T) {
	tier.Slow(t)
	exports := exportData(t)
	for _, patch := range allPatches(t) {
		t.Run(patch.File, func(t *testing.T) {
			changed := map[string]string{}
			packages := map[string]bool{}
			for _, edit := range patch.Set.Edits {
				apply(t, changed, edit)
				packages[edit.Package] = true
			}
			for path := range packages {
				compile(t, path, changed, exports)
			}
		})
	}
}

// dirOf returns the directory of a package of the library.
func dirOf(path string) string { return filepath.Join(root, strings.TrimPrefix(path, module)) }

// apply applies an edit to file contents, which are keyed by path.
func apply(t *testing.T, changed map[string]string, edit overlay.Edit) {
	t.Helper()
	path := filepath.Join(dirOf(edit.Package), edit.File)
	if _, ok := changed[path]; !ok {
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		changed[path] = string(content)
	}
	if n := strings.Count(changed[path], edit.Anchor); n != 1 {
		t.Fatalf("%s has this %d times, want once:\n%s", path, n, edit.Anchor)
	}
	changed[path] = strings.Replace(changed[path], edit.Anchor, edit.New, 1)
}

// exportData returns the compiler's export data file of each dependency, by import path.
func exportData(t *testing.T) map[string]string {
	t.Helper()
	output, err := exec.CommandContext(t.Context(), "go", "-C", root, "list", "-export", "-deps", "-json=ImportPath,Export",
		module+"cluster/...", module+"transport", module+"cmd/node").Output()
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for decoder := json.NewDecoder(strings.NewReader(string(output))); ; {
		var listed struct{ ImportPath, Export string }
		if err := decoder.Decode(&listed); errors.Is(err, io.EOF) {
			return files
		} else if err != nil {
			t.Fatal(err)
		}
		files[listed.ImportPath] = listed.Export
	}
}

// compile type-checks a package with changed files.
func compile(t *testing.T, path string, changed, exports map[string]string) {
	t.Helper()
	pkg, err := build.ImportDir(dirOf(path), 0) // only the files for this system
	if err != nil {
		t.Fatal(err)
	}
	set := token.NewFileSet()
	var files []*ast.File
	for _, name := range pkg.GoFiles {
		name = filepath.Join(pkg.Dir, name)
		var source any
		if content, ok := changed[name]; ok {
			source = content
		}
		file, err := parser.ParseFile(set, name, source, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	lookup := func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) }
	config := types.Config{Importer: importer.ForCompiler(set, runtime.Compiler, lookup)}
	if _, err := config.Check(path, set, files, nil); err != nil {
		t.Error(err)
	}
}

// A mutant that removes a guard names the test that fails without it.
func TestGuardsNameTestsThatExist(t *testing.T) {
	for _, patch := range allPatches(t) {
		if patch.Test == "" {
			continue
		}
		pkg, name, _ := strings.Cut(patch.Test, ".")
		if !hasTest(t, filepath.Join(root, pkg), name) {
			t.Errorf("%s: there is no %s", patch.File, patch.Test)
		}
	}
}

func hasTest(t *testing.T, pkg, name string) bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(pkg, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(string(source), "\nfunc "+name+"(t *testing.T)") {
			return true
		}
	}
	return false
}

const header = `Number: 7
Name: a bug
Plants: something that
  is wrong
Mode: sim
Workload: counter
Faults: any
Checker: counter
Budget: 10s
Sizes: -snapshot-entries 5 -trailing-logs 1

`

const diff = `diff --git a/fsm/a.go b/fsm/a.go
--- a/fsm/a.go
+++ b/fsm/a.go
@@ -1,3 +1,3 @@
 one
-two
+three
 four
`

func TestParseHeaderAndEdits(t *testing.T) {
	patch, err := Parse("07-a-bug.patch", []byte(header+diff))
	if err != nil {
		t.Fatal(err)
	}
	if patch.Number != "7" || patch.Plants != "something that is wrong" || patch.Budget.String() != "10s" || len(patch.Sizes) != 4 {
		t.Errorf("the header is %+v", patch)
	}
	want := overlay.Edit{Package: "example.com/gstate/fsm", File: "a.go", Anchor: "one\ntwo\nfour\n", New: "one\nthree\nfour\n"}
	if len(patch.Set.Edits) != 1 || patch.Set.Edits[0] != want {
		t.Errorf("the edits are %+v", patch.Set.Edits)
	}
}

func TestMalformedPatchesAreRejected(t *testing.T) {
	for name, c := range map[string]struct{ text, says string }{
		"no checker":          {strings.Replace(header, "Checker: counter\n", "", 1) + diff, "missing field Checker"},
		"unknown field":       {"Author: me\n" + header + diff, "unknown field Author"},
		"field twice":         {"Mode: sim\n" + header + diff, "duplicate field Mode"},
		"unknown mode":        {strings.Replace(header, "sim", "dream", 1) + diff, `Mode is "dream"`},
		"bad budget":          {strings.Replace(header, "10s", "soon", 1) + diff, "soon"},
		"line without a name": {"hello\n" + header + diff, `line "hello"`},
		"no diff":             {header, "the diff is empty"},
		"broken diff":         {header + strings.Replace(diff, "+1,3", "+1,9", 1), "broken.patch"},
	} {
		_, err := Parse("broken.patch", []byte(c.text))
		if !errors.Is(err, ErrPatch) || !strings.Contains(err.Error(), c.says) {
			t.Errorf("%s: %v, want ErrPatch that says %q", name, err, c.says)
		}
	}
}
