package harness

import (
	"strings"
	"testing"

	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/jepsen-like/internal/check/history"
)

func TestRunRestoresBackup(t *testing.T) {
	tier.Slow(t)
	got := fakeRun{}.run(t)
	if got.err != nil || got.verdict.Outcome() != Pass || got.record.Back == nil || !strings.Contains(got.printed, "one was restored") {
		t.Fatalf("verdict %v, error %v, back %v\n%s", got.verdict, got.err, got.record.Back, got.printed)
	}
	calls := of(backupWorkload, history.Calls(got.events))
	restore := calls[len(calls)-1]
	before, after := 0, 0
	for _, call := range history.Calls(got.events) {
		switch {
		case call.Invoked < got.record.Back.From || call.Kind != history.OK || !call.Function.Writes():
		case call.Revision < restore.Revision:
			before++
		case call.Revision > restore.Revision:
			after++
		}
	}
	if restore.Function != history.Restore || before == 0 || after == 0 {
		t.Errorf("the last is a %s; %d writes were made just before it, and %d after: want some", restore.Function, before, after)
	}
}
