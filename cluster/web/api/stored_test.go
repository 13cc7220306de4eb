package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"testing"

	"example.com/gstate/tree"
)

func TestDecodeReadsWhatTheClientWrites(t *testing.T) {
	type id uint64
	type record struct {
		ID      id
		Pointer *uint64
		Quoted  uint64 `json:",string"`
		Keyed   map[uint64][]uint64
		Digits  string
		Any     any
		Raw     json.RawMessage
		Link    tree.Value
		Blob    []byte
	}
	for _, want := range []any{
		uint64(0), uint64(math.MaxInt64), uint64(1 << 63), uint64(math.MaxUint64), []byte("hi"), map[string][]uint64{"a": {1 << 63}}, tree.Path{"a", "b.c"}, "18446744073709551615",
		record{
			1 << 63, new(uint64(math.MaxUint64)), math.MaxUint64, map[uint64][]uint64{1: {1 << 63, 2}, 1 << 63: nil, math.MaxUint64: {}},
			"09223372036854775808", map[string]any{"n": 1.5}, json.RawMessage(`{"_":"$bytes","base64":"aGk="}`), tree.IntValue(1), []byte("hi"),
		},
	} {
		stored, err := tree.ValueOf(want)
		if err != nil {
			t.Fatal(err)
		}
		text := json.RawMessage(stored.String())
		for _, decode := range []func(any) error{Item{Value: text}.Decode, QueryResult{Exists: true, Result: text}.Decode, Event{Exists: true, Result: text}.Decode} {
			got := reflect.New(reflect.TypeOf(want))
			err := decode(got.Interface())
			if err != nil || !reflect.DeepEqual(got.Elem().Interface(), want) {
				t.Errorf("%.300s decodes as %.300s, %v", text, fmt.Sprint(got.Elem()), err)
			}
		}
	}
}

func TestDecodeReadsLinksIntoValues(t *testing.T) {
	const text = `{"Link":{"_":"$ref","path":"a"},"List":[null,{"k":{"_":"$ref","path":"b"}}]}`
	type record struct {
		Link *tree.Value
		List []tree.Value
	}
	for _, dst := range []any{new(tree.Value), new(map[string]tree.Value), new(record)} {
		err := Item{Value: json.RawMessage(text)}.Decode(dst)
		got, _ := tree.ValueOf(dst)
		if err != nil || got.String() != text {
			t.Errorf("%T reads %v, %v", dst, got, err)
		}
	}
}

func TestDecodeRefusesStoredFormsThatDoNotFit(t *testing.T) {
	for text, dst := range map[string]any{
		`"09223372036854775808"`: new(uint32), `"09223372036854775809"`: new(int64), `"18446744073709551616"`: new(uint64),
		`["09223372036854775808", "5"]`: new([]uint64), `{"_":"$bytes","base64":"aGk="}`: new([]int), `{"a":"_"}`: new([]byte),
	} {
		err := Item{Value: json.RawMessage(text)}.Decode(dst)
		_, ok := errors.AsType[*json.UnmarshalTypeError](err)
		if !ok {
			t.Errorf("%s into %T gives %v", text, dst, err)
		}
	}
}
