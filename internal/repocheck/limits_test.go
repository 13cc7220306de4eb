package repocheck

import (
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	slashed "path"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"
)

// TestDocumentationStatesTheLimitsOfTheCode compares each value in the table of docs/limits.md
// with the constant that its row names, which must be exported.
func TestDocumentationStatesTheLimitsOfTheCode(t *testing.T) {
	units := map[string]int64{"": 1, "bytes": 1, "units": 1, "ms": 1, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "s": int64(time.Second)}
	heading := regexp.MustCompile(`^\| (Limit \||\*\*)`)
	limit := regexp.MustCompile("^\\|[^|]+\\| ([\\d,]+) ?(\\w*)[^|]*\\|[^|]*\\| `(\\w+)\\.(\\w+)` \\|$")
	source := sourceFiles(goFiles(t, "*.go"))
	_, table, _ := strings.Cut(readText(t, "docs/limits.md"), "\n## Fixed limits\n")
	table, _, _ = strings.Cut(table, "\n#")
	rows := 0
	for line := range strings.SplitSeq(table, "\n") {
		if !strings.HasPrefix(line, "| ") || heading.MatchString(line) {
			continue
		}
		rows++
		row := limit.FindStringSubmatch(line)
		if row == nil {
			t.Errorf("this row lacks a value or a constant: %s", line)
			continue
		}
		number, err := strconv.ParseInt(strings.ReplaceAll(row[1], ",", ""), 10, 64)
		unit, known := units[row[2]]
		if err != nil || !known {
			t.Errorf("this row has an invalid number or unit: %s", line)
			continue
		}
		if !token.IsExported(row[4]) {
			t.Errorf("this row names an unexported constant: %s", line)
		}
		if want := source.constant(t, row[3], row[4]); constant.Compare(constant.MakeInt64(number*unit), token.NEQ, want) {
			t.Errorf("docs/limits.md says %s %s, but %s.%s is %v", row[1], row[2], row[3], row[4], want)
		}
	}
	if rows == 0 {
		t.Error("docs/limits.md has no table of limits")
	}
}

// sourceFiles evaluates constants from their source, which also reaches those that are unexported
// or in another directory's internal packages.
type sourceFiles []string

// constant returns the value of the constant name in the library's or the program's package pkg.
func (files sourceFiles) constant(t *testing.T, pkg, name string) constant.Value {
	if unit, known := map[string]time.Duration{"Second": time.Second, "Minute": time.Minute}[name]; known && pkg == "time" {
		return constant.MakeInt64(int64(unit))
	}
	for _, file := range files {
		if slashed.Base(slashed.Dir(file)) != pkg || strings.HasSuffix(file, "_test.go") || strings.HasPrefix(file, "jepsen-like/") {
			continue
		}
		text := readText(t, file)
		if !strings.Contains(text, name) {
			continue
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(parsed) {
			if spec, ok := node.(*ast.ValueSpec); ok && spec.Names[0].Name == name && len(spec.Values) > 0 {
				return files.evaluate(t, pkg, spec.Values[0])
			}
		}
	}
	t.Fatalf("%s.%s does not exist", pkg, name)
	return nil
}

func (files sourceFiles) evaluate(t *testing.T, pkg string, expr ast.Expr) constant.Value {
	switch expr := expr.(type) {
	case *ast.BasicLit:
		return constant.MakeFromLiteral(expr.Value, expr.Kind, 0)
	case *ast.Ident:
		return files.constant(t, pkg, expr.Name)
	case *ast.SelectorExpr:
		return files.constant(t, expr.X.(*ast.Ident).Name, expr.Sel.Name)
	case *ast.BinaryExpr:
		x, y := files.evaluate(t, pkg, expr.X), files.evaluate(t, pkg, expr.Y)
		if expr.Op == token.SHL {
			bits, _ := constant.Uint64Val(y)
			return constant.Shift(x, expr.Op, uint(bits))
		}
		return constant.BinaryOp(x, expr.Op, y)
	}
	t.Fatalf("cannot evaluate a %T in package %s", expr, pkg)
	return nil
}
