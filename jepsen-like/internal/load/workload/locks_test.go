package workload_test

import (
	"testing"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/load/workload"
)

func TestLocksUseCurrentAndFormerTokens(t *testing.T) {
	w, source, client := workload.NewLocks(), random(), acknowledge()
	granted, newest := map[string]map[uint64]bool{}, map[string]uint64{}
	present, former, refreshed, released, instances := 0, 0, 0, 0, 0
	for i := range 3000 {
		request := w.Next(source, nodes[i%3])
		switch {
		case request.Held != "" && !granted[request.Held][request.Token]:
			t.Fatalf("%+v has a token that nobody was granted", request)
		case request.Function == history.Put && request.Item == request.Held:
			t.Fatalf("%+v writes to the lock itself", request)
		case request.Function == history.Put && request.Token == newest[request.Held]:
			present++
		case request.Function == history.Put:
			former++
		case request.Function == history.Update && request.Item == request.Held && request.Ends():
			refreshed++
		case request.Function == history.Remove && request.Item == request.Held:
			released++
		}
		if request.Ephemeral > 0 {
			instances++
		}
		kind, answer := w.Run(t.Context(), client, request)
		if request.Function == history.Insert && kind == history.OK {
			if granted[request.Item] == nil {
				granted[request.Item] = map[uint64]bool{}
			}
			granted[request.Item][answer.Revision], newest[request.Item] = true, answer.Revision
		}
	}
	if present < 500 || former < 100 || refreshed < 100 || released < 100 || instances < 100 {
		t.Errorf("%d writes of holders, %d of former ones, %d renewed, %d released, %d ephemeral",
			present, former, refreshed, released, instances)
	}
}

func TestLocksAbandonAmbiguousItem(t *testing.T) {
	w, source, client := workload.NewLocks(), random(), acknowledge()
	doubts := map[string]int{}
	for i := range 600 {
		request := w.Next(source, nodes[i%3])
		if request.Function != history.Put {
			w.Run(t.Context(), client, request)
			continue
		}
		if doubts[request.Item]++; doubts[request.Item] > 3 {
			t.Fatalf("%s is written though each outcome is unknown", request.Item)
		}
		w.Run(t.Context(), answers(loseAnswer), request)
	}
}

func TestLocksTidyRemovesEphemeralLock(t *testing.T) {
	w, source, client := workload.NewLocks(), random(), acknowledge()
	lock := ""
	for lock == "" {
		request := w.Next(source, "a")
		w.Run(t.Context(), answers(loseAnswer), request)
		if request.Ephemeral > 0 {
			lock = request.Item
		}
	}
	request, ok := w.Tidy("b")
	if !ok || request.Function != history.Remove || request.Item != lock {
		t.Fatalf("%t, %+v, want the removal of %s, which somebody may have", ok, request, lock)
	}
	w.Run(t.Context(), answers(loseAnswer), request)
	if _, ok := w.Tidy("b"); !ok {
		t.Error("it may still be there, and is left")
	}
	w.Run(t.Context(), client, request)
	if request, ok := w.Tidy("b"); ok {
		t.Errorf("nothing is left, and %+v removes it", request)
	}
}
