package fsm

import (
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

func TestOperationsOnWholeFloatsAndNilContainers(t *testing.T) {
	const rejected = ""
	for _, test := range []struct {
		stored         string
		kind           protocol.OperationKind
		path, operand  string
		level2, level3 string
	}{
		{`10`, protocol.OpAdd, "v", `0.5`, rejected, `10.5`},
		{`10`, protocol.OpAdd, "v", `1.0`, rejected, `11.0`},
		{`10`, protocol.OpAdd, "v", `1`, `11`, `11`},
		{`1152921504606847200`, protocol.OpAdd, "v", `-1152921504606846976.0`, rejected, `256.0`},
		{`9007199254740993`, protocol.OpAdd, "v", `0.5`, rejected, rejected},
		{`10`, protocol.OpMin, "v", `9.5`, rejected, `9.5`},
		{`10`, protocol.OpMin, "v", `10.0`, rejected, `10`},
		{`10`, protocol.OpMax, "v", `9.5`, rejected, `10`},
		{`10`, protocol.OpMax, "v", `10.5`, rejected, `10.5`},
		{`9007199254740993`, protocol.OpMin, "v", `9007199254740992.0`, rejected, `9007199254740992.0`},
		{`null`, protocol.OpAdd, "v", `1`, rejected, `1`},
		{`null`, protocol.OpMin, "v", `5`, rejected, `5`},
		{`null`, protocol.OpMax, "v", `-0.5`, rejected, `-0.5`},
		{`"09223372036854775808"`, protocol.OpAdd, "v", `1`, rejected, `"09223372036854775809"`},
		{`"09223372036854775808"`, protocol.OpAdd, "v", `-1`, rejected, `9223372036854775807`},
		{`"09223372036854775808"`, protocol.OpAdd, "v", `-9223372036854775808`, rejected, `0`},
		{`"09223372036854775808"`, protocol.OpAdd, "v", `0.5`, rejected, rejected},
		{`"09223372036854775808"`, protocol.OpMin, "v", `5`, rejected, `5`},
		{`"09223372036854775808"`, protocol.OpMax, "v", `5`, rejected, `"09223372036854775808"`},
		{`"09223372036854775808"`, protocol.OpMax, "v", `1e20`, rejected, `1e20`},
		{`"00000000000000000005"`, protocol.OpAdd, "v", `1`, rejected, rejected},
		{`[1]`, protocol.OpUnion, "v", `[1.0,2.0,2]`, `[1,1.0,2.0,2]`, `[1,2.0]`},
		{`[1,1.0,2]`, protocol.OpDifference, "v", `[1]`, `[1.0,2]`, `[2]`},
		{`["2026-03-01T13:00:00+01:00"]`, protocol.OpDifference, "v", `["2026-03-01T12:00:00Z"]`, `["2026-03-01T13:00:00+01:00"]`, `[]`},
		{`["aGk="]`, protocol.OpDifference, "v", `[{"_":"$bytes","base64":"aGk="}]`, `["aGk="]`, `[]`},
		{`[["a","b"]]`, protocol.OpDifference, "v", `[{"_":"$ref","path":"a.b"}]`, `[["a","b"]]`, `[]`},
		{`null`, protocol.OpAppend, "v", `1`, rejected, `[1]`},
		{`null`, protocol.OpUnion, "v", `[1,1,2]`, rejected, `[1,2]`},
		{`null`, protocol.OpDifference, "v", `[1]`, rejected, `null`},
		{`{}`, protocol.OpAppend, "v.a", `1`, `{"a":[1]}`, `{"a":[1]}`},
		{`null`, protocol.OpAppend, "v.a", `1`, `{"a":[1]}`, `{"a":[1]}`},
		{`null`, protocol.OpInsert, "v.a", `1`, `{"a":1}`, `{"a":1}`},
		{`null`, protocol.OpCreate, "v", `1`, `{"0000000000000002-0000":1}`, `{"0000000000000002-0000":1}`},
		{`false`, protocol.OpAppend, "v", `1`, rejected, rejected},
	} {
		for level, want := range map[protocol.Level]string{2: test.level2, 3: test.level3} {
			d, code := newDriver(t, level), protocol.CodeOK
			if want == rejected {
				want, code = test.stored, protocol.CodeWrongKind
			}
			d.must(set(t, "v", test.stored))
			answer, _ := d.try(protocol.Operation{Kind: test.kind, Path: parsePath(t, test.path), Value: parseValue(t, test.operand)})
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
		for _, level := range []protocol.Level{2, 3} {
			d := newDriver(t, level)
			d.must(set(t, "v", test.stored))
			equals := protocol.Condition{Kind: protocol.CondEquals, Path: tree.Path{"v"}, Value: parseValue(t, test.given)}
			answer, _ := d.send(d.encode(protocol.Transaction{Conditions: []protocol.Condition{equals}}))
			if (answer.Code == protocol.CodeOK) != (test.equal && level == 3) {
				t.Errorf("level %d, %s equals %s: code %d", level, test.stored, test.given, answer.Code)
			}
		}
	}
}

func TestRemoveAtClosesTheGap(t *testing.T) {
	for _, test := range []struct {
		level  protocol.Level
		stored string
		index  int64
		want   string
		code   protocol.Code
	}{
		{3, `["x","y","z"]`, 0, `["y","z"]`, protocol.CodeOK},
		{3, `["x","y","z"]`, 1, `["x","z"]`, protocol.CodeOK},
		{3, `["x","y","z"]`, 2, `["x","y"]`, protocol.CodeOK},
		{3, `[{"a":1},{"b":[2]}]`, 0, `[{"b":[2]}]`, protocol.CodeOK},
		{3, `[1,1]`, 0, `[1]`, protocol.CodeOK},
		{3, `[1]`, 0, `[]`, protocol.CodeOK},
		{3, `[1]`, 1, `[1]`, protocol.CodeNotFound},
		{3, `[1]`, 1 << 40, `[1]`, protocol.CodeNotFound},
		{3, `null`, 0, `null`, protocol.CodeNotFound},
		{3, `[1]`, -1, `[1]`, protocol.CodeInvalid},
		{3, `{"0":1}`, 0, `{"0":1}`, protocol.CodeWrongKind},
		{3, `"x"`, 0, `"x"`, protocol.CodeWrongKind},
		{2, `[1]`, 0, `[1]`, protocol.CodeInvalid},
	} {
		d := newDriver(t, test.level)
		d.must(set(t, "v", test.stored))
		answer, _ := d.try(write(protocol.OpRemoveAt, tree.IntValue(test.index), "v"))
		if got := d.item("v").Value().String(); answer.Code != test.code || got != test.want {
			t.Errorf("%+v: %s with code %d", test, got, answer.Code)
		}
	}
}

func TestRemoveAtDeletesTheDependentsOfTheLastIndex(t *testing.T) {
	d := newDriver(t, protocol.ProtectLevel-1)
	d.must(set(t, "v", `[1,2]`), set(t, "dependent", `1`), protocol.Operation{Kind: protocol.OpKeepWhile, Keeper: tree.Path{"v", "1"}})
	d.step(protocol.EncodeRaise(protocol.KnownLevel))
	d.must(write(protocol.OpRemoveAt, tree.IntValue(1), "v"))
	if got := d.item().Value().String(); got != `{"v":[1]}` {
		t.Errorf("the tree is %s", got)
	}
}

func TestLargeUnsignedOperandsNeedLevel3(t *testing.T) {
	const large = `"18446744073709551614"`
	for _, test := range []struct {
		level        protocol.Level
		kind         protocol.OperationKind
		stored, want string
		code         protocol.Code
	}{
		{3, protocol.OpAdd, `1`, `"18446744073709551615"`, protocol.CodeOK},
		{3, protocol.OpAdd, `-1`, `"18446744073709551613"`, protocol.CodeOK},
		{3, protocol.OpAdd, `2`, `2`, protocol.CodeTooLarge},
		{3, protocol.OpAdd, large, large, protocol.CodeTooLarge},
		{3, protocol.OpAdd, `0.5`, `0.5`, protocol.CodeWrongKind},
		{3, protocol.OpMax, `7`, large, protocol.CodeOK},
		{3, protocol.OpMin, `7`, `7`, protocol.CodeOK},
		{3, protocol.OpMin, `"18446744073709551615"`, large, protocol.CodeOK},
		{2, protocol.OpMax, `7`, `7`, protocol.CodeInvalid},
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
	withGap := func(level protocol.Level) *driver {
		d := newDriver(t, level)
		d.must(set(t, "v", `["a","b","c","d"]`), protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"v", "1"}})
		return d
	}
	for _, test := range []struct {
		kind          protocol.OperationKind
		operand, want string
		code          protocol.Code
	}{
		{protocol.OpAppend, `"e"`, `{"0":"a","2":"c","3":"d","4":"e"}`, protocol.CodeOK},
		{protocol.OpUnion, `["c","e","f"]`, `{"0":"a","2":"c","3":"d","4":"e","5":"f"}`, protocol.CodeOK},
		{protocol.OpUnion, `["c"]`, gapped, protocol.CodeOK},
		{protocol.OpDifference, `["d"]`, `["a","c"]`, protocol.CodeOK},
		{protocol.OpDifference, `["b"]`, gapped, protocol.CodeOK},
		{protocol.OpRemoveAt, `1`, `["a","d"]`, protocol.CodeOK},
		{protocol.OpRemoveAt, `3`, gapped, protocol.CodeNotFound},
	} {
		for _, level := range []protocol.Level{2, 3} {
			d := withGap(level)
			answer, _ := d.try(write(test.kind, parseValue(t, test.operand), "v"))
			got := d.item("v").Value().String()
			if level == 3 && (answer.Code != test.code || got != test.want) || level == 2 && (answer.Code == protocol.CodeOK || got != gapped) {
				t.Errorf("level %d, %+v: %s with code %d", level, test, got, answer.Code)
			}
		}
	}
	for given, from := range map[string]protocol.Level{gapped: 2, `["a","c","d"]`: 3, `["a","d","c"]`: 4} {
		for _, level := range []protocol.Level{2, 3} {
			d := withGap(level)
			equals := protocol.Condition{Kind: protocol.CondEquals, Path: tree.Path{"v"}, Value: parseValue(t, given)}
			if answer, _ := d.send(d.encode(protocol.Transaction{Conditions: []protocol.Condition{equals}})); (answer.Code == protocol.CodeOK) != (level >= from) {
				t.Errorf("level %d, equals %s: code %d", level, given, answer.Code)
			}
		}
	}
}
