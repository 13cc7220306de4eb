package checker_test

import (
	"testing"
	"time"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
)

// fault returns a nemesis event on node a.
func fault(function history.Function, at time.Duration, detail string) history.Event {
	event := history.Event{Time: at, Kind: history.Info, Process: history.Nemesis}
	event.Function, event.Node, event.Detail = function, "a", detail
	return event
}

// samplesAt returns one sample of node a per second, with the given role and term.
func samplesAt(role string, term func(second int) uint64) (events []history.Event) {
	for second := range 30 {
		events = append(events, look("a", second, func(s *history.Sample) { s.Role, s.Term = role, term(second) }))
	}
	return events
}

func oneTerm(int) uint64 { return 1 }

// clockFaults are faults of node a's clocks between 10 s and 15 s. gain is how far the cluster's
// clock may run ahead from 10 s to 14 s, and loss how far it may fall behind until 17 s.
var clockFaults = []struct {
	name       string
	events     []history.Event
	gain, loss time.Duration
}{
	{"nothing", nil, 0, 0},
	{"the wall clock jumps", []history.Event{fault("clock-jump-forward", 11*time.Second, "leader 1h0m0s"), fault("clock-jump-forward-end", 15*time.Second, "seen 9 times")}, 0, 0},
	{"a leap", []history.Event{fault("clock-leap", 11*time.Second, "leader 500ms")}, 500 * ms, 0},
	{"a large leap", []history.Event{fault("clock-leap", 11*time.Second, "leader 1h0m0s")}, 2 * time.Second, 0},
	{"a leap that was recorded late", []history.Event{fault("clock-leap", 14500*ms, "leader 500ms")}, 500 * ms, 0},
	{"a leap before", []history.Event{fault("clock-leap", 9*time.Second, "leader 500ms")}, 0, 0},
	{"a leap afterwards", []history.Event{fault("clock-leap", 16*time.Second, "leader 500ms")}, 0, 0},
	{"two leaps", []history.Event{fault("clock-leap", 11*time.Second, "500ms"), fault("clock-leap", 12*time.Second, "300ms")}, 800 * ms, 0},
	{"a leap of a follower", append(samplesAt("follower", oneTerm), fault("clock-leap", 11500*ms, "500ms")), 0, 0},
	{"a leap of a leader", append(samplesAt("leader", oneTerm), fault("clock-leap", 11500*ms, "500ms")), 500 * ms, 0},
	// An election also lets a lease expire late.
	{"a leap during an election", append(samplesAt("follower", func(second int) uint64 { return uint64(min(11, max(10, second))) }), fault("clock-leap", 11500*ms, "500ms")), 500 * ms, time.Second},
	{"a fast clock", []history.Event{fault("clock-drift", 11*time.Second, "leader +0.250"), fault("clock-drift-end", 15*time.Second, "")}, time.Second, 0},
	{"a clock that is fast for a while", []history.Event{fault("clock-drift", 11*time.Second, "+0.250"), fault("clock-drift-end", 11*time.Second, "")}, 500 * ms, 0},
	{"a clock that is fast until all is healed", []history.Event{fault("clock-drift", 11*time.Second, "+0.250"), fault("heal", 11*time.Second, "")}, 500 * ms, 0},
	{"a fast clock of a follower", append(append(samplesAt("follower", oneTerm), fault("clock-drift", 11*time.Second, "+0.250")), fault("clock-drift-end", 15*time.Second, "")), 0, 0},
	{"a slow clock", []history.Event{fault("clock-drift", 11*time.Second, "leader -0.500"), fault("clock-drift-end", 15*time.Second, "")}, 0, 3 * time.Second},
	{"a clock that stays slow", []history.Event{fault("clock-drift", 11*time.Second, "leader -0.500")}, 0, 3500 * ms},
}

func TestEarliestExpiryUnderClockFaults(t *testing.T) {
	for _, test := range clockFaults {
		t.Run(test.name, func(t *testing.T) {
			for late, want := range map[time.Duration]int{-20 * ms: 1, 0: 0} {
				calls := reported(leasedFor(4*time.Second+test.gain-10*ms, call(history.OK, history.Insert, 10*time.Second, 5)), gone(14*time.Second-10*ms+late, 6))
				expect(t, checker.Leases(test.events, calls, calls), "leases", want)
			}
		})
	}
}

// Even without a clock fault, a lease may expire 1.95 s late: see TestLeases.
func TestLatestExpiryUnderClockFaults(t *testing.T) {
	for _, test := range clockFaults {
		t.Run(test.name, func(t *testing.T) {
			for late, want := range map[time.Duration]int{50 * ms: 1, -50 * ms: 0} {
				ttl := 5040*ms - test.loss - late
				calls := reported(leasedFor(ttl, call(history.OK, history.Insert, 10*time.Second, 5)), there(17*time.Second, 6))
				expect(t, checker.Leases(test.events, append(signs(20*time.Second), calls...), calls), "leases", want)
			}
		})
	}
}

func TestEarliestLockLossUnderClockFaults(t *testing.T) {
	for _, test := range clockFaults {
		t.Run(test.name, func(t *testing.T) {
			for late, want := range map[time.Duration]int{-20 * ms: 1, 0: 0} {
				ttl := 4*time.Second + test.gain - 10*ms
				calls := reported(
					leasedFor(ttl, call(history.OK, history.Insert, 10*time.Second, 5)),
					leasedFor(ttl, call(history.OK, history.Insert, 14*time.Second-10*ms+late, 6)))
				expect(t, checker.Locks(test.events, calls), "locks", want)
			}
		})
	}
}
