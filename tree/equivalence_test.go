package tree

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strings"
	"testing"
)

// equivalenceClasses lists values in JSON. Two are equivalent exactly if they are in one row.
var equivalenceClasses = [][]string{
	{`null`}, {`false`}, {`true`}, {`0`, `0.0`, `-0.0`}, {`1`, `1.0`}, {`"1"`}, {`1.5`}, {`1e20`}, {`-1e20`},
	{`9007199254740993`}, {`9007199254740992`, `9007199254740992.0`}, {`9223372036854775807`},
	{`"09223372036854775808"`, `9223372036854775808.0`, `{"_":"$bytes","base64":"09223372036854775808"}`},
	{`"09223372036854775809"`}, {`"9223372036854775808"`}, {`"18446744073709551615"`}, {`18446744073709551616.0`}, {`"1000000000000000000x"`},
	{`""`, `{"_":"$bytes","base64":""}`}, {`"aGk="`, `{"_":"$bytes","base64":"aGk="}`}, {`"aGl="`}, {`"aGk"`}, {`"hi"`},
	{`"2026-03-01T12:00:00Z"`, `"2026-03-01T13:00:00.000+01:00"`}, {`"2026-03-01T12:00:00"`}, {`"2026-03-01T12:00:00.1Z"`},
	{`[]`, `{"_":"$ref","path":""}`}, {`{}`}, {`["a","b"]`, `{"_":"$ref","path":"a.b"}`}, {`["a"]`}, {`{"0":"a"}`},
	{`{"a":[1,"aGk="]}`, `{"a":[1.0,{"_":"$bytes","base64":"aGk="}]}`}, {`{"b":[1,"aGk="]}`},
}

func TestEquivalenceAgreesWithItsKeys(t *testing.T) {
	for i, class := range equivalenceClasses {
		for _, stored := range class {
			item, _ := treeOf(t, `{"v":`+stored+`}`).Get(Path{"v"})
			for j, other := range equivalenceClasses {
				for _, given := range other {
					v, err := ParseJSON([]byte(given))
					must(t, err)
					key := Internals.AppendEquivalenceKey(v, nil)
					_, found := Internals.FindEquivalent(item, map[string]bool{string(key): true}, len(key), nil)
					if got := item.Equivalent(v); got != (i == j) || found != got {
						t.Errorf("%s and %s: equivalent %t, same key %t", stored, given, got, found)
					}
				}
			}
		}
	}
}

// selectKeys returns the keys that a condition on the field F selects below "all", and checks that
// an index does not change them.
func selectKeys(t *testing.T, tr *Tree, c Condition) (keys []string) {
	t.Helper()
	q, err := Subtree(Path{"all"}).Select(Keys().Where(c).OrderBy("F").Limit(999))
	must(t, err)
	by, err := IndexQuery(Path{"all"}, "F")
	must(t, err)
	result, _ := q.Eval(tr)
	if indexed, _ := q.EvalIndexed(tr, IndexOf(by.Result(tr), tr)); !indexed.Equal(result) {
		t.Errorf("%v: %v with an index, %v without", q, indexed, result)
	}
	must(t, result.Decode(&keys))
	slices.Sort(keys)
	return keys
}

func fieldConditions(v any) map[string]Condition {
	f := Field("F")
	return map[string]Condition{"=": f.Equals(v), "in =": f.In(v), "<>": f.Differs(v), "<": f.Below(v), "<=": f.AtMost(v), ">": f.Above(v), ">=": f.AtLeast(v)}
}

func TestIndexOfMixedFormsChangesNoResult(t *testing.T) {
	all := slices.Concat(equivalenceClasses...)
	var members []string
	for i, text := range all {
		if !strings.Contains(text, "$ref") { // a link would disable the index
			members = append(members, fmt.Sprintf(`"%d":{"F":%s}`, i, text))
		}
	}
	tr := treeOf(t, `{"all":{`+strings.Join(members, ",")+`}}`)
	for _, text := range all {
		v, err := ParseJSON([]byte(text))
		must(t, err)
		for operator, c := range fieldConditions(v) {
			if strings.HasSuffix(operator, " =") || operator == "=" || v.isLeaf() && v.Kind() != Null {
				selectKeys(t, tr, c)
			}
		}
	}
}

// checkOwnValues stores each value in a struct field, and checks every condition against compare.
func checkOwnValues[T any](t *testing.T, compare func(a, b T) int, values ...T) {
	edit := New().Edit()
	for i, v := range values {
		stored, err := ValueOf(struct{ F T }{v})
		must(t, err)
		must(t, edit.Set(Path{"all", fmt.Sprint(i)}, stored))
	}
	for _, given := range values {
		for operator, c := range fieldConditions(given) {
			var want []string
			for i, v := range values {
				if strings.Contains(operator, []string{"<", "=", ">"}[cmp.Compare(compare(v, given), 0)+1]) {
					want = append(want, fmt.Sprint(i))
				}
			}
			if got := selectKeys(t, edit.Tree(), c); !slices.Equal(got, want) {
				t.Errorf("%T field %s %v: %v, want %v", given, operator, given, got, want)
			}
		}
	}
}

func TestStructFieldsCompareAsTheirGoValues(t *testing.T) {
	checkOwnValues(t, bytes.Compare, []byte{}, []byte{0}, []byte{0xff}, []byte("hi"), []byte("hi!"), []byte("hi! there"), []byte{0xd0, 1})
	checkOwnValues(t, cmp.Compare[float32], 0.1, 0.3, -2.7, 1<<30, math.MaxFloat32)
	checkOwnValues(t, comparePaths, Path{}, Path{"a"}, Path{"a", "b", "c"}, Path{"2"}, Path{"10"})
	checkOwnValues(t, cmp.Compare[uint64], 0, 5, math.MaxInt64, 1<<63, 1e19, math.MaxUint64)
}

func TestQueriesMatchAnArrayWithGapsByItsElements(t *testing.T) {
	edit := treeOf(t, `{"all":{"k":{"F":["x","y","z"]}}}`).Edit()
	must(t, edit.Remove(Path{"all", "k", "F", "1"}))
	for _, given := range []any{[]string{"x", "z"}, map[int]string{0: "x", 2: "z"}} {
		for _, c := range []Condition{Field("F").Equals(given), Field("F").In(1, given)} {
			if len(selectKeys(t, edit.Tree(), c)) != 1 {
				t.Errorf("%v does not match", c)
			}
		}
	}
}

func TestBigIntegerErrorNamesTheFieldAndTheLimit(t *testing.T) {
	_, err := ValueOf(struct{ Balance *big.Int }{new(big.Int).Lsh(big.NewInt(1), 80)})
	const want = "convert Balance: marshal big.Int: a number must fit in an int64 (-2^63 to 2^63-1) or a float64, or be stored as a string: integer 1208925819614629174706176 is out of range for int64: invalid"
	if !errors.Is(err, ErrInvalid) || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestNilFieldsEqualTheirGoValues(t *testing.T) {
	tr := treeOf(t, `{"all":{"nil":{"F":null},"other":{"F":1}}}`)
	for _, given := range []any{[]byte(nil), Path(nil), []string(nil), (*int)(nil)} {
		if got := selectKeys(t, tr, Field("F").Equals(given)); !slices.Equal(got, []string{"nil"}) {
			t.Errorf("a nil %T selects %v", given, got)
		}
	}
}
