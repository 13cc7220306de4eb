package checker

import (
	"fmt"
	"slices"
	"sort"
	"time"

	"example.com/gstate/jepsen-like/history"
)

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
	news := firstShown(calls)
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

// firstShown returns the calls that returned a higher revision than all earlier responses.
func firstShown(calls []history.Call) (news []history.Call) {
	for _, end := range ends(calls) {
		if !end.invoked && (len(news) == 0 || end.call.Revision > news[len(news)-1].Revision) {
			news = append(news, *end.call)
		}
	}
	return slices.Clip(news)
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
