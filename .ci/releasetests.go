//go:build ignore

// Releasetests copies those tests of a release that use only exported names into another source tree,
// runs them there, and compares the failures with a list. .ci/release-tests prepares its arguments.
//
// It selects tests by type-checking the release, not the other tree. A selected test that no longer
// compiles is therefore a failure, and is not silently left out.
//
// Usage:
//
//	releasetests COMMIT RELEASE_DIR TREE_DIR EXPECTED_FILE REGEXP
package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"go/types"
	"log"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

var (
	// private matches the directories whose names no user can import.
	private = regexp.MustCompile(`(^|/)internal(/|$)|^cmd/|^jepsen-like(/|$)`)

	// drivers matches the private directories with tests of whole clusters or of the program.
	drivers = regexp.MustCompile(`^cluster/internal/scenarios/|^cmd/node($|/internal/)`)

	// helpers matches the packages that only tests import. They come from the release, like the tests.
	helpers = regexp.MustCompile(`^cluster/internal/scenarios$|^jepsen-like/(tier|release|fakehttp)$`)

	// fixtures matches the private names that a test may use, because they only start clusters and the
	// program, or name its exit statuses. They come from the tree, whose internals they must match.
	fixtures = regexp.MustCompile(`^cluster/internal/testcluster\.[A-Z]|^cluster\.openAt$|` +
		`^cmd/node/internal/(clitest\.[A-Z]|app\.Run$|proc\.FreeAddresses$|(cli|lock)\.Exit[A-Z])`)

	testName = regexp.MustCompile(`^(Test|Fuzz)($|[^a-z])`)
	verbose  = os.Getenv("VERBOSE") != ""
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 6 {
		log.Fatal("usage: releasetests COMMIT RELEASE_DIR TREE_DIR EXPECTED_FILE REGEXP")
	}
	commit, releaseDir, tree, list := os.Args[1], os.Args[2], os.Args[3], os.Args[4]
	only := must(regexp.Compile(os.Args[5]))
	expected := readExpected(list, commit)
	maps.DeleteFunc(expected, func(t test, _ string) bool { return !only.MatchString(t.top().String()) })

	r := load(releaseDir)
	r.markPrivate(tree)
	tests := slices.DeleteFunc(r.copyTo(tree), func(t test) bool { return !only.MatchString(t.String()) })
	if len(tests) == 0 {
		log.Fatal("no test is selected")
	}
	if !run(tree, r.module, tests).report(tests, expected, list) {
		os.Exit(1)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// A test is a test or subtest in a directory of the module. An empty name stands for the package.
type test struct{ dir, name string }

func (t test) String() string { return t.dir + " " + t.name }

func (t test) top() test {
	name, _, _ := strings.Cut(t.name, "/")
	return test{t.dir, name}
}

func (t test) contains(sub test) bool {
	return t.dir == sub.dir && strings.HasPrefix(sub.name+"/", t.name+"/")
}

func compareTests(a, b test) int { return strings.Compare(a.String(), b.String()) }

// readExpected returns the reason for each failure that is expected of the commit's tests.
func readExpected(list, commit string) map[test]string {
	expected := map[test]string{}
	for i, line := range strings.Split(string(must(os.ReadFile(list))), "\n") {
		fields := strings.Fields(line)
		if len(fields) == 0 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		if len(fields) < 4 {
			log.Fatalf("%s:%d: want COMMITS DIRECTORY TEST REASON", list, i+1)
		}
		for release := range strings.SplitSeq(fields[0], ",") {
			if release != "" && strings.HasPrefix(commit, release) {
				expected[test{fields[1], fields[2]}] = strings.Join(fields[3:], " ")
			}
		}
	}
	return expected
}

// A release is the type-checked source of a release.
type release struct {
	root, module string
	positions    *token.FileSet
	files        map[string]*file    // the tests and helpers to copy, by their absolute names
	decls        map[token.Pos]*decl // their declarations, by the position of each name in them
}

type file struct {
	dir    string // relative to the module
	syntax *ast.File
	info   *types.Info
	decls  []*decl
}

// A decl is a top-level declaration other than an import.
type decl struct {
	ast.Decl
	uses    []types.Object
	used    bool
	private string // a private name that the declaration needs, directly or not
}

// load type-checks the packages whose tests may be of use, with their dependencies.
func load(root string) *release {
	r := &release{root: must(filepath.EvalSymlinks(root)), positions: token.NewFileSet(), files: map[string]*file{}, decls: map[token.Pos]*decl{}}
	list := func(args ...string) []byte {
		command := exec.Command("go", append([]string{"list"}, args...)...)
		command.Dir, command.Stderr, command.Env = r.root, os.Stderr, append(os.Environ(), "CGO_ENABLED=0")
		return must(command.Output())
	}
	r.module = strings.TrimSpace(string(list("-m")))
	roots := slices.DeleteFunc(strings.Fields(string(list("./..."))), func(name string) bool {
		dir := strings.TrimPrefix(name, r.module+"/")
		return private.MatchString(dir) && !drivers.MatchString(dir)
	})

	checked := map[string]*types.Package{"unsafe": types.Unsafe}
	parsed := map[string]*ast.File{} // a package is listed again for each test that changes its dependencies
	listing := json.NewDecoder(bytes.NewReader(list(append([]string{"-deps", "-test", "-json=ImportPath,Dir,GoFiles,ImportMap"}, roots...)...)))
	for listing.More() {
		var p struct {
			ImportPath, Dir string
			GoFiles         []string
			ImportMap       map[string]string
		}
		check(listing.Decode(&p))
		if p.ImportPath == "unsafe" || strings.HasSuffix(p.ImportPath, ".test") {
			continue
		}
		dir, inModule := r.relative(p.Dir)
		var syntax []*ast.File
		var info *types.Info
		for _, name := range p.GoFiles {
			name = filepath.Join(p.Dir, name)
			if parsed[name] == nil {
				parsed[name] = must(parser.ParseFile(r.positions, name, nil, parser.ParseComments|parser.SkipObjectResolution))
				if inModule && (strings.HasSuffix(name, "_test.go") || helpers.MatchString(dir)) {
					info = cmp.Or(info, &types.Info{Uses: map[*ast.Ident]types.Object{}, Defs: map[*ast.Ident]types.Object{}, Implicits: map[ast.Node]types.Object{}})
					r.files[name] = &file{dir: dir, syntax: parsed[name], info: info}
				}
			}
			syntax = append(syntax, parsed[name])
		}
		config := types.Config{
			IgnoreFuncBodies: info == nil,
			Sizes:            types.SizesFor("gc", runtime.GOARCH),
			Importer:         importer(func(name string) *types.Package { return checked[cmp.Or(p.ImportMap[name], name)] }),
		}
		name, _, _ := strings.Cut(p.ImportPath, " ")
		checked[p.ImportPath] = must(config.Check(name, r.positions, syntax, info))
	}
	return r
}

type importer func(name string) *types.Package

func (i importer) Import(name string) (*types.Package, error) { return i(name), nil }

func (r *release) relative(name string) (string, bool) {
	return strings.CutPrefix(filepath.ToSlash(name), filepath.ToSlash(r.root)+"/")
}

// privateName returns the qualified name of an object of the product that users cannot use, or "".
func (r *release) privateName(object types.Object) string {
	if _, isImport := object.(*types.PkgName); isImport || object.Pkg() == nil || r.decls[object.Pos()] != nil {
		return ""
	}
	dir, inModule := strings.CutPrefix(object.Pkg().Path(), r.module+"/")
	name := dir + "." + object.Name()
	// Exported fields and methods count as public, because public packages have aliases of internal types.
	topLevel := object.Parent() == object.Pkg().Scope()
	if !inModule || fixtures.MatchString(name) || object.Exported() && !(topLevel && private.MatchString(dir)) {
		return ""
	}
	return name
}

// markPrivate finds the declarations that cannot be copied to the tree.
func (r *release) markPrivate(tree string) {
	var all []*decl
	taken := map[string]map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(r.files)) {
		f := r.files[name]
		if taken[f.dir] == nil && !helpers.MatchString(f.dir) {
			taken[f.dir] = topLevelNames(filepath.Join(tree, f.dir))
		}
		for _, syntax := range f.syntax.Decls {
			if general, ok := syntax.(*ast.GenDecl); ok && general.Tok == token.IMPORT {
				continue
			}
			d := &decl{Decl: syntax}
			ast.Inspect(syntax, func(node ast.Node) bool {
				if id, ok := node.(*ast.Ident); ok {
					r.decls[id.Pos()] = d
					if object := f.info.Uses[id]; object != nil {
						d.uses = append(d.uses, object)
					}
					// A test's helper cannot share its name with something that the package has gained since.
					if object := f.info.Defs[id]; object != nil && object.Parent() == object.Pkg().Scope() && taken[f.dir][f.syntax.Name.Name+"."+id.Name] {
						d.private = f.dir + "." + id.Name
					}
				}
				return true
			})
			f.decls, all = append(f.decls, d), append(all, d)
		}
	}
	for _, d := range all {
		for _, object := range d.uses {
			d.private = cmp.Or(d.private, r.privateName(object))
			if other := r.decls[object.Pos()]; other != nil && other != d {
				other.used = true
			}
		}
	}
	for changed := true; changed; {
		changed = false
		spread := func(from, to *decl) {
			if from != nil && to != nil && from.private != "" && to.private == "" {
				to.private, changed = from.private, true
			}
		}
		for _, d := range all {
			for _, object := range d.uses {
				spread(r.decls[object.Pos()], d)
			}
			// A method that nothing names is called through an interface, so its type needs it.
			if function, ok := d.Decl.(*ast.FuncDecl); ok && function.Recv != nil && !d.used {
				spread(d, r.decls[d.uses[0].Pos()])
			}
		}
	}
}

// topLevelNames returns what the Go files in dir declare, each as PACKAGE.NAME.
func topLevelNames(dir string) map[string]bool {
	names := map[string]bool{}
	for _, name := range must(filepath.Glob(filepath.Join(dir, "*.go"))) {
		syntax := must(parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution))
		add := func(ids ...*ast.Ident) {
			for _, id := range ids {
				names[syntax.Name.Name+"."+id.Name] = true
			}
		}
		ast.Inspect(syntax, func(node ast.Node) bool {
			switch node := node.(type) {
			case *ast.File, *ast.GenDecl:
				return true
			case *ast.FuncDecl:
				if node.Recv == nil && node.Name.Name != "init" {
					add(node.Name)
				}
			case *ast.TypeSpec:
				add(node.Name)
			case *ast.ValueSpec:
				add(node.Names...)
			}
			return false
		})
	}
	return names
}

