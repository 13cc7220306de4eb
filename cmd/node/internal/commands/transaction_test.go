package commands_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/cluster/web/policy"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
	"example.com/gstate/cmd/node/internal/commands"
	"example.com/gstate/tree"
)

func TestTransactionRequest(t *testing.T) {
	const body = `{"then": [{"set": "a", "value": 9007199254740993}]}`
	file := filepath.Join(t.TempDir(), "transfer.json")
	if err := os.WriteFile(file, []byte(body), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name  string
		args  []string
		stdin string
	}{
		{"from an argument", []string{body}, ""},
		{"from a file", []string{file}, ""},
		{"from standard input", []string{"-"}, body},
		{"from standard input without an argument", nil, body},
	} {
		t.Run(test.name, func(t *testing.T) {
			node := clitest.RespondWith(t, http.StatusOK, `{"revision":18,"else":false,"results":[null]}`)
			got := clitest.Run(t.Context(), test.stdin, append([]string{"transaction", "--addr", node.URL}, test.args...)...)
			got.Check(t, cli.ExitOK, "revision 18\n", "")
			want := clitest.Request{Method: "POST", Path: "/v1/transaction", Body: body, ContentType: "application/json"}
			if arrived := node.Only(t); arrived != want {
				t.Errorf("asked %+v\nwant  %+v", arrived, want)
			}
		})
	}
}

func TestTransactionPrintsWhatWasDecided(t *testing.T) {
	for _, test := range []struct{ name, answer, stdout string }{
		{"results by their places", `{"revision":18,"else":false,"results":[9007199254740993,null,"0000000000000018-0000"]}`,
			"revision 18\noperation 1: 9007199254740993\noperation 3: \"0000000000000018-0000\"\n"},
		{"else", `{"revision":18,"else":true,"results":[70]}`,
			"revision 18, by else: a condition did not hold\noperation 1: 70\n"},
		{"else that does nothing", `{"revision":17,"else":true,"results":[]}`, "revision 17, by else: a condition did not hold\n"},
	} {
		t.Run(test.name, func(t *testing.T) {
			node := clitest.RespondWith(t, http.StatusOK, test.answer+"\n")
			clitest.Run(t.Context(), "", "transaction", "{}", "--addr", node.URL).Check(t, cli.ExitOK, test.stdout, "")
			clitest.Run(t.Context(), "", "transaction", "{}", "--json", "--addr", node.URL).Check(t, cli.ExitOK, test.answer+"\n", "")
		})
	}
}

func TestTransactionExitStatuses(t *testing.T) {
	for _, test := range []struct {
		code         string
		status, exit int
	}{
		{"not_found", 404, cli.ExitNotFound},
		{"exists", 409, cli.ExitExists},
		{"conflict", 412, cli.ExitConflict},
		{"wrong_kind", 409, cli.ExitWrongKind},
		{"invalid", 400, cli.ExitUsage},
		{"no_leader", 503, cli.ExitUnavailable},
		{"outcome_unknown", 504, cli.ExitUnknown},
	} {
		t.Run(test.code, func(t *testing.T) {
			node := clitest.RejectWith(t, test.status, test.code, "add a: the reason")
			clitest.Run(t.Context(), "", "transaction", "{}", "--addr", node.URL).Check(t, test.exit, "", "node: add a: the reason")
		})
	}
	t.Run("a lost answer", func(t *testing.T) {
		first, second := clitest.Script(t, clitest.HangUp), withoutKeys(t, `{"revision":18}`)
		got := clitest.Run(t.Context(), "", "transaction", "{}", "--addr", first.URL+","+second.URL)
		got.Check(t, cli.ExitUnknown, "", "outcome unknown")
		withKeys := clitest.RespondWith(t, http.StatusOK, `{"revision":18}`)
		clitest.Run(t.Context(), "", "transaction", "{}", "--addr", first.URL+","+withKeys.URL).Check(t, cli.ExitOK, "revision 18\n", "")
	})
}

