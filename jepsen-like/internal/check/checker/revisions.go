package checker

import (
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
)

// Revisions checks the order of all operations by their revisions alone. Acknowledged writes have
// unique revisions, revisions respect real-time order, and the final revision matches the number of
// writes.
//
// The tree must start at revision 0. final is the revision at which all nodes ended; if it is 0,
// the number of revisions is not checked.
func Revisions(calls []history.Call, final uint64) []Finding {
	return Foreign{}.Revisions(calls, final)
}

// Revisions is like the function [Revisions], for a tree that also contains the foreign subtree.
func (f Foreign) Revisions(calls []history.Call, final uint64) []Finding {
	var findings []Finding
	known := floors(calls)
	writes := map[uint64]history.Call{}
	for _, call := range calls {
		before := known[call.Number]
		if problem := early(call, before.revision); problem != "" {
			findings = append(findings, Finding{Rule: "revisions", Text: problem, Calls: []history.Call{before.by, call}})
		}
		if call.Kind != history.OK || !call.Function.Writes() {
			continue
		}
		if other, taken := writes[call.Revision]; taken {
			text := fmt.Sprintf("two writes were acknowledged with revision %d; want unique revisions", call.Revision)
			findings = append(findings, Finding{Rule: "revisions", Text: text, Calls: []history.Call{other, call}})
		}
		writes[call.Revision] = call
	}
	if final > 0 {
		findings = append(findings, count(calls, final, f)...)
	}
	return findings
}

// early describes how a response's revision violates the call's floor, or returns "". Three
// responses may name an older revision: a conflict, a transaction's failed "missing" condition, and
// an outcome lookup.
func early(call history.Call, floor uint64) string {
	switch {
	case call.Kind == history.Info || call.Function == history.Outcome:
		return ""
	case call.Code == history.Conflict:
		if call.IfMatch > 0 && call.Revision <= call.IfMatch {
			return fmt.Sprintf("false conflict: a write conditional on revision %d was rejected because of revision %d, which is not newer", call.IfMatch, call.Revision)
		}
	case call.Kind == history.Fail:
		namesChange := call.Function == history.Transact && call.Code == history.Exists
		if call.Decided() && !namesChange && call.Revision < floor {
			return fmt.Sprintf("stale rejection: a write was rejected at revision %d, want at least %d, which was returned before it was invoked", call.Revision, floor)
		}
	case call.Function.Writes():
		if call.Revision <= floor {
			return fmt.Sprintf("real-time order violated: a write got revision %d, want more than %d, which was returned before it was invoked", call.Revision, floor)
		}
	case call.Revision < call.AtLeast:
		return fmt.Sprintf("stale read: a read that asked for at least revision %d returned revision %d", call.AtLeast, call.Revision)
	case call.Linearizable && call.Revision < floor:
		return fmt.Sprintf("stale read: a linearizable read returned revision %d, want at least %d, which was returned before it was invoked", call.Revision, floor)
	}
	return ""
}

// count compares the final revision with the number of writes. Every write stores a unique number,
// so it takes exactly one revision if it is applied. Each expiry may take one more.
func count(calls []history.Call, final uint64, foreign Foreign) []Finding {
	acknowledged, unknown := foreign.Least, foreign.Most-foreign.Least
	for _, call := range calls {
		switch {
		case !call.Function.Writes():
		case call.Kind == history.OK:
			acknowledged++
		case call.Kind == history.Info:
			unknown++
		}
	}
	ends := expiries(calls)
	if acknowledged <= final && final <= acknowledged+unknown+ends {
		return nil
	}
	return []Finding{{Rule: "revisions", Text: fmt.Sprintf(
		"write lost or applied twice: the final revision is %d, want one revision for each of %d "+
			"acknowledged writes, plus at most %d indeterminate writes and %d expiries",
		final, acknowledged, unknown, ends)}}
}

// expiries bounds the number of expiries: one per insert of an expiring item that was not removed.
func expiries(calls []history.Call) uint64 {
	inserted, removed, expiring := 0, 0, map[string]bool{}
	for _, call := range calls {
		switch {
		case call.Kind == history.Fail:
		case call.Function == history.Remove && call.Kind == history.OK && expiring[call.Item]:
			removed++
		case call.Ends():
			expiring[call.Item] = true
			if call.Function != history.Update {
				inserted++
			}
		}
	}
	return uint64(max(0, inserted-removed))
}

// Foreign is a subtree whose writes are not among the calls, because another checker covers them.
// The zero value means that there is none.
type Foreign struct {
	// Key is the subtree's key at the root.
	Key string
	// Least and Most bound the number of revisions that its changes took.
	Least, Most uint64
}

