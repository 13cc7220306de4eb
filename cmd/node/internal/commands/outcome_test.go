package commands_test

import (
	"net/http"
	"strings"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/clitest"
)

func TestOutcomeAsksWithTheID(t *testing.T) {
	node := clitest.RespondWith(t, http.StatusOK, `{"revision":18,"else":false,"results":[null,5]}`)
	clitest.Run(t.Context(), "", "outcome", "2048-17", "--addr", node.URL).Check(t, cli.ExitOK, "revision 18\noperation 2: 5\n", "")
	if got := node.Only(t); got.Method != http.MethodPost || got.Path != "/v1/outcome" || got.Body != `{"write":"2048-17"}` {
		t.Errorf("the request is %+v", got)
	}
}

func TestOutcomeRejectsInvalidID(t *testing.T) {
	clitest.Run(t.Context(), "", "outcome", "17").Check(t, cli.ExitUsage, "", `ID: invalid: "17" is not a write ID`)
}

func TestOutcomeIsAskedOfTheNextAddressWhenAnAnswerIsLost(t *testing.T) {
	first, second := clitest.Script(t, clitest.HangUp), clitest.RejectWith(t, 410, "given_up", "write: cancelled")
	clitest.Run(t.Context(), "", "outcome", "2048-17", "--addr", first.URL+","+second.URL).Check(t, cli.ExitNotApplied, "", "cancelled")
}

func TestUnresolvableOutcomeDoesNotRecommendTheOutcomeCommand(t *testing.T) {
	for _, test := range []struct{ id, args, hint string }{
		{"0-0", "outcome 0-0", "the ID 0-0 means that the cluster has no record"},
		{"0-0", "set a 1", "the ID 0-0 means that the cluster has no record"},
		{"99-1", "outcome 99-1", "otherwise it has no record of the write: read the item"},
	} {
		node := clitest.RespondWith(t, http.StatusGatewayTimeout, `{"code":"outcome_unknown","detail":"unknown session","write":"`+test.id+`"}`)
		clitest.Run(t.Context(), "", append(strings.Fields(test.args), "--addr", node.URL)...).Check(t, cli.ExitUnknown, "", test.hint)
	}
}
