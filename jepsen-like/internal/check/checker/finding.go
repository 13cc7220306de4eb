package checker

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/check/rules"
)

// maxCalls limits the calls that a finding prints. The cause of a violation is seldom further back.
const maxCalls = 12

// Finding is one violation in a history, or one place where a rule could not be checked.
type Finding struct {
	// Rule is the name of the rule, such as "items".
	Rule string
	// Undecided is set if the rule could not be checked. The cluster may or may not have violated
	// it.
	Undecided bool
	// Text says in one line what was observed and what was expected.
	Text string
	// Calls are the operations that prove the finding, with the decisive one last. It may be empty.
	Calls []history.Call
	// At is the time of the violation since the start of the run. If it is 0, the time is that of
	// the last call, or else the end of the run.
	At time.Duration
	// Event is the index of the event that proves the finding, if Calls is empty.
	Event int
	// Drawing is an optional HTML visualization from another tool.
	Drawing []byte
}

// Place returns the finding's index in the history: the invocation of its decisive call, or else
// Event. The earliest of several findings is the closest to their common cause.
func (f Finding) Place() int {
	if len(f.Calls) == 0 {
		return f.Event
	}
	return f.Calls[len(f.Calls)-1].Invoked
}

// String returns the rule and the text, followed by the last calls, one per line.
func (f Finding) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s: %s", rules.Label(f.Rule), f.Text)
	shown := f.Calls[max(0, len(f.Calls)-maxCalls):]
	if hidden := len(f.Calls) - len(shown); hidden > 0 {
		fmt.Fprintf(&text, "\n    (%d earlier calls)", hidden)
	}
	for _, call := range shown {
		fmt.Fprintf(&text, "\n    %s", describe(call))
	}
	return text.String()
}

// describe formats a call as its history indexes, outcome, request and response.
func describe(call history.Call) string {
	if call.Function == history.Backup || call.Function == history.Restore {
		call.Whole = nil // too large to print
	}
	return fmt.Sprintf("[%s-%s] %s %s -> %s", place(call.Invoked), place(call.Returned), call.Kind, compact(call.Request), compact(call.Answer))
}

// place formats a history index. Final reads and missing responses have none.
func place(index int) string {
	if index == history.Never {
		return "..."
	}
	return fmt.Sprint(index)
}

// compact returns v as JSON, which omits the unset fields of requests and responses.
func compact(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		return err.Error()
	}
	return string(text)
}

// itemCalls are the calls on one item, in invocation order.
type itemCalls struct {
	item  string
	calls []history.Call
}

// byItem groups calls by item. The groups are sorted by name so that findings have a stable order.
func byItem(calls []history.Call) []itemCalls {
	groups := map[string][]history.Call{}
	for _, call := range calls {
		groups[call.Item] = append(groups[call.Item], call)
	}
	var items []itemCalls
	for _, item := range sortedKeys(groups) {
		items = append(items, itemCalls{item, groups[item]})
	}
	return items
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K {
	return slices.Sorted(maps.Keys(m))
}

// parent returns the parent of an item, or "" for a top-level item.
func parent(item string) string { return item[:max(0, strings.LastIndexByte(item, '/'))] }

// floor is the highest revision that any response had returned before a call was invoked, and the
// call that returned it. The cluster must decide the later call at or after that revision.
type floor struct {
	revision uint64
	by       history.Call
}

// floors returns the floor of each call, by call number.
func floors(calls []history.Call) map[int64]floor {
	var newest floor
	known := map[int64]floor{}
	for _, end := range ends(calls) {
		switch {
		case end.invoked:
			known[end.call.Number] = newest
		case end.call.Revision > newest.revision:
			newest = floor{end.call.Revision, *end.call}
		}
	}
	return known
}

// end is the invocation or the completion of a call.
type end struct {
	index   int
	invoked bool
	call    *history.Call
}

// ends returns all invocations and completions in history order.
func ends(calls []history.Call) []end {
	all := make([]end, 0, 2*len(calls))
	for i := range calls {
		call := &calls[i]
		all = append(all, end{call.Invoked, true, call})
		if call.Returned != history.Never {
			all = append(all, end{call.Returned, false, call})
		}
	}
	slices.SortFunc(all, func(a, b end) int { return cmp.Compare(a.index, b.index) })
	return all
}
