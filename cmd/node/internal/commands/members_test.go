package commands_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

const listed = `{"members":[{"id":"a","address":"h1:7001","voter":true,"leader":true,"self":true,"last_contact":"2001-09-09T01:46:40Z"},` +
	`{"id":"d","address":"h4:7004","voter":false,"leader":false,"self":false}]}`

func TestMembersAreListedAsATable(t *testing.T) {
	node := clitest.Script(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/members" { // the polls of health and mirrors may fail
			http.NotFound(w, r)
			return
		}
		io.WriteString(w, listed)
	})
	got := clitest.Run(t.Context(), "", "members", "--addr", node.URL)
	lines := strings.Split(got.Stdout, "\n")
	if got.Code != cli.ExitOK || len(lines) != 4 {
		t.Fatalf("%+v", got)
	}
	for i, want := range []string{"MEMBER ADDRESS ROLE LAST CONTACT BEHIND", "a h1:7001 leader", "d h4:7004 nonvoter - -"} {
		if row := strings.Join(strings.Fields(lines[i]), " "); !strings.HasPrefix(row, want) {
			t.Errorf("line %d is %q, want %q", i, row, want)
		}
	}
}

func TestMembersAreChanged(t *testing.T) {
	for _, test := range []struct{ arguments, method, path, body string }{
		{"add d h4:7004", http.MethodPost, "/v1/members", `{"address":"h4:7004","id":"d"}`},
		{"promote d/1", http.MethodPatch, "/v1/members/d%2F1", `{"voter":true}`},
		{"demote d", http.MethodPatch, "/v1/members/d", `{"voter":false}`},
		{"transfer d", http.MethodPatch, "/v1/members/d", `{"leader":true}`},
		{"remove d", http.MethodDelete, "/v1/members/d", ""},
	} {
		node := clitest.RespondWith(t, http.StatusOK, listed)
		arguments := append([]string{"members"}, strings.Fields(test.arguments)...)
		if got := clitest.Run(t.Context(), "", append(arguments, "--addr", node.URL)...); got.Code != cli.ExitOK || !strings.Contains(got.Stdout, "h4:7004") {
			t.Errorf("%s: %+v", test.arguments, got)
		}
		if got := node.Requests()[len(node.Requests())-1]; got.Method != test.method || got.Path != test.path || got.Body != test.body {
			t.Errorf("%s sends %+v", test.arguments, got)
		}
	}
}

func TestChangeThatWouldCostTheMajority(t *testing.T) {
	node := clitest.RejectWith(t, http.StatusConflict, "majority", "remove member: it would cost the cluster its majority")
	clitest.Run(t.Context(), "", "members", "remove", "a", "--addr", node.URL).Check(t, cli.ExitConflict, "", "majority")
}

func TestUnknownMemberIsLookedForAmongTheMembers(t *testing.T) {
	node := clitest.RejectWith(t, http.StatusNotFound, "not_found", "the cluster has no such member")
	clitest.Run(t.Context(), "", "members", "promote", "x", "--addr", node.URL).Check(t, cli.ExitNotFound, "", "list the members with 'node members'")
}

func TestChangeWithoutAQuorumPointsToRecovery(t *testing.T) {
	for _, code := range []string{"timeout", "no_leader"} {
		node := clitest.RejectWith(t, http.StatusServiceUnavailable, code, "no response from a quorum")
		for _, change := range []string{"remove b", "demote b", "add d h4:7004"} {
			args := append([]string{"members", "--addr", node.URL}, strings.Fields(change)...)
			clitest.Run(t.Context(), "", args...).Check(t, cli.ExitUnavailable, "", "if it is lost for good, see 'node recover --help'")
		}
	}
}
