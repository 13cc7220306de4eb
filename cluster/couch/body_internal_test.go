package couch

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"example.com/gstate/tree"
)

func FuzzPlainDocumentsParseLikeAnyOther(f *testing.F) {
	for _, text := range []string{
		`{}`, `null`, `[]`, `{"_id":"a","_rev":"1-b","n":1,"f":1.0,"z":-0,"e":1e2,"s":"\u00e9\n","o":{"_x":[null,true],"":{}}}`,
		`{"_id":7}`, `{"_id":null,"_deleted":true}`, `{"_deleted":"yes"}`, `{"_ID":"a"}`, `{"_other":1}`, `{"_conflicts":["1-a"]}`,
		`{"_revisions":{"start":2,"ids":["b","a"]}}`, `{"_revisions":{"start":2.5}}`, `{"_attachments":{"a":{"length":1}}}`,
		`{"a":1,"a":2}`, `{"#":1}`, `{"a":{"#":1}}`, `{"a":"\ud800"}`, `{"a":9223372036854775808}`, `{"a":0.12345678901234567890123}`,
		`{"a":[{"_":"$ref","path":"b.c"}]}`, `{"a":{"_":"$ref","path":["b"]}}`, `{"a":{"_":"$bytes","base64":"aGk="}}`, `{"_":"$ref","path":"b"}`,
	} {
		f.Add([]byte(text))
	}
	for depth := tree.MaxDepth - 1; depth <= tree.MaxDepth+2; depth++ {
		f.Add([]byte(`{"a":` + strings.Repeat("[", depth) + strings.Repeat("]", depth) + "}"))
	}
	d := database{name: "db", path: tree.Path{"db"}}
	describe := func(own reservedFields, err error) string {
		return fmt.Sprint(own.ID, own.Rev, own.Deleted, own.Revisions, len(own.Attachments), err != nil)
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		own, content, err := d.parseMembers(text)
		wantOwn, wantContent, wantErr := d.parseAnyMembers(text)
		got, want := describe(own, err), describe(wantOwn, wantErr)
		if got != want || !maps.EqualFunc(content, wantContent, tree.Value.Equal) {
			t.Errorf("got %s with %v, want %s with %v", got, content, want, wantContent)
		}
	})
}
