// Package mutation picks one-line bugs mechanically, to measure how many of them
// the harness detects. Package mutants holds the bugs that were written on purpose.
//
// [Find] lists every place where a mutation operator applies, [Draw] picks some of
// them by a seed, and [Overlay] compiles all picked mutations into one program. The
// environment variable [Variable] then turns on one of them, so that the program is
// built once instead of once for each bug.
package mutation

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"math/rand/v2"
	"path"
	"slices"
	"strings"

	"example.com/gstate/jepsen-like/overlay"
)

// Variable is the environment variable that holds the number of the active
// mutation, counted from 1. Without it the program has no bug.
const Variable = "ACTIVE_MUTATION"

// Mutation is one change of a source file.
type Mutation struct {
	// File is the path of the file within the module, and Line the line in it.
	File string
	Line int
	// Old is the original text and New the mutated one. New is empty for a deleted statement.
	Old, New string

	source     *source
	start, end int // byte offsets of Old
	// guarded is code that does New if the condition "ACTIVE" holds, and Old otherwise.
	guarded string
}

// String returns the position and the change on one line.
func (m Mutation) String() string {
	oneLine := func(code string) string { return strings.Join(strings.Fields(code), " ") }
	if m.New == "" {
		return fmt.Sprintf("%s:%d: delete `%s`", m.File, m.Line, oneLine(m.Old))
	}
	return fmt.Sprintf("%s:%d: `%s` to `%s`", m.File, m.Line, oneLine(m.Old), oneLine(m.New))
}

// Draw picks up to n mutations uniformly at random. It skips a mutation that
// overlaps an earlier pick. The same seed and candidates give the same result.
func Draw(candidates []Mutation, seed uint64, n int) []Mutation {
	var picked []Mutation
	for _, i := range rand.New(rand.NewPCG(seed, 0)).Perm(len(candidates)) {
		if len(picked) == n {
			break
		}
		m := candidates[i]
		overlaps := func(o Mutation) bool { return o.source == m.source && o.start < m.end && m.start < o.end }
		if !slices.ContainsFunc(picked, overlaps) {
			picked = append(picked, m)
		}
	}
	return picked
}

// switchSource is added to each mutated package.
const switchSource = `package %s

import "os"

var activeMutation = os.Getenv(%q)

func mutatedOperand[T any](active bool, mutated, original T) T {
	if active {
		return mutated
	}
	return original
}
`

// Overlay returns the changes that compile the mutations into the packages of a
// module. The mutations must not overlap.
func Overlay(module string, mutations []Mutation) overlay.Set {
	bySource := map[*source][]Mutation{}
	for i, m := range mutations {
		m.guarded = strings.Replace(m.guarded, "ACTIVE", fmt.Sprintf(`(activeMutation == "%d")`, i+1), 2)
		bySource[m.source] = append(bySource[m.source], m)
	}
	set, hasSwitch := overlay.Set{Name: "mutations"}, map[string]bool{}
	for file, changes := range bySource {
		slices.SortFunc(changes, func(a, b Mutation) int { return cmp.Compare(b.start, a.start) })
		text := file.text
		for _, m := range changes { // from the end, so that earlier offsets stay valid
			text = text[:m.start] + m.guarded + text[m.end:]
		}
		pkg := path.Join(module, path.Dir(file.name))
		set.Files = append(set.Files, overlay.File{Package: pkg, Name: path.Base(file.name), Content: text})
		if !hasSwitch[pkg] {
			hasSwitch[pkg] = true
			content := fmt.Sprintf(switchSource, file.syntax.Name.Name, Variable)
			set.Files = append(set.Files, overlay.File{Package: pkg, Name: "mutation_switch.go", Content: content})
		}
	}
	return set
}

// source is a parsed file.
type source struct {
	name, text string
	file       *token.File
	syntax     *ast.File
}

// Find returns all mutations of the functions in the files that match the
// patterns, test files excepted. The operators are:
//
//   - negate the condition of an if statement;
//   - exchange < and <=, > and >=, == and !=, && and ||;
//   - drop the "+ 1" or "- 1" of an expression;
//   - delete a call, an assignment, an increment or a decrement.
func Find(module fs.FS, patterns ...string) ([]Mutation, error) {
	var sources []*source
	for _, pattern := range patterns {
		names, err := fs.Glob(module, pattern)
		if err != nil || len(names) == 0 {
			return nil, fmt.Errorf("no file matches %s: run this in the root directory of the module", pattern)
		}
		for _, name := range names {
			if strings.HasSuffix(name, "_test.go") {
				continue
			}
			parsed, err := parse(module, name)
			if err != nil {
				return nil, err
			}
			sources = append(sources, parsed)
		}
	}
	f := finder{constants: constantsOf(sources)}
	for _, f.source = range sources {
		ast.Inspect(f.syntax, f.visit)
	}
	return f.found, nil
}

