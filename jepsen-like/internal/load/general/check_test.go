package general

import (
	"fmt"
	"strings"
	"testing"

	"example.com/gstate/jepsen-like/internal/check/history"
)

// correct is a history that a correct cluster can produce, one step a line. D stands for the
// start of the path general.e.d as an array.
const correct = `
{"writes":[{"then":[{"kind":"insert","path":D],"value":{"a":{"x":1},"k":0}}],"reply":{"status":200,"body":{"revision":1,"else":false,"results":[null]}}}]}
{"watch":{"watcher":0,"open":{"query":{"path":D]},"delivery":"every","content":"changes"}}}
{"watch":{"watcher":0,"data":{"revision":1,"result":{"a":{"x":1},"k":0},"exists":true,"synced":true}}}
{"writes":[{"then":[{"kind":"add","path":D,"a","x"],"value":2},{"kind":"keep-while","path":D,"k"],"keeper":D,"a"]}],"reply":{"status":200,"body":{"revision":3,"else":false,"results":[3,null]}}}]}
{"watch":{"watcher":0,"data":{"revision":3,"result":{"a":{"x":3},"k":0},"exists":true,"reasons":["transaction"],"changes":[{"path":"general.e.d.a.x","old":1,"new":3}]}}}
{"writes":[{"if":[{"kind":"unmodified","path":D,"a"],"revision":1}],"reply":{"status":412,"body":{"code":"conflict","path":"general.e.d.a","revision":3}}}]}
{"writes":[{"if":[{"kind":"item-unmodified","path":D,"a"],"revision":1}],"has_else":true,"reply":{"status":200,"body":{"revision":4,"else":false,"results":[]}}}]}
{"read":{"path":D,"a"],"reply":{"status":200,"body":{"revision":2,"value":{"x":1},"modified":1,"version":1}}}}
{"read":{"path":D,"a","x"],"linearizable":true,"reply":{"status":200,"body":{"revision":4,"value":3,"modified":3,"version":2}}}}
{"read":{"path":D],"query":true,"shape":{"form":"$key","select":{"order":[{"by":{}}]}},"reply":{"status":200,"body":{"revision":4,"result":["k","a"],"exists":true}}}}
{"watch":{"watcher":0,"name":"progress","data":{"revision":4}}}
{"writes":[{"then":[{"kind":"remove","path":D,"a"]}],"reply":{"status":200,"body":{"revision":5,"else":false,"results":[null]}}}]}
{"watch":{"watcher":0,"data":{"revision":5,"result":{},"exists":true,"reasons":["keeper","write"],"expelled":[{"path":"general.e.d.k","revision":5,"reason":"keeper"}],"changes":[{"path":"general.e.d.a","old":{"x":3}},{"path":"general.e.d.k","old":0}]}}}
{"watch":{"watcher":0,"stalled":true}}
{"watch":{"watcher":1,"open":{"query":{"path":D]},"since":1,"content":"delta"}}}
{"watch":{"watcher":1,"data":{"revision":4,"patch":[{"op":"replace","path":"/a/x","value":3}],"exists":true,"synced":true}}}
{"writes":[{"then":[{"kind":"append","path":D,"l"],"value":"b"}],"reply":{"status":200,"body":{"revision":7,"else":false,"results":[1]}}},{"then":[{"kind":"append","path":D,"l"],"value":"a"}],"reply":{"status":200,"body":{"revision":6,"else":false,"results":[0]}}}]}
{"watch":{"watcher":0,"data":{"revision":6,"result":{"l":["a"]},"exists":true,"reasons":["write"],"changes":[{"path":"general.e.d.l","new":["a"]}]}}}
{"probe":{"name":"reserved key","want":"invalid","reply":{"status":400,"body":{"code":"invalid"}}}}
{"writes":[{"then":[{"kind":"delete","path":D]}],"reply":{}}]}
{"watch":{"watcher":1,"data":{"revision":8,"result":null,"exists":false}}}`

func check(steps string) Report {
	var events []history.Event
	for line := range strings.Lines(strings.TrimSpace(strings.ReplaceAll(steps, ":D", `:["general","e","d"`))) {
		events = append(events, history.Event{Index: len(events), Function: history.Stepped, Item: "e", Exchange: []byte(line)})
	}
	return Check(events)
}

