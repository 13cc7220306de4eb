package checker_test

import (
	"encoding/json"
	"strings"
	"testing"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
)

// added returns an acknowledged increment with its result.
func added(number int64, from, to int, sum string) history.Call {
	call := acked(history.Transact, number, from, to, uint64(number))
	call.Results = []json.RawMessage{json.RawMessage(sum)}
	return call
}

// lookupOf turns a call into the outcome lookup of the write numbered of.
func lookupOf(of int64, call history.Call) history.Call {
	call.Function, call.Of = history.Outcome, of
	return call
}

// shows returns a linearizable read of an item with its descendants.
func shows(item string, from, to int, whole string) history.Call {
	call := on(item, missed(int64(100+from), from, to, 50))
	call.Found, call.Whole = true, json.RawMessage(whole)
	return call
}

func TestCounters(t *testing.T) {
	type calls = []history.Call
	first, second := added(1, 0, 1, "1"), added(2, 2, 3, "2")
	lost := unknown(history.Transact, 3, 4)
	for _, test := range []struct {
		name  string
		calls calls
		end   int64
		want  int
	}{
		{"each once", calls{first, second}, 2, 0},
		{"one is lost", calls{first, second}, 1, 2},
		{"one is applied twice", calls{first, second}, 3, 2},
		{"two return the same value", calls{first, added(2, 2, 3, "1")}, 2, 1},
		{"an unknown one is applied", calls{first, second, lost}, 3, 0},
		{"an unknown one is not applied", calls{first, second, lost}, 2, 0},
		{"one resolved as applied is present", calls{first, second, lost, lookupOf(3, added(4, 5, 6, "3"))}, 3, 0},
		{"one resolved as applied is missing", calls{first, second, lost, lookupOf(3, added(4, 5, 6, "3"))}, 2, 2},
		{"one that was given up is applied", calls{first, second, lost, lookupOf(3, refused(history.Outcome, 4, 5, 6, history.GivenUp, 0))}, 3, 2},
		{"two lookups contradict each other", calls{first, second, lost, lookupOf(3, added(4, 5, 6, "3")),
			lookupOf(3, refused(history.Outcome, 5, 7, 8, history.GivenUp, 0))}, 2, 1},
		{"a rejected one is applied", calls{first, refused(history.Transact, 2, 2, 3, "busy", 0)}, 2, 2},
		{"a read at the same time", calls{first, seen(9, 2, 5, 2, 2, 2), added(2, 3, 4, "2")}, 2, 0},
		{"a read that lacks one", calls{first, second, seen(9, 4, 5, 2, 1, 2)}, 2, 1},
		{"a read from the future", calls{first, seen(9, 2, 3, 2, 2, 2), added(2, 4, 5, "2")}, 2, 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			expect(t, checker.Counters(test.calls, holding(9, one(test.end))), "counters", test.want)
		})
	}
}

