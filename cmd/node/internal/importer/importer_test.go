package importer

import (
	"encoding/base64"
	"fmt"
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

func TestParseKeepsEveryValueOrSaysWhyNot(t *testing.T) {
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
		{"-", etcd(), Options{}, "it has no keys"},
		{"-", strings.Replace(etcd("a", "1"), `"count":1`, `"more":true,"count":5`, 1), Options{}, "only 1 of 5 keys"},
		{"-", strings.Replace(etcd("a", "1"), `"version"`, `"lease":7,"version"`, 1), Options{}, `become permanent: 1 in all, such as "a"`},
		{"-", `[{"key":"a","flags":42,"value":""}]`, Options{}, "flags of Consul keys are not imported"},
		{"-", `[{"key":"a","flags":0,"value":"?"}]`, Options{}, "illegal base64"},
		{"-", `[{"key":"a","flags":0,"value":""}]`, Options{Format: JSON}, `[{"flags":0,"key":"a","value":""}] []`},
		{"-", `{"header":{"title":"x"},"kvs":1}`, Options{}, `{"header":{"title":"x"},"kvs":1} []`},
		{"-", `{"a":1}`, Options{Format: Etcd}, `no "header" or "kvs"`},
		{"a.YML", "\ufeffa: [1, 1.5, no]\r\n", Options{}, `{"a":[1,1.5,"no"]} []`},
		{"-", "a: 1\n_: 2", Options{Format: YAML}, "line 2: "},
		{"-", "Error: connection refused", Options{}, "add --format yaml"},
	} {
		value, notes, err := Parse(test.name, []byte(test.text), test.options)
		if got := fmt.Sprint(value, " ", notes, " ", err); !strings.Contains(got, test.want) {
			t.Errorf("%s:\n got %s\nwant %s", test.text, got, test.want)
		}
	}
}