func TestTransactionThatCannotBeReadIsAUsageError(t *testing.T) {
	large := filepath.Join(t.TempDir(), "large.json")
	if err := os.WriteFile(large, []byte(strings.Repeat(" ", commands.MaxInputBytes+1)), 0o600); err != nil {
		t.Fatal(err)
	}
	_, notAFile := os.ReadFile(t.TempDir())
	for _, test := range []struct {
		name, stdin string
		args        []string
		stderr      string
	}{
		{"no file", "", []string{"nowhere.json"}, "FILE: open nowhere.json"},
		{"a directory", "", []string{t.TempDir()}, errors.Unwrap(notAFile).Error()},
		{"a file that is too large", "", []string{large}, "large.json is larger than 8388608 bytes"},
		{"an empty input", " \n", nil, "standard input is empty"},
		{"no JSON", "", []string{"{set: a}"}, "transaction is not valid JSON: line 1, column 2: invalid character 's'"},
		{"two transactions", "{} {}", nil, "transaction is not valid JSON"},
		{"two files", "", []string{"a", "b"}, `takes only FILE: unexpected argument "b"`},
	} {
		t.Run(test.name, func(t *testing.T) {
			got := clitest.Run(t.Context(), test.stdin, append([]string{"transaction"}, test.args...)...)
			got.Check(t, cli.ExitUsage, "", test.stderr)
		})
	}
}

// transactionNode is a node that applies transactions to a private tree.
type transactionNode struct {
	*cluster.Node
	tree *tree.Tree
}

func (l *transactionNode) Tree() *tree.Tree { return l.tree }

func (l *transactionNode) Decide(_ context.Context, transaction cluster.Transaction) (result cluster.Result, err error) {
	l.tree, result, err = transaction.Try(l.tree)
	return result, err
}

// TestTransactionsOfTheHelpWork sends each example in the help twice to the real HTTP handler.
func TestTransactionsOfTheHelpWork(t *testing.T) {
	examples := regexp.MustCompile(`(?s)'(\{.*?\})'|END'\n(.*?)  END`).FindAllStringSubmatch(clitest.Run(t.Context(), "", "transaction", "--help").Stdout, -1)
	if len(examples) != 2 {
		t.Fatalf("%d examples are found in the help", len(examples))
	}
	transfer, job := examples[0][1], examples[1][2]
	accounts := map[string]any{"accounts": map[string]any{"anna": 100, "bert": 0}}
	before, _, err := cluster.Transaction{Then: []cluster.Op{cluster.Set(nil, accounts)}}.Try(tree.New())
	if err != nil {
		t.Fatal(err)
	}
	for before.Revision() < 17 {
		edit := before.Edit()
		edit.Set(tree.Path{"other"}, tree.IntValue(int64(before.Revision())))
		edit.Commit()
		before = edit.Tree()
	}
	server := httptest.NewServer(web.Handler(&transactionNode{clitest.OpenNode(t).Node, before}, web.Config{Authorize: policy.Everyone}))
	t.Cleanup(server.Close)
	run := func(stdin string, args ...string) clitest.Result {
		return clitest.Run(t.Context(), stdin, append([]string{"transaction", "--addr", server.URL}, args...)...)
	}
	run("", transfer).Check(t, cli.ExitOK, "revision 18\noperation 1: 70\noperation 2: 30\n", "")
	run("", transfer).Check(t, cli.ExitConflict, "", "condition unmodified since 17 accounts.anna: conflict")
	run(job, "--json").Check(t, cli.ExitOK, `{"revision":19,"else":false,"results":[null]}`+"\n", "")
	run(job).Check(t, cli.ExitOK, "revision 20, by else: a condition did not hold\noperation 1: 0\n", "")
	run("", `{"then": [{"sett": "a"}]}`).Check(t, cli.ExitUsage, "", `operation 1: invalid: unknown field "sett"`)
}
