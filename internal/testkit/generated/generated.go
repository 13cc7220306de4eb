// Package generated lets a test keep a file, or a block of a Markdown page, equal to text that it derives from the code.
// The test fails if they differ, and rewrites the file if it runs with -update. Only tests import the package.
package generated

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite the generated files and tables")

const endMarker = "<!-- end generated -->\n"

// File checks that file has the content want. file is relative to the root of the module.
func File(t testing.TB, file, want string) {
	t.Helper()
	check(t, file, func(string) (string, error) { return want, nil })
}

// Block checks that the Markdown page has the text want between the lines "<!-- generated: NAME -->" and
// "<!-- end generated -->". page is relative to the root of the module.
func Block(t testing.TB, page, name, want string) {
	t.Helper()
	check(t, page, func(text string) (string, error) {
		marker := "<!-- generated: " + name + " -->\n"
		before, rest, _ := strings.Cut(text, marker)
		old, after, ended := strings.Cut(rest, endMarker)
		if !ended || strings.Count(text, marker) != 1 || strings.Contains(old, "<!-- generated:") {
			return "", fmt.Errorf("want one line %q, followed by a line %q", strings.TrimSpace(marker), strings.TrimSpace(endMarker))
		}
		// Without the blank lines, Markdown would take a table for a part of the comment.
		return before + marker + "\n" + want + "\n" + endMarker + after, nil
	})
}

// Table returns a Markdown table. It escapes the character "|" in cells.
func Table(header []string, rows [][]string) string {
	var text strings.Builder
	text.WriteString(tableRow(header) + strings.Repeat("|---", len(header)) + "|\n")
	for _, row := range rows {
		text.WriteString(tableRow(row))
	}
	return text.String()
}

func tableRow(cells []string) string {
	var row strings.Builder
	row.WriteString("|")
	for _, cell := range cells {
		row.WriteString(strings.TrimRight(" "+strings.ReplaceAll(cell, "|", `\|`), " ") + " |")
	}
	return row.String() + "\n"
}

// check compares file with what generate makes of it.
func check(t testing.TB, file string, generate func(old string) (string, error)) {
	t.Helper()
	root, pkg, err := locate()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(root, file)
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	old := string(content)
	want, err := generate(old)
	switch {
	case err != nil:
		t.Errorf("%s: %v", file, err)
	case want == old:
	case *update:
		err = os.WriteFile(path, []byte(want), 0o666)
		if err != nil {
			t.Fatal(err)
		}
	default:
		t.Errorf("%s is out of date: %s\nChange the code and not that text. To rewrite it, run:\n\tgo test ./%s -run '^%s$' -update",
			file, firstDifference(old, want), pkg, t.Name())
	}
}

// locate returns the root of the module, and the directory of the running test's package relative to that root.
func locate() (root, pkg string, err error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", "", err
	}
	for root = dir; root != filepath.Dir(root); root = filepath.Dir(root) {
		_, err = os.Stat(filepath.Join(root, "go.mod"))
		if !errors.Is(err, fs.ErrNotExist) {
			pkg, err = filepath.Rel(root, dir)
			return root, filepath.ToSlash(pkg), err
		}
	}
	return "", "", fmt.Errorf("%s is not in a module", dir)
}

// firstDifference describes the first line in which two different texts differ.
func firstDifference(old, want string) string {
	for number := 1; ; number++ {
		oldLine, oldRest, _ := strings.Cut(old, "\n")
		wantLine, wantRest, _ := strings.Cut(want, "\n")
		if oldLine != wantLine || oldRest == wantRest {
			return fmt.Sprintf("line %d is\n\t%s\nbut the code gives\n\t%s", number, oldLine, wantLine)
		}
		old, want = oldRest, wantRest
	}
}
