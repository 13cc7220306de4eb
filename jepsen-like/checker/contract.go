package checker

import (
	"fmt"
	"slices"

	"example.com/gstate/jepsen-like/history"
)

// expectedCodes are the error codes that a correct node may return to the workloads, which send no
// invalid or oversized request and no operation on a value of the wrong kind.
var expectedCodes = []string{
	"", history.NotFound, history.Exists, history.Conflict, history.OutcomeUnknown, history.GivenUp,
	"no_leader", "not_ready", "busy", "closed", "timeout",
}

// Contract reports responses that the HTTP API does not define, and those that indicate an internal
// error or a bad request. The other checkers treat such a response as an unknown outcome or a
// failed read, and would miss that the node is broken.
func Contract(calls []history.Call) []Finding {
	var findings []Finding
	for _, call := range calls {
		if !slices.Contains(expectedCodes, call.Code) {
			findings = append(findings, Finding{Rule: "contract", Calls: []history.Call{call},
				Text: fmt.Sprintf("node %s returned an internal error or a response that violates the HTTP API: %s", call.Node, call.Detail)})
		}
	}
	return findings
}
