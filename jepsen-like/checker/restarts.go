package checker

import (
	"fmt"

	"example.com/gstate/jepsen-like/history"
)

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
