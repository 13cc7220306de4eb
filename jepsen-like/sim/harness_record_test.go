package sim

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/run/harness"
)

// A run is expensive, so one serves all checks of what the harness records.
func TestHarnessRecordsPassingRun(t *testing.T) {
	tier.Slow(t)
	got := harnessRun{}.pass(t)
	t.Run("processes are sequential", got.checkProcesses)
	t.Run("clients continue after the faults", got.checkCalm)
	t.Run("responses have a start count", got.checkStartCounts)
	t.Run("the history has samples", got.checkRecordedSamples)
	t.Run("samples cover the run", got.checkSamples)
	t.Run("a backup is restored under load", got.checkRestore)
	t.Run("the saved run is the same", got.checkSaved)
}

func (got harnessResult) checkProcesses(t *testing.T) {
	waiting, over := map[int]bool{}, map[int]bool{}
	for _, event := range got.Events {
		switch {
		case event.Process < 0:
		case over[event.Process]:
			t.Fatalf("process %d continues after an unknown outcome: %+v", event.Process, event)
		case (event.Kind == history.Invoke) == waiting[event.Process]:
			t.Fatalf("process %d has two operations at a time: %+v", event.Process, event)
		case event.Kind == history.Info:
			over[event.Process] = true
		}
		waiting[event.Process] = event.Kind == history.Invoke
	}
	if len(over) == 0 {
		t.Error("the run has no unknown outcome")
	}
}

func (got harnessResult) checkCalm(t *testing.T) {
	settled, ok := history.SettledAt(got.Events)
	if !ok {
		t.Fatal("the cluster has not recovered")
	}
	after, last := 0, time.Duration(0)
	for _, event := range got.Events[settled.Index:got.Back.From] {
		if event.Process == history.Nemesis {
			t.Errorf("a fault after the recovery: %+v", event)
		}
		if event.Kind == history.Invoke && got.isClient(event.Process) {
			after, last = after+1, event.Time
		}
	}
	if after < got.Config.Rate/2 || last-settled.Time < got.Config.Calm-100*time.Millisecond {
		t.Errorf("%d operations after the faults, the last %v after", after, last-settled.Time)
	}
}

func (got harnessResult) checkStartCounts(t *testing.T) {
	known, unknown := 0, 0
	for _, call := range history.Calls(got.Events) {
		switch {
		case call.Kind != history.OK || !got.isClient(call.Process):
		case call.Life > 0:
			known++
		default:
			unknown++
		}
	}
	if known < got.Config.Rate || unknown > known/100 {
		t.Errorf("%d responses have a start count, %d do not", known, unknown)
	}
}

func (got harnessResult) checkRecordedSamples(t *testing.T) {
	samples, restarted := map[string]int{}, false
	for _, event := range got.Events {
		if event.Function != history.Looked {
			continue
		}
		samples[event.Node]++
		restarted = restarted || event.Start > 1
		if event.Start == 0 || event.Term == 0 || event.Memory != measuredMemory || event.Digest == "" && event.TreeRevision > 0 {
			t.Errorf("a sample shows %+v", event.Sample)
		}
	}
	if min(samples["a"], samples["b"], samples["c"]) < 5 || !restarted {
		t.Errorf("samples %v, some after a restart: %v; want 5 of each node, and some after a restart", samples, restarted)
	}
}

func (got harnessResult) checkSamples(t *testing.T) {
	leaders, responses, missing := 0, map[string]int{}, 0
	for i, sample := range got.Samples {
		if i > 0 && sample.Time-got.Samples[i-1].Time > time.Second {
			t.Errorf("nothing was sampled between %v and %v", got.Samples[i-1].Time, sample.Time)
		}
		missing += len(got.Nodes) - len(sample.Statuses)
		for id, status := range sample.Statuses {
			if status.ID != id {
				t.Fatalf("the status of %s is that of %s", id, status.ID)
			}
			responses[id]++
			if status.Role == "leader" {
				leaders++
			}
		}
	}
	if leaders == 0 || len(responses) != len(got.Nodes) || missing == 0 {
		t.Errorf("responses %v, %d from a leader, %d missing; want some of each", responses, leaders, missing)
	}
}

func (got harnessResult) checkRestore(t *testing.T) {
	calls := history.Calls(got.Events)
	at := slices.IndexFunc(calls, func(call history.Call) bool { return call.Function == history.Restore })
	if at < 0 || !strings.Contains(got.printed, "one was restored") {
		t.Fatalf("no backup was restored:\n%s", got.printed)
	}
	before, after := 0, 0
	for _, call := range calls {
		switch {
		case call.Invoked < got.Back.From || call.Kind != history.OK || !call.Function.Writes() || !got.isClient(call.Process):
		case call.Revision < calls[at].Revision:
			before++
		case call.Revision > calls[at].Revision:
			after++
		}
	}
	if before == 0 || after == 0 {
		t.Errorf("%d writes were made just before the restore, and %d after; want some", before, after)
	}
}

func (got harnessResult) checkSaved(t *testing.T) {
	dir := t.TempDir()
	if err := got.Save(dir); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, harness.HistoryFile), got.file, 0o600); err != nil {
		t.Fatal(err)
	}
	loaded, err := harness.Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	if len(loaded.Events) != len(got.Events) {
		t.Fatalf("%d events were loaded, want %d", len(loaded.Events), len(got.Events))
	}
	for i, want := range got.Events {
		// The file has a backup's content without its indentation.
		var compact bytes.Buffer
		err := json.Compact(&compact, want.Whole)
		if err == nil {
			want.Whole = compact.Bytes()
		}
		if !reflect.DeepEqual(loaded.Events[i], want) {
			t.Fatalf("event %d is %+v, want %+v", i, loaded.Events[i], want)
		}
	}
	if !reflect.DeepEqual(loaded.Feeds, got.Feeds) || len(loaded.Feeds) != len(got.Nodes) {
		t.Errorf("%d feeds were loaded, %d saved, or they differ", len(loaded.Feeds), len(got.Feeds))
	}
	if !reflect.DeepEqual(loaded.Samples, got.Samples) {
		t.Errorf("%d samples were loaded, %d saved, or they differ", len(loaded.Samples), len(got.Samples))
	}
	verdict, err := loaded.Judge()
	if err != nil {
		t.Fatal(err)
	}
	var printed bytes.Buffer
	loaded.Print(&printed, verdict)
	if !strings.HasSuffix(got.printed, printed.String()) {
		t.Errorf("printed again:\n%s\noriginally:\n%s", printed.String(), got.printed)
	}
}
