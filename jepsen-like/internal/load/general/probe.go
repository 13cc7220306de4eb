package general

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"example.com/gstate/jepsen-like/internal/check/oracle"
	"example.com/gstate/jepsen-like/internal/load/client"
)

// probe is a request that changes nothing. It is a transaction whose last condition
// fails, so a valid one ends with not_found.
type probe struct{ condition, operation, want string }

const (
	invalid = "invalid"
	valid   = oracle.NotFound
)

func valueProbe(value, want string) probe {
	return probe{operation: `{"set":"general.x","value":` + value + `}`, want: want}
}

func pathProbe(path, want string) probe {
	return probe{operation: `{"delete":` + path + `}`, want: want}
}

func queryProbe(query string) probe {
	return probe{condition: `{"matches":` + query + `,"path":"general","result":1},`, want: invalid}
}

func nested(depth int) string { return strings.Repeat("[", depth) + "1" + strings.Repeat("]", depth) }

func repeated(text string, n int) string { return strings.Repeat(text+",", n-1) + text }

func quotedRun(n int) string { return `"` + strings.Repeat("k", n) + `"` }

// probes returns the requests at and beyond the limits, and the malformed ones.
func probes() []probe {
	all := []probe{
		valueProbe(nested(62), valid), valueProbe(nested(63), oracle.TooLarge),
		valueProbe("{"+quotedRun(1024)+":1}", valid), valueProbe("{"+quotedRun(1025)+":1}", oracle.TooLarge),
		valueProbe(`-9223372036854775808`, valid), valueProbe(`1e-400`, valid), valueProbe(`-0`, valid),
		pathProbe(quotedRun(1024), valid), pathProbe(quotedRun(1025), oracle.TooLarge),
		pathProbe("["+repeated(`"k"`, 64)+"]", valid), pathProbe("["+repeated(`"k"`, 65)+"]", oracle.TooLarge),
		pathProbe(`"k`+strings.Repeat(".k", 63)+`"`, valid), pathProbe(`"k`+strings.Repeat(".k", 64)+`"`, oracle.TooLarge),
		{operation: `{"append":[` + repeated(`"k"`, 63) + `],"value":1}`, want: valid},
		{operation: `{"append":[` + repeated(`"k"`, 64) + `],"value":1}`, want: oracle.TooLarge},
		{operation: `{"create":[` + repeated(`"k"`, 64) + `],"value":1}`, want: oracle.TooLarge},
		{operation: `{"on-leave":"k","make":[` + repeated(`{"delete":"k"}`, 64) + `]}`, want: valid},
		{operation: `{"on-leave":"k","make":[` + repeated(`{"delete":"k"}`, 65) + `]}`, want: oracle.TooLarge},
		{operation: `{"expire":"k","ttl":"1ms"}`, want: valid},
		{operation: `{"set":"","value":[1]}`, want: valid}, {operation: `{"create":"","value":1}`, want: valid},
	}
	for _, value := range []string{
		`{"#":1}`, `{"_":1}`, `{"a":{"_":"$other"}}`, `[{"#":1}]`, `{"a":1,"a":2}`, `{"a":1,"b":1,"a":2}`, `9223372036854775808`, `1e400`, `"\ud800"`, `"\udc00\ud800"`, "\"\xff\"",
		`{"_":"$bytes","base64":"!"}`, `{"_":"$bytes"}`, `{"_":"$bytes","base64":1}`, `{"_":"$bytes","base64":"","a":1}`,
		`{"_":"$ref","path":"a..b"}`, `{"_":"$ref","path":1}`, `{"_":"$ref","path":"a._"}`,
	} {
		all = append(all, valueProbe(value, invalid))
	}
	for _, path := range []string{`""`, `"."`, `"a..b"`, `"a."`, `"a b"`, `"a.*"`, `"a._"`, `["#"]`, `"\"a\"b"`, `"\"a"`} {
		all = append(all, pathProbe(path, invalid))
	}
	for _, operation := range []string{
		`{"add":"k","value":"1"}`, `{"min":"k","value":null}`, `{"max":"k","value":[1]}`, `{"union":"k","values":1}`, `{"set":"","value":1}`,
		`{"insert":"","value":{}}`, `{"update":"","value":{}}`, `{"replace":"","value":{}}`, `{"remove":""}`, `{"set":"k"}`, `{"expire":"k","ttl":"0s"}`,
		`{"put":"","value":{}}`, `{"put":"k"}`, `{"remove-at":"k"}`, `{"remove-at":"k","index":-1}`, `{"remove-at":"k","index":0.5}`,
		`{"keep-while":"k","keeper":"k"}`, `{"keep-while":"k","keeper":""}`, `{"keep-while":"k","keeper":"_"}`,
		`{"on-leave":"k","make":[{"keep-while":"a","keeper":"b"}]}`, `{"on-leave":"k","make":[{"ephemeral":"a","ttl":"1s"}]}`,
		`{"on-leave":"k","make":[{"add":"a","value":"1"}]}`,
	} {
		all = append(all, probe{operation: operation, want: invalid})
	}
	for _, query := range []string{
		`2`, `"$key"`, `[]`, `{"a":0}`, `{"_":2}`, `{"_":1,"other":1}`, `{"_":"$key","keyed":true}`, `{"_":"$count","keyed":true}`, `{"_":1,"keyed":1}`,
		`{"_":1,"limit":-1}`, `{"_":1,"limit":1.5}`, `{"_":1,"offset":2147483648}`, `{"_":1,"order":[]}`, `{"_":1,"order":1}`, `{"_":1,"order":{"desc":"a","b":1}}`,
		`{"_":1,"order":"$other"}`, `{"_":1,"after":[]}`, `{"_":1,"after":[1]}`, `{"_":1,"after":[1,"a"]}`, `{"_":1,"order":"a","after":["a"]}`,
		`{"_":1,"match":1}`, `{"_":1,"match":"a*"}`, `{"_":1,"match":"*._"}`, `{"_":1,"where":1}`, `{"_":1,"where":{"a":{}}}`, `{"_":1,"where":{"a":{"~":1}}}`,
		`{"_":1,"where":{"a":{"<":null}}}`, `{"_":1,"where":{"a":{">=":[]}}}`, `{"_":1,"where":{"a":{"in":1}}}`, `{"_":1,"where":{"a":{"prefix":1}}}`,
		`{"_":1,"where":{"a":{"exists":1}}}`, `{"_":1,"where":{"$or":[]}}`, `{"_":1,"where":{"$and":[1]}}`, `{"_":1,"where":{"$not":1}}`,
		`{"_":"$at"}`, `{"_":"$at","path":1}`, `{"_":"$at","path":"","other":1}`,
	} {
		all = append(all, queryProbe(query))
	}
	return all
}