func parse(module fs.FS, name string) (*source, error) {
	text, err := fs.ReadFile(module, name)
	if err != nil {
		return nil, err
	}
	files := token.NewFileSet()
	syntax, err := parser.ParseFile(files, name, text, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	return &source{name: name, text: string(text), file: files.File(syntax.Pos()), syntax: syntax}, nil
}

func constantsOf(sources []*source) map[string]bool {
	names := map[string]bool{}
	for _, s := range sources {
		for node := range ast.Preorder(s.syntax) {
			if declaration, ok := node.(*ast.GenDecl); ok && declaration.Tok == token.CONST {
				for _, spec := range declaration.Specs {
					for _, name := range spec.(*ast.ValueSpec).Names {
						names[name.Name] = true
					}
				}
			}
		}
	}
	return names
}

// finder collects the mutations of one source after the other.
type finder struct {
	*source
	constants map[string]bool
	found     []Mutation
}

var exchanged = map[token.Token]token.Token{
	token.LSS: token.LEQ, token.LEQ: token.LSS, token.GTR: token.GEQ, token.GEQ: token.GTR,
	token.EQL: token.NEQ, token.NEQ: token.EQL, token.LAND: token.LOR, token.LOR: token.LAND,
}

func (f *finder) visit(node ast.Node) bool {
	switch node := node.(type) {
	case *ast.GenDecl:
		return false // a declaration may need a constant expression
	case *ast.IfStmt:
		if b, ok := node.Cond.(*ast.BinaryExpr); !ok || b.Op != token.EQL && b.Op != token.NEQ {
			f.addCondition(node.Cond, "!("+f.code(node.Cond)+")")
		}
	case *ast.BinaryExpr:
		f.visitBinary(node)
	case *ast.BlockStmt:
		f.visitStatements(node.List)
	case *ast.CaseClause:
		f.visitStatements(node.Body)
	}
	return true
}

func (f *finder) visitBinary(node *ast.BinaryExpr) {
	left, right := f.code(node.X), f.code(node.Y)
	if op, ok := exchanged[node.Op]; ok {
		f.addCondition(node, fmt.Sprint(left, " ", op, " ", right))
	} else if (node.Op == token.ADD || node.Op == token.SUB) && right == "1" && !f.mayBeConstant(node.X) {
		f.add(node, left, fmt.Sprintf("mutatedOperand(ACTIVE, %s, %s)", left, f.code(node)))
	}
}

// mayBeConstant is true for operands that would lose their untyped nature in a function call.
func (f *finder) mayBeConstant(operand ast.Expr) bool {
	for node := range ast.Preorder(operand) {
		if name, ok := node.(*ast.Ident); ok && f.constants[name.Name] {
			return true
		}
	}
	_, composed := operand.(*ast.BinaryExpr)
	return composed
}

func (f *finder) visitStatements(list []ast.Stmt) {
	for _, statement := range list {
		deletable := false
		switch statement := statement.(type) {
		case *ast.ExprStmt:
			deletable = !strings.HasPrefix(f.code(statement), "panic(") // may end a function
		case *ast.IncDecStmt:
			deletable = true
		case *ast.AssignStmt:
			deletable = statement.Tok != token.DEFINE
		}
		if code := f.code(statement); deletable && !strings.Contains(code, "\n") {
			f.add(statement, "", "if !ACTIVE { "+code+" }")
		}
	}
}

func (f *finder) addCondition(node ast.Expr, mutated string) {
	f.add(node, mutated, fmt.Sprintf("(ACTIVE && (%s) || !ACTIVE && (%s))", mutated, f.code(node)))
}

func (f *finder) add(node ast.Node, mutated, guarded string) {
	f.found = append(f.found, Mutation{
		File: f.name, Line: f.file.Line(node.Pos()), Old: f.code(node), New: mutated,
		source: f.source, start: f.file.Offset(node.Pos()), end: f.file.Offset(node.End()), guarded: guarded,
	})
}

func (f *finder) code(node ast.Node) string {
	return f.text[f.file.Offset(node.Pos()):f.file.Offset(node.End())]
}
