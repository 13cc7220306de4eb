package importer

import (
	"fmt"
	"strings"
	"testing"
)

func TestUnsupportedFormatsAreRefusedByName(t *testing.T) {
	for want, texts := range map[string][]string{
		"KEY=VALUE lines": {
			"DB_HOST=db1", "DB_HOST=db1\nDB_PORT=5432\n", "\ufeff# database\r\n\r\nexport DB_HOST='db1'\r\n", "A=1 # one\nB=2\n", "A=1\nMOTD=note: two\n",
			"! properties\ndb.host = db1\ndb.url = jdbc:x://db1\n", "ports = [1, 2]\n", "---\nA=1\n",
		},
		"INI or TOML": {"[db]\nhost=db1\n", "; note\n[db main]\nhost = db1\n", "title = \"x\"\n\n[[servers]] # first\nip = \"10.0.0.1\"\n"},
		"CSV or TSV":  {"id,name\n1,Anna\n", "id;name\r\n1;Anna, B\r\n", "id\tname\n1\tAnna\n", "\"id\",\"name\"\n1,\"Anna\"\n", "1,2\n3,4\n", "id,note\n1,see: below\n"},
		"XML or HTML": {"<?xml version=\"1.0\"?>\n<a b=\"c\"/>\n", "<html>\n<body>502 Bad Gateway</body>\n</html>\n"},
		"plain text":  {"hello", "connection refused\ntry again\n", "host:db1\nport:5432\n", "host db1\n", "Hello, world\n", "2026-01-01"},
	} {
		for _, text := range texts {
			for name, options := range map[string]Options{"-": {}, "a.json": {}, "a.yaml": {}, "a.txt": {Format: YAML}, "b.txt": {Format: JSON}} {
				value, _, err := Parse(name, []byte(text), options)
				got := fmt.Sprint(err)
				if !strings.Contains(got, "seems to be "+want) || strings.Contains(got, "--format yaml") {
					t.Errorf("%q as %s: got %v, %v, want %s", text, name, value, err, want)
				}
			}
		}
	}
}

func TestYAMLThatResemblesAnotherFormatIsImported(t *testing.T) {
	for text, want := range map[string]string{
		`"A=1"`:                `"A=1"`,
		"'hello'":              `"hello"`,
		"!!str hello":          `"hello"`,
		"|\n  A=1\n":           `"A=1\u000a"`,
		"42":                   "42",
		"true":                 "true",
		"[db]":                 `["db"]`,
		"- A=1\n- B=2\n":       `["A=1","B=2"]`,
		"cn=admin: rw\n":       `{"cn=admin":"rw"}`,
		"a: 1,2\nb: 3,4\n":     `{"a":"1,2","b":"3,4"}`,
		"a: |\n  [s]\n  b=1\n": `{"a":"[s]\u000ab=1\u000a"}`,
	} {
		value, _, err := Parse("-", []byte(text), Options{Format: YAML})
		if err != nil || value.String() != want {
			t.Errorf("%q: got %v, %v, want %s", text, value, err, want)
		}
	}
}

func TestMistakesInJSONAndYAMLAreNotTakenForAnotherFormat(t *testing.T) {
	for _, text := range []string{
		"{a: 1,\nb: 2,", "[1]\n[2]\n", "[1,2]\n[3,4]\n", "a: 1,2\na: 3,4\n", "- 1,2\n-3,4\n", "a: |\n  [s]\n  b=1\na: 2\n", "<<: *missing\n", "// note\n{\"a\"}", "",
	} {
		for _, name := range []string{"-", "a.yaml"} {
			_, _, err := Parse(name, []byte(text), Options{})
			if err == nil || strings.Contains(err.Error(), "convert it") {
				t.Errorf("%q as %s: got %v", text, name, err)
			}
		}
	}
	for _, text := range []string{"a: 1,2\nb: 3,4\n", "# note\n- A=1\n", "a: 1\n\tb: 2\n"} {
		_, _, err := Parse("-", []byte(text), Options{})
		if !strings.Contains(fmt.Sprint(err), "add --format yaml") {
			t.Errorf("%q: got %v", text, err)
		}
	}
}
