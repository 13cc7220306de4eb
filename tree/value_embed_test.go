package tree

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
)

type embeddingRecord struct {
	ID     string                `json:"id,case:strict"`
	Place  *typedPlace           `json:",embed"`
	Others map[string]typedPlace `json:",embed"`
}

func TestEmbeddedFieldUnderItsOldKeyIsNotReadAsEmpty(t *testing.T) {
	for stored, fails := range map[string]bool{
		`{"id":"a","Place":{"city":"Oslo"},"Others":null}`: true, `{"id":"a","Others":{"x":{"city":"Oslo"}}}`: true,
		`{"id":"a","Place":null,"Others":{}}`: false,
	} {
		v := parse(t, stored)
		for _, decode := range []func(any) error{v.Decode, storedItem(t, v).Decode} {
			var out embeddingRecord
			err := decode(&out)
			_, mismatch := errors.AsType[*json.UnmarshalTypeError](err)
			if mismatch != fails || (err != nil) != fails || fails && !strings.Contains(err.Error(), `"embed"`) || out.ID != "a" || out.Others != nil {
				t.Errorf("%s decodes as %+v, %v", stored, out, err)
			}
		}
	}
}

func TestQueriesAndSearchesFollowTagOptions(t *testing.T) {
	tr := treeOf(t, `{"hooks":{"a":{"id":"a","city":"Oslo","ID":{"city":"Bern","code":1}},"b":{"id":"b","city":"Rome","work":{"city":"Graz"}}}}`)
	query, err := Internals.QueryFor[embeddingRecord](Group{at: hooksPath}, Condition{})
	must(t, err)
	got, _ := query.Eval(tr)
	if got.String() != `{"a":{"ID":{"city":"Bern"},"city":"Oslo","id":"a"},"b":{"city":"Rome","id":"b","work":{"city":"Graz"}}}` {
		t.Errorf("the query gives %v", got)
	}
	for want, where := range map[string]Condition{"a": Field("city").Equals("Oslo"), "b": Field("work.city").Equals("Graz")} {
		keys := pagedKeys[embeddingRecord](t, tr, Search{Where: where})
		if keys != want {
			t.Errorf("found %q, want %q", keys, want)
		}
	}
	type strict struct {
		ID string `json:"id,case:strict"`
	}
	query, err = Internals.QueryFor[strict](Group{at: hooksPath}, Condition{})
	must(t, err)
	portable, err := ParseQuery([]byte(query.String()))
	must(t, err)
	for _, q := range []Query{query, portable} {
		got, _ := q.Eval(tr)
		if got.String() != `{"a":{"id":"a"},"b":{"id":"b"}}` {
			t.Errorf("%v gives %v", q, got)
		}
	}
}
