package mutation

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"strings"
)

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