// malformedJSON are bodies that only the library's own JSON reader sees.
var malformedJSON = []string{
	``, `01`, `1.`, `.5`, `+1`, `1e`, `1e+`, `-`, `tru`, `nulll`, `[1,]`, `[1 2]`, `[1`, `{"a"}`, `{"a":1,}`, `{a:1}`, `{"a":1`, `{"a" 1}`, `1 2`, `"a`, `"\x"`, `"\u12"`, `"\u12g4"`, "\"\n\"", `"\`,
}

// malformedText are invalid queries in the text form.
var malformedText = []string{
	`a[`, `a{`, `a{b`, `a{b,}`, `a{b, b}`, `a[b]`, `a[b =]`, `a[b = c]`, `a[(b = 1]`, `a[b = 1 and]`, `a[limit]`, `a[limit -1]`, `a[limit 1 limit 2]`, `a[order]`,
	`a[keyed] $key`, `a[] $other`, `a b`, `a[b < null]`, `a[after 1]`, `a[match]`, `a..b`, `a{_}`,
}

var allProbes = probes()

// The cluster settings that the workload chooses. They are far above what any workload writes.
const (
	keyLimit       = 100
	depthLimit     = 40
	valueLimit     = 1000
	operationLimit = 160
)

func settingsRequest() client.Message {
	return client.Message{Method: http.MethodPut, Path: "/v1/settings", Query: url.Values{}, Body: fmt.Appendf(nil,
		`{"key_bytes":%d,"depth":%d,"value_bytes":%d,"operations":%d}`, keyLimit, depthLimit, valueLimit, operationLimit)}
}

// settingsProbe draws a transaction at or just beyond one of the chosen settings. Its last
// operation fails, so it is rolled back in either case.
func (g *generator) settingsProbe() (Probe, client.Message) {
	over, path := g.IntN(2), g.root.Child("probe")
	var deep any = int64(1)
	for range depthLimit + over - len(path) - 1 {
		deep = pick[any](g, []any{deep}, map[string]any{"a": deep})
	}
	key, text := strings.Repeat("k", keyLimit+over), strings.Repeat("v", valueLimit+over)
	cases := map[string][]oracle.Clause{
		"key in a path":  {clause("set", path.Child(key), nil)},
		"key in a value": {clause("set", path, []any{map[string]any{key: nil}})},
		"depth":          {clause(pick(g, "append", "create"), path, deep)},
		"string":         {clause("insert", path, text)},
		"bytes":          {clause("union", path, []any{oracle.Bytes(text)})},
		"on-leave":       {{Kind: "on-leave", Path: g.root, Leave: []oracle.Clause{clause("set", path, text)}}},
		"operations":     slices.Repeat([]oracle.Clause{clause("add", path, int64(1))}, operationLimit+over-1),
		"removal":        {clause("delete", path.Child(key), nil), clause("difference", path, []any{text})},
	}
	name := pick(g, oracle.SortedKeys(cases)...)
	probe := Probe{Name: fmt.Sprintf("%q with %d beyond the setting", name, over), Want: valid}
	if over > 0 && name != "removal" {
		probe.Want = oracle.TooLarge
	}
	return probe, g.writeRequest(unconditional(append(cases[name], clause("remove", g.root.Child("absent"), nil))...))
}

// probe draws a request that must fail.
func (g *generator) probe() (Probe, client.Message) {
	m := client.Message{Method: http.MethodPost, Path: "/v1/transaction", Query: url.Values{}}
	switch n := g.IntN(len(allProbes) + len(malformedJSON) + len(malformedText)); {
	case n < len(malformedJSON):
		m.Method, m.Path, m.Body = http.MethodPatch, statePath(g.root.Child("absent")), []byte(malformedJSON[n])
		return Probe{Name: "value " + malformedJSON[n], Want: invalid}, m
	case n < len(malformedJSON)+len(malformedText):
		text := malformedText[n-len(malformedJSON)]
		m.Method, m.Path, m.Query = http.MethodGet, "/v1/watch", url.Values{"text": {text}}
		m.StatusOnly = true
		return Probe{Name: "query " + text, Want: invalid}, m
	}
	p := pick(g, allProbes...)
	m.Body = fmt.Appendf(nil, `{"if":[%s{"exists":"%v"}],"then":[%s]}`, p.condition, g.root.Child("absent"), p.operation)
	return Probe{Name: fmt.Sprintf("%.150q of %d bytes", p.condition+p.operation, len(p.condition+p.operation)), Want: p.want}, m
}
