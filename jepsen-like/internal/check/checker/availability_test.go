package checker_test

import (
	"testing"
	"time"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
)

func TestAvailability(t *testing.T) {
	event := func(second int, kind history.Kind, function history.Function) history.Event {
		return history.Event{
			Time: time.Duration(second) * time.Second, Kind: kind, Function: function,
		}
	}
	invoked := func(second int) history.Event { return event(second, history.Invoke, history.Put) }
	acknowledged := func(second int) history.Event { return event(second, history.OK, history.Put) }
	// slow makes the leader's clock run at half speed between two times, in seconds.
	slow := func(from, to time.Duration) []history.Event {
		return []history.Event{fault("clock-drift", from*time.Second, "leader -0.500"), fault("clock-drift-end", to*time.Second, "")}
	}
	partitioned := func(from, to time.Duration) []history.Event {
		return []history.Event{fault("partition-one", from*time.Second, ""), fault("partition-one-end", to*time.Second, "1 packets touched")}
	}
	refused := event(8, history.Fail, history.Put)
	refused.Code = history.Conflict
	broken := event(15, history.OK, history.Put)
	broken.Process = history.Nemesis
	for _, test := range []struct {
		name   string
		events []history.Event
		want   int
	}{
		{"no event", nil, 0},
		{"a short gap", []history.Event{invoked(0), acknowledged(1), invoked(2), acknowledged(11)}, 0},
		{"a long gap", []history.Event{invoked(0), acknowledged(1), invoked(2), acknowledged(12)}, 1},
		{"two long gaps", []history.Event{acknowledged(1), invoked(2), acknowledged(12), invoked(13), acknowledged(23)}, 2},
		{"no write attempted", []history.Event{acknowledged(1), acknowledged(12)}, 0},
		{"a rest", []history.Event{acknowledged(1), invoked(2), event(3, history.Fail, history.Put), invoked(20), acknowledged(21)}, 0},
		{"a long gap before an idle period", []history.Event{acknowledged(1), invoked(2), event(12, history.Fail, history.Put), invoked(20), acknowledged(21)}, 1},
		{"short gaps before and after an idle period", []history.Event{acknowledged(1), invoked(2), event(8, history.Fail, history.Put), invoked(20), acknowledged(26)}, 0},
		{"a long gap after an idle period", []history.Event{acknowledged(1), invoked(20), acknowledged(31)}, 1},
		{"not idle while a write is in flight", []history.Event{acknowledged(1), invoked(2), invoked(20), acknowledged(21)}, 1},
		{"a slow start", []history.Event{invoked(0), acknowledged(12)}, 0},
		{"reads do not count", []history.Event{acknowledged(1), invoked(2), event(8, history.OK, history.Get), acknowledged(12)}, 1},
		{"decided rejections count", []history.Event{acknowledged(1), invoked(2), refused, acknowledged(12)}, 0},
		{"other rejections do not count", []history.Event{acknowledged(1), invoked(2), event(8, history.Fail, history.Put), acknowledged(12)}, 1},
		{"faults do not count", []history.Event{acknowledged(1), invoked(2), broken, acknowledged(16)}, 1},
		{"a long gap during a partition", append(partitioned(3, 8), acknowledged(1), invoked(2), acknowledged(15)), 0},
		{"too long a gap during a partition", append(partitioned(3, 8), acknowledged(1), invoked(2), acknowledged(17)), 1},
		{"a long gap after a partition", append(partitioned(3, 8), acknowledged(9), invoked(10), acknowledged(20)), 1},
		{"a long gap during a deception fault", []history.Event{
			acknowledged(1), invoked(2), fault("deception", 3*time.Second, ""), fault("deception-end", 8*time.Second, ""), acknowledged(15),
		}, 0},
		{"a long gap with a slow clock", append(slow(3, 5), acknowledged(1), invoked(2), acknowledged(20)), 0},
		{"too long a gap with a slow clock", append(slow(3, 5), acknowledged(1), invoked(2), acknowledged(22)), 1},
		{"a long gap after a slow clock", append(slow(3, 5), acknowledged(7), invoked(8), acknowledged(18)), 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			expect(t, checker.Availability(test.events, 10*time.Second), "availability", test.want)
		})
	}
}
