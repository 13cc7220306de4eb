package checker

import (
	"bytes"
	"fmt"
	"maps"

	"example.com/gstate/jepsen-like/history"
)

// Agreement checks that all nodes end with the same tree. It compares each dump with the first.
func Agreement(dumps []history.Dump) []Finding {
	var findings []Finding
	for _, dump := range dumps {
		if difference := differ(dumps[0], dump); difference != "" {
			findings = append(findings, Finding{Rule: "agreement", Text: difference})
		}
	}
	return findings
}

// differ describes the difference between two dumps, or returns "".
func differ(one, other history.Dump) string {
	switch {
	case one.Revision != other.Revision:
		return fmt.Sprintf("nodes ended at different revisions: node %s at %d, node %s at %d", one.Node, one.Revision, other.Node, other.Revision)
	case one.Digest != other.Digest:
		return fmt.Sprintf("replicas diverged: at final revision %d, node %s has digest %s but node %s has %s", one.Revision, one.Node, one.Digest, other.Node, other.Digest)
	case !maps.Equal(one.Items, other.Items), !bytes.Equal(one.Root, other.Root):
		return fmt.Sprintf("replicas diverged: at final revision %d, nodes %s and %s have equal digests but return different items", one.Revision, one.Node, other.Node)
	}
	return ""
}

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