// copyTo writes the tests and helpers into the tree, prints what it has left out, and returns the tests.
func (r *release) copyTo(tree string) (tests []test) {
	for _, f := range r.files {
		if helpers.MatchString(f.dir) {
			for _, name := range must(filepath.Glob(filepath.Join(tree, f.dir, "*.go"))) {
				check(os.Remove(name))
			}
		}
	}
	var leftOut, wholeFiles int
	for _, name := range slices.Sorted(maps.Keys(r.files)) {
		f := r.files[name]
		target := filepath.Join(tree, f.dir, filepath.Base(name))
		check(os.MkdirAll(filepath.Dir(target), 0o755))
		check(os.WriteFile(target, r.publicPart(f, must(os.ReadFile(name))), 0o644))

		testsBefore, leftOutBefore := len(tests), leftOut
		for _, d := range f.decls {
			function, ok := d.Decl.(*ast.FuncDecl)
			if !ok || !strings.HasSuffix(name, "_test.go") || !isTest(f.syntax, function) {
				continue
			}
			t := test{f.dir, function.Name.Name}
			if d.private == "" {
				tests = append(tests, t)
				continue
			}
			leftOut++
			if verbose {
				fmt.Printf("left out: %s needs %s\n", t, d.private)
			}
		}
		if len(tests) == testsBefore && leftOut > leftOutBefore {
			wholeFiles++
		}
	}
	otherFiles := 0
	check(filepath.WalkDir(r.root, func(name string, _ os.DirEntry, err error) error {
		if strings.HasSuffix(name, "_test.go") && r.files[name] == nil {
			otherFiles++
		}
		return err
	}))
	fmt.Printf("%d tests use only exported names\n", len(tests))
	fmt.Printf("left out: %d tests that need other names, including all tests of %d files\n", leftOut, wholeFiles)
	fmt.Printf("left out: %d test files of internal packages, the harness, example programs, other modules and other platforms\n", otherFiles)
	return tests
}

