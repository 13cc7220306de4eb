package fsm

import (
	"fmt"
	"math"
	"testing"

	"example.com/gstate/tree"
)

func TestOperationsOnWholeFloatsAndNilContainers(t *testing.T) {
	const rejected = ""
	for _, test := range []struct {
		stored         string
		kind           OperationKind
		path, operand  string
		level2, level3 string
	}{
		{`10`, OpAdd, "v", `0.5`, rejected, `10.5`},
		{`10`, OpAdd, "v", `1.0`, rejected, `11.0`},
		{`10`, OpAdd, "v", `1`, `11`, `11`},
		{`1152921504606847200`, OpAdd, "v", `-1152921504606846976.0`, rejected, `256.0`},
		{`9007199254740993`, OpAdd, "v", `0.5`, rejected, rejected},
		{`10`, OpMin, "v", `9.5`, rejected, `9.5`},
		{`10`, OpMin, "v", `10.0`, rejected, `10`},
		{`10`, OpMax, "v", `9.5`, rejected, `10`},
		{`10`, OpMax, "v", `10.5`, rejected, `10.5`},
		{`9007199254740993`, OpMin, "v", `9007199254740992.0`, rejected, `9007199254740992.0`},
		{`null`, OpAdd, "v", `1`, rejected, `1`},
		{`null`, OpMin, "v", `5`, rejected, `5`},
		{`null`, OpMax, "v", `-0.5`, rejected, `-0.5`},
		{`"09223372036854775808"`, OpAdd, "v", `1`, rejected, `"09223372036854775809"`},
		{`"09223372036854775808"`, OpAdd, "v", `-1`, rejected, `9223372036854775807`},
		{`"09223372036854775808"`, OpAdd, "v", `-9223372036854775808`, rejected, `0`},
		{`"09223372036854775808"`, OpAdd, "v", `0.5`, rejected, rejected},
		{`"09223372036854775808"`, OpMin, "v", `5`, rejected, `5`},
		{`"09223372036854775808"`, OpMax, "v", `5`, rejected, `"09223372036854775808"`},
		{`"09223372036854775808"`, OpMax, "v", `1e20`, rejected, `1e20`},
		{`"00000000000000000005"`, OpAdd, "v", `1`, rejected, rejected},
		{`[1]`, OpUnion, "v", `[1.0,2.0,2]`, `[1,1.0,2.0,2]`, `[1,2.0]`},
		{`[1,1.0,2]`, OpDifference, "v", `[1]`, `[1.0,2]`, `[2]`},
		{`["2026-03-01T13:00:00+01:00"]`, OpDifference, "v", `["2026-03-01T12:00:00Z"]`, `["2026-03-01T13:00:00+01:00"]`, `[]`},
		{`["aGk="]`, OpDifference, "v", `[{"_":"$bytes","base64":"aGk="}]`, `["aGk="]`, `[]`},
		{`[["a","b"]]`, OpDifference, "v", `[{"_":"$ref","path":"a.b"}]`, `[["a","b"]]`, `[]`},
		{`null`, OpAppend, "v", `1`, rejected, `[1]`},
		{`null`, OpUnion, "v", `[1,1,2]`, rejected, `[1,2]`},
		{`null`, OpDifference, "v", `[1]`, rejected, `null`},
		{`{}`, OpAppend, "v.a", `1`, `{"a":[1]}`, `{"a":[1]}`},
		{`null`, OpAppend, "v.a", `1`, `{"a":[1]}`, `{"a":[1]}`},
		{`null`, OpInsert, "v.a", `1`, `{"a":1}`, `{"a":1}`},
		{`null`, OpCreate, "v", `1`, `{"0000000000000002-0000":1}`, `{"0000000000000002-0000":1}`},
		{`false`, OpAppend, "v", `1`, rejected, rejected},
	} {
		for level, want := range map[Level]string{2: test.level2, 3: test.level3} {
			d, code := newDriver(t, level), CodeOK
			if want == rejected {
				want, code = test.stored, CodeWrongKind
			}
			d.must(set(t, "v", test.stored))
			answer, _ := d.try(Operation{Kind: test.kind, Path: parsePath(t, test.path), Value: parseValue(t, test.operand)})
			if got := d.item("v").Value(); answer.Code != code || !got.Equal(parseValue(t, want)) {
				t.Errorf("level %d, %v %s on %s: %v with code %d, want %s", level, test.kind, test.operand, test.stored, got, answer.Code, want)
			}
		}
	}
}

