package commands_test

import (
	"net/http"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

func TestWriteUnderALockNamesItsToken(t *testing.T) {
	for _, test := range []struct {
		name string
		args []string
		want clitest.Request
	}{
		{"set", []string{"set", "a", "1"}, clitest.Request{Method: "PUT", Path: "/v1/state/a", Query: "if-held=locks.K%3A17&merge=true", Body: "1"}},
		{"insert with a lease", []string{"insert", "a", "1", "--ttl", "1s"},
			clitest.Request{Method: "POST", Path: "/v1/state/a", Query: "if-held=locks.K%3A17&ttl=1s", Body: "1"}},
		{"replace", []string{"replace", "a", "1"},
			clitest.Request{Method: "PUT", Path: "/v1/state/a", Query: "if-held=locks.K%3A17&replace=true", Body: "1"}},
		{"update of a revision", []string{"update", "a", "1", "--if-unmodified", "3"},
			clitest.Request{Method: "PATCH", Path: "/v1/state/a", Query: "if-held=locks.K%3A17", Body: "1", IfMatch: "3"}},
		{"remove", []string{"remove", "a"}, clitest.Request{Method: "DELETE", Path: "/v1/state/a", Query: "if-held=locks.K%3A17"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			node := clitest.RespondWith(t, http.StatusOK, `{"revision": 18}`)
			args := append(test.args, "--if-held", "locks.K:17", "--addr", node.URL)
			clitest.Run(t.Context(), "", args...).Check(t, cli.ExitOK, "revision 18\n", "")
			if test.want.Body != "" {
				test.want.ContentType = "application/json"
			}
			if arrived := node.Only(t); arrived != test.want {
				t.Errorf("asked %+v\nwant  %+v", arrived, test.want)
			}
		})
	}
}

func TestWriteUnderNoLockIsAUsageError(t *testing.T) {
	for _, test := range []struct{ name, held, stderr string }{
		{"nothing", "", `--if-held "": want PATH:TOKEN`},
		{"variables that are empty", ":", `--if-held ":": the path is empty`},
		{"no token", "locks.K", `--if-held "locks.K": want PATH:TOKEN`},
		{"a token that is none", "locks.K:first", `--if-held "locks.K:first": the token must be a non-negative integer`},
		{"a path that is none", "locks..K:1", `--if-held: path byte 6`},
	} {
		t.Run(test.name, func(t *testing.T) {
			clitest.Run(t.Context(), "", "set", "a", "1", "--if-held", test.held).Check(t, cli.ExitUsage, "", test.stderr)
		})
	}
}

func TestWriteOfAFormerHolderIsRejected(t *testing.T) {
	node := clitest.RespondWith(t, http.StatusPreconditionFailed, `{"code":"conflict","detail":"condition held 17 locks.K: conflict","path":"locks.K","revision":20}`)
	got := clitest.Run(t.Context(), "", "set", "a", "1", "--if-held", "locks.K:17", "--addr", node.URL)
	got.Check(t, cli.ExitConflict, "", "condition held 17 locks.K: conflict")
}

func TestWriteUnderALostLockReportsIt(t *testing.T) {
	node := clitest.OpenNode(t)
	run := func(args ...string) clitest.Result {
		return clitest.Run(clitest.Context(t), "", append(args, "--addr", node.URL)...)
	}
	run("put", "r", "3", "--if-held", "locks.K:1").Check(t, cli.ExitNotFound, "", "the lock is no longer held")
	run("put", "locks.K", "true").Check(t, cli.ExitOK, "revision 1\n", "")
	run("put", "r", "3", "--if-held", "locks.K:7").Check(t, cli.ExitConflict, "", "the lock is no longer held")
	run("remove", "r", "--if-held", "locks.K:1").Check(t, cli.ExitNotFound, "", "list existing items")
}
