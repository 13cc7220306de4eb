package commands_test

import (
	"net/http"
	"net/url"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

func TestGetPrintsTheValue(t *testing.T) {
	const object = `{"revision":9,"value":{"age":41,"big":9007199254740993,"tags":[]},"modified":7,"version":2}`
	const text = `{"revision":9,"value":"good morning","modified":7,"version":2}`
	tests := []struct {
		name, answer string
		args         []string
		want         string
		query        string
	}{
		{"indented", object, nil, "{\n  \"age\": 41,\n  \"big\": 9007199254740993,\n  \"tags\": []\n}\n", ""},
		{"with everything around it as JSON", object, []string{"--json"}, object + "\n", ""},
		{"a text in quotes", text, nil, "\"good morning\"\n", ""},
		{"a text without quotes", text, []string{"--raw"}, "good morning", ""},
		{"an object although raw was asked for", object, []string{"--raw", "--json"}, object + "\n", ""},
		{"a link although raw was asked for", `{"revision":9,"value":{"_":"$ref","path":"a.b"},"modified":7,"version":2}`, []string{"--raw"},
			"{\n  \"_\": \"$ref\",\n  \"path\": \"a.b\"\n}\n", ""},
		{"linearizable", text, []string{"--read", "linearizable"}, "\"good morning\"\n", "read=linearizable"},
		{"at a revision", text, []string{"--at-revision", "9"}, "\"good morning\"\n", "revision=9"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			node := clitest.RespondWith(t, http.StatusOK, test.answer+"\n")
			args := append([]string{"get", "users.anna", "--addr", node.URL}, test.args...)
			clitest.Run(t.Context(), "", args...).Check(t, cli.ExitOK, test.want, "")
			want := clitest.Request{Method: "GET", Path: "/v1/state/users/anna", Query: test.query}
			if arrived := node.Only(t); arrived != want {
				t.Errorf("asked %+v\nwant  %+v", arrived, want)
			}
		})
	}
}

func TestQueryPrintsTheResult(t *testing.T) {
	tests := []struct {
		name, answer string
		args         []string
		stdin        string
		body         string
		exit         int
		want, stderr string
	}{
		{"indented", `{"revision":9,"result":{"items":["1","2"]},"exists":true}`,
			[]string{`{"items": {"_": "$key"}}`}, "", `{"query":{"items":{"_":"$key"}}}`,
			cli.ExitOK, "{\n  \"items\": [\n    \"1\",\n    \"2\"\n  ]\n}\n", ""},
		{"of a text", `{"revision":9,"result":[],"exists":true}`,
			[]string{`users[age >= 18] $key`}, "",
			`{"query":{"_":"$at","path":"users","query":{"_":"$key","where":{"age":{"\u003e=":18}}}}}`, cli.ExitOK, "[]\n", ""},
		{"of a text that begins like JSON", `{"revision":9,"result":{},"exists":true}`,
			[]string{`{"a b", c}`}, "", `{"query":{"a b":1,"c":1}}`, cli.ExitOK, "{}\n", ""},
		{"of a text at a path", `{"revision":9,"result":[],"exists":true}`,
			[]string{`[] $key`, "--path", "users"}, "", `{"query":{"_":"$at","path":"users","query":{"_":"$key"}}}`, cli.ExitOK, "[]\n", ""},
		{"of a shape from standard input", `{"revision":9,"result":{},"exists":true}`,
			[]string{"-"}, "1", `{"query":1}`, cli.ExitOK, "{}\n", ""},
		{"at a path", `{"revision":9,"result":{},"exists":true}`,
			[]string{"1", "--path", "users.anna"}, "", `{"query":{"_":"$at","path":"users.anna","query":1}}`, cli.ExitOK, "{}\n", ""},
		{"which is nothing", `{"revision":9,"result":null,"exists":false}`,
			[]string{"1", "--path", "a"}, "", `{"query":{"_":"$at","path":"a","query":1}}`, cli.ExitNotFound, "", "node: not found"},
		{"which is nothing, as JSON", `{"revision":9,"result":null,"exists":false}`,
			[]string{"1", "--json"}, "", `{"query":1}`, cli.ExitNotFound,
			`{"revision":9,"result":null,"exists":false}` + "\n", "node: not found"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			node := clitest.RespondWith(t, http.StatusOK, test.answer)
			args := append([]string{"query", "--addr", node.URL}, test.args...)
			clitest.Run(t.Context(), test.stdin, args...).Check(t, test.exit, test.want, test.stderr)
			want := clitest.Request{Method: "POST", Path: "/v1/query", Body: test.body, ContentType: "application/json"}
			if arrived := node.Only(t); arrived != want {
				t.Errorf("asked %+v\nwant  %+v", arrived, want)
			}
		})
	}
}