func TestEqualsComparesByEquivalenceFromLevel3(t *testing.T) {
	for _, test := range []struct {
		stored, given string
		equal         bool
	}{
		{`10`, `10.0`, true}, {`10.0`, `10`, true}, {`0`, `-0.0`, true},
		{`{"a":[1,{"b":2.0}]}`, `{"a":[1.0,{"b":2}]}`, true},
		{`["2026-03-01T13:00:00+01:00"]`, `["2026-03-01T12:00:00Z"]`, true},
		{`"aGk="`, `{"_":"$bytes","base64":"aGk="}`, true}, {`["a"]`, `{"_":"$ref","path":"a"}`, true},
		{`10`, `10.5`, false}, {`10`, `"10"`, false}, {`0`, `null`, false},
		{`9007199254740993`, `9007199254740992.0`, false},
		{`9223372036854775807`, `9223372036854775808.0`, false},
	} {
		for _, level := range []Level{2, 3} {
			d := newDriver(t, level)
			d.must(set(t, "v", test.stored))
			equals := Condition{Kind: CondEquals, Path: tree.Path{"v"}, Value: parseValue(t, test.given)}
			answer, _ := d.send(d.encode(Transaction{Conditions: []Condition{equals}}))
			if (answer.Code == CodeOK) != (test.equal && level == 3) {
				t.Errorf("level %d, %s equals %s: code %d", level, test.stored, test.given, answer.Code)
			}
		}
	}
}

func TestRemoveAtClosesTheGap(t *testing.T) {
	for _, test := range []struct {
		level  Level
		stored string
		index  int64
		want   string
		code   Code
	}{
		{3, `["x","y","z"]`, 0, `["y","z"]`, CodeOK},
		{3, `["x","y","z"]`, 1, `["x","z"]`, CodeOK},
		{3, `["x","y","z"]`, 2, `["x","y"]`, CodeOK},
		{3, `[{"a":1},{"b":[2]}]`, 0, `[{"b":[2]}]`, CodeOK},
		{3, `[1,1]`, 0, `[1]`, CodeOK},
		{3, `[1]`, 0, `[]`, CodeOK},
		{3, `[1]`, 1, `[1]`, CodeNotFound},
		{3, `[1]`, 1 << 40, `[1]`, CodeNotFound},
		{3, `null`, 0, `null`, CodeNotFound},
		{3, `[1]`, -1, `[1]`, CodeInvalid},
		{3, `{"0":1}`, 0, `{"0":1}`, CodeWrongKind},
		{3, `"x"`, 0, `"x"`, CodeWrongKind},
		{2, `[1]`, 0, `[1]`, CodeInvalid},
	} {
		d := newDriver(t, test.level)
		d.must(set(t, "v", test.stored))
		answer, _ := d.try(write(OpRemoveAt, tree.IntValue(test.index), "v"))
		if got := d.item("v").Value().String(); answer.Code != test.code || got != test.want {
			t.Errorf("%+v: %s with code %d", test, got, answer.Code)
		}
	}
}

func TestRemoveAtDeletesTheDependentsOfTheLastIndex(t *testing.T) {
	d := newDriver(t, ProtectLevel-1)
	d.must(set(t, "v", `[1,2]`), set(t, "dependent", `1`), Operation{Kind: OpKeepWhile, Keeper: tree.Path{"v", "1"}})
	d.step(EncodeRaise(KnownLevel))
	d.must(write(OpRemoveAt, tree.IntValue(1), "v"))
	if got := d.item().Value().String(); got != `{"v":[1]}` {
		t.Errorf("the tree is %s", got)
	}
}

