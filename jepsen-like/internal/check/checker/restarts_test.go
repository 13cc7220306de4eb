package checker_test

import (
	"testing"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
)

func TestRestarts(t *testing.T) {
	written := at("a", 1, 0, acked(history.Put, 1, 0, 1, 7))
	lagging := at("b", 1, 0, shown(2, 2, 3, 5))
	for _, test := range []struct {
		name  string
		calls []history.Call
		want  int
	}{
		{"a write survives the restart", []history.Call{written, at("a", 2, 0, shown(2, 2, 3, 7))}, 0},
		{"a write is missing after the restart", []history.Call{written, at("a", 3, 0, shown(2, 2, 3, 0))}, 1},
		{"a write of another node is missing", []history.Call{written, lagging, at("b", 2, 0, shown(3, 4, 5, 6))}, 1},
		{"the restart may precede the write", []history.Call{written, at("b", 2, 0, shown(2, 2, 3, 6))}, 0},
		{"a running node may lag", []history.Call{written, lagging, at("b", 1, 0, shown(3, 4, 5, 6))}, 0},
	} {
		t.Run(test.name, func(t *testing.T) { expect(t, checker.Restarts(test.calls), "restarts", test.want) })
	}
}
