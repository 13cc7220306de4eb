package checker

import (
	"fmt"

	"example.com/gstate/jepsen-like/history"
)

// Digests checks that all status samples with the same revision have the same digest, on any node
// and at any time.
func Digests(events []history.Event) []Finding {
	var findings []Finding
	first := map[uint64]history.Event{}
	for _, event := range events {
		if event.Function != history.Looked {
			continue
		}
		other, seen := first[event.TreeRevision]
		if !seen {
			first[event.TreeRevision] = event
			continue
		}
		if other.Digest != event.Digest {
			findings = append(findings, Finding{Rule: "digests", At: event.Time, Event: event.Index, Text: fmt.Sprintf(
				"replicas diverged: at revision %d, node %s had digest %s (at %v) but node %s had %s (at %v)",
				event.TreeRevision, other.Node, other.Digest, other.Time, event.Node, event.Digest, event.Time)})
		}
	}
	return findings
}
