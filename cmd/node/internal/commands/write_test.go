package commands_test

import (
	"net/http"
	"strconv"
	"strings"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/commands"
)

func TestWriteRequests(t *testing.T) {
	tests := []struct {
		name  string
		args  []string
		stdin string
		want  clitest.Request
	}{
		{"set puts", []string{"set", "users.anna", `{"age": 41}`}, "",
			clitest.Request{Method: "PUT", Path: "/v1/state/users/anna", Query: "merge=true", Body: `{"age": 41}`}},
		{"set of the root", []string{"set", "", `{"a": 1}`}, "",
			clitest.Request{Method: "PUT", Path: "/v1/state/", Query: "merge=true", Body: `{"a": 1}`}},
		{"insert posts", []string{"insert", "a", "1"}, "",
			clitest.Request{Method: "POST", Path: "/v1/state/a", Body: "1"}},
		{"update patches", []string{"update", "a", "null"}, "",
			clitest.Request{Method: "PATCH", Path: "/v1/state/a", Body: "null"}},
		{"put does not merge", []string{"put", "a", "{}", "--ttl", "90s"}, "",
			clitest.Request{Method: "PUT", Path: "/v1/state/a", Query: "merge=false&ttl=1m30s", Body: "{}"}},
		{"replace is a put that says so", []string{"replace", "a", "[]"}, "",
			clitest.Request{Method: "PUT", Path: "/v1/state/a", Query: "replace=true", Body: "[]"}},
		{"replace with a lease says both", []string{"replace", "a", "[]", "--ttl", "90s"}, "",
			clitest.Request{Method: "PUT", Path: "/v1/state/a", Query: "replace=true&ttl=1m30s", Body: "[]"}},
		{"insert with a lease", []string{"insert", "a", "1", "--ttl", "500ms"}, "",
			clitest.Request{Method: "POST", Path: "/v1/state/a", Query: "ttl=500ms", Body: "1"}},
		{"set with all that bounds its life", []string{"set", "a", "1", "--ttl", "1h", "--while", "b.c", "--ephemeral", "10s"}, "",
			clitest.Request{Method: "PUT", Path: "/v1/state/a", Query: "ephemeral=10s&merge=true&ttl=1h0m0s&while=b.c", Body: "1"}},
		{"remove deletes", []string{"remove", "a"}, "",
			clitest.Request{Method: "DELETE", Path: "/v1/state/a"}},
		{"a link", []string{"set", "a", `{"_": "$ref", "path": "b.c"}`}, "",
			clitest.Request{Method: "PUT", Path: "/v1/state/a", Query: "merge=true", Body: `{"_": "$ref", "path": "b.c"}`}},
		{"a value from standard input", []string{"set", "a", "-"}, "[1,\n2]",
			clitest.Request{Method: "PUT", Path: "/v1/state/a", Query: "merge=true", Body: "[1,\n2]"}},
		{"a negative number after --", []string{"set", "--", "a", "-5"}, "",
			clitest.Request{Method: "PUT", Path: "/v1/state/a", Query: "merge=true", Body: "-5"}},
		{"a condition", []string{"update", "a", "1", "--if-unmodified", "17"}, "",
			clitest.Request{Method: "PATCH", Path: "/v1/state/a", Body: "1", IfMatch: "17"}},
		{"a condition on revision 0", []string{"remove", "a", "--if-unmodified", "0"}, "",
			clitest.Request{Method: "DELETE", Path: "/v1/state/a", IfMatch: "0"}},
		{"keys that need encoding", []string{"set", `"a/b"."50%"."x y".".."."c+d"`, "1"}, "",
			clitest.Request{Method: "PUT", Path: "/v1/item", Query: "merge=true&path=%22a%2Fb%22.50%25.%22x+y%22.%22..%22.c%2Bd", Body: "1"}},
		{"keys that a proxy leaves alone", []string{"set", `"x y"."a.b"."c+d"`, "1"}, "",
			clitest.Request{Method: "PUT", Path: "/v1/state/x%20y/a.b/c+d", Query: "merge=true", Body: "1"}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			node := clitest.RespondWith(t, http.StatusOK, `{"revision": 18}`)
			args := append([]string{"--addr", node.URL}, test.args[1:]...)
			got := clitest.Run(t.Context(), test.stdin, append(test.args[:1:1], args...)...)
			got.Check(t, cli.ExitOK, "revision 18\n", "")
			if test.want.Body != "" {
				test.want.ContentType = "application/json"
			}
			if arrived := node.Only(t); arrived != test.want {
				t.Errorf("asked %+v\nwant  %+v", arrived, test.want)
			}
		})
	}
}

