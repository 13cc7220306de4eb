package checker_test

import (
	"testing"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
)

func TestContract(t *testing.T) {
	coded := func(code string) history.Call { return refused(history.Put, 1, 0, 1, code, 0) }
	doubtful := unknown(history.Put, 1, 0)
	doubtful.Code = history.OutcomeUnknown
	broken := unknown(history.Put, 1, 0)
	broken.Code = "internal"
	for _, test := range []struct {
		name string
		call history.Call
		want int
	}{
		{"a successful write", acked(history.Put, 1, 0, 1, 5), 0},
		{"a node that could not be reached", coded(""), 0},
		{"no leader", coded("no_leader"), 0},
		{"an unknown outcome", doubtful, 0},
		{"an internal error", broken, 1},
		{"a valid request reported as invalid", coded("invalid"), 1},
		{"an unknown code", coded("teapot"), 1},
		{"a malformed response", coded(history.Unexpected), 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			expect(t, checker.Contract([]history.Call{test.call}), "contract", test.want)
		})
	}
}