func TestReadsFailOver(t *testing.T) {
	const value = `{"revision":2,"value":1,"modified":1,"version":1}`
	tests := []struct {
		name  string
		first func(t *testing.T) string
		exit  int
	}{
		{"when nobody listens", clitest.ClosedPortURL, cli.ExitOK},
		{"when the answer is lost", func(t *testing.T) string { return clitest.Script(t, clitest.HangUp).URL }, cli.ExitOK},
		{"when there is no leader",
			func(t *testing.T) string { return clitest.RejectWith(t, 503, "no_leader", "no leader").URL }, cli.ExitOK},
		{"when the node is closed",
			func(t *testing.T) string { return clitest.RejectWith(t, 503, "closed", "node is closed").URL }, cli.ExitOK},
		{"when a proxy answers", func(t *testing.T) string { return clitest.RespondWith(t, 502, "<html>").URL }, cli.ExitOK},
		{"but not when the answer is that not found",
			func(t *testing.T) string { return clitest.RejectWith(t, 404, "not_found", "item not found").URL }, cli.ExitNotFound},
		{"but not when the request is wrong",
			func(t *testing.T) string { return clitest.RejectWith(t, 400, "invalid", "invalid").URL }, cli.ExitUsage},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			second := clitest.RespondWith(t, http.StatusOK, value)
			got := clitest.Run(t.Context(), "", "get", "a", "--addr", test.first(t)+","+second.URL)
			if got.Code != test.exit {
				t.Errorf("exit status %d, want %d; stderr: %s", got.Code, test.exit, got.Stderr)
			}
			if arrived := len(second.Requests()) == 1; arrived != (test.exit == cli.ExitOK) {
				t.Errorf("second address was asked: %v", arrived)
			}
		})
	}
}

func TestErrorResponseOutranksUnreachableNode(t *testing.T) {
	first := clitest.RejectWith(t, 503, "no_leader", "no leader is known to a")
	got := clitest.Run(t.Context(), "", "get", "a", "--addr", first.URL+","+clitest.ClosedPortURL(t))
	got.Check(t, cli.ExitUnavailable, "", "node: no leader is known to a; a quorum")
}

func TestSilentNodeLeavesTimeForTheNext(t *testing.T) {
	silent := clitest.Script(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	second := clitest.RespondWith(t, http.StatusOK, `{"revision":2,"value":1,"modified":1,"version":1}`)
	got := clitest.Run(t.Context(), "", "get", "a", "--timeout", "500ms", "--addr", silent.URL+","+second.URL)
	if got.Code == cli.ExitOK {
		return
	}
	t.Errorf("exit status %d: %s", got.Code, got.Stderr)
}

func TestUndecodableResponseIsAnError(t *testing.T) {
	tests := []struct{ name, body, stderr string }{
		{"no JSON", "hello", "cannot decode the response"},
		{"another form", `{"revision":"soon"}`, "cannot decode the response"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			node := clitest.RespondWith(t, http.StatusOK, test.body)
			clitest.Run(t.Context(), "", "get", "a", "--addr", node.URL).Check(t, cli.ExitError, "", test.stderr)
		})
	}
}

// A query's own syntax reserves more characters than a path does, so only --path takes every printed path.
func TestListedPathsCanBeRead(t *testing.T) {
	node := clitest.OpenNode(t)
	run := func(args ...string) clitest.Result {
		return clitest.Run(clitest.Context(t), "", append(args, "--addr", node.URL)...)
	}
	run("put", "k", `{"x/y":1,"a=b":1,"<&>":1}`).Check(t, cli.ExitOK, "revision 1\n", "")
	run("ls", "k").Check(t, cli.ExitOK, "k.<&>\nk.a=b\nk.x/y\n", "")
	run("query", "k.x/y").Check(t, cli.ExitOK, "1\n", "")
	for _, key := range []string{"x/y", "a=b", "<&>"} {
		run("query", ".", "--path", "k."+key).Check(t, cli.ExitOK, "1\n", "")
		run("query", `k."`+key+`"`).Check(t, cli.ExitOK, "1\n", "")
		response, err := http.Get(node.URL + "/v1/item?path=" + url.QueryEscape("k."+key))
		if err != nil {
			t.Fatal(err)
		}
		if response.Body.Close(); response.StatusCode != http.StatusOK {
			t.Errorf("/v1/item for %s: %s", key, response.Status)
		}
	}
}
