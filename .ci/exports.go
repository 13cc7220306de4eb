//go:build ignore

// Exports prints the exported names that are meant for users, one per line. It includes fields and methods, also those
// that an alias or an embedded field makes public. Run it in the repository's root:
//
//	exports [-filter] MODULE_DIRECTORY...
//
// These names are not meant for users:
//
//   - the names in [ownPackages], except the types that a package for users aliases and the names that the manual uses;
//   - a name whose comment has the phrase [ownMark], and the fields and methods of such a type.
//
// With -filter, it copies a report of apidiff from standard input, without the lines about those names.
package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"log"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const (
	prefix  = "example.com/gstate/"
	ownMark = "is exported for gstate's own packages"
)

// ownPackages matches the importable packages that the README does not list, and that are no part of one that it lists.
var ownPackages = regexp.MustCompile(`^(cmd|fsm|jepsen-like)(/|$)`)

func main() {
	filter := flag.Bool("filter", false, "filter a report of apidiff")
	flag.Parse()
	forUsers := map[string]bool{}
	for _, directory := range flag.Args() {
		maps.Copy(forUsers, load(directory).classify())
	}
	if *filter {
		filterReport(forUsers)
		return
	}
	for _, name := range slices.Sorted(maps.Keys(forUsers)) {
		if forUsers[name] && strings.Contains(name, ".") {
			fmt.Println(name)
		}
	}
}

// decoration matches what apidiff adds to a name, as in "- ./cluster.(*Map[T]).Put: removed" and "- package PATH: removed".
var decoration = regexp.MustCompile(`^- (\./|package )|[(*)]|\[[^]]*\]|[:,].*`)

// filterReport keeps a line whose name it does not know, so that a new form of line hides no change.
func filterReport(forUsers map[string]bool) {
	report := bufio.NewScanner(os.Stdin)
	for report.Scan() {
		name := strings.TrimPrefix(decoration.ReplaceAllString(report.Text(), ""), prefix)
		keep, known := forUsers[name]
		if keep || !known {
			fmt.Println(report.Text())
		}
	}
	check(report.Err())
}

// A module has the importable packages of a Go module, and the declarations whose comment has ownMark.
type module struct {
	files    *token.FileSet
	packages []*types.Package
	marked   map[place]bool
}

// A place identifies a declaration both in the source and in export data, which has no comments.
type place struct {
	pkg, file string
	line      int
}

func (m module) placeOf(pkg string, pos token.Pos) place {
	position := m.files.Position(pos)
	return place{pkg, filepath.Base(position.Filename), position.Line}
}

func (m module) isMarked(o types.Object) bool { return m.marked[m.placeOf(o.Pkg().Path(), o.Pos())] }

func load(directory string) module {
	list := exec.Command("go", "-C", directory, "list", "-export", "-json=ImportPath,Name,Dir,GoFiles,Export", "./...")
	list.Stderr = os.Stderr
	output, err := list.Output()
	check(err)
	m := module{files: token.NewFileSet(), marked: map[place]bool{}}
	for decoder := json.NewDecoder(bytes.NewReader(output)); decoder.More(); {
		var listed struct {
			ImportPath, Name, Dir, Export string
			GoFiles                       []string
		}
		check(decoder.Decode(&listed))
		for _, file := range listed.GoFiles {
			m.findMarks(listed.ImportPath, filepath.Join(listed.Dir, file))
		}
		if len(listed.GoFiles) == 0 || listed.Name == "main" || slices.Contains(strings.Split(listed.ImportPath, "/"), "internal") {
			continue
		}
		open := func(string) (io.ReadCloser, error) { return os.Open(listed.Export) }
		p, err := importer.ForCompiler(m.files, "gc", open).Import(listed.ImportPath)
		check(err)
		m.packages = append(m.packages, p)
	}
	return m
}