func TestLargeUnsignedOperandsNeedLevel3(t *testing.T) {
	const large = `"18446744073709551614"`
	for _, test := range []struct {
		level        Level
		kind         OperationKind
		stored, want string
		code         Code
	}{
		{3, OpAdd, `1`, `"18446744073709551615"`, CodeOK},
		{3, OpAdd, `-1`, `"18446744073709551613"`, CodeOK},
		{3, OpAdd, `2`, `2`, CodeTooLarge},
		{3, OpAdd, large, large, CodeTooLarge},
		{3, OpAdd, `0.5`, `0.5`, CodeWrongKind},
		{3, OpMax, `7`, large, CodeOK},
		{3, OpMin, `7`, `7`, CodeOK},
		{3, OpMin, `"18446744073709551615"`, large, CodeOK},
		{2, OpMax, `7`, `7`, CodeInvalid},
	} {
		d := newDriver(t, test.level)
		d.must(set(t, "v", test.stored))
		answer, _ := d.try(write(test.kind, parseValue(t, large), "v"))
		if got := d.item("v").Value().String(); answer.Code != test.code || got != test.want {
			t.Errorf("%+v: %s with code %d", test, got, answer.Code)
		}
	}
}

func TestArrayOperationsAcceptGapsFromLevel3(t *testing.T) {
	const gapped = `{"0":"a","2":"c","3":"d"}`
	withGap := func(level Level) *driver {
		d := newDriver(t, level)
		d.must(set(t, "v", `["a","b","c","d"]`), Operation{Kind: OpRemove, Path: tree.Path{"v", "1"}})
		return d
	}
	for _, test := range []struct {
		kind          OperationKind
		operand, want string
		code          Code
	}{
		{OpAppend, `"e"`, `{"0":"a","2":"c","3":"d","4":"e"}`, CodeOK},
		{OpUnion, `["c","e","f"]`, `{"0":"a","2":"c","3":"d","4":"e","5":"f"}`, CodeOK},
		{OpUnion, `["c"]`, gapped, CodeOK},
		{OpDifference, `["d"]`, `["a","c"]`, CodeOK},
		{OpDifference, `["b"]`, gapped, CodeOK},
		{OpRemoveAt, `1`, `["a","d"]`, CodeOK},
		{OpRemoveAt, `3`, gapped, CodeNotFound},
	} {
		for _, level := range []Level{2, 3} {
			d := withGap(level)
			answer, _ := d.try(write(test.kind, parseValue(t, test.operand), "v"))
			got := d.item("v").Value().String()
			if level == 3 && (answer.Code != test.code || got != test.want) || level == 2 && (answer.Code == CodeOK || got != gapped) {
				t.Errorf("level %d, %+v: %s with code %d", level, test, got, answer.Code)
			}
		}
	}
	for given, from := range map[string]Level{gapped: 2, `["a","c","d"]`: 3, `["a","d","c"]`: 4} {
		for _, level := range []Level{2, 3} {
			d := withGap(level)
			equals := Condition{Kind: CondEquals, Path: tree.Path{"v"}, Value: parseValue(t, given)}
			if answer, _ := d.send(d.encode(Transaction{Conditions: []Condition{equals}})); (answer.Code == CodeOK) != (level >= from) {
				t.Errorf("level %d, equals %s: code %d", level, given, answer.Code)
			}
		}
	}
}

func TestCreatedKeysKeepTheirFormat(t *testing.T) {
	for _, revision := range []uint64{0, 9, 10, 1e15, 1e16 - 1, 1e16, math.MaxUint64} {
		for _, n := range []int{0, 10, 9999, 10000} {
			if got, want := createdKey(revision, n), fmt.Sprintf("%016d-%04d", revision, n); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	}
}
