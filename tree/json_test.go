package tree

import (
	"bytes"
	"encoding/json"
	"errors"
	"math"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestCanonicalJSONRoundTrip(t *testing.T) {
	for _, test := range []struct{ name, in, want string }{
		{"white space goes", " {\t\"a\" :\r[ 1 ,\n2 ] } ", `{"a":[1,2]}`},
		{"members are sorted", `{"b":1,"10":2,"a":3,"9":4,"":5}`, `{"9":4,"10":2,"":5,"a":3,"b":1}`},
		{"an integer stays one", `12345678901234567`, `12345678901234567`},
		{"the least integer fits", `-9223372036854775808`, `-9223372036854775808`},
		{"minus zero is the integer zero", `-0`, `0`},
		{"a float keeps its fraction", `1.50`, `1.5`},
		{"an integral float keeps its kind", `100.0`, `100.0`},
		{"an exponent makes a float", `1e2`, `100.0`},
		{"a negative float zero keeps its sign", `-0.0`, `-0.0`},
		{"a large float has an exponent", `1e21`, `1e+21`},
		{"a float just below it has none", `1e20`, `100000000000000000000.0`},
		{"a small float has an exponent", `0.0000001`, `1e-07`},
		{"an underflow is zero", `1e-999`, `0.0`},
		{"escapes are read", `"\"\\\/\b\f\n\r\t\u00e9\ud83d\ude00"`, `"\"\\/\u0008\u000c\u000a\u000d\u0009é😀"`},
		{"other text is written as it is", `"<é&>"`, `"<é&>"`},
		{"bytes have a special form", `{"base64":"AAE=","_":"$bytes"}`, `{"_":"$bytes","base64":"AAE="}`},
		{"links have a special form", `{"path":"\"a\".\"x.y\"","_":"$ref"}`, `{"_":"$ref","path":"a.\"x.y\""}`},
		{"a link to the root", `{"_":"$ref","path":""}`, `{"_":"$ref","path":""}`},
		{"a link to the root as the original has it", `{"_":"$ref","path":"#"}`, `{"_":"$ref","path":""}`},
		{"a link from the root as the original has it", `{"_":"$ref","path":"#.a.b"}`, `{"_":"$ref","path":"a.b"}`},
		{"empty containers", `[[],{}]`, `[[],{}]`},
	} {
		t.Run(test.name, func(t *testing.T) {
			v, err := ParseJSON([]byte(test.in))
			must(t, err)
			got, err := v.MarshalJSON()
			must(t, err)
			if string(got) != test.want || v.String() != test.want {
				t.Errorf("got %s, want %s", got, test.want)
			}
			if again := parse(t, string(got)); !again.Equal(v) {
				t.Errorf("reads back as %v", again)
			}
		})
	}
}

func TestParseJSONErrors(t *testing.T) {
	for _, test := range []struct {
		name, in string
		want     error
	}{
		{"nothing", ``, ErrInvalid},
		{"white space alone", ` `, ErrInvalid},
		{"a second value", `1 2`, ErrInvalid},
		{"a zero byte at the end", "1\x00", ErrInvalid},
		{"an integer beyond int64", `9223372036854775808`, ErrInvalid},
		{"an integer below int64", `-9223372036854775809`, ErrInvalid},
		{"a float beyond float64", `1e999`, ErrInvalid},
		{"a leading zero", `01`, ErrInvalid},
		{"a plus sign", `+1`, ErrInvalid},
		{"a dot without digits", `1.`, ErrInvalid},
		{"a dot without digits in front", `.5`, ErrInvalid},
		{"an exponent without digits", `1e+`, ErrInvalid},
		{"a minus sign alone", `-`, ErrInvalid},
		{"hexadecimal", `0x10`, ErrInvalid},
		{"NaN", `NaN`, ErrInvalid},
		{"a capital literal", `True`, ErrInvalid},
		{"a literal with trailing letters", `nulls`, ErrInvalid},
		{"a key that appears twice", `{"a":1,"b":2,"a":1}`, ErrInvalid},
		{"a key that appears twice in other spelling", `{"a":1,"\u0061":1}`, ErrInvalid},
		{"the map key", `{"_":1}`, ErrInvalid},
		{"the anchor key", `{"a":{"#":1}}`, ErrInvalid},
		{"an unknown special form", `{"_":"$link","path":"a"}`, ErrInvalid},
		{"a link with another key", `{"_":"$ref","path":"a","x":1}`, ErrInvalid},
		{"a link without a path", `{"_":"$ref"}`, ErrInvalid},
		{"a link whose path is no text", `{"_":"$ref","path":["a"]}`, ErrInvalid},
		{"a link whose path is malformed", `{"_":"$ref","path":"a..b"}`, ErrInvalid},
		{"a link with a reserved key", `{"_":"$ref","path":"a._"}`, ErrInvalid},
		{"a link with two roots", `{"_":"$ref","path":"#.#.a"}`, ErrInvalid},
		{"a link with a root and a dot", `{"_":"$ref","path":"#."}`, ErrInvalid},
		{"a link with a root in the middle", `{"_":"$ref","path":"a.#"}`, ErrInvalid},
		{"a link with a long key", `{"_":"$ref","path":"` + strings.Repeat("a", MaxKeyBytes+1) + `"}`, ErrTooLarge},
		{"a link that is too deep", `{"_":"$ref","path":"a` + strings.Repeat(".a", MaxDepth) + `"}`, ErrTooLarge},
		{"a link with the content of bytes", `{"_":"$ref","base64":""}`, ErrInvalid},
		{"bytes with another key", `{"_":"$bytes","base64":"","x":1}`, ErrInvalid},
		{"bytes without content", `{"_":"$bytes"}`, ErrInvalid},
		{"bytes with bad content", `{"_":"$bytes","base64":"A"}`, ErrInvalid},
		{"bytes with surplus bits", `{"_":"$bytes","base64":"YR=="}`, ErrInvalid},
		{"a missing comma", `[1 2]`, ErrInvalid},
		{"a comma at the end", `[1,]`, ErrInvalid},
		{"a comma at the end of an object", `{"a":1,}`, ErrInvalid},
		{"a missing colon", `{"a" 1}`, ErrInvalid},
		{"a key without quotes", `{a:1}`, ErrInvalid},
		{"an array without its end", `[1`, ErrInvalid},
		{"an object without its end", `{"a":1`, ErrInvalid},
		{"a string without its end", `"a`, ErrInvalid},
		{"a raw control character", "\"\n\"", ErrInvalid},
		{"a string that is not UTF-8", "\"\xff\"", ErrInvalid},
		{"half a surrogate pair", `"\ud83d"`, ErrInvalid},
		{"a second half alone", `"\ude00"`, ErrInvalid},
		{"a bad hexadecimal digit", `"\u00g0"`, ErrInvalid},
		{"a sign for a hexadecimal digit", `"\u+123"`, ErrInvalid},
		{"a comment", `/**/1`, ErrInvalid},
		{"nesting that is too deep", strings.Repeat("[", MaxDepth+1) + "1" + strings.Repeat("]", MaxDepth+1), ErrTooLarge},
		{"empty nesting that is too deep", strings.Repeat("[", MaxDepth+2) + strings.Repeat("]", MaxDepth+2), ErrTooLarge},
		{"nesting far too deep", strings.Repeat(`{"a":`, 1_000_000), ErrTooLarge},
		{"a long string", `"` + strings.Repeat("a", MaxValueBytes+1) + `"`, ErrTooLarge},
		{"a long key", `{"` + strings.Repeat("a", MaxKeyBytes+1) + `":1}`, ErrTooLarge},
	} {
		t.Run(test.name, func(t *testing.T) {
			if v, err := ParseJSON([]byte(test.in)); !errors.Is(err, test.want) {
				t.Errorf("got %v, %v, want %v", v, err, test.want)
			}
		})
	}
}

// Replicas that were built with different versions of Go must agree on which texts are JSON, and on their values.
// The table has the inputs on which parsers differ. No row may change without a new feature level.
func TestAcceptedJSONDoesNotDependOnTheGoVersion(t *testing.T) {
	for text, want := range map[string]Value{
		`"\u0000"`:                   StringValue("\x00"),
		"\"\x7f\u0080\u2028\u2029\"": StringValue("\x7f\u0080\u2028\u2029"),
		"\"\ufeff\ufffd\"":           StringValue("\ufeff\ufffd"),
		`"\ufeff\uFFFD"`:             StringValue("\ufeff\ufffd"),
		// I-JSON (RFC 7493) forbids these noncharacters.
		"\"\ufdd0\ufffe\uffff\U0010ffff\"": StringValue("\ufdd0\ufffe\uffff\U0010ffff"),
		`"\ufdd0\ufffe\uffff\uDBFF\udfff"`: StringValue("\ufdd0\ufffe\uffff\U0010ffff"),
		`"\ud7ff\ue000\ud800\udc00"`:       StringValue("\ud7ff\ue000\U00010000"),
		`"\\u0041\/"`:                      StringValue(`\u0041/`),
		`9007199254740993`:                 IntValue(1<<53 + 1),
		`1E+0002`:                          FloatValue(100),
		`0e999999999999999999999`:          FloatValue(0),
		`5e-324`:                           FloatValue(math.SmallestNonzeroFloat64),
		`1.7976931348623157e308`:           FloatValue(math.MaxFloat64),
		"1." + strings.Repeat("0", 5000):   FloatValue(1),
		" \t\r\nnull \t\r\n":               {},
		`{"a":1,"A":2,"":3}`:               ObjectValue(map[string]Value{"a": IntValue(1), "A": IntValue(2), "": IntValue(3)}),
	} {
		got, err := ParseJSON([]byte(text))
		if err != nil || !bytes.Equal(Internals.AppendValue(nil, got), Internals.AppendValue(nil, want)) {
			t.Errorf("%.40q: got %v, %v, want %v", text, got, err, want)
		}
	}
	for _, text := range []string{
		"\ufeff1", "\u00a01", "\f1", "\v1", "\u20281", "1\u0085", "\x1e1",
		"-01", "00", "1.e2", "-.5", "1e", "1_000", "1.5.2", "1-2", "--1", "-Infinity", "\uff11", "1.8e308",
		"nul", "truefalse", "undefined", "'a'", "[,]", "[,1]", "[1,,2]", "[1:2]", "[}", "{]", "{,}", "{1:2}", "{[]:1}", `{"a"}`, `{"a":}`, `{"a",1}`, ",1", ":1",
		"\"\t\"", "\"\x1f\"", `"\a"`, `"\v"`, `"\0"`, `"\'"`, `"\x41"`, `"\U00000041"`, `"\u{41}"`, `"\u041"`, "\"\\\n\"",
		`"\ud800\u0041"`, `"\ud800\ud800"`, `"\udc00\ud800"`, `"\ud800\\udc00"`, `{"\ud800":1}`,
		"\"\xc0\x80\"", "\"\xed\xa0\x80\"", "\"\xf4\x90\x80\x80\"", "\"\xe2\x82\"", "\"\xc3\\u00a9\"", "{\"\xff\":1}",
	} {
		got, err := ParseJSON([]byte(text))
		if !errors.Is(err, ErrInvalid) {
			t.Errorf("%q: got %v, %v, want ErrInvalid", text, got, err)
		}
	}
}

func TestLiteralInQueryTextEndsAtAWordBoundary(t *testing.T) {
	for text, valid := range map[string]bool{"a[b = true and c = 1]": true, "a[b = trueand c = 1]": false} {
		_, err := ParseQueryText(text)
		if (err == nil) != valid {
			t.Errorf("%s: got error %v", text, err)
		}
	}
}

func TestParseJSONLimits(t *testing.T) {
	for _, text := range []string{
		strings.Repeat("[", MaxDepth) + "null" + strings.Repeat("]", MaxDepth),
		strings.Repeat("[", MaxDepth+1) + strings.Repeat("]", MaxDepth+1),
		`"` + strings.Repeat("a", MaxValueBytes) + `"`,
	} {
		must(t, parse(t, text).Validate())
	}
}

func TestParseJSONErrorPosition(t *testing.T) {
	for text, want := range map[string]string{
		`[1, ]`:                                 "json byte 4: expected a value: invalid",
		`[nope]`:                                "json byte 1: expected a value: invalid",
		`[1 2]`:                                 "json byte 3: expected a comma or ']': invalid",
		`{"a": 1 "b": 2}`:                       "json byte 8: expected a comma or '}': invalid",
		`{"a": 1, }`:                            "json byte 9: expected a key in double quotes: invalid",
		`{"a" 1}`:                               "json byte 5: expected a colon after the key: invalid",
		`[007]`:                                 `json byte 1: malformed number "007": invalid`,
		`[1.]`:                                  `json byte 1: malformed number "1.": invalid`,
		`["a`:                                   "json byte 3: unterminated string: invalid",
		`1 2`:                                   "json byte 2: unexpected data after the value: invalid",
		`{"a": [1, 2, x]}`:                      "json byte 13: expected a value: invalid",
		`{"a": {"_": "$ref", "path": "b c.d"}}`: `json byte 36: link: path byte 0: key "b c" must be quoted: invalid`,
	} {
		if _, err := ParseJSON([]byte(text)); err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestMarshalJSONRejectsNonFinite(t *testing.T) {
	if _, err := ArrayValue(FloatValue(math.NaN())).MarshalJSON(); !errors.Is(err, ErrInvalid) {
		t.Errorf("got %v", err)
	}
	if text, err := StringValue("a\xffb").MarshalJSON(); err != nil || !utf8.Valid(text) {
		t.Errorf("got %q, %v", text, err)
	}
}

func TestValueInsideEncodingJSON(t *testing.T) {
	type outer struct{ V Value }
	in := outer{parse(t, `{"a":[1,1.0,"<",{"_":"$bytes","base64":"AAE="}]}`)}
	text, err := json.Marshal(in)
	must(t, err)
	var out outer
	must(t, json.Unmarshal(text, &out))
	if !in.V.Equal(out.V) {
		t.Errorf("%v comes back as %v", in.V, out.V)
	}
}

// FuzzParseJSON compares the parser with encoding/json, which accepts a superset of its input.
func FuzzParseJSON(f *testing.F) {
	for _, seed := range everyKind {
		f.Add([]byte(seed))
	}
	for _, seed := range []string{`{"a":1,"a":2}`, `{"_":1}`, `1e999`, `"\ud800"`, `[[[[`, ` [ 1 , 2 ] `, `-0`, `1E+2`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		v, err := ParseJSON(data)
		if err != nil {
			if !errors.Is(err, ErrInvalid) && !errors.Is(err, ErrTooLarge) {
				t.Fatalf("error of no kind: %v", err)
			}
			return
		}
		must(t, v.Validate())
		text, err := v.MarshalJSON()
		must(t, err)
		if again, err := ParseJSON(text); err != nil || !again.Equal(v) {
			t.Fatalf("%s prints as %s, which reads as %v, %v", data, text, again, err)
		}
		if !json.Valid(text) {
			t.Fatalf("%s prints as %s, which is no JSON", data, text)
		}
		var reference any
		decoder := json.NewDecoder(bytes.NewReader(data))
		decoder.UseNumber()
		if err := decoder.Decode(&reference); err != nil {
			t.Fatalf("%s: encoding/json says %v", data, err)
		}
		converted, err := (rules{exact: true}).valueOf(reference, 0)
		if err != nil || !converted.Equal(v) {
			t.Fatalf("%s: got %v, by encoding/json %v, %v", data, v, converted, err)
		}
	})
}
