package importer

import (
	"encoding/base64"
	"fmt"
	"os"
	"strings"
	"testing"
)

// etcd and consul return an export of alternating keys and values.
func etcd(pairs ...string) string {
	var kvs []string
	for i := 0; i < len(pairs); i += 2 {
		kvs = append(kvs, fmt.Sprintf(`{"key":%q,"create_revision":2,"mod_revision":2,"version":1,"value":%q}`, encode(pairs[i]), encode(pairs[i+1])))
	}
	return fmt.Sprintf(`{"header":{"cluster_id":14841639068965178418,"member_id":1,"revision":2,"raft_term":2},"kvs":[%s],"count":%d}`, strings.Join(kvs, ","), len(kvs))
}

func consul(pairs ...string) string {
	var entries []string
	for i := 0; i < len(pairs); i += 2 {
		entries = append(entries, fmt.Sprintf(`{"key":%q,"flags":0,"value":%q}`, pairs[i], encode(pairs[i+1])))
	}
	return "[" + strings.Join(entries, ",\n") + "]"
}

func encode(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }

func TestParseKeepsEveryValueOrReportsWhyNot(t *testing.T) {
	leased := strings.Replace(etcd("a", "1", "b", "2"), `"version"`, `"lease":7,"version"`, 1)
	for _, test := range []struct {
		name, text string
		options    Options
		want       string
	}{
		{"-", etcd("/a/b.c", "1.10", "/a/raw", "\xff", "e", ""), Options{}, `{"a":{"b.c":"1.10","raw":{"_":"$bytes","base64":"/w=="}},"e":""} []`},
		{"-", consul("a/", "", "a/b", "x", "empty/", "", "a//c", "y"), Options{}, `{"a":{"":{"c":"y"},"b":"x"},"empty":{}} []`},
		{"-", etcd("a", "1", "a/b", "2"), Options{}, `key "a" has both a value and children: add --value-key`},
		{"-", consul("a/b", "2", "a/", "1"), Options{}, `key "a/" has both a value and children`},
		{"-", etcd("a/b", "2", "a", "1"), Options{ValueKey: "v"}, `{"a":{"b":"2","v":"1"}} []`},
		{"-", etcd("a", "1", "a/b", "2"), Options{ValueKey: "b"}, `key "a" already has a child "b"`},
		{"-", etcd("/a", "1", "a", "2"), Options{}, `key "a": it has the same path as key "/a"`},
		{"-", etcd("a/_", "1"), Options{}, `key "_" is reserved`},
		{"-", etcd("a", "", "a/b", "2"), Options{}, `{"a":{"b":"2"}} []`},
		{"-", etcd("a", "", "a/b", "2"), Options{ValueKey: "v"}, `{"a":{"b":"2","v":""}} []`},
		{"-", etcd("a\xff", "1"), Options{}, "--skip-invalid imports the other keys"},
		{"-", etcd("a/_/b", "1", "c", "2"), Options{SkipInvalid: true}, `{"c":"2"} [skipped key "a/_/b": `},
		{"-", etcd("a", "1", "a/", "2"), Options{SkipInvalid: true}, `{"a":"1"} [skipped key "a/": it has the same path`},
		{"-", etcd("a/big", strings.Repeat("x", 1<<20+1), "c", "2"), Options{SkipInvalid: true}, `{"c":"2"} [skipped key "a/big": its value has 1048577 bytes`},
		{"-", etcd("_", "1"), Options{SkipInvalid: true}, "no key can be imported"},
		{"-", etcd("a", "", "b", ""), Options{}, "--keys-only"},
		{"-", consul("a\ufffdb", "1"), Options{}, "keys contain U+FFFD"},
		{"-", "[]\n", Options{}, "check the prefix given to consul"},
		{"-", "[]\n", Options{Format: JSON}, "[] [] <nil>"},
		{"-", "/app/db\nvalue\n", Options{}, "add -w json"},
		{"-", etcd("a", "1")[:150], Options{}, "etcd export: line 1, column 150: unexpected end"},
		{"-", "[\n" + `{"key":"a","flags":"x","value":""}]`, Options{Format: Consul}, "consul export: line 2: unexpected string in "},
		{"-", etcd(), Options{}, "it has no keys"},
		{"-", strings.Replace(etcd("a", "1"), `"count":1`, `"more":true,"count":5`, 1), Options{}, "only 1 of 5 keys"},
		{"-", strings.Replace(etcd("a", "1"), `"version"`, `"lease":7,"version"`, 1), Options{Temporary: "skip"}, "all have a lease"},
		{"-", leased, Options{}, `keys have a lease, which the export does not describe: 1 in all, such as "a"`},
		{"-", leased, Options{Temporary: "keep"}, `{"a":"1","b":"2"} [etcd keys with a lease become permanent: 1 in all`},
		{"-", leased, Options{Temporary: "skip"}, `{"b":"2"} [left out etcd keys with a lease: 1 in all`},
		{"-", `[{"key":"a/b","value":"eA=="}]`, Options{}, "add --format consul"},
		{"-", `[{"key":"a/b","value":"eA=="}]`, Options{Format: Consul}, `{"a":{"b":"x"}} []`},
		{"-", `[{"Key":"a","Flags":0,"Value":"eA==","LockIndex":0}]`, Options{}, "add --format consul"},
		{"-", `[{"key":"a","flags":0,"value":"eA==","namespace":"default"},{"key":"b/","flags":0,"value":null}]`, Options{}, `{"a":"x","b":{}} []`},
		{"-", `[{"key":"a","flags":0,"value":"eA==","owner":"anna"}]`, Options{}, "or --format json"},
		{"-", `[{"key":"a","flags":0,"value":"eA=="},{"name":"b"}]`, Options{}, "or --format json"},
		{"-", `[{"key":"a","flags":0,"value":"eA=="},{"name":"b"}]`, Options{Format: Consul}, "entry 2 of 2 has no key"},
		{"-", `[1,{"key":"a","flags":0,"value":"eA=="}]`, Options{}, "or --format json"},
		{"-", `[{"key":"beta","flags":1,"value":"true"}]`, Options{}, "or --format json"},
		{"-", `[{"key":"beta","flags":["i"],"value":3}]`, Options{}, "or --format json"},
		{"-", `[{"key":"a","value":"hello"},null]`, Options{}, `[{"key":"a","value":"hello"},null] []`},
		{"-", `{"kvs":[{"key":"YQ==","mod_revision":2,"value":"eA=="}]}`, Options{}, "add --format etcd"},
		{"-", strings.Replace(etcd("a", "1"), `"count"`, `"mine":1,"count"`, 1), Options{}, "or --format json"},
		{"a.yaml", "version: 1.20\nb: &x 0x1F\nc: *x\nname: Null\n", Options{}, `"version":1.2} [line 1: 1.20 is read as 1.2; quote it if it is text ` +
			`line 2: 0x1F is read as 31; quote it if it is text line 4: Null is read as null; quote it if it is text] <nil>`},
		{"a.yaml", "a: [1.0, 0.25, -3, true, null, ~, '1.20', 1.2.0]\nb:\n", Options{}, "[] <nil>"},
		{"a.yaml", "a: 1\n---\nb: 2\n", Options{}, "a second YAML document begins, and a stream of several is not supported: put each in a file"},
		{"a.ndjson", "{\"a\":1}\r\n{\"a\":2}\r\n", Options{}, "as in NDJSON or JSON Lines: join them into one array"},
		{"-", "[1]\n[2]\n", Options{Format: JSON}, "NDJSON"},
		{"-", `[{"key":"a","flags":42,"value":""}]`, Options{}, "flags of Consul keys are not imported"},
		{"-", `[{"key":"a","flags":0,"value":"?"}]`, Options{Format: Consul}, "illegal base64"},
		{"-", `[{"key":"a","flags":0,"value":""}]`, Options{Format: JSON}, `[{"flags":0,"key":"a","value":""}] []`},
		{"-", `{"header":{"title":"x"},"kvs":1}`, Options{}, `{"header":{"title":"x"},"kvs":1} []`},
		{"-", `{"a":1}`, Options{Format: Etcd}, `no "header" or "kvs"`},
		{"a.YML", "\ufeffa: [1, 1.5, no]\r\n", Options{}, `{"a":[1,1.5,"no"]} []`},
		{"-", "a: 1\n_: 2", Options{Format: YAML}, "line 2: "},
		{"-", "Error: connection refused", Options{}, "add --format yaml"},
	} {
		value, notes, err := Parse(test.name, []byte(test.text), test.options)
		if got := fmt.Sprint(value, " ", notes, " ", err); !strings.Contains(got, test.want) {
			t.Errorf("%.300s:\n got %s\nwant %s", test.text, got, test.want)
		}
	}
}

// The files are the output of etcdctl 3.4.16 and Consul 1.7.3.
func TestParseReadsRealExports(t *testing.T) {
	const format = `{"ok":{"$ref":"r","*":"star","a.b":"1.10","bin":{"_":"$bytes","base64":"/wAB"},"dir":{"x":"1"},"empty":"",` +
		`%s"folder":{},"größe":{"日本 語":"wert\u000a"},"json":"{\"a\": 1}","l":{"0":"x","1":"y"},%s"nul":"a\u0000b"}}`
	for name, text := range map[string]string{
		"etcd.json":   fmt.Sprintf(format, "", `"leased":"v",`),
		"consul.json": fmt.Sprintf(format, `"flag":"v",`, ""),
	} {
		data, err := os.ReadFile("testdata/" + name)
		if err != nil {
			t.Fatal(err)
		}
		if got, notes, err := Parse(name, data, Options{Temporary: "keep"}); err != nil || got.String() != text || len(notes) != 1 {
			t.Errorf("%s: got %v, %q, %v, want %s and one note", name, got, notes, err, text)
		}
	}
}