func TestJSONPrintsTheWholeAnswer(t *testing.T) {
	node := clitest.RespondWith(t, http.StatusCreated, `{"revision":18}`+"\n")
	got := clitest.Run(t.Context(), "", "insert", "a", "1", "--json", "--addr", node.URL)
	got.Check(t, cli.ExitOK, `{"revision":18}`+"\n", "")
}

func TestWriteExitStatuses(t *testing.T) {
	tests := []struct {
		code   string
		status int
		exit   int
		hint   string
	}{
		{"not_found", 404, cli.ExitNotFound, "list existing items"},
		{"exists", 409, cli.ExitExists, "use 'node update'"},
		{"conflict", 412, cli.ExitConflict, "read it again"},
		{"wrong_kind", 409, cli.ExitWrongKind, "needs a different type"},
		{"given_up", 410, cli.ExitNotApplied, "safe to retry"},
		{"invalid", 400, cli.ExitUsage, ""},
		{"too_large", 413, cli.ExitUsage, "split the value"},
		{"no_leader", 503, cli.ExitUnavailable, "a quorum of the voters must be up"},
		{"busy", 429, cli.ExitUnavailable, "try again later"},
		{"closed", 503, cli.ExitUnavailable, "another node"},
		{"timeout", 504, cli.ExitUnavailable, "--timeout"},
		{"outcome_unknown", 504, cli.ExitUnknown, "check with 'node outcome'"},
		{"internal", 500, cli.ExitError, "the node's log"},
		{"from_a_later_release", 418, cli.ExitError, ""},
	}
	for _, test := range tests {
		t.Run(test.code, func(t *testing.T) {
			node := clitest.RejectWith(t, test.status, test.code, "update a: the reason")
			got := clitest.Run(t.Context(), "", "update", "a", "1", "--addr", node.URL)
			got.Check(t, test.exit, "", "node: update a: the reason")
			if !strings.Contains(got.Stderr, test.hint) {
				t.Errorf("stderr %q does not say %q", got.Stderr, test.hint)
			}
			node.Only(t)
		})
	}
}

func TestWriteIsSentOnce(t *testing.T) {
	unavailable := func(t *testing.T) *clitest.Scripted { return clitest.RejectWith(t, 503, "no_leader", "no leader") }
	tests := []struct {
		name  string
		first func(t *testing.T) string // returns the first address
		exit  int
		// second reports that the write should reach the second address.
		second bool
		stderr string
	}{
		{"and to the next address when nobody listens at the first", clitest.ClosedPortURL, cli.ExitOK, true, ""},
		{"and to the next address when the first cannot be resolved",
			func(*testing.T) string { return "http://nowhere.invalid:1" }, cli.ExitOK, true, ""},
		{"and not repeated when the answer is lost",
			func(t *testing.T) string { return clitest.Script(t, clitest.HangUp).URL },
			cli.ExitUnknown, false, "outcome unknown, the response was lost: http://"},
		{"and not repeated when the node refuses it",
			func(t *testing.T) string { return unavailable(t).URL }, cli.ExitUnavailable, false, "no leader"},
		{"and not repeated when a proxy answers for the node",
			func(t *testing.T) string { return clitest.RespondWith(t, http.StatusBadGateway, "<html>").URL },
			cli.ExitUnknown, false, "502 Bad Gateway"},
		{"and not taken for made when the answer is no node's",
			func(t *testing.T) string { return clitest.RespondWith(t, http.StatusOK, "<html>").URL }, cli.ExitUnknown, false, "cannot decode"},
		{"and not followed to another place",
			func(t *testing.T) string {
				return clitest.Script(t, func(w http.ResponseWriter, r *http.Request) {
					http.Redirect(w, r, "/elsewhere", http.StatusTemporaryRedirect)
				}).URL
			}, cli.ExitError, false, "307 Temporary Redirect, which is not a gstate response"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			second := withoutKeys(t, `{"revision":2}`)
			got := clitest.Run(t.Context(), "", "set", "a", "1", "--addr", test.first(t)+","+second.URL)
			stdout := ""
			if test.exit == cli.ExitOK {
				stdout = "revision 2\n"
			}
			got.Check(t, test.exit, stdout, test.stderr)
			if arrived := len(second.Requests()) == 1; arrived != test.second && test.exit != cli.ExitUnknown {
				t.Errorf("second address was asked: %v, want %v", arrived, test.second)
			}
		})
	}
}