// others returns the changes outside the subtree.
func (f Foreign) others(changes []history.Change) []history.Change {
	if f.Key == "" {
		return changes
	}
	return slices.DeleteFunc(slices.Clone(changes), func(c history.Change) bool {
		return c.Path == f.Key || strings.HasPrefix(c.Path, f.Key+".")
	})
}

// life identifies one process of a node by its start count.
type life struct {
	node  string
	start int
}

// Sessions checks monotonic reads and read-your-writes within one process of a node. A local read
// is never older than an earlier response of that process.
func Sessions(calls []history.Call) []Finding {
	newest, known := map[life]floor{}, map[int64]floor{}
	for _, end := range ends(calls) {
		at := life{end.call.Node, end.call.Life}
		switch {
		case end.invoked:
			known[end.call.Number] = newest[at]
		case end.call.Kind == history.OK && end.call.Revision > newest[at].revision:
			newest[at] = floor{end.call.Revision, *end.call}
		}
	}
	var findings []Finding
	for _, call := range calls {
		before := known[call.Number]
		if isLocalRead(call) && call.Life > 0 && call.Revision < before.revision {
			findings = append(findings, Finding{
				Rule: "sessions", Calls: []history.Call{before.by, call},
				Text: fmt.Sprintf("non-monotonic read: node %s returned revision %d, want at least %d, which it had returned before", call.Node, call.Revision, before.revision),
			})
		}
	}
	return findings
}

func isLocalRead(call history.Call) bool {
	return call.Kind == history.OK && call.Function == history.Get && !call.Linearizable
}

// StaleMax is how far a local read may lag without faults. A follower learns of a write within
// milliseconds; the rest allows for a busy machine.
const StaleMax = 3 * time.Second

// Staleness checks that local reads lag by at most StaleMax once the cluster has been free of
// faults for StaleMax. settled is when the cluster recovered from the faults.
func Staleness(calls []history.Call, settled time.Duration) []Finding {
	var findings []Finding
	for _, read := range localReads(calls, settled+StaleMax) {
		if read.behind > StaleMax {
			findings = append(findings, Finding{
				Rule: "staleness", Calls: []history.Call{read.newer, read.call},
				Text: fmt.Sprintf("stale read without faults: node %s lagged by %v, want at most %v", read.call.Node, read.behind, StaleMax),
			})
		}
	}
	return findings
}

// Stalest returns the largest lag of a local read after settled.
func Stalest(calls []history.Call, settled time.Duration) time.Duration {
	most := time.Duration(0)
	for _, read := range localReads(calls, settled) {
		most = max(most, read.behind)
	}
	return most
}

// localRead is a read with its lag. newer is the first call that returned a higher revision, and
// behind is the time from that response to the read's invocation.
type localRead struct {
	call, newer history.Call
	behind      time.Duration
}

func localReads(calls []history.Call, since time.Duration) (reads []localRead) {
	var news []history.Call // the calls that returned a higher revision than all earlier responses
	for _, end := range ends(calls) {
		if !end.invoked && (len(news) == 0 || end.call.Revision > news[len(news)-1].Revision) {
			news = append(news, *end.call)
		}
	}
	for _, call := range calls {
		if !isLocalRead(call) || call.Sent < since {
			continue
		}
		read := localRead{call: call}
		if i := sort.Search(len(news), func(i int) bool { return news[i].Revision > call.Revision }); i < len(news) {
			read.newer, read.behind = news[i], max(0, call.Sent-news[i].Answered)
		}
		reads = append(reads, read)
	}
	return reads
}

// Restarts checks that the local reads of a restarted node include every write that
// was acknowledged, on any node, before the restart. The history does not record the
// moment of a start, but a call that an earlier process answered was invoked before it.
func Restarts(calls []history.Call) []Finding {
	known := floors(calls)
	// reached has, for each node and process, a revision committed while that process ran.
	reached := map[string]map[int]floor{}
	for _, call := range calls {
		if call.Kind != history.OK || call.Life == 0 {
			continue
		}
		if reached[call.Node] == nil {
			reached[call.Node] = map[int]floor{}
		}
		for _, shown := range []floor{known[call.Number], {call.Revision, call}} {
			if shown.revision > reached[call.Node][call.Life].revision {
				reached[call.Node][call.Life] = shown
			}
		}
	}
	var findings []Finding
	for _, call := range calls {
		if !isLocalRead(call) {
			continue
		}
		for life := call.Life - 1; life > 0; life-- {
			if before := reached[call.Node][life]; call.Revision < before.revision {
				findings = append(findings, Finding{
					Rule: "restarts", Calls: []history.Call{before.by, call},
					Text: fmt.Sprintf("stale read after a restart: node %s returned revision %d, want at least %d, which was committed before it restarted", call.Node, call.Revision, before.revision),
				})
				break
			}
		}
	}
	return findings
}
