package checker

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/history"
)

// quickWrite is the longest latency at which a write counts as evidence of a leader: one existed at most
// this long before the response.
const quickWrite = 100 * time.Millisecond

// leadership is the evidence of when the cluster had a leader. Leases do not advance without one.
type leadership struct {
	// signs are the sorted completion times of quick writes.
	signs []time.Duration
	// answers are the sorted times of each node's successful responses.
	answers map[string][]time.Duration
	// terms are the highest Raft terms sampled so far, in time order.
	terms []term
}

type term struct {
	at     time.Duration
	number uint64
}

func leadershipOf(events []history.Event, calls []history.Call) leadership {
	r := leadership{answers: map[string][]time.Duration{}}
	newest := uint64(0)
	for _, call := range calls {
		if call.Kind == history.OK {
			r.answers[call.Node] = append(r.answers[call.Node], call.Answered)
		}
		if call.Kind == history.OK && call.Function.Writes() && call.Answered-call.Sent <= quickWrite {
			r.signs = append(r.signs, call.Answered)
		}
	}
	slices.Sort(r.signs)
	for _, times := range r.answers {
		slices.Sort(times)
	}
	for _, event := range events {
		if event.Function == history.Looked {
			newest = max(newest, event.Term)
			r.terms = append(r.terms, term{event.Time, newest})
		}
	}
	return r
}

// changes bounds the leader changes between from and to: one per observed election, plus one that
// is not yet observed.
func (r leadership) changes(from, to time.Duration) int {
	return 1 + int(r.termBy(to, 1)-r.termBy(from, 0))
}

// termBy returns the term of the last sample before at, or of the sample that many positions later.
func (r leadership) termBy(at time.Duration, later int) uint64 {
	i, _ := slices.BinarySearchFunc(r.terms, at, func(t term, at time.Duration) int { return cmp.Compare(t.at, at) })
	if len(r.terms) == 0 {
		return 0
	}
	return r.terms[min(max(0, i-1+later), len(r.terms)-1)].number
}

// silence returns the longest time between from and to without a successful response from node.
func (r leadership) silence(node string, from, to time.Duration) (longest time.Duration) {
	for gap := range gaps(r.answers[node], from, to) {
		longest = max(longest, gap)
	}
	return longest
}

// without returns the time between from and to for which there is no evidence of a leader.
func (r leadership) without(from, to time.Duration) (sum time.Duration) {
	for gap := range gaps(r.signs, from, to) {
		if gap > quickWrite {
			sum += gap + quickWrite
		}
	}
	return sum
}

// gaps yields the lengths of the intervals into which the sorted moments divide [from, to].
func gaps(moments []time.Duration, from, to time.Duration) iter.Seq[time.Duration] {
	return func(yield func(time.Duration) bool) {
		next, _ := slices.BinarySearch(moments, from)
		last := from
		for ; next < len(moments) && moments[next] < to; next++ {
			if !yield(moments[next] - last) {
				return
			}
			last = moments[next]
		}
		yield(to - last)
	}
}
