package web

import (
	"cmp"
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"example.com/gstate/cluster/internal/httpapi/openapi"
	"example.com/gstate/internal/testkit/generated"
)

func TestDescriptionHasTheCommentsOfTheWireTypes(t *testing.T) {
	source, all := parseWireTypes(t), namedSchemas()
	comments := map[string]string{}
	for name := range all {
		if source.structs[name] != nil {
			comments[name] = source.translate(name, source.docs[name])
			for field, comment := range source.fieldComments(name) {
				comments[name+"."+field] = comment
			}
		}
	}
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "\t")
	err := encoder.Encode(comments)
	if err != nil {
		t.Fatal(err)
	}
	generated.File(t, "cluster/internal/httpapi/openapi/comments.json", text.String())
}

func TestFieldsAreDescribedInTheTermsOfJSON(t *testing.T) {
	all := describeAPI().Components.Schemas
	for _, c := range []struct{ object, field, want string }{
		{"Status", "disk_low", "`disk_low` reports that"}, // a comment for two fields
		{"MemberReport", "address", "the peer address"},   // an embedded struct
		{"Usage", "children", "direct children"},          // a comment after the field
		{"Memory", "limit", "fail with \"quota\""},        // a constant
		{"Event", "expelled", "`expelled` lists"},         // another name in Go
		{"TaskTaken", "task", "`task` is absent if"},      // a reference
	} {
		got := all[c.object].Properties[c.field].Description
		if !strings.Contains(got, c.want) {
			t.Errorf("%s.%s is described as %q, want %q in that", c.object, c.field, got, c.want)
		}
	}
	if openapi.String.Description != "" || openapi.Integer.Description != "" {
		t.Error("a field's comment has changed a shared schema")
	}
}

// wireTypes is the source of package api.
type wireTypes struct {
	structs map[string]*ast.StructType
	docs    map[string]*ast.CommentGroup
	// constants has the literal of each constant that is defined by one.
	constants map[string]string
}

func parseWireTypes(t *testing.T) wireTypes {
	source := wireTypes{map[string]*ast.StructType{}, map[string]*ast.CommentGroup{}, map[string]string{}}
	files, err := filepath.Glob("api/*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range parsed.Decls {
			if decl, ok := decl.(*ast.GenDecl); ok {
				source.add(decl)
			}
		}
	}
	return source
}

func (w wireTypes) add(decl *ast.GenDecl) {
	for _, spec := range decl.Specs {
		switch spec := spec.(type) {
		case *ast.TypeSpec:
			w.structs[spec.Name.Name], _ = spec.Type.(*ast.StructType)
			w.docs[spec.Name.Name] = cmp.Or(spec.Doc, decl.Doc)
		case *ast.ValueSpec:
			for i, value := range spec.Values {
				if literal, ok := value.(*ast.BasicLit); ok {
					w.constants[spec.Names[i].Name] = literal.Value
				}
			}
		}
	}
}

// fieldComments returns the comments of a struct's fields by their JSON names. A field without a comment of its own
// gets the nearest one above that names it.
func (w wireTypes) fieldComments(name string) map[string]string {
	comments := map[string]string{}
	var above []*ast.CommentGroup
	for _, field := range w.structs[name].Fields.List {
		if len(field.Names) == 0 {
			maps.Copy(comments, w.fieldComments(field.Type.(*ast.Ident).Name))
			continue
		}
		comment := cmp.Or(field.Doc, field.Comment)
		for _, earlier := range slices.Backward(above) {
			if comment == nil && slices.Contains(wordOrLink.FindAllString(earlier.Text(), -1), field.Names[0].Name) {
				comment = earlier
			}
		}
		if comment != nil {
			comments[jsonName(field)] = w.translate(name, comment)
		}
		above = append(above, field.Doc)
	}
	return comments
}

// wordOrLink matches a word, a link to a Go name, or a quotation, whose words are not names.
var wordOrLink = regexp.MustCompile(`\[\*?[\w.]+\]|"[^"]*"|[\w-]+`)

// translate replaces the Go names in a comment within the named struct with those that the JSON has.
func (w wireTypes) translate(name string, comment *ast.CommentGroup) string {
	words := map[string]string{"nil": "absent"}
	for _, field := range w.structs[name].Fields.List {
		if len(field.Names) > 0 {
			words[field.Names[0].Name] = "`" + jsonName(field) + "`"
		}
	}
	text, subject := strings.Join(strings.Fields(comment.Text()), " "), ""
	if comment == w.docs[name] { // its first word is the type, even if a field has that name too
		text, subject = strings.TrimPrefix(text, name), name
	}
	return subject + wordOrLink.ReplaceAllStringFunc(text, func(word string) string {
		if word[0] == '[' {
			linked := strings.Trim(word, "[*]")
			return cmp.Or(w.constants[linked], linked)
		}
		return cmp.Or(words[word], word)
	})
}

func jsonName(field *ast.Field) string {
	name, _, _ := strings.Cut(reflect.StructTag(strings.Trim(field.Tag.Value, "`")).Get("json"), ",")
	return name
}
