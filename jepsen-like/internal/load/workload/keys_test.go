package workload_test

import (
	"context"
	"fmt"
	"testing"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/load/workload"
)

// attempts is a client that returns the given revisions in turn. 0 stands for an unknown outcome.
type attempts struct {
	revisions []uint64
	sent      string
}

func (a *attempts) Do(_ context.Context, request history.Request) (history.Kind, history.Answer) {
	if a.sent += " " + request.Node; request.RetrySince != nil {
		a.sent += fmt.Sprint("@", *request.RetrySince)
	}
	revision := a.revisions[0]
	if a.revisions = a.revisions[1:]; revision == 0 {
		return history.Info, history.Answer{Code: history.OutcomeUnknown, WriteID: "1-1"}
	}
	return history.OK, history.Answer{Revision: revision}
}

func TestKeyedIncrementsAreRepeated(t *testing.T) {
	for _, test := range []struct {
		revisions []uint64
		want      string
	}{
		{[]uint64{7, 7}, " a b@5: ok 7 "},
		{[]uint64{7, 0}, " a b@5: ok 7 "},
		{[]uint64{0, 7, 0, 7}, " a b@5 a@5 a@5: ok 7 "},
		{[]uint64{0, 7, 0, 0}, " a b@5 a@5 a@5: info 0 outcome_unknown"},
		{[]uint64{7, 8}, " a b@5: info 0 unexpected"},
	} {
		w, client := workload.NewCounters(), &attempts{revisions: test.revisions}
		w.Run(t.Context(), &attempts{revisions: []uint64{5}}, history.Request{Function: history.Get, Node: "b"})
		kind, answer := w.Run(t.Context(), client, history.Request{Function: history.Transact, Node: "a", Keyed: true})
		if got := fmt.Sprintf("%s: %s %d %s%s", client.sent, kind, answer.Revision, answer.Code, answer.WriteID); got != test.want {
			t.Errorf("the responses %v give %q, want %q", test.revisions, got, test.want)
		}
	}
}