// isTest reports whether go test runs the function as a test, a fuzz target's seeds, or an example.
func isTest(syntax *ast.File, function *ast.FuncDecl) bool {
	name := function.Name.Name
	if strings.HasPrefix(name, "Example") {
		return slices.ContainsFunc(doc.Examples(syntax), func(e *doc.Example) bool {
			return "Example"+e.Name == name && (e.Output != "" || e.EmptyOutput)
		})
	}
	return function.Recv == nil && name != "TestMain" && testName.MatchString(name)
}

// publicPart overwrites the private declarations, and the imports that only they need, with spaces.
// The line numbers in failures thus remain those of the release.
func (r *release) publicPart(f *file, text []byte) []byte {
	erase := func(node ast.Node) {
		for i := r.positions.Position(node.Pos()).Offset; i < r.positions.Position(node.End()).Offset; i++ {
			if text[i] != '\n' {
				text[i] = ' '
			}
		}
	}
	needed := map[types.Object]bool{}
	dotted := map[string]bool{}
	for _, d := range f.decls {
		if d.private != "" {
			erase(d)
			continue
		}
		for _, object := range d.uses {
			needed[object] = true
			if object.Pkg() != nil && object.Parent() == object.Pkg().Scope() {
				dotted[object.Pkg().Path()] = true
			}
		}
	}
	for _, syntax := range f.syntax.Decls {
		imports, ok := syntax.(*ast.GenDecl)
		if !ok || imports.Tok != token.IMPORT {
			break
		}
		for _, spec := range imports.Specs {
			name := f.info.PkgNameOf(spec.(*ast.ImportSpec))
			switch {
			case needed[name], name.Name() == "_", name.Name() == "." && dotted[name.Imported().Path()]:
			case imports.Lparen.IsValid():
				erase(spec)
			default:
				erase(imports)
			}
		}
	}
	return text
}

