package main

import (
	"net/http"
	"testing"

	"example.com/gstate/cmd/node/internal/cli"
)

func TestOutcomeAsksWithTheID(t *testing.T) {
	node := respondWith(t, http.StatusOK, `{"revision":18,"else":false,"results":[null,5]}`)
	runProgram(t.Context(), "", "outcome", "2048-17", "--addr", node.url).check(t, cli.ExitOK, "revision 18\noperation 2: 5\n", "")
	if got := node.only(t); got.method != http.MethodPost || got.path != "/v1/outcome" || got.body != `{"write":"2048-17"}` {
		t.Errorf("the request is %+v", got)
	}
}

func TestOutcomeRejectsInvalidID(t *testing.T) {
	runProgram(t.Context(), "", "outcome", "17").check(t, cli.ExitUsage, "", `ID: invalid: "17" is not a write ID`)
}

func TestOutcomeIsAskedOfTheNextAddressWhenAnAnswerIsLost(t *testing.T) {
	first, second := script(t, hangUp), rejectWith(t, 410, "given_up", "write: cancelled")
	runProgram(t.Context(), "", "outcome", "2048-17", "--addr", first.url+","+second.url).check(t, cli.ExitNotApplied, "", "cancelled")
}
