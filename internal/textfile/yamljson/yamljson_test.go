package yamljson

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

var conversions = []struct {
	yaml    string
	scalars Scalars
	want    string
}{
	{"# note\r\na: 1\r\n\r\nb:\r\n  - x\r\n  - {}\r\n---\r\n", Typed, "\n{\"a\":1,\n\n\"b\":\n[\"x\",\n{}]}"},
	{"[2026_12_26, 0b101, 1e999, ! 12]", AsText, `["2026_12_26","0b101","1e999","12"]`},
	{"[! 12, 0o17, 1_a, _1, 1:30, 1.2.3, !!int 1_0]", Typed, `["12",15,"1_a","_1","1:30","1.2.3",10]`},
	{"[&db:host alpha, *db:host ]", Typed, `["alpha","alpha"]`},
	{`[?page, https://h/p?q=1, "x\/y", :x]`, Typed, `["?page","https://h/p?q=1","x/y",":x"]`},
	{"# c\r\n%YAML 1.2 # c\r\n%RESERVED x\r\n---\r\na: |\r\n  %YAML 1.2\r\n", Typed, "\n\n\n\n{\"a\":\"%YAML 1.2\\n\"}"},
	{"[007, 1.10, True, no, ~, 0x1F]", AsText, `["007","1.10","True","no",null,"0x1F"]`},
	{"[1.0, True, no, 0x1F, +1000, .5, 2024-01-02, '1', !!float 1]", Typed, `[1.0,true,"no",31,1000,5e-01,"2024-01-02","1",1e+00]`},
	{"[123456789012345678901234567890, !!binary aGk=]", Typed, `[123456789012345678901234567890,{"_":"$bytes","base64":"aGk="}]`},
	{"{a: &a {x: 1, y: 2}, b: {<<: [*a, {y: 3, z: 4}], x: 5}, 1: *a}", Typed, `{"a":{"x":1,"y":2},"b":{"x":5,"y":2,"z":4},"1":{"x":1,"y":2}}`},
}

func TestConvertKeepsValuesAndLines(t *testing.T) {
	for _, test := range conversions {
		if got, err := Convert([]byte(test.yaml), test.scalars); err != nil || string(got) != test.want {
			t.Errorf("%q: got %q, %v, want %q", test.yaml, got, err, test.want)
		}
	}
}

// bomb returns 30 levels of aliases, each of which uses the one before twice.
func bomb(level string) string {
	text := "a0: &a0 {}\n"
	for i := 1; i < 30; i++ {
		text += fmt.Sprintf("a%d: &a%[1]d "+level+"\n", i, i-1)
	}
	return text
}

func TestConvertRejectsWhatItCannotKeep(t *testing.T) {
	for text, want := range map[string]string{
		"# nothing":                       "is empty",
		"a: b: c":                         "line 1: invalid YAML",
		"a:\n\tb: 1":                      "line 2: invalid YAML: found character that cannot start any token (indent with spaces",
		"--- |\nx\n...\n--- y\n":          "second YAML document",
		"a: 1\n...\n%YAML 1.2\n---\nb: 2": "only one document",
		"```yaml\na: 1\n```":              "Markdown fence",
		"a: 1\na: 2":                      `line 2, column 1: "a" appears twice`,
		"a: 1\n---\nb: 2":                 "line 2, column 1: a second YAML document",
		"zip: 01234":                      "line 1, column 6: 01234 is ambiguous",
		"a: 1\nb:\n  c:\n    d: 1\n    e: 2\n   f: 3\ng: 4\n": "line 6: invalid YAML",
		"a: 1\nb: 2\n- c\nd: 3":                               "line 3: invalid YAML",
		"a: 1\nb: *c\nd: 3":                                   "line 2: invalid YAML",
		"a:\u00a01\nb: 2":                                     "no-break space",
		"a: .inf":                                             "not a finite number",
		"a: !secret x":                                        "unsupported tag",
		"a: !!set {x}":                                        "unsupported tag",
		"[a]: 1":                                              "a key must be a string",
		"<<: 1":                                               "want a mapping",
		"a: *b":                                               "invalid YAML",
		"a: &a [*a]":                                          "an alias contains itself",
		"a: &a {<<: *a}":                                      "an alias contains itself",
		bomb("[*a%[2]d, *a%[2]d]"):                            "aliases expand",
		bomb("{<<: [*a%[2]d, *a%[2]d]}"):                      "aliases expand",
		"[&a " + strings.Repeat("x", 1<<16) + strings.Repeat(", *a", 100) + "]": "aliases expand",
	} {
		if _, err := Convert([]byte(text), Typed); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60q: got %v, want %q", text, err, want)
		}
	}
}

func TestConvertNamesWhatItWouldMisread(t *testing.T) {
	for want, texts := range map[string][]string{
		"is ambiguous":           {"2026_12_26", "1_2_3", "1_000", "1_0.5", "0b101", "-0b1", "0X1F", "-0x1F", "+0o7", "0x_1", "1_", "1e1_0"},
		"too large for a number": {"0x52908400098527886E0F7030069857D2E4169EE7", ".5e999"},
		"line break in YAML 1.1": {"'x\u0085y'", "1 # c\u2028c: 2"},
		"must be empty":          {"!!null x"},
		"invalid YAML":           {"'x\nc: 3", "x\x01"},
	} {
		for _, text := range texts {
			got, err := Convert([]byte("a: 1\nb: "+text+"\n"), Typed)
			if err == nil || !strings.HasPrefix(err.Error(), "line 2") || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: got %q, %v, want %q in line 2", text, got, err, want)
			}
		}
	}
}

func FuzzConvert(f *testing.F) {
	for _, test := range conversions {
		f.Add(test.yaml)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if got, err := Convert([]byte(text), Typed); err == nil && !json.Valid(got) {
			t.Errorf("%q is converted to %q", text, got)
		}
	})
}
