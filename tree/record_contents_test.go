package tree

import (
	"bytes"
	"fmt"
	"math"
	"runtime"
	"strings"
	"testing"
	"weak"
)

// The race detector turns on checkptr, which checks each conversion of contents.ref.
func TestRecordsKeepEveryLeafThroughCollections(t *testing.T) {
	leaves := func() []Value {
		text, path := strings.Repeat("x", 64), Path{"a", strings.Repeat("b", 2)}
		return []Value{
			{}, BoolValue(false), BoolValue(true), IntValue(0), IntValue(math.MinInt64), IntValue(-1), FloatValue(-1.5),
			StringValue(""), StringValue(text[64:]), StringValue(text[63:]), StringValue(text), StringValue(strings.Repeat("y", 1<<16)),
			BytesValue(nil), BytesValue([]byte{0}), LinkValue(nil), LinkValue(Path{}), linkOf(path[2:]), LinkValue(path),
		}
	}
	e := New().Edit()
	for i, leaf := range leaves() {
		must(t, e.Set(Path{"paged", indexKey(i)}, leaf))
		must(t, e.Set(Path{"alone", indexKey(i), ""}, leaf)) // if it is packed, it ends its block
	}
	written := e.Tree()
	decoded, err := Decode(bytes.NewReader(encode(t, written)))
	must(t, err)
	runtime.GC()
	for _, tr := range []*Tree{written, decoded} {
		check(t, tr)
		for i, want := range leaves() {
			for _, p := range []Path{{"paged", indexKey(i)}, {"alone", indexKey(i), ""}} {
				if r := tr.root.descend(p); !r.isLeaf() || r.kind() != want.Kind() || !r.value().Equal(want) {
					t.Errorf("%q is %.40v, want %.40v", p, r.wholeValue(), want)
				}
			}
		}
	}
}

func TestParentIsPackedAgainAfterItsTotalsExceededSixteenBits(t *testing.T) {
	for _, large := range []Value{StringValue(strings.Repeat("x", 1<<16)), LinkValue(Path{"a"}), fieldsOf(1<<16, mixedField)} {
		e := New().Edit()
		must(t, e.Set(Path{"a"}, ObjectValue(map[string]Value{"large": large, "small": IntValue(1)})))
		must(t, e.Set(Path{"a", "large"}, IntValue(2)))
		tr := e.Tree()
		check(t, tr)
		if a, _ := tr.Get(Path{"a"}); !a.record().isPacked() || a.Count() != 2 || a.Bytes() != 11+2*scalarBytes || a.HasLinks() {
			t.Errorf("after a %v: %d items of %d bytes; links: %v", large.Kind(), a.Count(), a.Bytes(), a.HasLinks())
		}
	}
}

func TestKeptKeysKeepNoRecordAlive(t *testing.T) {
	const rows = 100
	parseText := func(text string) Query {
		q, err := ParseQueryText(text)
		must(t, err)
		return q
	}
	keysOf := func(v Value) (keys []string) {
		for key := range v.Members() {
			keys = append(keys, key)
		}
		for _, element := range v.elements() {
			keys = append(keys, element.Str())
		}
		return keys
	}
	itemKeys := func(tr *Tree) (keys []string) {
		parent, _ := tr.Get(Path{"rows"})
		for key, row := range parent.Children() {
			keys = append(keys, key, row.Key())
		}
		return keys
	}
	allKeys, err := ParseQuery([]byte(`{"_":"$at","path":"rows","query":{"_":"$key"}}`))
	must(t, err)
	sources := map[string]func(*Tree) []string{
		"items": itemKeys,
		"value": func(tr *Tree) []string { return keysOf(tr.root.child("rows").wholeValue()) },
		"diff": func(tr *Tree) (keys []string) {
			for change := range Diff(treeOf(t, `{"rows":{}}`), tr) {
				keys = append(keys, change.Path[:min(len(change.Path), 2)]...)
			}
			return keys
		},
		"query": func(tr *Tree) []string {
			v, _ := allKeys.Eval(tr)
			return keysOf(v)
		},
		"deltas": func(tr *Tree) (keys []string) {
			empty, q := treeOf(t, `{"rows":{}}`), parseText(`rows`)
			since := q.Result(empty)
			for _, delta := range Internals.DeltasByChild(since.Next(empty, tr), since) {
				keys = append(keys, delta.Path...)
			}
			return keys
		},
		"slice": func(tr *Tree) []string {
			slice, _ := Internals.RouteOf(parseText(`rows[field_00 = 0]`)).Slice(tr, nil)
			return itemKeys(slice.Tree)
		},
		"journal": func(tr *Tree) (keys []string) {
			e := tr.Edit()
			Internals.KeepJournal(e)
			for _, key := range itemKeys(tr) {
				must(t, e.Delete(Path{"rows", key}))
			}
			e.Tree()
			for _, write := range Internals.Journal(e) {
				keys = append(keys, write.Path...)
			}
			return keys
		},
	}
	// keep returns the keys of the rows of a tree that is then unreachable, and the parts of that tree.
	keep := func(source func(*Tree) []string, decode bool) (keys []string, records []weak.Pointer[record], data []weak.Pointer[byte]) {
		e := New().Edit()
		for i := range rows {
			row := []Value{StringValue(strings.Repeat("x", 100+i)), fieldsOf(8, mixedField), fieldsOf(70, mixedField)}[i%3]
			must(t, e.Set(Path{"rows", fmt.Sprint("row-", i)}, row))
		}
		tr := e.Tree()
		if decode {
			tr, err = Decode(bytes.NewReader(encode(t, tr)))
			must(t, err)
		}
		for row := range tr.root.child("rows").contents.all() {
			records, data = append(records, weak.Make(row)), append(data, weak.Make((*byte)(row.contents.ref)))
		}
		return source(tr), records, data
	}
	for name, source := range sources {
		for _, decode := range []bool{false, true} {
			keys, records, data := keep(source, decode)
			if len(keys) < rows/2 {
				t.Fatalf("%s: only %d keys", name, len(keys))
			}
			runtime.GC()
			runtime.GC() // a sync.Pool keeps its content for one more cycle
			for i := range records {
				if records[i].Value() != nil || data[i].Value() != nil {
					t.Fatalf("%s, decoded %v: the keys keep row %d alive", name, decode, i)
				}
			}
			runtime.KeepAlive(keys)
		}
	}
}