func TestCheckAcceptsCorrectHistory(t *testing.T) {
	report := check(correct)
	if len(report.Findings) > 0 {
		t.Fatal(report.Findings)
	}
	if report.Abandoned != 1 || report.Foreign.Least != 5 || report.Foreign.Most != 7 {
		t.Errorf("got %v with %+v, want an abandoned episode of 5 to 7 revisions", report, report.Foreign)
	}
}

func TestCheckRejectsWrongHistories(t *testing.T) {
	for _, test := range []struct{ name, right, wrong, want string }{
		{"wrong sum", `"results":[3,null]`, `"results":[2,null]`, "results[0] is 2"},
		{"wrong kind of number", `"results":[3,null]`, `"results":[3.0,null]`, "results[0] is 3.0"},
		{"change without a revision", `"revision":3,"else"`, `"revision":1,"else"`, "an earlier operation saw revision 1"},
		{"unmodified ignores descendants", `412,"body":{"code":"conflict"`, `200,"body":{"code":""`, "want conflict"},
		{"wrong error code", `412,"body":{"code":"conflict"`, `404,"body":{"code":"not_found"`, "want conflict"},
		{"wrong error path", `"path":"general.e.d.a","revision":3`, `"path":"general.e.d","revision":3`, "failed at"},
		{"wrong conflict revision", `"path":"general.e.d.a","revision":3`, `"path":"general.e.d.a","revision":1`, "because of revision 1"},
		{"wrong branch", `"else":false,"results":[]`, `"else":true,"results":[]`, "else is true"},
		{"read of another revision", `"revision":2,"value"`, `"revision":3,"value"`, "at revision 3"},
		{"stale linearizable read", `"revision":4,"value":3`, `"revision":3,"value":3`, "want at least 4"},
		{"past read of another revision", `"linearizable":true`, `"exactly":3`, "a read of revision 3"},
		{"wrong version", `"version":2`, `"version":1`, "version is 1"},
		{"wrong order", `["k","a"]`, `["a","k"]`, "result[0]"},
		{"burst in the wrong order", `"revision":7,"else":false,"results":[1]`, `"revision":7,"else":false,"results":[0]`, "results[0] is 0"},
		{"invalid request accepted", `400,"body":{"code":"invalid"}`, `404,"body":{"code":"not_found"}`, "want invalid"},
		{"first event not synced", `"k":0},"exists":true,"synced":true`, `"k":0},"exists":true`, "must be synced"},
		{"wrong event result", `"result":{"a":{"x":3}`, `"result":{"a":{"x":4}`, "result.a.x is 4"},
		{"spurious event", `"name":"progress",`, ``, "the result is the same"},
		{"progress hides a change", `"data":{"revision":4}`, `"data":{"revision":5}`, "reports no change"},
		{"skipped change", `"revision":6,"result":{"l":["a"]}`, `"revision":7,"result":{"l":["a","b"]}`, "skips 6"},
		{"watch goes back", `"data":{"revision":4}`, `"data":{"revision":2}`, "goes back"},
		{"wrong reason", `"reasons":["transaction"]`, `"reasons":["write"]`, "the reasons are"},
		{"wrong change", `"old":1,"new":3`, `"old":2,"new":3`, "changes[0].old is 2"},
		{"expulsion not reported", `"expelled":`, `"other":`, "does not report"},
		{"expulsion invented", `"data":{"revision":4}`, `"data":{"revision":4,"expelled":[{"path":"general.e.d.k","revision":4,"reason":"lease"}]}`, "which has not happened"},
		{"wrong patch", `"path":"/a/x","value":3`, `"path":"/k","value":3`, "patched"},
		{"mismatch in the Go API", `{"probe":`, `{"mismatch":"a view is stale","probe":`, "a view is stale"},
	} {
		t.Run(test.name, func(t *testing.T) {
			if n := strings.Count(correct, test.right); n != 1 {
				t.Fatalf("%s occurs %d times in the correct history", test.right, n)
			}
			findings := check(strings.Replace(correct, test.right, test.wrong, 1)).Findings
			if len(findings) != 1 || !strings.Contains(findings[0].Text, test.want) {
				t.Errorf("got %v, want one finding with %q", findings, test.want)
			}
		})
	}
}

