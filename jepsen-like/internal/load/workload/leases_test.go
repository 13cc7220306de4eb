package workload_test

import (
	"testing"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/load/workload"
)

func TestLeasesCreatesEachKind(t *testing.T) {
	w, source, client := workload.NewLeases(), random(), mortal(12)
	leased, own, kept, refreshed, long := map[string]bool{}, 0, 0, map[string]int{}, 0
	for i := range 3000 {
		request := w.Next(source, nodes[i%3])
		if request.TTL > checker.LeapMost {
			long++
		}
		switch {
		case request.Function == history.Insert && request.TTL > 0:
			leased[request.Item] = true
		case request.Function == history.Insert && request.Ephemeral > 0:
			own++
		case request.Function == history.Insert && leased[request.While]:
			kept++
		case request.Function == history.Insert:
			t.Fatalf("%+v has no lifetime", request)
		case request.TTL > 0:
			refreshed[request.Item]++
		case request.Function == history.Remove && !leased[request.Item]:
			t.Fatalf("%+v removes an item that should be deleted automatically", request)
		}
		w.Run(t.Context(), client, request)
	}
	if len(leased) < 100 || own < 6 || kept < 20 || len(refreshed) < 20 {
		t.Errorf("%d leased items, %d ephemeral, %d dependent, %d renewed", len(leased), own, kept, len(refreshed))
	}
	if long < 10 {
		t.Errorf("%d leases are longer than a clock leap may take from them; want some", long)
	}
	for item, n := range refreshed {
		if n > 4 {
			t.Errorf("%s was refreshed %d times: it never ends", item, n)
		}
	}
}

// mortal returns a client whose items disappear after answersEach responses.
func mortal(answersEach int) answers {
	asked, client := map[string]int{}, acknowledge()
	return func(request history.Request) (history.Kind, history.Answer) {
		if asked[request.Item]++; asked[request.Item] > answersEach {
			return history.Fail, history.Answer{Code: history.NotFound, Revision: 9}
		}
		return client(request)
	}
}

func TestLeasesAbandonsExpiredItems(t *testing.T) {
	w, source, client := workload.NewLeases(), random(), mortal(1)
	asked := map[string]int{}
	for i := range 1000 {
		request := w.Next(source, nodes[i%3])
		if asked[request.Item]++; asked[request.Item] > 4 {
			t.Fatalf("%s is asked for again and again", request.Item)
		}
		w.Run(t.Context(), client, request)
	}
}

func TestLeasesAbandonsIndeterminateItems(t *testing.T) {
	w, source, used := workload.NewLeases(), random(), map[string]bool{}
	for range 50 {
		request := w.Next(source, "a")
		if used[request.Item] {
			t.Fatalf("%s is used after an unknown outcome", request.Item)
		}
		used[request.Item] = true
		w.Run(t.Context(), answers(loseAnswer), request)
	}
}

// This includes abandoned items, which may exist.
func TestLeasesTidyRemovesEphemeralItems(t *testing.T) {
	w, source, client := workload.NewLeases(), random(), acknowledge()
	ephemerals := map[string]string{}
	for i := range 100 {
		request := w.Next(source, nodes[i%3])
		if request.Ephemeral > 0 {
			ephemerals[request.Item] = request.Node
		}
		if i%2 == 0 {
			w.Run(t.Context(), answers(loseAnswer), request)
		} else {
			w.Run(t.Context(), client, request)
		}
	}
	for _, node := range nodes {
		for {
			request, ok := w.Tidy(node)
			if !ok {
				break
			}
			if request.Function != history.Remove || ephemerals[request.Item] != node {
				t.Fatalf("%+v cleans up for node %s, whose ephemeral items are %v", request, node, ephemerals)
			}
			delete(ephemerals, request.Item)
			w.Run(t.Context(), client, request)
		}
	}
	if len(ephemerals) > 0 {
		t.Errorf("the ephemeral items %v remain", ephemerals)
	}
}
