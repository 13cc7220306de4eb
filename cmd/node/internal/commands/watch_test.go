package commands_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// streaming starts a fake node that serves one text per stream, and then rejects further requests.
func streaming(t *testing.T, texts ...string) *clitest.Scripted {
	t.Helper()
	var next atomic.Int64
	return clitest.Script(t, func(w http.ResponseWriter, _ *http.Request) {
		n := int(next.Add(1)) - 1
		if n >= len(texts) {
			w.WriteHeader(http.StatusServiceUnavailable)
			io.WriteString(w, `{"status":503,"code":"closed","detail":"node is closed"}`)
			return
		}
		w.Header().Set("Content-Type", "text/event-stream")
		io.WriteString(w, texts[n])
	})
}

// The reason for an automatic deletion appears on the line of the result that lacks the item.
func TestWatchPrintsDeletionReasons(t *testing.T) {
	gone := func(reason string) string {
		return fmt.Sprintf(`id: 9`+"\n"+`data: {"revision":9,"result":null,"exists":false,"expelled":[{"path":"users.a","revision":8,"reason":%q}]}`+"\n\n", reason)
	}
	for reason, words := range map[string]string{
		"lease": "lease expired", "session": "session ended", "keeper": "owner was removed",
	} {
		node := streaming(t, gone(reason), gone(reason))
		clitest.Run(t.Context(), "", "watch", "--addr", node.URL, "users", "--count", "1").
			Check(t, cli.ExitOK, "revision 9: (nothing) (users.a: "+words+")\n", "")
		clitest.Run(t.Context(), "", "watch", "--addr", node.URL, "users", "--count", "1", "--json").
			Check(t, cli.ExitOK, `{"revision":9,"exists":false,"result":null,"expelled":[{"path":"users.a","revision":8,"reason":"`+reason+`"}]}`+"\n", "")
	}
}

func TestWatchPrintsResults(t *testing.T) {
	stream := ": keep-alive\n\n" + clitest.Event(3, `["a"]`) + ": keep-alive\n\n" + clitest.Event(5, "null") + clitest.Event(8, `["b"]`)
	tests := []struct {
		name  string
		args  []string
		query string
		want  string
	}{
		{"of a path", []string{"users.anna", "--count", "3"}, "path=users.anna&require-leader=true",
			"revision 3: [\"a\"]\nrevision 5: (nothing)\nrevision 8: [\"b\"]\n"},
		{"of the root", []string{"", "--count", "1"}, "path=&require-leader=true", "revision 3: [\"a\"]\n"},
		{"of a query", []string{"--query", `{"items":{"_":"$key"}}`, "--count", "2"},
			"query=%7B%22items%22%3A%7B%22_%22%3A%22%24key%22%7D%7D&require-leader=true", "revision 3: [\"a\"]\nrevision 5: (nothing)\n"},
		{"of a query in text", []string{"--query", `{items[] $key}`, "--count", "2"},
			"query=%7B%22items%22%3A%7B%22_%22%3A%22%24key%22%7D%7D&require-leader=true", "revision 3: [\"a\"]\nrevision 5: (nothing)\n"},
		{"of every change", []string{"a", "--every", "--count", "1"}, "every=true&path=a&progress=10s&require-leader=true", "revision 3: [\"a\"]\n"},
		{"since the beginning", []string{"a", "--since", "0", "--count", "1"}, "path=a&require-leader=true&since=0", "revision 3: [\"a\"]\n"},
		{"with the changes", []string{"a", "--changes", "--count", "1"}, "changes=true&path=a&require-leader=true", "revision 3: [\"a\"]\n"},
		{"as JSON", []string{"a", "--json", "--count", "2"}, "path=a&require-leader=true",
			`{"revision":3,"exists":true,"result":["a"]}` + "\n" + `{"revision":5,"exists":false,"result":null}` + "\n"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			node := streaming(t, stream)
			clitest.Run(t.Context(), "", append([]string{"watch", "--addr", node.URL}, test.args...)...).Check(t, cli.ExitOK, test.want, "")
			if arrived := node.Only(t); arrived != (clitest.Request{Method: "GET", Path: "/v1/watch", Query: test.query}) {
				t.Errorf("asked %+v, want the query %s", arrived, test.query)
			}
		})
	}
}