func TestCheckOfPutAndRemoveAt(t *testing.T) {
	const (
		succeeded = `{"status":200,"body":{"revision":2,"else":false,"results":[null]}}`
		rejected  = `{"status":400,"body":{"code":"invalid"}`
		quota     = `{"status":507,"body":{"code":"quota","detail":`
		put       = `"put","path":D,"a"],"value":{"y":2}`
		removeAt  = `"remove-at","path":D,"a"],"value":1`
	)
	failed := func(status int, code string) string {
		return fmt.Sprintf(`{"status":%d,"body":{"code":%q,"path":"general.e.d.a","revision":1}}`, status, code)
	}
	for _, test := range []struct{ name, before, operation, reply, after, want string }{
		{"put overwrites", `{"x":1}`, put, succeeded, `{"y":2}`, ""},
		{"put merges", `{"x":1}`, put, succeeded, `{"x":1,"y":2}`, "result is"},
		{"put below a leaf", `1`, `"put","path":D,"a","b"],"value":2`, succeeded, `{"b":2}`, ""},
		{"put rejected", `1`, put, rejected + `}`, `1`, "want success"},
		{"outcome on full disks", `1`, put, quota + `"the disk is full"},"resolved":true}`, `1`, ""},
		{"put applied despite full disks", `1`, put, quota + `"the disk is full"},"resolved":true}`, `{"y":2}`, "result is"},
		{"outcome without a quota", `1`, put, quota + `"over quota"},"resolved":true}`, `1`, "want success"},
		{"put on full disks is not busy", `1`, put, quota + `"the disk is full"}}`, `1`, "want success"},
		{"gap closed", `[1,2,3]`, removeAt, succeeded, `[1,3]`, ""},
		{"gap left", `[1,2,3]`, removeAt, succeeded, `{"0":1,"2":3}`, "result is"},
		{"index past the end", `[1]`, removeAt, failed(404, "not_found"), `[1]`, ""},
		{"null is an empty array", `null`, removeAt, failed(404, "not_found"), `null`, ""},
		{"object is no array", `{"0":1,"1":2}`, removeAt, failed(409, "wrong_kind"), `{"0":1,"1":2}`, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			findings := check(fmt.Sprintf(`
{"writes":[{"then":[{"kind":"set","path":D,"a"],"value":%s}],"reply":{"status":200,"body":{"revision":1,"else":false,"results":[null]}}}]}
{"writes":[{"then":[{"kind":%s}],"level":7,"reply":%s}]}
{"read":{"path":D,"a"],"query":true,"reply":{"status":200,"body":{"revision":2,"result":%s,"exists":true}}}}`,
				test.before, test.operation, test.reply, test.after)).Findings
			if (len(findings) == 0) != (test.want == "") || !strings.Contains(fmt.Sprint(findings), test.want) {
				t.Errorf("got %v, want %q", findings, test.want)
			}
		})
	}
}

func TestCheckRejectsStalledWatch(t *testing.T) {
	lines := strings.Split(strings.TrimSpace(correct), "\n")
	findings := check(strings.Join(append(lines[:4:4], `{"watch":{"watcher":0,"stalled":true}}`), "\n")).Findings
	if len(findings) != 1 || !strings.Contains(findings[0].Text, "stayed at revision 1") {
		t.Errorf("got %v, want a stalled watch", findings)
	}
}

func TestCheckRejectsGapInRetainedHistory(t *testing.T) {
	for _, gap := range []struct{ delivery, event string }{
		{"every", `"data":{"revision":4,"result":{"a":{"x":3},"k":0},"exists":true,"synced":true,"reset":true}`},
		{"end-when-slow", `"name":"error","data":{"code":"slow"}`},
	} {
		for retained, want := range map[string]int{"false": 0, "true": 1} {
			findings := check(correct + `
{"watch":{"watcher":2,"open":{"query":{"path":D]},"since":1,"delivery":"` + gap.delivery + `"}}}
{"watch":{"watcher":2,"retained":` + retained + `,` + gap.event + `}}`).Findings
			if len(findings) != want {
				t.Errorf("%s, retained %s: got %v, want %d findings", gap.delivery, retained, findings, want)
			}
		}
	}
}
