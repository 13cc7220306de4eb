package checker

import (
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"

	"example.com/gstate/jepsen-like/internal/check/history"
)

// SetClasses counts set elements by outcome. An element is known once it is acknowledged or read.
type SetClasses struct {
	// OK elements were in every read after they became known.
	OK int
	// Lost elements were known but missing from the last read.
	Lost int
	// Stale elements were known, missing from a later read, and present again after that.
	Stale int
	// NeverRead elements had an unknown outcome and were in no read.
	NeverRead int
	// Recovered elements had an unknown outcome and were read.
	Recovered int
	// Duplicated elements were acknowledged more than once.
	Duplicated int
}

// Set checks that an element that was acknowledged or read appears in every later linearizable read
// of its set. The calls are inserts of elements and reads of their parents. It does not use
// revisions.
func Set(calls []history.Call, dumps []history.Dump) (SetClasses, []Finding) {
	var classes SetClasses
	var findings []Finding
	reads, unreadable := setReads(calls, dumps)
	for _, read := range unreadable {
		findings = append(findings, Finding{Rule: "set", Text: fmt.Sprintf("a read of %s did not return a set", read.Item), Calls: []history.Call{read}})
	}
	for _, group := range byItem(calls) {
		if parent(group.item) == "" {
			continue // a read of the set
		}
		one := element{item: group.item, inserts: group.calls}
		one.look(reads[parent(group.item)])
		one.count(&classes)
		if finding, wrong := one.check(); wrong {
			findings = append(findings, finding)
		}
	}
	return classes, findings
}

type setRead struct {
	call history.Call
	// numbers maps each element's key to the number of its insert.
	numbers map[string]int64
}

// setReads returns the reads of each set in order, and the reads that did not return a set.
func setReads(calls []history.Call, dumps []history.Dump) (all map[string][]setRead, unreadable []history.Call) {
	sets, all := map[string]bool{}, map[string][]setRead{}
	add := func(call history.Call) {
		read := setRead{call: call}
		if call.Found && json.Unmarshal(call.Whole, &read.numbers) != nil {
			unreadable = append(unreadable, call)
			return
		}
		all[call.Item] = append(all[call.Item], read)
	}
	for _, call := range calls {
		if call.Function == history.Get && call.Kind == history.OK && call.Linearizable {
			add(call)
		}
		sets[parent(call.Item)] = true
	}
	for _, dump := range dumps {
		var members map[string]json.RawMessage
		if json.Unmarshal(dump.Root, &members) != nil {
			continue
		}
		for _, set := range sortedKeys(sets) {
			read := seen(set, dump)
			read.Whole, read.Found = members[set], members[set] != nil
			add(read)
		}
	}
	return all, unreadable
}

// element is a set element and what reads showed of it.
type element struct {
	item    string
	inserts []history.Call
	// acknowledged counts the acknowledged inserts.
	acknowledged int
	// missing is the last read that lacked the known element. returned is a later read that had it.
	missing, returned *history.Call
	known             bool
}

// look scans the reads of the element's set.
func (e *element) look(reads []setRead) {
	since := history.Never
	for _, insert := range e.inserts {
		if insert.Kind == history.OK {
			e.acknowledged++
			since = min(since, insert.Returned)
		}
	}
	for _, read := range reads {
		if e.in(read) {
			since = min(since, read.call.Returned)
			e.known = true
		}
	}
	for i, read := range reads {
		switch {
		case read.call.Invoked <= since:
		case !e.in(read):
			e.missing, e.returned = &reads[i].call, nil
		case e.missing != nil && e.missing.Before(read.call):
			e.returned = &reads[i].call
		}
	}
	e.known = e.known || e.acknowledged > 0
}

// in reports whether a read shows an insert of the element that did not fail.
func (e *element) in(read setRead) bool {
	number, found := read.numbers[path.Base(e.item)]
	return found && slices.ContainsFunc(e.inserts, func(insert history.Call) bool {
		return insert.Number == number && insert.Kind != history.Fail
	})
}

func (e *element) count(classes *SetClasses) {
	switch {
	case e.acknowledged > 1:
		classes.Duplicated++
	case e.missing != nil && e.returned == nil:
		classes.Lost++
	case e.missing != nil:
		classes.Stale++
	case !e.known:
		classes.NeverRead++
	case e.acknowledged == 0:
		classes.Recovered++
	default:
		classes.OK++
	}
}

func (e *element) check() (Finding, bool) {
	switch {
	case e.missing != nil && e.returned != nil:
		return Finding{Rule: "set", Text: fmt.Sprintf("stale read: element %s was acknowledged or read, then missing, then present again; want it in every later read", e.item),
			Calls: append(e.inserts, *e.returned, *e.missing)}, true
	case e.missing != nil:
		return Finding{Rule: "set", Text: fmt.Sprintf("lost write: element %s was acknowledged or read, but is missing from the last read", e.item),
			Calls: append(e.inserts, *e.missing)}, true
	}
	return Finding{}, false
}

// Inserts checks an insert-only workload against the final dumps: no acknowledged insert is lost,
// no rejected insert is present, no item was inserted twice, and no item appears without an insert.
// It ignores items whose parent the calls never inserted into, and does not use revisions.
func Inserts(calls []history.Call, dumps []history.Dump) []Finding {
	items := byItem(calls)
	var findings []Finding
	for _, inserts := range items {
		acknowledged := slices.DeleteFunc(slices.Clone(inserts.calls), func(c history.Call) bool { return c.Kind != history.OK })
		if len(acknowledged) > 1 {
			findings = append(findings, Finding{Rule: "inserts", Text: "two inserts of one item were acknowledged; want the second rejected", Calls: acknowledged[:2]})
		}
		for _, call := range inserts.calls {
			findings = append(findings, kept(call, dumps)...)
		}
	}
	for _, dump := range dumps {
		findings = append(findings, phantoms(items, dump)...)
	}
	return findings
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
