package checker_test

import (
	"encoding/json"
	"slices"
	"testing"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
)

func TestBackups(t *testing.T) {
	inserted := acked(history.Insert, 1, 0, 1, 5)
	leased := inserted
	leased.TTL = 1
	backup := func(whole string) history.Call {
		call := acked(history.Backup, 2, 2, 3, 5)
		call.Item, call.Linearizable, call.Whole = "", true, json.RawMessage(whole)
		return call
	}
	restore := func(whole string) history.Call {
		call := acked(history.Restore, 4, 4, 5, 7)
		call.Item, call.Whole = "", json.RawMessage(whole)
		return call
	}
	for _, test := range []struct {
		name  string
		calls []history.Call
		want  int
	}{
		{"a correct backup", []history.Call{inserted, backup(`{"set":{"x":1}}`)}, 0},
		{"an item is missing", []history.Call{inserted, backup(`{"set":{}}`)}, 1},
		{"another value", []history.Call{inserted, backup(`{"set":{"x":2}}`)}, 1},
		{"an extra item", []history.Call{inserted, backup(`{"set":{"x":1,"y":2}}`)}, 1},
		{"a truncated file", []history.Call{inserted, backup(`{"set":`)}, 1},
		{"a restore", []history.Call{inserted, restore(`{"set":{}}`)}, 0},
		{"a restore that omits an item", []history.Call{inserted, restore(`{"set":{"x":1}}`)}, 1},
		{"a restore without ephemeral items", []history.Call{leased, restore(`{"set":{"x":1}}`)}, 0},
	} {
		t.Run(test.name, func(t *testing.T) {
			reported := []history.News{resetEvent(4, `{"set":{}}`), changeEvent(5, 1), changeEvent(6, 3)}
			if test.calls[1].Function == history.Restore {
				reported = append(reported, changeEvent(7, 0))
			}
			calls := append(test.calls, acked(history.Put, 3, 2, 3, 6))
			expect(t, checker.Witness([]history.Feed{feed("a", reported...)}, calls, nil), "witness", test.want)
		})
	}
}

func TestWitnessFollowsTheRevisionJumpOfARestore(t *testing.T) {
	const restored = 1 << 50
	reset := resetEvent(restored, `{"set":{"x":1}}`)
	var before []history.News
	var calls []history.Call
	for n := range 20 {
		before = append(before, changeEvent(uint64(5+n), int64(n+1)))
		calls = append(calls, acked(history.Put, int64(n+1), 2*n, 2*n+1, uint64(5+n)))
	}
	for want, last := range []history.News{reset, changeEvent(restored, 0)} {
		reported := slices.Concat([]history.News{resetEvent(4, `{"set":{}}`)}, before, []history.News{last})
		expect(t, checker.Witness([]history.Feed{feed("a", reported...)}, calls, nil), "witness", want)
	}
}
