//go:build ignore

// Exports prints the exported names of the importable packages of the modules in the given directories, one per line.
// It includes fields and methods, also those that an alias or an embedded field makes public.
package main

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"log"
	"os"
	"os/exec"
	"slices"
	"strings"
)

func main() {
	var names []string
	for _, module := range os.Args[1:] {
		for _, p := range publicPackages(module) {
			for _, name := range exportedNames(p) {
				names = append(names, strings.TrimPrefix(p.Path(), "example.com/gstate/")+"."+name)
			}
		}
	}
	slices.Sort(names)
	fmt.Println(strings.Join(names, "\n"))
}

func publicPackages(module string) (packages []*types.Package) {
	list := exec.Command("go", "-C", module, "list", "-export", "-f", `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}} {{.Export}}{{end}}`, "./...")
	list.Stderr = os.Stderr
	output, err := list.Output()
	if err != nil {
		log.Fatal(err)
	}
	for line := range strings.Lines(string(output)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		if slices.Contains(strings.Split(path, "/"), "internal") {
			continue
		}
		open := func(string) (io.ReadCloser, error) { return os.Open(file) }
		p, err := importer.ForCompiler(token.NewFileSet(), "gc", open).Import(path)
		if err != nil {
			log.Fatal(err)
		}
		packages = append(packages, p)
	}
	return packages
}

func exportedNames(p *types.Package) (names []string) {
	for _, name := range p.Scope().Names() {
		if !token.IsExported(name) {
			continue
		}
		names = append(names, name)
		if declared, ok := p.Scope().Lookup(name).(*types.TypeName); ok {
			for _, member := range members(declared.Type()) {
				if member.Exported() {
					names = append(names, name+"."+member.Name())
				}
			}
		}
	}
	return names
}

// members returns the fields and methods of t. It omits the methods that t gets from other modules, which
// change with their versions.
func members(t types.Type) []types.Object {
	found := fields(t)
	if !types.IsInterface(t) {
		t = types.NewPointer(t)
	}
	for method := range types.NewMethodSet(t).Methods() {
		if p := method.Obj().Pkg(); p != nil && strings.HasPrefix(p.Path(), "example.com/gstate/") {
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
