package checker

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"example.com/gstate/jepsen-like/history"
)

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