func (m module) findMarks(pkg, file string) {
	syntax, err := parser.ParseFile(m.files, file, nil, parser.ParseComments|parser.SkipObjectResolution)
	check(err)
	mark := func(doc *ast.CommentGroup, names ...*ast.Ident) {
		if strings.Contains(strings.Join(strings.Fields(doc.Text()), " "), ownMark) {
			for _, name := range names {
				m.marked[m.placeOf(pkg, name.Pos())] = true
			}
		}
	}
	var group *ast.CommentGroup // the comment of the enclosing const, type or var declaration
	ast.Inspect(syntax, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.GenDecl:
			group = node.Doc
		case *ast.FuncDecl:
			mark(node.Doc, node.Name)
		case *ast.Field:
			mark(node.Doc, node.Names...)
		case *ast.TypeSpec:
			mark(group, node.Name)
			mark(node.Doc, node.Name)
		case *ast.ValueSpec:
			mark(group, node.Names...)
			mark(node.Doc, node.Names...)
		}
		return true
	})
}

// classify reports for each importable package and each exported name whether it is meant for users.
func (m module) classify() map[string]bool {
	used := m.usedNames()
	forUsers := map[string]bool{}
	for _, p := range m.packages {
		pkg := shortPath(p)
		forUsers[pkg] = !ownPackages.MatchString(pkg)
		for _, name := range p.Scope().Names() {
			if !token.IsExported(name) {
				continue
			}
			object, full := p.Scope().Lookup(name), pkg+"."+name
			forUsers[full] = (!ownPackages.MatchString(pkg) || used[full]) && !m.isMarked(object)
			forUsers[pkg] = forUsers[pkg] || forUsers[full]
			if _, ok := object.(*types.TypeName); !ok {
				continue
			}
			for _, member := range members(object.Type()) {
				if member.Exported() {
					forUsers[full+"."+member.Name()] = forUsers[full] && !m.isMarked(member)
				}
			}
		}
	}
	return forUsers
}

// fsmName matches a name of package fsm, the only one of ownPackages that the manual refers to.
var fsmName = regexp.MustCompile(`\bfsm\.[A-Z]\w*`)

// usedNames returns the types that the packages for users alias, and the names of fsm in the manual.
func (m module) usedNames() map[string]bool {
	used := map[string]bool{}
	for _, p := range m.packages {
		if ownPackages.MatchString(shortPath(p)) {
			continue
		}
		for _, name := range p.Scope().Names() {
			alias, ok := p.Scope().Lookup(name).(*types.TypeName)
			if !ok || !alias.IsAlias() || !alias.Exported() {
				continue
			}
			target, ok := types.Unalias(alias.Type()).(*types.Named)
			if ok && target.Obj().Pkg() != nil {
				used[shortPath(target.Obj().Pkg())+"."+target.Obj().Name()] = true
			}
		}
	}
	pages, err := filepath.Glob(filepath.Join("docs", "*.md"))
	check(err)
	for _, page := range pages {
		text, err := os.ReadFile(page)
		check(err)
		for _, name := range fsmName.FindAllString(string(text), -1) {
			used[name] = true
		}
	}
	return used
}

func shortPath(p *types.Package) string { return strings.TrimPrefix(p.Path(), prefix) }

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// members returns the fields and methods of t. It omits the methods that t gets from other modules, which
// change with their versions.
func members(t types.Type) []types.Object {
	found := fields(t)
	if !types.IsInterface(t) {
		t = types.NewPointer(t)
	}
	for method := range types.NewMethodSet(t).Methods() {
		if p := method.Obj().Pkg(); p != nil && strings.HasPrefix(p.Path(), prefix) {
			found = append(found, method.Obj())
		}
	}
	return found
}

func fields(t types.Type) (found []types.Object) {
	if s, ok := t.Underlying().(*types.Struct); ok {
		for field := range s.Fields() {
			if found = append(found, field); field.Embedded() && !field.Exported() {
				found = append(found, fields(field.Type())...)
			}
		}
	}
	return found
}
