package tree_test

import (
	"encoding/json"
	"errors"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"example.com/gstate/tree"
)

type tupleRecord struct {
	Name   string         `json:"name"`
	Number float64        `json:"number"`
	Quoted int64          `json:"quoted,string"`
	Ptr    *int           `json:"ptr"`
	At     time.Time      `json:"at"`
	Wait   time.Duration  `json:"wait"`
	IP     netip.Addr     `json:"ip"`
	Hash   []byte         `json:"hash"`
	Tags   []string       `json:"tags"`
	Any    any            `json:"any"`
	Target tree.Value     `json:"target"`
	Labels map[string]int `json:"labels"`
	Owner  struct {
		Name string `json:"name"`
	} `json:"owner"`
	tree.Unknown
}

type tupleMarshaled struct{ Name string }

func (m tupleMarshaled) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]string{"login": m.Name})
}

func TestTupleSelectsRecordsWithTheSameFields(t *testing.T) {
	const same, differs, exempt = "same", "differs", "exempt"
	for _, test := range []struct {
		fields                []string
		written, stored, want string
	}{
		{[]string{"name"}, `{"name":"a"}`, `{"name":"a","number":1}`, same},
		{[]string{"name"}, `{"name":"a"}`, `{"name":"A"}`, differs},
		{[]string{"name"}, `{"name":"a"}`, `{"Name":"a"}`, same},
		{[]string{"name"}, `{"NAME":"a"}`, `{"name":"a"}`, same},
		{[]string{"name"}, `{"name":""}`, `{"name":""}`, exempt},
		{[]string{"name"}, `{"name":null}`, `{"name":null}`, exempt},
		{[]string{"name"}, `{}`, `{}`, exempt},
		{[]string{"name"}, `null`, `null`, exempt},
		{[]string{"number"}, `{"number":1}`, `{"number":1.0}`, same},
		{[]string{"number"}, `{"number":0}`, `{"number":0}`, same},
		{[]string{"number"}, `{"number":0}`, `{}`, differs},
		{[]string{"number"}, `{"number":0}`, `{"number":null}`, differs},
		{[]string{"quoted"}, `{"quoted":"9007199254740993"}`, `{"quoted":"9007199254740993"}`, same},
		{[]string{"quoted"}, `{"quoted":"9007199254740993"}`, `{"quoted":"9007199254740992"}`, differs},
		{[]string{"ptr"}, `{"ptr":0}`, `{"ptr":0}`, same},
		{[]string{"ptr"}, `{"ptr":0}`, `{"ptr":null}`, differs},
		{[]string{"at"}, `{"at":"2026-01-01T01:00:00+01:00"}`, `{"at":"2026-01-01T00:00:00Z"}`, same},
		{[]string{"wait"}, `{"wait":1000000000}`, `{"wait":"1s"}`, same},
		{[]string{"ip"}, `{"ip":"192.0.2.1"}`, `{"ip":"192.0.2.1"}`, same},
		{[]string{"hash"}, `{"hash":"AQI="}`, `{"hash":"AQI="}`, same},
		{[]string{"hash"}, `{"hash":"AQI="}`, `{"hash":"AQM="}`, differs},
		{[]string{"tags"}, `{"tags":["a","b"]}`, `{"tags":["a","b"]}`, same},
		{[]string{"tags"}, `{"tags":["a","b"]}`, `{"tags":["a"]}`, differs},
		{[]string{"tags"}, `{"tags":[]}`, `{"tags":[]}`, exempt},
		{[]string{"tags.0"}, `{"tags":["a","b"]}`, `{"tags":["a"]}`, same},
		{[]string{"any"}, `{"any":9007199254740993}`, `{"any":9007199254740992}`, differs},
		{[]string{"any"}, `{"any":false}`, `{"any":false}`, same},
		{[]string{"labels.x"}, `{"labels":{"x":1}}`, `{"labels":{"x":1,"y":2}}`, same},
		{[]string{"owner"}, `{"owner":{"name":"a"}}`, `{"owner":{"name":"a"}}`, same},
		{[]string{"owner.name", "name"}, `{"name":"a","owner":{"name":"b"}}`, `{"name":"a","Owner":{"name":"b"}}`, same},
		{[]string{"owner.name", "name"}, `{"name":"a","owner":{"name":"b"}}`, `{"name":"b","owner":{"name":"a"}}`, differs},
		{[]string{"owner.name", "name"}, `{"name":"a"}`, `{"name":"a"}`, exempt},
	} {
		tuple, err := tree.Internals.TupleOf(reflect.TypeFor[tupleRecord](), test.fields...)
		written, _ := tree.ParseJSON([]byte(test.written))
		stored, _ := tree.ParseJSON([]byte(test.stored))
		edit := tree.New().Edit()
		err = errors.Join(err, edit.Set(tree.Path{"all", "x"}, stored))
		if err != nil {
			t.Fatal(test, err)
		}
		where, applies, err := tuple.Matching(written)
		if err != nil || applies == (test.want == exempt) {
			t.Errorf("%v: applies is %t, %v", test, applies, err)
		}
		if !applies {
			continue
		}
		edit.Commit()
		state := edit.Tree()
		found, _, err := tree.Find[tupleRecord](state, tree.Path{"all"}, tree.Search{Where: where})
		item, _ := state.Get(tree.Path{"all", "x"})
		paths := tuple.MatchedAt(item, where)
		if want := test.want == same; err != nil || (len(found) == 1) != want || (len(paths) == len(test.fields)) != want {
			t.Errorf("%v: found %d, matched at %v, %v", test, len(found), paths, err)
		}
	}
}

func TestTupleRefusesWhatItCannotCompare(t *testing.T) {
	record, marshaled := reflect.TypeFor[tupleRecord](), reflect.TypeFor[tupleMarshaled]()
	for _, test := range []struct {
		typ    reflect.Type
		fields []string
		value  any
		valid  bool
	}{
		{record, nil, tupleRecord{}, false},
		{record, []string{"$key"}, tupleRecord{}, false},
		{record, []string{"name", "Name"}, tupleRecord{}, false},
		{record, []string{"nmae"}, tupleRecord{}, false},
		{record, []string{"target"}, map[string]any{"target": tree.Path{"x"}}, false},
		{record, []string{"any.x"}, map[string]any{"any": tree.Path{"x"}}, false},
		{record, []string{"hash"}, tupleRecord{Hash: []byte{1}}, true},
		{record, []string{"at", "wait", "ip"}, tupleRecord{IP: netip.IPv6Loopback()}, true},
		{marshaled, []string{"login"}, tupleMarshaled{"a"}, true},
		{marshaled, []string{"logon"}, tupleMarshaled{"a"}, false},
		{marshaled, []string{"Name"}, tupleMarshaled{"a"}, false},
		{reflect.TypeFor[string](), []string{""}, "a", true},
	} {
		value, err := tree.ValueOf(test.value)
		if err != nil {
			t.Fatal(err)
		}
		applies := false
		tuple, err := tree.Internals.TupleOf(test.typ, test.fields...)
		if err == nil {
			_, applies, err = tuple.Matching(value)
		}
		if applies != test.valid || errors.Is(err, tree.ErrInvalid) == test.valid {
			t.Errorf("%v of %v: applies is %t, %v", test.fields, test.typ, applies, err)
		}
	}
}