type results struct {
	outcome map[test]string // "pass", "fail" or "skip"
	output  map[test]string // of each top-level test and package
}

// run runs the tests. A panic ends all tests of its package, so those without an outcome run again.
func run(tree, module string, tests []test) results {
	r := results{map[test]string{}, map[test]string{}}
	for pending := slices.Clone(tests); len(pending) > 0; {
		dirs, names := map[string]bool{}, map[string]bool{}
		for _, t := range pending {
			dirs["./"+t.dir], names[t.name] = true, true
		}
		args := []string{"test", "-json", "-count=1", "-vet=off", "-timeout=20m"}
		if pattern := "^(" + strings.Join(slices.Sorted(maps.Keys(names)), "|") + ")$"; len(pattern) < 100_000 {
			args = append(args, "-run", pattern) // Linux limits an argument to 128 KiB
		}
		command := exec.Command("go", append(args, slices.Sorted(maps.Keys(dirs))...)...)
		command.Dir, command.Stderr = tree, os.Stderr
		events := json.NewDecoder(must(command.StdoutPipe()))
		check(command.Start())
		for events.More() {
			var e struct {
				Action, Package, Test, Output string
				Elapsed                       float64
			}
			check(events.Decode(&e))
			t := test{strings.TrimPrefix(e.Package, module+"/"), e.Test}
			switch e.Action {
			case "build-output":
				fmt.Print(e.Output)
			case "output":
				r.output[t.top()] += e.Output
			case "pass", "fail", "skip":
				if r.outcome[t] != "fail" {
					r.outcome[t] = e.Action
				}
				if t.name == "" {
					fmt.Printf("ran %s (%.0fs)\n", t.dir, e.Elapsed)
				} else if e.Action == "fail" && t == t.top() {
					fmt.Printf("failed: %s\n", t)
				}
			}
		}
		if err := command.Wait(); !errors.As(err, new(*exec.ExitError)) {
			check(err)
		}
		before := len(pending)
		pending = slices.DeleteFunc(pending, func(t test) bool { return r.outcome[t] != "" })
		if len(pending) == before {
			break
		}
	}
	return r
}

// report prints the results, and reports whether the failures are exactly the expected ones.
func (r results) report(tests []test, expected map[test]string, list string) bool {
	var failed []test
	for t, outcome := range r.outcome {
		if outcome == "fail" {
			failed = append(failed, t)
		}
	}
	slices.SortFunc(failed, compareTests)

	var problems []string
	printed, matched := map[test]bool{}, map[test]bool{}
	show := func(t test) {
		if !printed[t.top()] {
			printed[t.top()] = true
			fmt.Printf("\n-- %s\n%s", t.top(), r.output[t.top()])
		}
	}
	for _, t := range failed {
		// A failed test or subtest explains the failure of what contains it.
		if slices.ContainsFunc(failed, func(sub test) bool { return sub != t && (t.contains(sub) || t == test{sub.dir, ""}) }) {
			continue
		}
		listed := false
		for entry := range expected {
			if entry.contains(t) {
				listed, matched[entry] = true, true
			}
		}
		if !listed {
			problems = append(problems, fmt.Sprintf("unexpected failure: %s", t))
		}
		if !listed || verbose {
			show(t)
		}
	}
	count, unfinished := map[string]int{}, map[string]int{}
	for _, t := range tests {
		count[r.outcome[t]]++
		if r.outcome[t] == "" {
			unfinished[t.dir]++
			if r.output[t] != "" {
				show(t)
			}
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(unfinished)) {
		problems = append(problems, fmt.Sprintf("no result: %d tests in %s", unfinished[dir], dir))
	}
	fmt.Println()
	for _, entry := range slices.SortedFunc(maps.Keys(expected), compareTests) {
		if matched[entry] {
			fmt.Printf("expected failure: %s: %s\n", entry, expected[entry])
		} else if !strings.HasPrefix(expected[entry], "Sometimes:") {
			problems = append(problems, fmt.Sprintf("did not fail, so remove it from %s: %s", list, entry))
		}
	}
	fmt.Printf("%d tests ran: %d passed, %d failed; %d more skipped themselves\n", count["pass"]+count["fail"], count["pass"], count["fail"], count["skip"])
	for _, problem := range problems {
		fmt.Println("FAIL", problem)
	}
	return len(problems) == 0
}
