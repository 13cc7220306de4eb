package checker

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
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

// expectedCodes are the error codes that a correct node may return to the workloads, which send no
// invalid or oversized request and no operation on a value of the wrong kind.
var expectedCodes = []string{
	"", history.NotFound, history.Exists, history.Conflict, history.OutcomeUnknown, history.GivenUp,
	"no_leader", "not_ready", "busy", "closed", "timeout",
}

// Contract reports responses that the HTTP API does not define, and those that indicate an internal
// error or a bad request. The other checkers treat such a response as an unknown outcome or a
// failed read, and would miss that the node is broken.
func Contract(calls []history.Call) []Finding {
	var findings []Finding
	for _, call := range calls {
		if !slices.Contains(expectedCodes, call.Code) {
			findings = append(findings, Finding{Rule: "contract", Calls: []history.Call{call},
				Text: fmt.Sprintf("node %s returned an internal error or a response that violates the HTTP API: %s", call.Node, call.Detail)})
		}
	}
	return findings
}

// Resource limits of a node. They are far above normal use and catch only leaks. The tree is in
// memory, so the memory limit grows with the revision.
const (
	maxMemory         = 256 << 20
	memoryPerRevision = 4 << 10
	maxFiles          = 256
	maxThreads        = 128
	maxGoroutines     = 2000
)

// Limits on the growth of one process, measured after warmUp over a period of at least steady.
const (
	warmUp            = 10 * time.Second
	steady            = 20 * time.Second
	maxMoreMemory     = 64 << 20
	maxMoreFiles      = 48
	maxMoreThreads    = 24
	maxMoreGoroutines = 200
)

// Resources checks that each node's memory, file descriptors, threads and goroutines stay below
// fixed limits and do not keep growing within one process.
func Resources(events []history.Event) []Finding {
	var findings []Finding
	var order []life
	lives := map[life][]history.Event{}
	for _, event := range events {
		if event.Function != history.Looked {
			continue
		}
		at := life{event.Node, event.Start}
		if len(lives[at]) == 0 {
			order = append(order, at)
		}
		lives[at] = append(lives[at], event)
		if event.Files > maxFiles || event.Threads > maxThreads || event.Goroutines > maxGoroutines ||
			event.Memory > maxMemory+memoryPerRevision*int64(event.TreeRevision) {
			findings = append(findings, resourcesFinding(event, "node %s exceeds a resource limit: %s", event.Node, usageOf(event)))
		}
	}
	for _, at := range order {
		findings = append(findings, growth(lives[at])...)
	}
	return findings
}

// growth compares the median of a warm process's first quarter with the minimum of its last
// quarter. It uses the minimum because memory peaks, for example when many streams restart, and is
// released slowly.
func growth(samples []history.Event) []Finding {
	warm := slices.IndexFunc(samples, func(e history.Event) bool { return e.Time >= samples[0].Time+warmUp })
	if warm < 0 || samples[len(samples)-1].Time < samples[warm].Time+steady {
		return nil
	}
	samples = samples[warm:]
	quarter := max(1, len(samples)/4)
	before, after := samples[:quarter], samples[len(samples)-quarter:]
	revision := func(e history.Event) int64 { return int64(e.TreeRevision) }
	revisions := sorted(after, revision)[quarter/2] - sorted(before, revision)[quarter/2]
	for _, taken := range []struct {
		what string
		of   func(history.Event) int64
		more int64
	}{
		{"memory", func(e history.Event) int64 { return e.Memory }, maxMoreMemory + memoryPerRevision*max(0, revisions)},
		{"files", func(e history.Event) int64 { return int64(e.Files) }, maxMoreFiles},
		{"threads", func(e history.Event) int64 { return int64(e.Threads) }, maxMoreThreads},
		{"goroutines", func(e history.Event) int64 { return int64(e.Goroutines) }, maxMoreGoroutines},
	} {
		if sorted(after, taken.of)[0]-sorted(before, taken.of)[quarter/2] > taken.more {
			last := len(samples) - 1
			return []Finding{resourcesFinding(samples[last], "leak of %s on node %s: usage grew from %s to %s", taken.what, samples[0].Node, usageOf(samples[0]), usageOf(samples[last]))}
		}
	}
	return nil
}

// sorted returns one measure of each sample, in ascending order.
func sorted(samples []history.Event, of func(history.Event) int64) (values []int64) {
	for _, sample := range samples {
		values = append(values, of(sample))
	}
	slices.Sort(values)
	return values
}

func usageOf(event history.Event) string {
	return fmt.Sprintf("%d MiB, %d files, %d threads and %d goroutines at %v and revision %d",
		event.Memory>>20, event.Files, event.Threads, event.Goroutines, event.Time.Round(time.Millisecond), event.TreeRevision)
}

func resourcesFinding(event history.Event, text string, values ...any) Finding {
	return Finding{Rule: "resources", At: event.Time, Event: event.Index, Text: fmt.Sprintf(text, values...)}
}