func TestSet(t *testing.T) {
	type calls = []history.Call
	inserted, lost := acked(history.Insert, 1, 0, 1, 5), unknown(history.Insert, 1, 0)
	for _, test := range []struct {
		name    string
		calls   calls
		classes checker.SetClasses
		want    string
	}{
		{"in every read", calls{inserted, shows("set", 2, 3, `{"x":1}`)}, checker.SetClasses{OK: 1}, ""},
		{"missing in the last read", calls{inserted, shows("set", 2, 3, `{}`)}, checker.SetClasses{Lost: 1}, "lost write"},
		{"missing and present again", calls{inserted, shows("set", 2, 3, `{}`), shows("set", 4, 5, `{"x":1}`)}, checker.SetClasses{Stale: 1}, "present again"},
		{"seen and then missing", calls{lost, shows("set", 2, 3, `{"x":1}`), shows("set", 4, 5, `{}`)}, checker.SetClasses{Lost: 1}, "lost write"},
		{"missing in a read that was sent before", calls{acked(history.Insert, 1, 0, 3, 5), shows("set", 1, 2, `{}`), shows("set", 4, 5, `{"x":1}`)}, checker.SetClasses{OK: 1}, ""},
		{"unknown and never read", calls{lost, shows("set", 2, 3, `{}`)}, checker.SetClasses{NeverRead: 1}, ""},
		{"unknown and read", calls{lost, shows("set", 2, 3, `{"x":1}`)}, checker.SetClasses{Recovered: 1}, ""},
		{"acknowledged twice", calls{inserted, acked(history.Insert, 2, 2, 3, 6)}, checker.SetClasses{Duplicated: 1}, ""},
		{"a read that is not a set", calls{inserted, shows("set", 2, 3, `[1]`)}, checker.SetClasses{OK: 1}, "did not return a set"},
		{"a read of another set", calls{inserted, shows("set2", 2, 3, `{}`)}, checker.SetClasses{OK: 1}, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			classes, findings := checker.Set(test.calls, nil)
			text := ""
			for _, finding := range findings {
				text += finding.Text
			}
			if classes != test.classes || test.want == "" && text != "" || !strings.Contains(text, test.want) {
				t.Errorf("got %+v, %q, want %+v, %q", classes, text, test.classes, test.want)
			}
		})
	}
	inDump := []history.Dump{{Node: "a", Root: json.RawMessage(`{"set":{}}`)}}
	if classes, findings := checker.Set(calls{inserted}, inDump); classes.Lost != 1 || len(findings) != 1 {
		t.Errorf("an element that no node holds at the end: %+v, %v", classes, findings)
	}
}

// appended is a transaction that reads and appends to list lists/k.
func appended(number int64, from, to int, read, element string) history.Call {
	call := on("lists", acked(history.Transact, number, from, to, uint64(number)))
	call.Then = []history.Clause{
		{Function: history.Get, Item: "lists/k"},
		{Function: history.Append, Item: "lists/k", Value: json.RawMessage(element)},
	}
	call.Results = []json.RawMessage{json.RawMessage(read), json.RawMessage("null")}
	return call
}

func TestLists(t *testing.T) {
	type calls = []history.Call
	first := appended(1, 0, 1, "null", "1")
	for _, test := range []struct {
		name  string
		calls calls
		end   string
		want  int
	}{
		{"one after the other", calls{first, appended(2, 2, 3, "[1]", "2")}, `{"lists":{"k":[1,2]}}`, 0},
		{"a lost update", calls{first, appended(2, 2, 3, "[]", "2")}, `{"lists":{"k":[1,2]}}`, 1},
		{"an append that is lost at the end", calls{first}, `{"lists":{"k":[]}}`, 1},
		{"a read that is stale", calls{first, shows("lists", 2, 3, `{}`)}, `{"lists":{"k":[1]}}`, 1},
		{"an append that was rejected", calls{first, on("lists", refused(history.Transact, 2, 2, 3, history.Conflict, 5))}, `{"lists":{"k":[1]}}`, 0},
	} {
		t.Run(test.name, func(t *testing.T) {
			end := []history.Dump{{Node: "a", Root: json.RawMessage(test.end)}}
			expect(t, checker.Lists(test.calls, end), "lists", test.want)
		})
	}
}

