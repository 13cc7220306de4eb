package harness

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/run/wait"
)

// reportEachSecond prints a progress line every second until ctx is done.
func (h *Harness) reportEachSecond(ctx context.Context) {
	ticks := time.NewTicker(time.Second)
	defer ticks.Stop()
	acknowledged, seen := 0, 0
	for n := 1; wait.On(ctx, ticks.C); n++ {
		news := h.recorder.Since(seen)
		seen += len(news)
		now := tallyOf(news)
		acknowledged += now.acknowledged
		fmt.Fprintf(h.out, "%4ds  acknowledged %d (%s)\n", n, acknowledged, now)
	}
}

// String formats the counts and faults in one line.
func (t tally) String() string {
	var line strings.Builder
	fmt.Fprintf(&line, "+%d, rejected %d, unknown %d, reads %d", t.acknowledged, t.rejected, t.unknown, t.reads)
	for _, fault := range t.faults {
		line.WriteString(strings.TrimRight(fmt.Sprintf(", %s %s %s", fault.Function, fault.Node, fault.Detail), " "))
	}
	return line.String()
}

// summarize prints the statistics of the run.
func (r Record) summarize(out io.Writer) {
	events := r.until()
	total, calls, end := tallyOf(events), history.Calls(events), r.End
	fmt.Fprintf(out, "faults: %s\n", total.listFaults())
	fmt.Fprintf(out, "writes: %d invoked, %d acknowledged, %d rejected, %d with unknown outcome; reads: %d\n",
		total.invoked, total.acknowledged, total.rejected, total.unknown, total.reads)
	fmt.Fprintf(out, "rejections: %s\n", listRejections(rejections(calls)))
	if backups := of(backupWorkload, calls); len(backups) > 0 {
		fmt.Fprintf(out, "backups: %d of %d succeeded, and one was restored at the end\n", succeeded(backups), len(backups))
	}
	if end.Problem != "" {
		return
	}
	fmt.Fprintf(out, "recovery: all nodes ready at one revision %v after the last fault\n", end.Took.Round(time.Millisecond))
	when := ""
	if r.Back != nil {
		when = " before the final restore"
	}
	for _, status := range end.Statuses {
		fmt.Fprintf(out, "node %s%s: %s, revision %d, digest %s, newest snapshot at entry %d\n",
			status.ID, when, status.Role, status.Revision, status.Digest, status.SnapshotIndex)
	}
	if settled, ok := history.SettledAt(events); ok {
		fmt.Fprintf(out, "staleness: local reads after the faults lagged by at most %v\n",
			checker.Stalest(calls, settled.Time).Round(time.Millisecond))
	}
	fmt.Fprintf(out, "resources: %s\n", usage(events))
	fmt.Fprintf(out, "other revisions: %d, from expiries, the general workload and %d writes with unknown outcome\n",
		int(end.revision())-total.acknowledged, total.unknown)
}

// usage describes the peak resource usage of any node.
func usage(events []history.Event) string {
	var most history.Usage
	for _, event := range events {
		most.Memory = max(most.Memory, event.Memory)
		most.Files = max(most.Files, event.Files)
		most.Threads = max(most.Threads, event.Threads)
		most.Goroutines = max(most.Goroutines, event.Goroutines)
	}
	if most == (history.Usage{}) {
		return "not measured"
	}
	return fmt.Sprintf("at most %d MiB, %d files, %d threads and %d goroutines per node", most.Memory>>20, most.Files, most.Threads, most.Goroutines)
}

// listFaults lists how often each fault was injected, had an effect, and hit a leader.
func (t tally) listFaults() string {
	var list []string
	for _, name := range slices.Sorted(maps.Keys(t.made)) {
		list = append(list, fmt.Sprintf("%s %d (%d with effect, %d on a leader)", name, t.made[name], t.hits[name], t.leaders[name]))
	}
	return strings.Join(list, ", ")
}

func listRejections(met map[rejection]int) string {
	order := func(a, b rejection) int {
		return cmp.Or(cmp.Compare(a.workload, b.workload), cmp.Compare(a.code, b.code))
	}
	var list []string
	for _, r := range slices.SortedFunc(maps.Keys(met), order) {
		list = append(list, fmt.Sprintf("%s %s %d", r.workload, r.code, met[r]))
	}
	return strings.Join(list, ", ")
}

// tally counts the events in a part of a run.
type tally struct {
	// invoked counts the writes that started. The others count completed writes by outcome.
	invoked, acknowledged, rejected, unknown int
	// reads counts the reads that were served.
	reads int
	// made counts the faults by name, hits those with an observed effect, and leaders those that
	// hit a leader.
	made, hits, leaders map[string]int
	// faults are all events of the nemesis.
	faults []history.Event
}

func tallyOf(events []history.Event) tally {
	t := tally{made: map[string]int{}, hits: map[string]int{}, leaders: map[string]int{}}
	for _, event := range events {
		switch {
		case event.Process == history.Nemesis:
			t.addFault(event)
		case event.Process < 0:
		case !event.Function.Writes():
			if event.Kind == history.OK {
				t.reads++
			}
		case event.Kind == history.Invoke:
			t.invoked++
		case event.Kind == history.OK:
			t.acknowledged++
		case event.Kind == history.Fail:
			t.rejected++
		case event.Kind == history.Info:
			t.unknown++
		}
	}
	return t
}

func (t *tally) addFault(event history.Event) {
	t.faults = append(t.faults, event)
	name, isEnd := strings.CutSuffix(string(event.Function), nemesis.EndSuffix)
	switch {
	case name == nemesis.HealName:
	case isEnd:
		if event.Detail != "" {
			t.hits[name]++
		}
	default:
		t.made[name]++
		if nemesis.HitLeader(event.Detail) {
			t.leaders[name]++
		}
	}
}

func sum(count map[string]int) int {
	n := 0
	for _, c := range count {
		n += c
	}
	return n
}

// rejection is an error code that a workload received.
type rejection struct{ workload, code string }

// rejections counts the error codes of failed and indeterminate operations.
func rejections(calls []history.Call) map[rejection]int {
	met := map[rejection]int{}
	for _, call := range calls {
		if call.Kind != history.OK && call.Code != "" {
			met[rejection{call.Workload, call.Code}]++
		}
	}
	return met
}
