package checker

import (
	"fmt"
	"strings"

	"example.com/gstate/jepsen-like/history"
)

// Inserts checks an insert-only workload against the final dumps: no acknowledged insert is lost,
// no rejected insert is present, no item was inserted twice, and no item appears without an insert.
// It ignores items whose parent the calls never inserted into, and does not use revisions.
func Inserts(calls []history.Call, dumps []history.Dump) []Finding {
	items := byItem(calls)
	var findings []Finding
	for _, inserts := range items {
		findings = append(findings, twice(inserts.calls)...)
		for _, call := range inserts.calls {
			findings = append(findings, kept(call, dumps)...)
		}
	}
	for _, dump := range dumps {
		findings = append(findings, phantoms(items, dump)...)
	}
	return findings
}

// twice reports a second acknowledged insert of one item.
func twice(inserts []history.Call) []Finding {
	var first *history.Call
	for i, call := range inserts {
		switch {
		case call.Kind != history.OK:
		case first == nil:
			first = &inserts[i]
		default:
			return []Finding{{Rule: "inserts", Text: "two inserts of one item were acknowledged; want the second rejected", Calls: []history.Call{*first, call}}}
		}
	}
	return nil
}

// kept reports an acknowledged insert that a node lacks, or a rejected insert that a node has.
func kept(insert history.Call, dumps []history.Dump) []Finding {
	var with, without []string
	for _, dump := range dumps {
		if value, found := dump.Items[insert.Item]; found && value == insert.Number {
			with = append(with, dump.Node)
		} else {
			without = append(without, dump.Node)
		}
	}
	text := ""
	switch {
	case insert.Kind == history.OK && len(without) > 0:
		text = fmt.Sprintf("lost write: an acknowledged insert is missing on %s; want it on every node", strings.Join(without, ", "))
	case insert.Kind == history.Fail && len(with) > 0:
		text = fmt.Sprintf("a rejected insert is present on %s; want it on no node", strings.Join(with, ", "))
	default:
		return nil
	}
	return []Finding{{Rule: "inserts", Text: text, Calls: []history.Call{insert}}}
}

// phantoms reports items that no call inserted, among the siblings of inserted items.
func phantoms(items []itemCalls, dump history.Dump) []Finding {
	known, parents := map[string]bool{}, map[string]bool{}
	for _, item := range items {
		known[item.item], parents[parent(item.item)] = true, true
	}
	var findings []Finding
	for _, item := range sortedKeys(dump.Items) {
		if parents[parent(item)] && !known[item] {
			findings = append(findings, Finding{Rule: "inserts", Text: fmt.Sprintf("item %s is present on node %s but was never inserted", item, dump.Node)})
		}
	}
	return findings
}
