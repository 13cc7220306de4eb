package checker

import (
	"fmt"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/history"
)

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
			event.Memory > memoryAt(maxMemory, event.TreeRevision) {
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
	revisions := median(after, func(e history.Event) int64 { return int64(e.TreeRevision) }) -
		median(before, func(e history.Event) int64 { return int64(e.TreeRevision) })
	for _, taken := range []struct {
		what string
		of   func(history.Event) int64
		more int64
	}{
		{"memory", func(e history.Event) int64 { return e.Memory }, memoryAt(maxMoreMemory, uint64(max(0, revisions)))},
		{"files", func(e history.Event) int64 { return int64(e.Files) }, maxMoreFiles},
		{"threads", func(e history.Event) int64 { return int64(e.Threads) }, maxMoreThreads},
		{"goroutines", func(e history.Event) int64 { return int64(e.Goroutines) }, maxMoreGoroutines},
	} {
		if least(after, taken.of)-median(before, taken.of) > taken.more {
			last := len(samples) - 1
			return []Finding{resourcesFinding(samples[last], "leak of %s on node %s: usage grew from %s to %s", taken.what, samples[0].Node, usageOf(samples[0]), usageOf(samples[last]))}
		}
	}
	return nil
}

// memoryAt returns the memory limit after a number of revisions.
func memoryAt(bound int64, revisions uint64) int64 {
	return bound + memoryPerRevision*int64(revisions)
}

func median(events []history.Event, of func(history.Event) int64) int64 {
	var values []int64
	for _, event := range events {
		values = append(values, of(event))
	}
	slices.Sort(values)
	return values[len(values)/2]
}

func least(events []history.Event, of func(history.Event) int64) int64 {
	lowest := of(events[0])
	for _, event := range events {
		lowest = min(lowest, of(event))
	}
	return lowest
}

func usageOf(event history.Event) string {
	return fmt.Sprintf("%d MiB, %d files, %d threads and %d goroutines at %v and revision %d",
		event.Memory>>20, event.Files, event.Threads, event.Goroutines, event.Time.Round(time.Millisecond), event.TreeRevision)
}

func resourcesFinding(event history.Event, text string, values ...any) Finding {
	return Finding{Rule: "resources", At: event.Time, Event: event.Index, Text: fmt.Sprintf(text, values...)}
}