// Reasons and changes are printed with the result, as text and as JSON.
func TestWatchPrintsReasonsAndChanges(t *testing.T) {
	const data = `"exists":true,"synced":true,"reset":true,"reasons":["write","keeper"],` +
		`"changes":[{"path":"a.b","old":1,"new":null},{"path":"a.c","new":{}},{"path":"a.d","old":[2]}]}`
	node := streaming(t, `data: {"revision":9,"result":7,`+data+"\n\n", `data: {"revision":9,"result":7,`+data+"\n\n")
	clitest.Run(t.Context(), "", "watch", "--addr", node.URL, "a", "--count", "1").
		Check(t, cli.ExitOK, "revision 9: 7 (changes may have been missed) (a.b: 1 -> null) (a.c: (nothing) -> {}) (a.d: [2] -> (nothing))\n", "")
	want := `{"revision":9,"exists":true,"result":7,` + strings.TrimPrefix(data, `"exists":true,`) + "\n"
	clitest.Run(t.Context(), "", "watch", "--addr", node.URL, "a", "--count", "1", "--json").Check(t, cli.ExitOK, want, "")
}

// TestWatchResumesFromRevision tests --since against a real node.
func TestWatchResumesFromRevision(t *testing.T) {
	tier.Long(t)
	node := clitest.OpenNode(t)
	for i := range 4 {
		if _, err := node.Set(clitest.Context(t), tree.Path{"n"}, i); err != nil {
			t.Fatal(err)
		}
	}
	watched := func(args ...string) clitest.Result {
		return clitest.Run(clitest.Context(t), "", append([]string{"watch", "n", "--addr", node.URL}, args...)...)
	}
	watched("--since", "2", "--every", "--changes", "--count", "2").Check(t, cli.ExitOK, "revision 3: 2 (n: 1 -> 2)\nrevision 4: 3 (n: 2 -> 3)\n", "")
	watched("--since", "2", "--changes", "--count", "1").Check(t, cli.ExitOK, "revision 4: 3 (n: 1 -> 3)\n", "")
	watched("--since", "3", "--every", "--json", "--count", "1").Check(t, cli.ExitOK, `{"revision":4,"exists":true,"result":3,"reasons":["write"]}`+"\n", "")
	watched("--since", "5", "--timeout", "100ms").Check(t, cli.ExitUnavailable, "", "waiting for revision 5")
}

func TestRejectedWatchDoesNotFailOver(t *testing.T) {
	first, second := clitest.RejectWith(t, 400, "invalid", "query: no"), streaming(t, clitest.Event(1, "1"))
	got := clitest.Run(t.Context(), "", "watch", "a", "--addr", first.URL+","+second.URL)
	got.Check(t, cli.ExitUsage, "", "query: no")
	if len(second.Requests()) > 0 {
		t.Error("the second address was asked although the first one has decided")
	}
}

func TestInterruptedWatchExitsZero(t *testing.T) {
	opened := make(chan struct{})
	node := clitest.Script(t, func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, clitest.Event(1, "1"))
		http.NewResponseController(w).Flush()
		close(opened)
		<-r.Context().Done()
	})
	ctx, cancel := clitest.ContextEndingAfter(t, opened)
	defer cancel()
	if got := clitest.Run(ctx, "", "watch", "a", "--addr", node.URL); got.Code != cli.ExitOK || got.Stderr != "" {
		t.Errorf("exit status %d, stderr %q", got.Code, got.Stderr)
	}
}

func TestDamagedStreamIsAnError(t *testing.T) {
	node := streaming(t, "data: {\"revision\":\n\n")
	got := clitest.Run(t.Context(), "", "watch", "a", "--addr", node.URL)
	if got.Code != cli.ExitUnavailable || !strings.Contains(got.Stderr, "cannot decode") {
		t.Errorf("exit status %d, stderr %q", got.Code, got.Stderr)
	}
}

// JSON encoders escape only a few of the characters that can control a terminal.
func TestValuesOfOthersDoNotSteerTheTerminal(t *testing.T) {
	const value, shown = "{\"\u009b2J\":\"\u202ea\U000e0001日\"}", `{"\u009b2J":"\u202ea\udb40\udc01日"}`
	node := clitest.Script(t, func(w http.ResponseWriter, r *http.Request) {
		data := `{"revision":3,"value":` + value + `,"result":` + value + `}`
		if r.URL.Path == "/v1/watch" {
			w.Header().Set("Content-Type", "text/event-stream")
			data = "data: " + data + "\n\n"
		}
		io.WriteString(w, data)
	})
	inLines := strings.NewReplacer("{", "{\n  ", ":", ": ", "}", "\n}").Replace(shown) + "\n"
	clitest.Run(t.Context(), "", "get", "--addr", node.URL, "a").Check(t, cli.ExitOK, inLines, "")
	clitest.Run(t.Context(), "", "query", "--addr", node.URL, "a").Check(t, cli.ExitOK, inLines, "")
	clitest.Run(t.Context(), "", "watch", "--addr", node.URL, "a", "--count", "1").Check(t, cli.ExitOK, "revision 3: "+shown+"\n", "")
}