func TestUnreachableNodesAreNamed(t *testing.T) {
	first, second := clitest.ClosedPortURL(t), clitest.ClosedPortURL(t)
	got := clitest.Run(t.Context(), "", "set", "a", "1", "--addr", first+","+second)
	got.Check(t, cli.ExitUnavailable, "", "no node could be reached: "+first+": dial tcp")
	if !strings.Contains(got.Stderr, second) || !strings.Contains(got.Stderr, "'node run'") {
		t.Errorf("stderr lacks the second address or the next step: %s", got.Stderr)
	}
}

func TestCanceledWriteHasUnknownOutcome(t *testing.T) {
	arrived := make(chan struct{})
	node := clitest.Script(t, func(_ http.ResponseWriter, r *http.Request) {
		close(arrived)
		<-r.Context().Done()
	})
	ctx, cancel := clitest.ContextEndingAfter(t, arrived)
	defer cancel()
	clitest.Run(ctx, "", "set", "a", "1", "--addr", node.URL).Check(t, cli.ExitUnknown, "", "context canceled")
}

func TestErrorResponseAsJSON(t *testing.T) {
	node := clitest.RespondWith(t, http.StatusPreconditionFailed, `{"type":"about:blank","title":"Precondition Failed","status":412,`+
		`"code":"conflict","detail":"update a: item was changed","path":"a","revision":18}`)
	got := clitest.Run(t.Context(), "", "update", "a", "1", "--if-unmodified", "17", "--json", "--addr", node.URL)
	want := `{"code":"conflict","detail":"update a: item was changed","title":"Precondition Failed","path":"a","revision":18}` + "\n"
	if got.Code != cli.ExitConflict || got.Stdout != "" || got.Stderr != want {
		t.Errorf("exit status %d, stdout %q, stderr %q", got.Code, got.Stdout, got.Stderr)
	}
	// An error that does not come from a node stays plain text.
	got = clitest.Run(t.Context(), "", "update", "a", "1", "--json", "--addr", clitest.ClosedPortURL(t))
	got.Check(t, cli.ExitUnavailable, "", "node: http://")
}

func TestSlashInAPathThatIsNotFoundIsExplained(t *testing.T) {
	tests := []struct{ name, path, hint string }{
		{"between keys", `"users/anna"`, "separate keys with dots: users.anna"},
		{"before and behind them", `"/users/anna/"`, "separate keys with dots: users.anna"},
		{"beside a dot", `"users/anna@example.com".age`, `separate keys with dots: users."anna@example.com".age`},
		{"alone", `"/"`, "list existing items with 'node tree'"},
		{"nowhere", "users.anna", "list existing items with 'node tree users'"},
		{"nowhere, beneath a key that a shell would read", "a;b.c", "list existing items with 'node tree'"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			node := clitest.RespondWith(t, 404, `{"code":"not_found","detail":"get: item not found","path":`+strconv.Quote(test.path)+`}`)
			got := clitest.Run(t.Context(), "", "remove", test.path, "--addr", node.URL)
			got.Check(t, cli.ExitNotFound, "", "get: item not found; "+test.hint)
			queried := clitest.RespondWith(t, 200, `{"revision":9,"result":null,"exists":false}`)
			got = clitest.Run(t.Context(), "", "query", "1", "--path", test.path, "--addr", queried.URL)
			got.Check(t, cli.ExitNotFound, "", "not found; "+test.hint)
		})
	}
}

func TestEmptyInputIsNamed(t *testing.T) {
	for _, args := range [][]string{{"set", "a", "-"}, {"query", "-"}} {
		clitest.Run(t.Context(), " \n", args...).Check(t, cli.ExitUsage, "", ": standard input is empty; see: node "+args[0]+" --help")
	}
}

func TestOversizeInputIsRejectedHere(t *testing.T) {
	input := `"` + strings.Repeat("x", commands.MaxInputBytes) + `"`
	clitest.Run(t.Context(), input, "set", "a", "-").Check(t, cli.ExitUsage, "", "standard input is larger than 8388608 bytes")
}