func TestLinearizable(t *testing.T) {
	type calls = []history.Call
	inserted, written := acked(history.Insert, 1, 0, 1, 5), since(5, acked(history.Put, 2, 2, 3, 6))
	for _, test := range []struct {
		name  string
		calls calls
		want  int
	}{
		{"a read of the last write", calls{inserted, written, seen(3, 4, 5, 6, 2, 6)}, 0},
		{"a read of the write before", calls{inserted, written, seen(3, 4, 5, 6, 1, 5)}, 1},
		{"a read at the same time", calls{inserted, written, seen(3, 2, 5, 5, 1, 5)}, 0},
		{"a read of nothing", calls{inserted, missed(3, 4, 5, 6)}, 1},
		{"a write over an unseen value", calls{inserted, written, since(5, acked(history.Put, 4, 4, 5, 7))}, 1},
		{"a conflict", calls{inserted, written, since(5, refused(history.Put, 4, 4, 5, history.Conflict, 6))}, 0},
		{"a conflict without a change", calls{inserted, since(5, refused(history.Put, 4, 4, 5, history.Conflict, 6))}, 1},
		{"a conflict with an unobserved change", calls{inserted, since(6, refused(history.Put, 4, 4, 5, history.Conflict, 7))}, 0},
		{"a write that misses an existing item", calls{inserted, written, since(6, refused(history.Put, 4, 4, 5, history.NotFound, 6))}, 1},
		{"a write that finds nothing", calls{since(6, refused(history.Put, 4, 4, 5, history.NotFound, 6))}, 0},
		{"a second insert", calls{inserted, acked(history.Insert, 4, 4, 5, 7)}, 1},
		{"a rejected insert of a missing item", calls{refused(history.Insert, 4, 4, 5, history.Exists, 7)}, 1},
		{"an unknown write that is read", calls{inserted, since(5, unknown(history.Put, 2, 2)), seen(3, 4, 5, 6, 2, 6)}, 0},
		{"an unknown write that is not read", calls{inserted, since(5, unknown(history.Put, 2, 2)), seen(3, 4, 5, 6, 1, 5)}, 0},
		{"an undecided failure", calls{inserted, refused(history.Put, 2, 2, 3, "no_leader", 0), seen(3, 4, 5, 6, 1, 5)}, 0},
		{"an unknown write that is read and then gone", calls{unknown(history.Put, 1, 0), seen(2, 1, 2, 5, 1, 5), missed(3, 3, 4, 5)}, 1},
		{"a conflict without a condition", calls{inserted, refused(history.Put, 2, 2, 3, history.Conflict, 5)}, 1},
		{"an insert that finds nothing", calls{refused(history.Insert, 1, 0, 1, history.NotFound, 5)}, 1},
		{"a read of an update", calls{inserted, acked(history.Update, 2, 2, 3, 6), seen(3, 4, 5, 6, 2, 6)}, 0},
		{"an update of a missing item", calls{acked(history.Update, 2, 2, 3, 6)}, 1},
		{"a read after a removal", calls{inserted, acked(history.Remove, 2, 2, 3, 6), missed(3, 4, 5, 6)}, 0},
		{"nothing to remove", calls{refused(history.Remove, 2, 2, 3, history.NotFound, 6)}, 0},
		{"a second removal", calls{inserted, acked(history.Remove, 2, 2, 3, 6), acked(history.Remove, 3, 4, 5, 7)}, 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			expect(t, checker.Linearizable(test.calls), "linearizable", test.want)
		})
	}
}

func TestLinearizableFindingEndsWithTheFirstBadCall(t *testing.T) {
	var calls []history.Call
	for i := range 40 {
		calls = append(calls, acked(history.Put, int64(i+1), 10*i, 10*i+5, uint64(i+1)))
		if i == 20 { // a stale read that outlasts the next write
			calls = append(calls, seen(100, 207, 217, 3, 3, 3))
		}
	}
	findings := checker.Linearizable(calls)
	expect(t, findings, "linearizable", 1)
	if shown := findings[0].Calls; len(shown) != 23 || shown[22].Number != 100 {
		t.Errorf("the finding has %d calls, want 22 writes and then the read:\n%v", len(shown), findings[0])
	}
}

func TestLinearizableFindingHasDrawing(t *testing.T) {
	calls := []history.Call{
		acked(history.Insert, 1, 0, 1, 5), missed(3, 4, 5, 6),
		on("set/y", acked(history.Insert, 2, 2, 3, 6)),
	}
	findings := checker.Linearizable(calls)
	expect(t, findings, "linearizable", 1)
	if page := string(findings[0].Drawing); !strings.Contains(page, theItem) || strings.Contains(page, "set/y") || !strings.Contains(page, "<html") {
		t.Errorf("a page of %d bytes", len(page))
	}
}
